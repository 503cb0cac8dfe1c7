import CHoldfastLinux
package import HoldfastCore

/// Information about one process, read from /proc.
package struct ProcStat: Hashable, Sendable {
    package var processID: Int32
    package var parentID: Int32
    /// The start time of the process in clock ticks since boot.
    ///
    /// Together with the PID, it identifies the process uniquely.
    package var startTicks: UInt64
    /// The real user ID of the process.
    package var userID: UInt32

    /// Returns whether the process is certain to have started after `time`.
    ///
    /// A clock tick has 10 ms, so the result is `false` for a process that started just after it.
    package func wasStarted(after time: ClockReading) -> Bool {
        self.startTicks > time.bootNanoseconds / 10_000_000
    }

    /// Reads the information for a process.
    ///
    /// It returns `nil` if the PID does not exist, or belongs to a secondary thread or a zombie.
    package static func of(_ processID: Int32) -> ProcStat? {
        var process = holdfast_process()
        var user: UInt32 = 0
        guard processID > 0, holdfast_read_process(processID, &process, &user) == 0 else {
            return nil
        }
        guard Self.isAlive(process) else { return nil }
        return ProcStat(
            processID: processID, parentID: process.parent, startTicks: process.started,
            userID: user)
    }

    /// Returns whether a process cannot execute, as defined by `ProcessTable.Entry.isQuiescent`.
    ///
    /// It does not allocate.
    package static func isQuiescent(_ processID: Int32) -> Bool {
        var process = holdfast_process()
        guard holdfast_read_state(processID, &process) == 0 else { return false }
        return ProcessTable.Entry(raw: process).isQuiescent
    }

    /// Returns whether a process is gone or can never return to user space.
    ///
    /// It never blocks.
    package static func isDying(_ processID: Int32) -> Bool {
        var process = holdfast_process()
        return holdfast_read_state(processID, &process) != 0 || process.is_dying
    }

    /// Returns whether a process still has an address space, which it loses early in its exit.
    ///
    /// It never blocks.
    package static func hasMemory(_ processID: Int32) -> Bool {
        var process = holdfast_process()
        return holdfast_read_state(processID, &process) == 0 && process.has_memory
    }

    /// Returns whether a process is known to have lost its address space, unlike one that cannot be read.
    package static func hasLostMemory(_ processID: Int32) -> Bool {
        var process = holdfast_process()
        return holdfast_read_state(processID, &process) == 0 && !process.has_memory
    }

    /// Opens a pidfd for the process that currently has this PID.
    ///
    /// It never blocks.
    package static func openPidFD(_ processID: Int32) throws(SystemCallFailure) -> OwnedDescriptor {
        OwnedDescriptor(try SystemCallFailure.check("pidfd_open", holdfast_pidfd_open(processID)))
    }

    /// Returns whether a process is in uninterruptible sleep (state `D`).
    package static func isUninterruptible(_ processID: Int32) -> Bool {
        var process = holdfast_process()
        guard holdfast_read_state(processID, &process) == 0 else { return false }
        return UInt8(bitPattern: process.state) == UInt8(ascii: "D")
    }

    /// Returns whether a process is executing or waits for the CPU (state `R`).
    ///
    /// It never blocks.
    package static func isRunnable(_ processID: Int32) -> Bool {
        var process = holdfast_process()
        guard holdfast_read_state(processID, &process) == 0 else { return false }
        return UInt8(bitPattern: process.state) == UInt8(ascii: "R")
    }

    /// Returns the name of a process (`comm`), which has at most 15 bytes, or `nil` if the process
    /// is gone.
    package static func name(_ processID: Int32) -> String? {
        ProcFile.text(of: "/proc/\(processID)/comm").map { text in String(text.dropLast()) }
    }

    /// Opens a pidfd for the process with exactly this PID and start time.
    ///
    /// - Throws: `SystemCallFailure`, with `ESRCH` if that process is gone.
    package static func openPidFD(
        _ processID: Int32, startTicks: UInt64
    ) throws(SystemCallFailure) -> OwnedDescriptor {
        let fd = try SystemCallFailure.check("pidfd_open", holdfast_pidfd_open(processID))
        let descriptor = OwnedDescriptor(fd)
        // Read the start time after opening the pidfd, so that both refer to the same process.
        var process = holdfast_process()
        guard holdfast_read_leader(processID, &process) == 0, Self.isAlive(process),
            process.started == startTicks, !Self.hasExited(descriptor)
        else {
            throw SystemCallFailure(call: "pidfd_open", errorNumber: 3)
        }
        return descriptor
    }

    /// Returns whether a process is a kernel thread, which cannot be killed.
    ///
    /// It tests `PF_KTHREAD`, from the kernel's sched.h, in the flags of `stat` (proc(5)).
    package static func isKernelThread(_ processID: Int32) -> Bool {
        guard let text = ProcFile.text(of: "/proc/\(processID)/stat"),
            let nameEnd = text.lastIndex(of: ")")
        else { return false }
        // The fields are state, ppid, pgrp, session, tty_nr, tpgid and flags.
        let fields = text[nameEnd...].split(separator: " ").dropFirst()
        let flags = fields.dropFirst(6).first.flatMap { UInt64($0) } ?? 0
        return flags & 0x0020_0000 != 0
    }

    /// Returns whether a process is in the same PID namespace as this process.
    ///
    /// `NSpid` in `status` lists the PID in this namespace, followed by the PID in each nested one
    /// (proc(5), Linux 4.1).
    package static func isInSamePIDNamespace(_ processID: Int32) -> Bool {
        var process = holdfast_process()
        // The namespace of a process that has exited is unknown.
        guard holdfast_read_status(processID, &process) == 0 else { return processID > 0 }
        return !process.is_nested
    }

    /// Returns whether a process is neither a zombie nor dead.
    private static func isAlive(_ process: holdfast_process) -> Bool {
        let state = UInt8(bitPattern: process.state)
        return state != UInt8(ascii: "Z") && state != UInt8(ascii: "X")
    }

    /// Returns whether the process that a pidfd refers to has exited.
    package static func hasExited(_ pidfd: OwnedDescriptor) -> Bool {
        guard let fd = pidfd.rawValue else { return true }
        return holdfast_poll_one(fd, 0) == 1
    }
}

