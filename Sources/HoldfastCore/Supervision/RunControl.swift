/// An action on a live run, for `holdfast signal` and `holdfast reload`.
package enum RunControl: Hashable, Sendable {
    /// Sends a signal, from 1 to 64, to the job's main process.
    case signal(Int32)
    /// Runs a command inside the run, as the job's user and with `MAINPID` set.
    case command([String])

    /// The result of an action.
    package enum Result: Hashable, Sendable {
        case done
        case refused(Refusal)
        /// The command failed, for a reason of at most `Limits.runMessageBytes`.
        case failed(String)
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

extension ByteCodec<RunControl> {
    package static let control = Self { writer, control in
        switch control {
        case .signal(let number):
            writer.write(UInt8(1))
            writer.write(number)
        case .command(let command):
            writer.write(UInt8(2))
            ByteCodec<[String]>.command.write(&writer, command)
        }
    } read: { (r) throws(WireFormatError) in
        switch try r.byte() {
        case 1: return .signal(try r.integer(in: 1...64))
        case 2: return .command(try ByteCodec<[String]>.nonEmptyCommand.read(&r))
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
        }
    } read: { (r) throws(WireFormatError) in
        switch try r.byte() {
        case 1: return .done
        case 2: return .refused(try r.tag())
        case 3: return .failed(try r.text(limit: Limits.runMessageBytes))
        default: throw .unknown
        }
    }
}
