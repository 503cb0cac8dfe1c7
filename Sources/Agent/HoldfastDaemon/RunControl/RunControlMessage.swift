import HoldfastCore

/// A message that carries an action to the host of a run, or the result back.
enum RunControlMessage: Equatable {
    /// An action that one host can request from another.
    ///
    /// It never contains a command. The run's host takes that from the job's chosen record.
    enum Action: Equatable {
        case reload
        /// Any action except `RunControl.command`.
        case control(RunControl)
    }

    /// A request for the run with the given token. The ID is random.
    case request(id: UInt64, Key, Token, Action)
    case response(id: UInt64, RunControl.Result)
    /// A request for the processor and memory use of a job's run on the receiving host.
    case usageRequest(id: UInt64, Key)
    case usage(id: UInt64, CurrentUsage?)

    func write(to out: inout ByteWriter) {
        switch self {
        case .request(let id, let key, let token, let action):
            out.write(UInt8(action == .reload ? 1 : 2))
            out.write(id)
            out.write(key.text)
            out.write(token)
            if case .control(let control) = action { ByteCodec.control.write(&out, control) }
        case .response(let id, let result):
            out.write(UInt8(3))
            out.write(id)
            ByteCodec.controlResult.write(&out, result)
        case .usageRequest(let id, let key):
            out.write(UInt8(4))
            out.write(id)
            out.write(key.text)
        case .usage(let id, let usage):
            out.write(UInt8(usage == nil ? 5 : 6))
            out.write(id)
            guard let usage else { return }
            out.write(usage.millicores)
            out.write(usage.memoryBytes)
        }
    }

    init(reading input: inout ByteReader) throws(WireFormatError) {
        let (kind, id): (UInt8, UInt64) = (try input.byte(), try input.integer())
        switch kind {
        case 1: self = .request(id: id, try input.key(), try input.counter(), .reload)
        case 2:
            let (key, token) = (try input.key(), try input.counter())
            let control = try ByteCodec.control.read(&input)
            if case .command = control { throw .unknown }
            self = .request(id: id, key, token, .control(control))
        case 3: self = .response(id: id, try ByteCodec.controlResult.read(&input))
        case 4: self = .usageRequest(id: id, try input.key())
        case 5: self = .usage(id: id, nil)
        case 6:
            self = .usage(
                id: id,
                CurrentUsage(millicores: try input.integer(), memoryBytes: try input.integer()))
        default: throw .unknown
        }
    }
}

/// The processor and memory use of a run at one moment.
struct CurrentUsage: Equatable {
    /// The recent processor use, in thousandths of a core.
    var millicores: UInt32
    var memoryBytes: UInt64
}
