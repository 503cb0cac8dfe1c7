internal import Glibc
internal import Synchronization

/// Notes Ctrl-C and its like, for a command that has to stop what it has started; a second one ends it.
enum Interruption {
    private static let number = Atomic<CInt>(0)

    static func watch() {
        // The handler must find it made.
        _ = Self.status
        for number in [SIGINT, SIGTERM, SIGHUP] {
            let before = signal(number) {
                Interruption.number.store($0, ordering: .relaxed)
                signal($0, SIG_DFL)
            }
            // As under nohup(1).
            if before != nil { signal(number, before) }
        }
    }

    /// The exit status that is due after one.
    static var status: Int32? {
        let number = Self.number.load(ordering: .relaxed)
        return number > 0 ? 128 + number : nil
    }
}
