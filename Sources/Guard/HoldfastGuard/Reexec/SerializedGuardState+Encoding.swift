import HoldfastCore
package import HoldfastGuardCore
import HoldfastLinux

/// The binary format of the guard's state: the magic number "HFGS", a version, and the fields in
/// order.
///
/// Integers are little-endian.
extension SerializedGuardState {
    private static let magic: UInt32 = 0x5347_4648
    /// The format version.
    ///
    /// A guard cannot reload the state of another version. Add a trailing field instead; see `UnknownFields`.
    package static let version: UInt32 = 17
    /// The maximum size of the encoded state in bytes.
    ///
    /// It exceeds the size of the largest state machine, with 65,536 remembered keys and 16,384
    /// runs.
    package static let maxBytes = 64 * 1024 * 1024

    package func encoded() throws(GuardFrameError) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(Self.magic)
        writer.write(Self.version)
        writer.write(self.options)
        writer.write(self.parentID)
        writer.write(self.openFileLimits.soft)
        writer.write(self.openFileLimits.hard)
        for duration in [self.latencies.launch, self.latencies.freeze, self.latencies.kill] {
            writer.write(duration)
        }
        writer.write(self.listener)
        writer.write(self.lock)
        writer.write(self.strategy)
        writer.write(self.launchCount)
        writer.write(self.badFrameCount)
        writer.write(self.vmReading) { writer, reading in
            writer.write(reading.disruptionMarker)
            writer.write(reading.generation) { writer, generation in writer.write(generation) }
        }
        writer.write(self.kernelDeadline) { writer, moment in writer.write(moment) }
        writer.write(self.reexecTimer) { writer, timer in writer.write(timer.processID) }
        writer.write(self.sentinel) { writer, sentinel in
            writer.write(sentinel.socket)
            writer.write(sentinel.processID)
        }
        writer.write(list: self.children) { writer, child in writer.write(child) }
        writer.write(list: self.pipes) { writer, pipe in
            writer.write(pipe.name.key)
            writer.write(pipe.name.token)
            writer.write(pipe.descriptor)
        }
        writer.write(try self.machine.encoded())
        writer.write(trailing: Self.trailingFields, of: self)
        return writer.bytes
    }

    private static let trailingFields: [OptionalFieldCodec<Self>] = [
        .init(
            128, .list(of: ExecHelper.codec, limit: Limits.runCount), default: [],
            get: { $0.execHelpers }, set: { $0.execHelpers = $1 })
    ]

    /// Decodes and validates the guard's state.
    ///
    /// - Parameter bytes: The encoded state, which is not trusted.
    /// - Throws: `GuardStateDecodingError` for any input that `encoded` could not have produced.
    package init(decoding bytes: [UInt8]) throws(GuardStateDecodingError) {
        var reader = ByteReader(bytes)
        let machineBytes: [UInt8]
        do {
            guard try reader.integer(UInt32.self) == Self.magic else {
                throw GuardStateDecodingError.notGuardState
            }
            let version = try reader.integer(UInt32.self)
            guard version == Self.version else {
                throw GuardStateDecodingError.unsupportedVersion(version)
            }
            (self, machineBytes) = try reader.serializedGuardState()
            self = try reader.read(trailing: Self.trailingFields, into: self)
            try reader.finishWithUnknownFields()
        } catch let error as GuardStateDecodingError {
            throw error
        } catch let error as WireFormatError {
            throw .malformed(error)
        } catch {
            throw .notGuardState
        }
        do {
            self.machine = try GuardStateMachine(decoding: machineBytes)
        } catch {
            throw .machine(error)
        }
        try self.validate()
    }

    /// Checks that the decoded fields are consistent with each other.
    private func validate() throws(GuardStateDecodingError) {
        let live = self.machine.liveRuns
        guard self.children.map(\.slot) == live.map(\.slot) else { throw .inconsistent(.children) }
        let areAttachments = zip(self.children, live).allSatisfy { child, live in
            (child.mode != nil) == (live.attachment != nil)
        }
        guard areAttachments,
            Set(live.map(\.slot)).isSuperset(of: self.execHelpers.flatMap(\.slots))
        else { throw .inconsistent(.children) }
        let names = self.machine.launchedRunNames + self.machine.unacknowledgedExitNames
        guard self.pipes.map(\.name) == names.sorted() else { throw .inconsistent(.pipes) }
        guard self.machine.needsKernelTimer == (self.kernelDeadline != nil),
            (self.reexecTimer != nil) == (self.kernelDeadline != nil)
        else { throw .inconsistent(.kernelTimer) }
        let hasCgroups = self.machine.containment == .cgroup
        let isStrategyConsistent =
            switch self.strategy {
            case .cgroup: hasCgroups
            case .procScan: !hasCgroups
            }
        guard isStrategyConsistent,
            self.children.allSatisfy({ child in
                // An attachment may have no cgroup.
                (child.group != nil) == hasCgroups || (child.group == nil && child.mode != nil)
            })
        else { throw .inconsistent(.containment) }
        let sortedDescriptors = self.descriptors.sorted()
        let areDistinct = zip(sortedDescriptors, sortedDescriptors.dropFirst()).allSatisfy {
            left, right in
            left < right
        }
        guard areDistinct, sortedDescriptors.first ?? 0 > 2 else {
            throw .inconsistent(.descriptors)
        }
    }
}

