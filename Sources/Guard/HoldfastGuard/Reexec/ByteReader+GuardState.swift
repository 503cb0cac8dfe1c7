import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// Decodes the fields of `SerializedGuardState` and checks their bounds.
extension ByteReader {
    /// Reads the guard's state.
    ///
    /// The state machine is returned separately, still encoded.
    mutating func serializedGuardState() throws(WireFormatError) -> (
        SerializedGuardState, machine: [UInt8]
    ) {
        let settings = GuardStateMachine.Settings(
            incarnation: 0, containment: .group, allowedUsers: .only([]))
        let saved = SerializedGuardState(
            options: try self.options(), parentID: try self.integer(),
            openFileLimits: CurrentProcess.OpenFileLimits(
                soft: try self.integer(), hard: try self.integer()),
            latencies: ContainmentProbe.Latencies(
                launch: try self.duration(), freeze: try self.duration(),
                kill: try self.duration()),
            listener: try self.integer(), lock: try self.integer(), strategy: try self.strategy(),
            launchCount: try self.integer(), badFrameCount: try self.integer(),
            vmReading: try self.optional { reader throws(WireFormatError) in
                try reader.vmReading()
            },
            kernelDeadline: try self.optional { reader throws(WireFormatError) in
                try reader.clockReading()
            },
            reexecTimer: try self.optional { reader throws(WireFormatError) in
                try reader.reexecTimer()
            },
            sentinel: try self.optional { reader throws(WireFormatError) in try reader.sentinel() },
            children: try self.list(limit: Limits.runCount) { reader throws(WireFormatError) in
                try reader.child()
            },
            pipes: try self.list(limit: Limits.runCount) { reader throws(WireFormatError) in
                try reader.pipe()
            },
            machine: GuardStateMachine(settings))
        return (saved, try self.blob(limit: SerializedGuardState.maxBytes))
    }

    private mutating func vmReading() throws(WireFormatError) -> VMPauseAndCloneDetector.Reading {
        VMPauseAndCloneDetector.Reading(
            disruptionMarker: try self.integer(),
            generation: try self.optional { reader throws(WireFormatError) in
                try reader.integer()
            })
    }

    private mutating func options() throws(WireFormatError) -> GuardOptions {
        let containment = try self.optional { reader throws(WireFormatError) in
            try reader.containment()
        }
        var options = GuardOptions(
            containment: containment, socketPath: try self.text(limit: Limits.textBytes),
            // The allowed users are stored in the state machine instead.
            name: try self.text(limit: Limits.keyBytes), allowedUsers: .only([]))
        options.exitsWithParent = try self.bool()
        options.agentUser = try self.optional { reader throws(WireFormatError) in
            try reader.integer()
        }
        options.hasUserList = try self.bool()
        options.configurationPath = try self.text(limit: Limits.textBytes)
        options.lastGoodPath = try self.text(limit: Limits.textBytes)
        return options
    }

    private mutating func containment() throws(WireFormatError) -> Containment {
        guard let value = Containment(rawValue: try self.byte()) else { throw .unknown }
        return value
    }

    private mutating func strategy() throws(WireFormatError) -> SerializedGuardState.Strategy {
        switch try self.byte() {
        case 1:
            .cgroup(
                parent: try self.integer(), lock: try self.integer(), runs: try self.integer(),
                usesSelfMove: try self.bool())
        case 2: .procScan
        default: throw .unknown
        }
    }

    mutating func clockReading() throws(WireFormatError) -> ClockReading {
        let reading = ClockReading(
            boot: try self.integer(), monotonic: try self.integer(), raw: try self.integer())
        for clock in [
            reading.bootNanoseconds, reading.monotonicNanoseconds, reading.rawNanoseconds,
        ] {
            guard Limits.deadlineRangeNanoseconds.contains(clock) else { throw .tooLarge }
        }
        return reading
    }

    private mutating func reexecTimer() throws(WireFormatError) -> ReexecKillTimer {
        let pid = try self.integer(Int32.self)
        guard pid > 1 else { throw .unknown }
        return ReexecKillTimer(processID: pid)
    }

    private mutating func sentinel() throws(WireFormatError) -> SerializedGuardState.Sentinel {
        let sentinel = SerializedGuardState.Sentinel(
            socket: try self.integer(), processID: try self.integer())
        guard sentinel.processID > 1 else { throw .unknown }
        return sentinel
    }

    private mutating func attachmentMode() throws(WireFormatError) -> ProcessAttachmentMode {
        guard let mode = ProcessAttachmentMode(rawValue: try self.byte()) else { throw .unknown }
        return mode
    }

    private mutating func child() throws(WireFormatError) -> SerializedGuardState.Child {
        let slot = Int(try self.integer(UInt32.self))
        var child = SerializedGuardState.Child(
            slot: slot, generation: try self.integer(), cgroup: try self.cgroup(),
            cgroupNumber: try self.integer(),
            group: try self.optional { reader throws(WireFormatError) in try reader.integer() },
            pidfd: try self.integer(), stopSignal: try self.integer(),
            hasExited: try self.bool(), isKilled: try self.bool(), isFreezePending: try self.bool(),
            isGroupLeader: try self.bool())
        child.cgroupPath = try self.optional { reader throws(WireFormatError) in
            try reader.directory()
        }
        child.isFreezeRequested = try self.bool()
        child.mode = try self.optional { reader throws(WireFormatError) in
            try reader.attachmentMode()
        }
        child.killSwitch = try self.list(limit: 2) { reader throws(WireFormatError) in
            try reader.integer()
        }
        child.launch = try self.optional { reader throws(WireFormatError) in
            SerializedGuardState.PendingExec(
                reportSocket: try reader.integer(), deadline: try reader.clockReading())
        }
        child.wasSignaled = try self.bool()
        child.channel = try self.optional { reader throws(WireFormatError) in try reader.integer() }
        child.cpuMicroseconds = try self.integer()
        child.peakMemoryBytes = try self.integer()
        guard slot < Limits.runCount, LaunchSpec.validSignals.contains(child.stopSignal) else {
            throw .tooLarge
        }
        return child
    }

    /// Reads the path of a cgroup, relative to the parent cgroup of the runs.
    private mutating func cgroup() throws(WireFormatError) -> String {
        let name = try self.text(limit: Limits.textBytes)
        let parts = name.split(separator: "/", omittingEmptySubsequences: false)
        guard name.utf8.allSatisfy({ byte in byte > 0x20 }),
            parts.allSatisfy({ part in !part.isEmpty && part != "." && part != ".." })
        else { throw .badText }
        return name
    }

    private mutating func directory() throws(WireFormatError) -> String {
        let path = try self.text(limit: Limits.textBytes)
        guard path.utf8.first == UInt8(ascii: "/"), !path.utf8.contains(0) else { throw .badText }
        return path
    }

    private mutating func pipe() throws(WireFormatError) -> SerializedGuardState.Pipe {
        let key = try self.text(limit: Limits.keyBytes)
        guard (try? Key(key)) != nil else { throw .badText }
        return SerializedGuardState.Pipe(
            name: RunID(key: key, token: try self.integer()), descriptor: try self.integer())
    }
}
