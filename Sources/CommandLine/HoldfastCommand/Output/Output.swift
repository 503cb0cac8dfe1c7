internal import ArgumentParser
internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastSystem
internal import Synchronization
internal import SystemPackage

/// Writes to the CLI's standard output and standard error.
///
/// Every function that takes a string escapes control characters, so that text from other users
/// cannot control the terminal. Only `write` passes bytes through unchanged.
enum Output {
    private static let written = Atomic<Bool>(false)
    private static let isStandardOutputClosed = Atomic<Bool>(false)

    /// Whether anything was written to standard output.
    static var hasWritten: Bool { self.written.load(ordering: .relaxed) }

    /// Opens `/dev/null` in place of each standard descriptor that is closed.
    ///
    /// Otherwise, the next opened file would get that descriptor number and receive the output. The
    /// replacements are close-on-exec, so an executed command still sees the descriptors as closed.
    static func reserveStandardDescriptors() {
        for descriptor in [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO]
        where fcntl(descriptor, F_GETFD) < 0 {
            if descriptor == STDOUT_FILENO {
                self.isStandardOutputClosed.store(true, ordering: .relaxed)
            }
            // open(2) returns the lowest free descriptor, which is this one.
            _ = try? FileDescriptor.openFile("/dev/null", .readWrite)
        }
    }

    static func line(_ text: String) { Self.text(text + "\n") }

    /// Prints a line of prose, wrapped at word boundaries if standard output is a terminal.
    static func wrappedLine(_ text: String) {
        Self.line(TextWrapping.wrap(text, to: Self.terminalWidth))
    }

    /// Prints text to standard output without appending a line feed.
    static func text(_ text: String) { Self.write(Self.sanitized(text)) }

    private static func sanitized(_ text: String) -> [UInt8] {
        Array(TerminalStyle(usesColor: TerminalStyle.standardOutputUsesColor).sanitize(text).utf8)
    }

    /// Prints a line and ignores write errors.
    ///
    /// The caller must have set SIGPIPE to be ignored.
    static func bestEffortLine(_ text: String) {
        _ = Self.write(Self.sanitized(text + "\n"), to: STDOUT_FILENO)
    }

    /// Prints the rows that were added to a table since the last call.
    static func lines(of table: inout Table) {
        for line in table.drainLines(.standardOutput) { Self.line(line) }
    }

    static func error(_ text: String) {
        // A failure to write to standard error cannot be reported anywhere.
        let text = TextWrapping.wrap(text, to: Self.terminalWidth(of: STDERR_FILENO))
        _ = Self.write(Self.sanitized(text + "\n"), to: STDERR_FILENO)
    }

    /// Prints a failure to standard error as `error: SUMMARY: CAUSE`, followed by a `hint:` line if
    /// it has a hint.
    static func report(_ failure: some UserFacingError) {
        let cause =
            failure.exitStatus == .notPermitted ? Self.resolvingUserName(failure.why) : failure.why
        let parts = [
            TerminalSanitizer.sanitize(failure.summary), Formatting.localizingTimes(cause),
        ]
        let hint = failure.next.isEmpty ? "" : "\nhint: \(TerminalSanitizer.sanitize(failure.next))"
        Self.error("error: " + parts.filter { !$0.isEmpty }.joined(separator: ": ") + hint)
    }

    /// Replaces the caller's user ID at the start of a message with the user name, which the agent
    /// does not look up.
    private static func resolvingUserName(_ text: String) -> String {
        let prefix = "user \(geteuid()) "
        guard text.hasPrefix(prefix), let entry = getpwuid(geteuid()) else { return text }
        return "user \(String(cString: entry.pointee.pw_name)) " + text.dropFirst(prefix.count)
    }

