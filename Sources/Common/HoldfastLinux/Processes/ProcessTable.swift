import CHoldfastLinux
import Glibc
package import HoldfastCore

/// A snapshot of all processes in /proc, stored in preallocated memory.
///
/// Users control the number of processes, so the guard scans incrementally, in slices (G12). The
/// table shows the last finished scan while the next one is in progress.
package final class ProcessTable {
    /// The number of processes after which one slice of a scan ends.
    private static let processesPerSlice = 1536
    /// The maximum number of processes of one tree that the guard signals in one step.
    package static let signalLimit = 1024
    /// The age after which a scan is too old to be used for signaling a process tree.
    private static let maximumAge = Duration.seconds(30)
    /// How long a caller waits for the environment of one process to be read.
    private static let readTimeoutMilliseconds: Int32 = 20
    /// The maximum number of environment reads that may be blocked at the same time.
    private static let blockedReadLimit = 256
    /// How long an exec may keep a process's environment unreadable before the process counts as
    /// belonging to no run.
    package static let execTimeout = Duration.seconds(1)

    package struct Entry {
        let raw: holdfast_process

        package var processID: Int32 { self.raw.number }
        package var parent: Int32 { self.raw.parent }
        package var group: Int32 { self.raw.group }
        package var session: Int32 { self.raw.session }
        /// Whether the scan's `isExcluded` predicate returned `true` for the process.
        package var isExcluded: Bool { self.raw.is_excluded }

        /// Whether the process cannot execute.
        ///
        /// It is then stopped, dying or a zombie, or is waiting in vfork(2) for a stopped child.
        package var isQuiescent: Bool {
            switch UInt8(bitPattern: self.raw.state) {
            case UInt8(ascii: "T"), UInt8(ascii: "t"), UInt8(ascii: "Z"), UInt8(ascii: "X"): true
            default: self.raw.waits_for_child || self.isDying
            }
        }

        /// Whether the process was killed or is exiting, so that it will never return to user
        /// space.
        package var isDying: Bool { self.raw.is_dying }

        package var isDead: Bool {
            switch UInt8(bitPattern: self.raw.state) {
            case UInt8(ascii: "Z"), UInt8(ascii: "X"): true
            default: false
            }
        }
    }

    /// The result of looking for the guard's tag in the environment of a process.
    package enum TagLookup: Sendable {
        /// The process is tagged with the given launch number and guard incarnation.
        case run(launch: Int32, incarnation: UInt64)
        case untagged
        /// The environment cannot be read yet, because the process is in an exec or is blocking the
        /// read.
        ///
        /// Retry later.
        case pending
    }

    private let proc: Int32
    private var capacity: Int
    private var table: UnsafeMutablePointer<holdfast_process>
    /// The processes that the scan in progress has found so far.
    private var next: UnsafeMutablePointer<holdfast_process>
    private var nextCount = 0
    /// When the scan in progress started, or `nil` if there is none.
    private var scanStart: ClockReading?
    /// When the last finished scan started, on the boot clock.
    private var lastScanStartNanoseconds = Int64.min
    private var reader: ProcessEnvironmentTagReader?
    private var blockedReaders: [Int32: ProcessEnvironmentTagReader] = [:]
    /// The table indexes by parent PID and by process group.
    ///
    /// `members` builds them on first use.
    private var relatives: (children: [Int32: [Int]], groups: [Int32: [Int]])?
    package private(set) var count = 0
    /// Whether the last scan saw every process.
    ///
    /// If `false`, a process may exist although it is not in the table.
    package private(set) var isComplete = false

    /// Creates an empty table.
    ///
    /// - Parameter capacity: The number of processes to preallocate memory for.
    /// - Throws: `SystemCallFailure` if the allocation fails or /proc cannot be opened.
    package init(capacity: Int = 32_768) throws(SystemCallFailure) {
        guard let table = Self.allocate(capacity), let next = Self.allocate(capacity) else {
            throw SystemCallFailure(call: "malloc", errorNumber: ENOMEM)
        }
        self.proc = try SystemCallFailure.check(
            "open", holdfast_open_directory(AT_FDCWD, "/proc"))
        self.capacity = capacity
        self.table = table
        self.next = next
    }

    /// Whether a scan is in progress.
    package var isScanning: Bool { self.scanStart != nil }

    /// Returns whether the table is complete and comes from a scan that started at or after `time`.
    package func isComplete(since time: ClockReading) -> Bool {
        self.isComplete && self.lastScanStartNanoseconds >= time.bootNanoseconds
    }

    /// Scans all processes in one call, regardless of their number.
    package func refresh() {
        self.scanStart = nil
        while !self.scanSlice() {}
    }

    /// Reads the next slice of the scan in progress, or the first slice of a new scan.
    ///
    /// - Parameter isExcluded: Called with each PID to set `Entry.isExcluded`.
    /// - Returns: Whether the scan has finished and the table was updated.
    @discardableResult
    package func scanSlice(isExcluded: (Int32) -> Bool = { _ in false }) -> Bool {
        if self.scanStart == nil {
            (self.scanStart, self.nextCount) = (Clocks.read(), 0)
            guard holdfast_rewind(self.proc) == 0 else { return self.finishScan(false) }
        }
        let end = self.nextCount + Self.processesPerSlice
        while self.nextCount < end {
            while self.capacity - self.nextCount < HOLDFAST_PROCESS_BATCH {
                guard self.grow() else { return self.finishScan(false) }
            }
            var found: Int32 = 0
            let result = holdfast_list_processes(self.proc, self.next + self.nextCount, &found)
            guard result > 0 else { return self.finishScan(result == 0) }
            for index in self.nextCount..<self.nextCount + Int(found) {
                self.next[index].is_excluded = isExcluded(self.next[index].number)
            }
            self.nextCount += Int(found)
        }
        return false
    }

    private func finishScan(_ isComplete: Bool) -> Bool {
        (self.table, self.next) = (self.next, self.table)
        (self.count, self.isComplete) = (self.nextCount, isComplete)
        self.lastScanStartNanoseconds = self.scanStart?.bootNanoseconds ?? .min
        (self.scanStart, self.relatives) = (nil, nil)
        for pid in self.blockedReaders.keys where self.index(of: pid) == nil {
            self.blockedReaders[pid] = nil
        }
        return true
    }

    /// Doubles the capacity of the table.
    ///
    /// - Returns: `false` if the allocation failed.
    private func grow() -> Bool {
        guard let table = Self.allocate(self.capacity * 2) else { return false }
        guard let next = Self.allocate(self.capacity * 2) else {
            free(table)
            return false
        }
        table.update(from: self.table, count: self.count)
        next.update(from: self.next, count: self.nextCount)
        free(self.table)
        free(self.next)
        (self.table, self.next) = (table, next)
        self.capacity *= 2
        return true
    }

    /// Allocates entries with calloc(3), because Swift's allocator aborts the process when memory
    /// is exhausted.
    private static func allocate(_ count: Int) -> UnsafeMutablePointer<holdfast_process>? {
        calloc(count, MemoryLayout<holdfast_process>.stride)?
            .bindMemory(to: holdfast_process.self, capacity: count)
    }

    package subscript(index: Int) -> Entry { Entry(raw: self.table[index]) }

    /// Returns the caller-defined label of a process.
    ///
    /// Labels are valid until the next scan finishes.
    package func label(_ index: Int) -> Int32 { self.table[index].label }
    package func setLabel(_ index: Int, _ label: Int32) { self.table[index].label = label }

    /// Returns the index of a process, or `nil` if the last scan did not see it.
    package func index(of pid: Int32) -> Int? {
        var low = 0
        var high = self.count
        while low < high {
            let middle = (low + high) / 2
            if self.table[middle].number < pid { low = middle + 1 } else { high = middle }
        }
        return low < self.count && self.table[low].number == pid ? low : nil
    }

    /// Sends a signal to the process at `index`, unless its PID has been reused since the scan.
    ///
    /// - Returns: Whether the process existed and was signaled.
    @discardableResult
    package func signal(_ index: Int, _ signalNumber: Int32) -> Bool {
        holdfast_signal_listed(self.proc, &self.table[index], signalNumber) == 0
    }

    /// Sends SIGKILL to the process at `index`, unless its PID has been reused since the scan.
    ///
    /// - Returns: `false` if this user is not permitted to kill the process.
    package func kill(_ index: Int) -> Bool {
        holdfast_signal_listed(self.proc, &self.table[index], SIGKILL) != -EPERM
    }

    /// Returns the indexes of the process `root`, its descendants, and the process group `group`.
    ///
    /// - Returns: At most `limit` indexes, with ancestors before their descendants.
    package func members(root: Int32?, group: Int32?, upTo limit: Int = .max) -> [Int] {
        let relatives =
            self.relatives ?? (
                children: Dictionary(grouping: 0..<self.count) { self.table[$0].parent },
                groups: Dictionary(grouping: 0..<self.count) { self.table[$0].group }
            )
        self.relatives = relatives
        var found = root.flatMap(self.index).map { [$0] } ?? []
        var seen = Set(found)
        func add(_ indexes: [Int]?) {
            for index in indexes ?? [] {
                guard found.count < limit else { return }
                if seen.insert(index).inserted { found.append(index) }
            }
        }
        var position = 0
        while position < found.count {
            add(relatives.children[self.table[found[position]].number])
            position += 1
        }
        add(group.flatMap { relatives.groups[$0] })
        return found
    }

    /// Signals the live processes of one tree, up to `signalLimit` of them.
    ///
    /// A larger tree could not be resumed in one step, so it gets SIGKILL instead of SIGSTOP. The
    /// caller repeats those two signals until they have taken effect.
    package func signal(tree members: some Collection<Int>, _ signalNumber: Int32) {
        // The PIDs in an old scan may have been reused.
        let isRecent =
            self.lastScanStartNanoseconds > Clocks.read().bootNanoseconds
            - Self.maximumAge.wholeNanoseconds
        guard isRecent || signalNumber == SIGCONT else { return }
        let signalNumber =
            signalNumber == SIGSTOP && members.count > Self.signalLimit ? SIGKILL : signalNumber
        let living = members.lazy.filter { !self[$0].isDead && !self[$0].isDying }
        for index in living.prefix(Self.signalLimit) { self.signal(index, signalNumber) }
    }

    /// Returns whether a process has the guard's `RunEnvironmentTag.rlimitValue`.
    ///
    /// It never blocks on the process.
    func hasRlimitTag(_ index: Int, of tag: RunEnvironmentTag) -> Bool {
        tag.matches(rlimit: self.rlimitTag(index))
    }

    /// Returns the soft `RLIMIT_LOCKS` of a process, or 0 if it is unlimited or unknown.
    ///
    /// Reading it needs no privilege.
    package func rlimitTag(_ index: Int) -> UInt64 {
        holdfast_read_rlimit_tag(self.proc, self[index].processID)
    }

    /// Looks up the run of a process in its initial environment.
    ///
    /// - Parameters:
    ///   - index: The index of the process.
    ///   - tag: The guard's tag. Runs of other guards with the same name are also reported.
    /// - Returns: `untagged` if the environment has no tag or cannot be read, or `pending` if the
    ///   read has not finished.
    package func lookUpTag(_ index: Int, _ tag: RunEnvironmentTag) -> TagLookup {
        let process = self.table[index]
        guard process.has_memory else { return .untagged }
        if let blocked = self.blockedReaders[process.number] {
            guard let result = blocked.result(within: 0) else { return .pending }
            self.blockedReaders[process.number] = nil
            return result
        }
        guard self.blockedReaders.count < Self.blockedReadLimit,
            let reader = self.reader ?? ProcessEnvironmentTagReader()
        else { return .pending }
        reader.startRead(thread: process.thread, prefix: tag.prefix)
        let result = reader.result(within: Self.readTimeoutMilliseconds)
        self.reader = result == nil ? nil : reader
        if result == nil { self.blockedReaders[process.number] = reader }
        return result ?? .pending
    }

    /// Returns whether a process has the guard's tag in its rlimit or its environment, or `nil` if
    /// that is not known yet.
    package func isTagged(_ index: Int, _ tag: RunEnvironmentTag) -> Bool? {
        self.hasRlimitTag(index, of: tag) ? true : self.hasEnvironmentTag(index, of: tag)
    }

    /// Returns whether the environment of a process has the guard's tag, or `nil` if it cannot be
    /// read yet.
    ///
    /// If the guard's incarnation is unknown, every tag with its name matches, except in another
    /// PID namespace.
    func hasEnvironmentTag(_ index: Int, of tag: RunEnvironmentTag) -> Bool? {
        switch self.lookUpTag(index, tag) {
        case .run(_, let incarnation):
            tag.incarnation.map { $0 == incarnation }
                ?? ProcStat.isInSamePIDNamespace(self.table[index].number)
        case .untagged: false
        case .pending: nil
        }
    }

    deinit {
        free(self.table)
        free(self.next)
        close(self.proc)
    }
}
