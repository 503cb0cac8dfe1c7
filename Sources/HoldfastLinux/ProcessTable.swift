import CHoldfastLinux
import Glibc
import HoldfastCore

/// All processes that /proc shows, in memory that was set aside beforehand.
///
/// For hosts without control groups, where trees of processes must be found by looking. Nothing
/// but `init` allocates, unless there are more processes than there ever were.
package final class ProcessTable {
    private static let textBytes = 64
    /// How long the exec of a process may take before the process counts as nobody's.
    package static let executingLimit = Duration.seconds(1)
    /// The same where a wrong "nobody's" would let a run live on (G8): on a busy machine a process
    /// may wait for the processor for seconds.
    private static let executingTimeout = Duration.seconds(10)

    package struct Entry {
        let raw: holdfast_process

        package var number: Int32 { self.raw.number }
        package var parent: Int32 { self.raw.parent }
        package var group: Int32 { self.raw.group }
        package var session: Int32 { self.raw.session }

        /// Whether the process executes nothing: it is stopped, dying, or dead and not reaped, or
        /// waits for a stopped child between vfork(2) and its exec.
        package var isQuiet: Bool {
            switch UInt8(bitPattern: self.raw.state) {
            case UInt8(ascii: "T"), UInt8(ascii: "t"), UInt8(ascii: "Z"), UInt8(ascii: "X"): true
            default: self.raw.waits_for_child || self.isDying
            }
        }

        /// Whether the process was killed or is exiting, so that it never returns to user space.
        package var isDying: Bool { self.raw.is_dying }

        package var isDead: Bool {
            switch UInt8(bitPattern: self.raw.state) {
            case UInt8(ascii: "Z"), UInt8(ascii: "X"): true
            default: false
            }
        }
    }

    /// What the environment of a process says about its run.
    package enum Mark {
        /// `incarnation` is that of the guard.
        case run(launch: Int32, incarnation: UInt64)
        case none
        /// The process is in the middle of an exec: ask again.
        case notYet
    }

    private let proc: Int32
    private var capacity: Int
    private var table: UnsafeMutablePointer<holdfast_process>
    private let text: UnsafeMutablePointer<CChar>
    package private(set) var count = 0
    /// Whether the last look saw everything; if not, no process may be taken for absent.
    package private(set) var isComplete = false

    /// - Parameter capacity: The number of processes to set memory aside for.
    /// - Throws: There is no memory, or no /proc.
    package init(capacity: Int = 32_768) throws(SystemCallFailure) {
        guard let table = Self.allocate(capacity) else {
            throw SystemCallFailure(call: "malloc", errorNumber: ENOMEM)
        }
        self.proc = try SystemCallFailure.check(
            "open", holdfast_open_directory(AT_FDCWD, "/proc"))
        self.capacity = capacity
        self.table = table
        self.text = .allocate(capacity: Self.textBytes)
    }

    /// Reads all processes anew.
    package func refresh() {
        var found: Int32
        repeat {
            found = holdfast_list_processes(self.proc, self.table, Int32(self.capacity))
        } while found == -E2BIG && self.grow()
        self.isComplete = found >= 0
        self.count = max(0, Int(found))
    }

    /// Doubles the memory: with too little of it, `refresh` would find no process at all.
    ///
    /// - Returns: Whether there was enough.
    private func grow() -> Bool {
        guard let table = Self.allocate(self.capacity * 2) else { return false }
        free(self.table)
        self.table = table
        self.capacity *= 2
        return true
    }

    /// Allocates by calloc(3): Swift's own allocation ends this process when there is no memory.
    private static func allocate(_ count: Int) -> UnsafeMutablePointer<holdfast_process>? {
        calloc(count, MemoryLayout<holdfast_process>.stride)?
            .bindMemory(to: holdfast_process.self, capacity: count)
    }

    package subscript(index: Int) -> Entry { Entry(raw: self.table[index]) }

    /// A number that the caller has given a process, until the next `refresh`.
    package func label(_ index: Int) -> Int32 { self.table[index].label }
    package func setLabel(_ index: Int, _ label: Int32) { self.table[index].label = label }

    /// The index of a process; `nil` if the last look did not see it.
    package func index(of number: Int32) -> Int? {
        var low = 0
        var high = self.count
        while low < high {
            let middle = (low + high) / 2
            if self.table[middle].number < number { low = middle + 1 } else { high = middle }
        }
        return low < self.count && self.table[low].number == number ? low : nil
    }

    /// Sends a signal to exactly the process that was seen.
    ///
    /// - Returns: Whether it was there and could be signalled.
    @discardableResult
    package func signal(_ index: Int, _ number: Int32) -> Bool {
        holdfast_signal_listed(self.proc, &self.table[index], number) == 0
    }

    /// Sends SIGKILL to exactly the process that was seen.
    ///
    /// - Returns: `false` if this user is not permitted to.
    package func kill(_ index: Int) -> Bool {
        holdfast_signal_listed(self.proc, &self.table[index], SIGKILL) != -EPERM
    }

    /// Whether a process is `root`, descends from it, or is in the process group `group`.
    package func isInTree(_ start: Int, root: Int32?, group: Int32?) -> Bool {
        if self[start].group == group { return true }
        guard let root else { return false }
        var index = start
        for _ in 0..<self.count {
            if self[index].number == root { return true }
            let parent = self[index].parent
            guard parent > 1, let next = self.index(of: parent) else { return false }
            index = next
        }
        return false
    }

    /// Whether a process has the guard's `RunMark.limit`; never waits for the process.
    func hasLimit(_ index: Int, of mark: RunMark) -> Bool {
        mark.limit != 0 && holdfast_read_limit_mark(self.proc, self[index].number) == mark.limit
    }

    /// The run that a process belongs to, by the environment with which it was executed.
    ///
    /// - Parameters:
    ///   - index: The index of the process.
    ///   - mark: The guard's; runs of other guards with that name are reported as well.
    /// - Returns: `none` when there is no mark, or the environment can't be read.
    package func mark(_ index: Int, _ mark: RunMark) -> Mark {
        let found = holdfast_find_environment(
            self.proc, self.table[index].thread, mark.prefix, self.text, Self.textBytes)
        if found == -EAGAIN { return .notYet }
        guard found == 1, (0x30...0x39).contains(self.text[0]) else { return .none }
        var end: UnsafeMutablePointer<CChar>?
        let launch = Int32(truncatingIfNeeded: strtol(self.text, &end, 10))
        guard let end, end.pointee == 0x2F else { return .none }
        return .run(launch: launch, incarnation: UInt64(strtoull(end + 1, nil, 16)))
    }

    /// Whether a process has either mark of that guard; waits while the process is in an exec.
    package func isMarked(_ index: Int, _ mark: RunMark) -> Bool {
        self.hasLimit(index, of: mark) || self.hasEntry(index, of: mark) == true
    }

    /// Whether the environment has the guard's mark; `nil` if an exec outlasts `limit`.
    ///
    /// If the guard's incarnation is unknown, all marks with its name fit, except those of
    /// processes in another PID namespace.
    package func hasEntry(_ index: Int, of mark: RunMark, within limit: Duration? = nil) -> Bool? {
        let limit = limit ?? Self.executingTimeout
        let start = Clocks.read()
        while true {
            switch self.mark(index, mark) {
            case .run(_, let incarnation):
                guard let wanted = mark.incarnation else {
                    return ProcessFacts.sharesNumbers(self.table[index].number)
                }
                return incarnation == wanted
            case .none: return false
            case .notYet:
                guard Clocks.read().holderElapsed(since: start) < limit else { return nil }
                ThisProcess.pause(milliseconds: 1)
            }
        }
    }

    deinit {
        free(self.table)
        self.text.deallocate()
        close(self.proc)
    }
}
