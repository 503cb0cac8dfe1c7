internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastProcesses
internal import HoldfastSpec
internal import HoldfastSystem
internal import SystemPackage

/// The result of validating a host configuration, for `holdfast check` and `holdfast doctor`.
///
/// `holdfastd --check` does the work, because only the agent knows what it needs to start.
struct HostConfigurationCheck: Equatable {
    private static let maxOutputBytes = 1024 * 1024

    var file: String
    /// The errors and notes, one per line.
    var lines: [String] = []
    var isUsable = true

    /// Checks the file at `path` on this machine.
    ///
    /// - Returns: `nil` if this user may not read the file, or if `holdfastd` cannot be started.
    static func run(_ path: String) -> Self? {
        guard access(path, R_OK) == 0 else {
            let cause = Errno.last
            let line = "cannot read \(path): \(cause.fragment)"
            return cause == .permissionDenied
                ? nil : Self(file: path, lines: [line], isUsable: false)
        }
        guard let agent = try? DevExecutables.find().agent, let pipe = try? FileDescriptor.pipe()
        else { return nil }
        defer { try? pipe.readEnd.close() }
        let child = try? ChildProcess([agent, "--check", "--config=\(path)"], error: pipe.writeEnd)
        try? pipe.writeEnd.close()
        guard let child else { return nil }
        let output = (try? pipe.readEnd.read(upTo: Self.maxOutputBytes)) ?? []
        if output.count == Self.maxOutputBytes { child.send(signal: SIGKILL) }
        return Self(
            file: path,
            lines: String(decoding: output, as: UTF8.self).split(separator: "\n").map(String.init),
            isUsable: child.wait() == .exited(0))
    }

    /// Checks a file that was named on the command line, and prints the result.
    ///
    /// - Parameters:
    ///   - path: The argument, which may be `-` or a pipe.
    ///   - bytes: The contents of the file.
    /// - Returns: Whether the file has no errors.
    static func print(_ path: String, _ bytes: [UInt8]) -> Bool {
        var status = stat()
        let isFile = path != "-" && stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
        let check = (isFile ? Self.run(path) : nil) ?? Self.parse(bytes, path, isFile: isFile)
        for line in check.lines { Output.error(TerminalSanitizer.sanitize(line)) }
        if check.isUsable {
            Output.line("\(TerminalSanitizer.sanitize(check.file)): host configuration, no errors")
        }
        return check.isUsable
    }

    private static func parse(_ bytes: [UInt8], _ path: String, isFile: Bool) -> Self {
        let file = InputFile.displayName(path)
        do {
            _ = try HostConfiguration.parse(bytes: bytes, file: file, machineName: "host")
        } catch {
            return Self(file: file, lines: error.errors.map(\.description), isUsable: false)
        }
        let remedy = isFile ? "run the check on the host" : "check a regular file on the host"
        return Self(
            file: file,
            lines: ["\(file): note: users, paths and addresses were not checked; \(remedy)"])
    }
}
