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
        default: throw .unknown
        }
    }
}
