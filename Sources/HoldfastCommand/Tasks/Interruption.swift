internal import Glibc
internal import Synchronization

/// Notes Ctrl-C and its like, for a command that has to stop what it has started; a second one ends it.
enum Interruption {
    /// The exit status that is due; 0 while there is none, and -1 while nothing is watched.
    private static let due = Atomic<CInt>(-1)

    static func watch() {
        Self.due.store(0, ordering: .relaxed)
        signal(SIGPIPE, SIG_IGN)
        for number in [SIGINT, SIGTERM, SIGHUP] {
            let before = signal(number) {
                Interruption.due.store(128 + $0, ordering: .relaxed)
                signal($0, SIG_DFL)
            }
            // As under nohup(1).
            if before != nil { signal(number, before) }
        }
    }

    /// The exit status that is due after one.
    static var status: Int32? {
        let due = Self.due.load(ordering: .relaxed)
        return due > 0 ? due : nil
    }

    /// Has a command that watches end with this status; `false` if none does.
    static func cause(_ status: Int32) -> Bool {
        Self.due.compareExchange(expected: 0, desired: status, ordering: .relaxed).original >= 0
    }
}