extension SerializedGuardState.ExecHelper {
    fileprivate static let codec = ByteCodec<Self> {
        $0.write($1.socket)
        $0.write($1.processID)
        $0.write(list: $1.slots) { $0.write(UInt32(truncatingIfNeeded: $1)) }
    } read: { (r) throws(WireFormatError) in
        Self(
            socket: try r.integer(), processID: try r.integer(in: 2...Int32.max),
            slots: try r.list(limit: Limits.runCount) { (r) throws(WireFormatError) in
                Int(try r.integer(UInt32.self))
            })
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ options: GuardOptions) {
        self.write(options.containment) { writer, containment in
            writer.write(containment.rawValue)
        }
        self.write(options.socketPath)
        self.write(options.name)
        self.write(options.exitsWithParent)
        self.write(options.agentUser) { $0.write($1) }
        self.write(options.hasUserList)
        self.write(options.configurationPath)
        self.write(options.lastGoodPath)
    }

    fileprivate mutating func write(_ strategy: SerializedGuardState.Strategy) {
        switch strategy {
        case .cgroup(let parent, let lock, let runs, let usesSelfMove):
            self.write(UInt8(1))
            for fd in [parent, lock, runs] { self.write(fd) }
            self.write(usesSelfMove)
        case .procScan: self.write(UInt8(2))
        }
    }

    fileprivate mutating func write(_ child: SerializedGuardState.Child) {
        self.write(UInt32(truncatingIfNeeded: child.slot))
        self.write(child.generation)
        self.write(child.cgroup)
        self.write(child.cgroupNumber)
        self.write(child.group) { writer, group in writer.write(group) }
        self.write(child.pidfd)
        self.write(child.stopSignal)
        self.write(child.hasExited)
        self.write(child.isKilled)
        self.write(child.isFreezePending)
        self.write(child.isGroupLeader)
        self.write(child.cgroupPath) { writer, path in writer.write(path) }
        self.write(child.isFreezeRequested)
        self.write(child.mode) { writer, mode in writer.write(mode.rawValue) }
        self.write(list: child.killSwitch) { writer, fd in writer.write(fd) }
        self.write(child.launch) { writer, launch in
            writer.write(launch.reportSocket)
            writer.write(launch.deadline)
        }
        self.write(child.wasSignaled)
        self.write(child.channel) { writer, fd in writer.write(fd) }
        self.write(child.cpuMicroseconds)
        self.write(child.peakMemoryBytes)
    }

    mutating func write(_ moment: ClockReading) {
        for clock in [moment.bootNanoseconds, moment.monotonicNanoseconds, moment.rawNanoseconds] {
            self.write(clock)
        }
    }
}
