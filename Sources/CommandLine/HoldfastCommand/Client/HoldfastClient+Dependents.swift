internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

extension HoldfastClient {
    /// Calls `body` with each job that has dependencies.
    func forEachDependent(prefix: String = "", _ body: (KeyDocument) throws -> Void) throws {
        try self.forEachPage(
            of: EndpointRequest(.listKeys).with(.omitDefinitions, true).with(.onlyDependents, true),
            prefix: prefix
        ) { try $0.forEach(body) }
    }

    /// Prints a warning about the jobs that cannot start without the jobs `keys`.
    ///
    /// The warning is optional, so an error is ignored.
    func warnOfDependents(of keys: [String]) {
        let removed = Set(keys)
        var names: [String] = []
        try? self.forEachDependent { job in
            guard (job.blockedBy ?? job.waitingFor ?? []).contains(where: removed.contains) else {
                return
            }
            names.append(TerminalSanitizer.shellQuote(job.key))
        }
        guard !names.isEmpty else { return }
        let more = names.count > 5 ? " and \(names.count - 5) more" : ""
        let subject = keys.count == 1 ? TerminalSanitizer.shellQuote(keys[0]) : "these jobs"
        Output.error(
            "warning: \(names.prefix(5).joined(separator: ", "))\(more) "
                + "\(names.count == 1 ? "depends" : "depend") on \(subject), and cannot start or "
                + "fail over now")
    }
}
