import HoldfastCore

/// A packet on the socket between the guard and `hf-exec`.
///
/// A helper outlives a reload, so the guard of the next release must understand these packets.
enum ExecHelperMessage {
    /// Identifies a run, and tells it from an earlier one in the same slot.
    struct Run {
        let slot: Int
        let generation: UInt32
    }

    /// A launching child hands over its listener, and names the directory of its cgroup if it has one.
    case watch(Run, cgroup: String?)
    /// The helper is about to refuse a program of the run, for the first time.
    case refused(Run, reason: String)

    var bytes: [UInt8] {
        var writer = ByteWriter()
        func write(_ kind: UInt8, _ run: Run) {
            writer.write(kind)
            writer.write(UInt32(run.slot))
            writer.write(run.generation)
        }
        switch self {
        case .watch(let run, let cgroup):
            write(1, run)
            writer.write(cgroup) { $0.write($1) }
        case .refused(let run, let reason):
            write(2, run)
            writer.write(reason)
        }
        return writer.bytes
    }

    init(bytes: [UInt8]) throws(WireFormatError) {
        var reader = ByteReader(bytes)
        let kind = try reader.byte()
        let run = Run(slot: Int(try reader.integer(UInt32.self)), generation: try reader.integer())
        switch kind {
        case 1:
            self = .watch(
                run, cgroup: try reader.bool() ? reader.text(limit: Limits.textBytes) : nil)
        case 2: self = .refused(run, reason: try reader.text(limit: Limits.textBytes))
        default: throw .unknown
        }
        try reader.finishWithUnknownFields()
    }
}
