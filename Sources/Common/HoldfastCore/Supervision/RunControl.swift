/// An action on a live run, for `holdfast signal`, `holdfast reload` and `holdfast drill`.
package enum RunControl: Hashable, Sendable {
    /// Sends a signal, from 1 to 64, to the job's main process.
    case signal(Int32)
    /// Runs a command inside the run, as the job's user and with `MAINPID` set.
    case command([String])
    /// Freezes the whole run for at most this duration, which `Limits.trialFreeze` bounds.
    case freeze(Duration)
    /// Ends a `freeze` before its duration has elapsed.
    case thaw

    /// The result of an action.
    package enum Result: Hashable, Sendable {
        case done
        case refused(Refusal)
        /// The command failed, for a reason of at most `Limits.runMessageBytes`.
        case failed(String)
        /// The run is verified to be frozen, or it was until this `thaw`.
        ///
        /// The value is the CPU time that the run has used since its launch, if that is known.
        case frozen(cpuMicroseconds: UInt64?)
    }

    /// The reason why an action was not attempted.
    package enum Refusal: UInt8, Hashable, Sendable, CaseIterable {
        /// No run with the given token is alive.
        case notRunning = 1
        /// The run is not ready yet.
        case starting = 2
        case frozen = 3
        case stopping = 4
        /// An earlier command is still running.
        case busy = 5
        /// The run has no `holdfast-run` process that could execute a command.
        case unsupervised = 6
    }
}

extension Limits {
    /// The maximum duration of a freeze that a client requests.
    package static let trialFreeze = Duration.seconds(60)
}

extension ByteCodec<RunControl> {
    package static let control = Self { writer, control in
        switch control {
        case .signal(let number):
            writer.write(UInt8(1))
            writer.write(number)
        case .command(let command):
            writer.write(UInt8(2))
            ByteCodec<[String]>.command.write(&writer, command)
        case .freeze(let duration):
            writer.write(UInt8(3))
            writer.write(duration.wholeNanoseconds)
        case .thaw: writer.write(UInt8(4))
        }
    } read: { (r) throws(WireFormatError) in
        switch try r.byte() {
        case 1: return .signal(try r.integer(in: 1...64))
        case 2: return .command(try ByteCodec<[String]>.nonEmptyCommand.read(&r))
        case 3:
            return .freeze(.nanoseconds(try r.integer(in: 1...Limits.trialFreeze.wholeNanoseconds)))
        case 4: return .thaw
        default: throw .unknown
        }
    }
}

extension ByteCodec<RunControl.Result> {
    package static let controlResult = Self { writer, result in
        switch result {
        case .done: writer.write(UInt8(1))
        case .refused(let refusal):
            writer.write(UInt8(2))
            writer.write(refusal.rawValue)
        case .failed(let reason):
            writer.write(UInt8(3))
            writer.write(reason)
        case .frozen(let time):
            writer.write(UInt8(4))
            writer.write(time) { $0.writeVarint($1) }
        }
    } read: { (r) throws(WireFormatError) in
        switch try r.byte() {
        case 1: return .done
        case 2: return .refused(try r.tag())
        case 3: return .failed(try r.text(limit: Limits.runMessageBytes))
        case 4:
            return .frozen(
                cpuMicroseconds: try r.optional { (r) throws(WireFormatError) in try r.varint() })
        default: throw .unknown
        }
    }
}
