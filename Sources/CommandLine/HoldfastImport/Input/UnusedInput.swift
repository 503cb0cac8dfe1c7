/// Decides which files the original program would not read, and says why.
///
/// People turn a job off by renaming its file, and package managers leave old copies behind. Each
/// reason is a clause that can follow "because".
struct UnusedInput {
    /// The endings of the copies that people, editors and package managers make.
    private static let copySuffixes = """
        bak backup old orig new save swp disabled off dpkg-old dpkg-new dpkg-dist dpkg-tmp dpkg-bak \
        ucf-old ucf-new ucf-dist rpmsave rpmorig rpmnew
        """.words

    private let context: ImportContext
    private let paths: Set<String>
    /// The patterns in the `[include]` sections of the given supervisord files.
    private let includedNames: [String]
    private var host: ImportHostFacts { self.context.host }

    init(_ files: [InputText], _ context: ImportContext) {
        self.context = context
        self.paths = Set(files.compactMap(\.path).map { context.host.absolute($0) })
        self.includedNames =
            context.options.format == .supervisord
            ? files.flatMap { Self.includedNames(in: $0, context) } : []
    }

    /// Returns why the original program would not use a file, or `nil` if it would.
    func reason(for file: InputText) -> String? {
        guard let path = file.path.map({ self.host.absolute($0) }) else { return nil }
        switch self.context.options.format {
        case .crontab:
            let cron = CronDaemon(self.host)
            return cron.reads(path) ? cron.reasonToIgnore(file, at: path) : self.copyReason(path)
        case .systemd: return SystemdInstallation(self.host).reasonToIgnore(path)
        case .supervisord: return self.supervisordReason(file, path) ?? self.copyReason(path)
        case .procfile:
            let main = path.directoryName + "/Procfile"
            guard path != main, self.paths.contains(main) else { return self.copyReason(path) }
            return "an application has one Procfile, and \(main) is imported too"
        }
    }

    private func copyReason(_ path: String) -> String? {
        let originals = [path.before("~")] + Self.copySuffixes.map { path.before("." + $0) }
        return originals.compactMap(\.self).first(where: self.paths.contains)
            .map { "the file appears to be a copy of \($0), which is imported too" }
    }

    // MARK: supervisord

    private func supervisordReason(_ file: InputText, _ path: String) -> String? {
        let directory = path.directoryName
        // These are the directories and the patterns of Debian's and EPEL's packages.
        guard let usual = ["conf.d": "*.conf", "supervisord.d": "*.ini"][directory.fileName],
            !file.lines.contains(where: { $0.text.hasPrefix("[supervisord]") })
        else { return nil }
        var patterns = self.includedNames
        if patterns.isEmpty,
            let main = try? self.context.read(
                directory.directoryName + "/supervisord.conf", from: file.whole)
        {
            patterns = Self.includedNames(in: InputText(.init(path: nil, file: main)), self.context)
        }
        if patterns.isEmpty { patterns = [directory.fileName + "/" + usual] }
        guard !patterns.contains(where: { Self.isIncluded(path, by: $0) }) else { return nil }
        return "supervisord includes only the files \(patterns.prefix(3).joined(separator: " "))"
    }

    /// Compares only the last directory, because the files may have been copied from another machine.
    private static func isIncluded(_ path: String, by pattern: String) -> Bool {
        guard pattern.has("/"), path.fileName.matches(pattern.fileName) else { return false }
        let directory = pattern.directoryName.fileName
        return directory.contains("%(ENV_") || path.directoryName.fileName.matches(directory)
    }

    private static func includedNames(in file: InputText, _ context: ImportContext) -> [String] {
        // The conversion reports the errors of a file.
        SupervisordSection.parse(file, ImportContext(context.options))
            .filter { $0.kind == "include" }
            .flatMap { $0.settings["files"]?.value.words.prefix(64) ?? [] }
    }
}
