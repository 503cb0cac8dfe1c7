import HoldfastControllers
import HoldfastCore
import HoldfastRecords

/// A message that one agent sends to another through their nodes, which do not interpret it.
///
/// The encoding is one byte for the kind, followed by the payload. Delivery is not guaranteed.
/// A new request belongs in `AnyEndpoint.forMembers` instead.
enum OpaquePeerMessage: Equatable {
    /// An encoded message of the sequence state machine, which decodes it on its own loop.
    case sequence([UInt8])
    case audit(AuditBatch)
    case port(JobPortPeerMessage)
    case deadlockProbe(DeadlockProbe)
    /// Asks the host to reject all of its requests that are waiting for this lock.
    case clearLockQueue(Key)
    /// Asks a voter to store the problems of the sender, which cannot write to its own disk.
    case hostProblems([HostProblem])
    case space(SpaceMessage)

    /// The numbers 1, 7 and 8 must stay unused, because earlier releases have sent them.
    private enum Kind: UInt8 {
        case sequence = 2
        case audit, port, deadlockProbe, clearLockQueue
        case hostProblems = 9
        case space
    }

    /// The maximum size of a sequence message that is sent ahead of bulk data.
    private static let maxUrgentBytes = 4096

    var bytes: [UInt8] {
        var out = ByteWriter()
        switch self {
        case .sequence(let payload): return [Kind.sequence.rawValue] + payload
        case .audit(let batch):
            out.write(Kind.audit.rawValue)
            batch.write(to: &out)
        case .port(let message):
            out.write(Kind.port.rawValue)
            message.write(to: &out)
        case .deadlockProbe(let probe):
            out.write(Kind.deadlockProbe.rawValue)
            probe.write(to: &out)
        case .clearLockQueue(let key):
            out.write(Kind.clearLockQueue.rawValue)
            out.write(key.text)
        case .hostProblems(let problems):
            out.write(Kind.hostProblems.rawValue)
            out.write(list: problems) {
                $0.write($1.kind.rawValue)
                $0.write($1.text)
            }
        case .space(let message):
            out.write(Kind.space.rawValue)
            message.write(to: &out)
        }
        return out.bytes
    }

    /// Decodes a message from another host.
    ///
    /// - Throws: `WireFormatError` if the kind is unknown or the payload is malformed.
    init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard let kind = Kind(rawValue: try input.byte()) else { throw .unknown }
        switch kind {
        case .sequence:
            self = .sequence(Array(bytes.dropFirst()))
            return
        case .audit: self = .audit(try AuditBatch(reading: &input))
        case .port: self = .port(try JobPortPeerMessage(reading: &input))
        case .deadlockProbe: self = .deadlockProbe(try DeadlockProbe(reading: &input))
        case .clearLockQueue: self = .clearLockQueue(try input.key())
        case .hostProblems:
            self = .hostProblems(
                try input.list(limit: ClusterAlerts.Problem.allCases.count, Self.problem))
        case .space: self = .space(try SpaceMessage(reading: &input))
        }
        try input.finishWithUnknownFields()
    }

    private static func problem(_ input: inout ByteReader) throws(WireFormatError) -> HostProblem {
        let name = try input.text(limit: 64)
        let text = try input.text(limit: 4096)
        guard let problem = ClusterAlerts.Problem(rawValue: name).map({ HostProblem($0, text) }),
            problem.text == text
        else { throw .unknown }
        return problem
    }

    /// Returns whether an encoded message is for the sequence loop, without decoding it.
    ///
    /// The lease loop must not decode other kinds, because users determine their size.
    static func isSequence(_ bytes: [UInt8]) -> Bool { bytes.first == Kind.sequence.rawValue }

    /// Returns whether an encoded message is sent ahead of bulk data.
    ///
    /// The failure detector of the sequences depends on these short messages.
    static func isUrgent(_ bytes: [UInt8]) -> Bool {
        Self.isSequence(bytes) && bytes.count <= Self.maxUrgentBytes
    }
}