/// The translation of PIDs between a container and the host.
extension ProcStat {
    /// The maximum number of threads, children and ancestors that a translation examines.
    private static let relativeLimit = 4096

    /// Returns the PID, in this namespace, of the process that `client` knows as `number`.
    ///
    /// For a client in a nested PID namespace, it finds only the client itself, its children and its
    /// ancestors. Only for those does kinship prove the namespace, which an unprivileged process
    /// cannot read. It may block.
    package static func translate(_ number: Int32, from client: Int32) -> Int32? {
        guard !Self.isInSamePIDNamespace(client) else { return number }
        guard let level = Self.namespacePIDs(client).indices.last else { return nil }
        func matches(_ processID: Int32) -> Bool {
            Self.namespacePIDs(processID).dropFirst(level).first == number
        }
        let lineage = sequence(first: client) { Self.of($0)?.parentID }
        if let found = lineage.prefix(Self.relativeLimit).first(where: matches) { return found }
        let threads = ProcFile.numberedEntries(of: "/proc/\(client)/task", upTo: Self.relativeLimit)
        let children = threads.lazy.flatMap {
            ProcFile.processIDs(in: "/proc/\(client)/task/\($0)/children", upTo: Self.relativeLimit)
                ?? []
        }
        return children.prefix(Self.relativeLimit).first(where: matches)
    }

    /// Returns the PIDs of a process, from this namespace to its own.
    private static func namespacePIDs(_ processID: Int32) -> [Int32] {
        let lines = ProcFile.text(of: "/proc/\(processID)/status")?.split(separator: "\n")
        let fields = lines?.first { $0.hasPrefix("NSpid:") }?.split(separator: "\t")
        return fields?.compactMap { Int32($0) } ?? []
    }
}
