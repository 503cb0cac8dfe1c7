internal import Glibc
internal import Synchronization

/// Prints a line on standard error if SIGINT, SIGTERM or SIGHUP ends the command.
enum InterruptNotice {
    /// The address of the line, which is never freed because a handler may be reading it, or 0.
    private static let line = Atomic<UInt>(0)
    private static let isInstalled = Atomic<Bool>(false)

    /// Replaces the line, or removes it if `text` is `nil`.
    static func set(_ text: String?) {
        let prefix = Output.errorIsTerminal ? "\n" : ""
        let copy = text.flatMap { strdup(prefix + $0 + "\n") }
        Self.line.store(UInt(bitPattern: copy), ordering: .releasing)
        guard !Self.isInstalled.exchange(true, ordering: .relaxed) else { return }
        for number in [SIGINT, SIGTERM, SIGHUP] {
            let previous = signal(number) { number in
                let address = InterruptNotice.line.load(ordering: .acquiring)
                if let line = UnsafePointer<CChar>(bitPattern: address) {
                    _ = write(STDERR_FILENO, line, strlen(line))
                }
                signal(number, SIG_DFL)
                raise(number)
            }
            // Keep a signal ignored if it already was, as under nohup(1).
            if previous != nil { signal(number, previous) }
        }
    }
}