    /// Writes bytes to standard output without escaping them.
    ///
    /// If the reader has closed the pipe, the process terminates with SIGPIPE. On any other write
    /// error, such as a full disk, the process prints an error and exits. If
    /// `TerminationSignalRecorder` is installed, the exit is left to the running command.
    static func write(_ bytes: [UInt8]) {
        self.written.store(true, ordering: .relaxed)
        let isClosed = self.isStandardOutputClosed.load(ordering: .relaxed)
        let errorNumber = isClosed ? EBADF : Self.write(bytes, to: STDOUT_FILENO)
        guard errorNumber != 0, TerminationSignalRecorder.exitStatus == nil else { return }
        if errorNumber == EPIPE, TerminationSignalRecorder.requestExit(128 + SIGPIPE) { return }
        if errorNumber == EPIPE { Self.exitWithSIGPIPE() }
        Self.report(
            CommandFailure(
                summary: "cannot write the output",
                why: isClosed
                    ? "standard output is closed"
                    : Errno(rawValue: errorNumber).fragment,
                next: "redirect the output elsewhere and try again", exitStatus: .inputOutput))
        if TerminationSignalRecorder.requestExit(ExitStatusCode.inputOutput.rawValue) { return }
        exit(ExitStatusCode.inputOutput.rawValue)
    }

    /// Writes a job's output to the same stream of this process, without escaping it.
    ///
    /// A closed pipe ends the command on either stream.
    static func write(_ bytes: [UInt8], to channel: OutputChannel) {
        switch channel {
        case .standardOutput: Self.write(bytes)
        case .standardError:
            guard Self.write(bytes, to: STDERR_FILENO) == EPIPE else { return }
            if !TerminationSignalRecorder.requestExit(128 + SIGPIPE) { Self.exitWithSIGPIPE() }
        }
    }

    /// Whether standard input and standard error are terminals, so that the user can answer a
    /// prompt.
    static var isInteractive: Bool { isatty(STDIN_FILENO) == 1 && Self.errorIsTerminal }

    /// Prompts for confirmation, and throws unless the user answers "y" or "yes".
    ///
    /// `action` and `next` describe the failure if there is no terminal.
    static func confirm(_ action: String, question: String, next: String) throws {
        guard Self.isInteractive else {
            throw CommandFailure(
                summary: "cannot \(action) without confirmation",
                why: "there is no terminal for the prompt, so nothing was changed", next: next,
                exitStatus: .usage)
        }
        _ = Self.write(Self.sanitized("\(question) [y/N] "), to: STDERR_FILENO)
        defer { CommandDeadline.restart() }
        guard ["y", "yes"].contains(readLine()?.lowercased() ?? "") else {
            Self.error("holdfast: nothing was changed")
            throw ExitCode(ExitStatusCode.negative.rawValue)
        }
    }

    /// Prompts for one line of input and returns it, or returns `nil` at the end of the input.
    static func prompt(_ question: String) -> String? {
        _ = Self.write(Self.sanitized("\(question): "), to: STDERR_FILENO)
        return readLine()
    }

    /// The width of the terminal in columns, or `nil` if standard output is not a terminal.
    static var terminalWidth: Int? { Self.terminalWidth(of: STDOUT_FILENO) }

    private static func terminalWidth(of descriptor: CInt) -> Int? {
        var size = winsize()
        guard ioctl(descriptor, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0 else {
            return nil
        }
        return Int(size.ws_col)
    }

    static var isTerminal: Bool { isatty(STDOUT_FILENO) == 1 }
    static var errorIsTerminal: Bool { isatty(STDERR_FILENO) == 1 }

    /// Writes all bytes to a descriptor, and returns 0 on success or an `errno` value.
    private static func write(_ bytes: [UInt8], to descriptor: CInt) -> CInt {
        var remaining = bytes[...]
        while !remaining.isEmpty {
            let count = remaining.withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress, $0.count)
            }
            if count < 0 {
                if errno == EINTR { continue }
                // Another process may have made a shared pipe or terminal non-blocking.
                var request = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                if errno == EAGAIN, poll(&request, 1, -1) > 0 || errno == EINTR { continue }
                return errno
            }
            remaining = remaining.dropFirst(count)
        }
        return 0
    }

    /// Terminates the process with SIGPIPE.
    ///
    /// SwiftNIO ignores that signal, but shells expect it from a writer whose pipe was closed.
    private static func exitWithSIGPIPE() -> Never {
        signal(SIGPIPE, SIG_DFL)
        raise(SIGPIPE)
        exit(ExitStatusCode.inputOutput.rawValue)
    }
}
