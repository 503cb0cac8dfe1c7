import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords

/// Lets some hosts act as a later release, although all of them run the same code.
///
/// The network, the disks, the checkers and the later hosts see each record without its new fields. These fields
/// are added to whatever enters an older agent, and removed from whatever leaves it. The older agent therefore
/// decodes the bytes that a later release would have written.
struct LaterRelease: Sendable {
    private static let ignorable: [UInt8] = [200, 5] + "later".utf8
    private static let required: [UInt8] = [100, 5] + "later".utf8

    /// The hosts that have the older release.
    var rolledBack: Set<Int> = []
    /// The share of new records that get a field which an older host must not ignore.
    var requiredShare = 0.0
    private var random: SeededRandom
    private let settings: SimulationSettings
    /// The bytes that an older host sees of each proposal.
    private var extended: [Accepted: [UInt8]] = [:]
    private var originals: [[UInt8]: [UInt8]] = [:]

    init(_ settings: SimulationSettings) {
        self.settings = settings
        self.random = SeededRandom(seed: settings.seed ^ 0x1A7E2)
    }

    // MARK: Definitions

    /// Adds an ignorable field to a definition, and a description that says so.
    static func addField(to spec: inout JobSpec) {
        var reader = ByteReader(Self.ignorable)
        guard let fields = try? reader.finishWithUnknownFields() else {
            preconditionFailure("the field is ignorable")
        }
        spec.unknownFields = fields
        spec.summary = "later"
    }

    static func hasLostField(_ spec: JobSpec) -> Bool {
        spec.summary == "later" && spec.unknownFields == UnknownFields()
    }

    // MARK: What enters an older agent

    func extend(_ event: NodeEvent) -> NodeEvent {
        guard case .received(var envelope, let host) = event else { return event }
        envelope.messages = envelope.messages.map {
            $0.map(records: { self.extend($1) }, configuration: { $0 + Self.ignorable })
        }
        return .received(envelope, from: host)
    }

    func extend(_ durable: DurableAcceptorState) -> DurableAcceptorState {
        var result = durable
        for (register, accepted) in durable.registers {
            result.registers[register] = self.extend(accepted)
        }
        result.configuration? += Self.ignorable
        result.members? += Self.ignorable
        return result
    }

    private func extend(_ accepted: Accepted) -> Accepted {
        Accepted(ballot: accepted.ballot, value: self.extended[accepted] ?? accepted.value)
    }

    // MARK: What leaves an agent

    /// Removes the new fields from an effect of an older host, or chooses them for the records of a later one.
    mutating func translate(_ effect: NodeEffect, of host: Int) -> NodeEffect {
        let isOlder = self.rolledBack.contains(host)
        func record(_ register: RegisterID?, _ accepted: Accepted) -> Accepted {
            let plain = Accepted(
                ballot: accepted.ballot,
                value: isOlder ? self.original(accepted.value) : accepted.value)
            if self.extended[plain] == nil, let register {
                let bytes = isOlder ? accepted.value : self.addField(to: plain.value, of: register)
                self.extended[plain] = bytes
                if bytes != plain.value { self.originals[bytes] = plain.value }
            }
            return plain
        }
        switch effect {
        case .send(var envelope, let name):
            envelope.messages = envelope.messages.map {
                $0.map(records: record, configuration: Self.strip)
            }
            return .send(envelope, to: name)
        case .write(let writes, let number):
            let plain = writes.map { write -> DurableAcceptorWrite in
                switch write {
                case .accepted(let register, let accepted):
                    .accepted(register, record(register, accepted))
                case .configuration(let bytes): .configuration(Self.strip(bytes))
                default: write
                }
            }
            return .write(plain, number: number)
        default: return effect
        }
    }

    /// Returns a response as the checkers see it.
    func original(_ response: NodeResponse) -> NodeResponse {
        switch response {
        case .chosen(let record?): .chosen(try? .init(bytes: self.original(record.bytes)))
        case .changed(let later):
            .changed(
                LaterRecord(later.current.flatMap { try? .init(bytes: self.original($0.bytes)) }))
        case .refused(let refusal, let record?):
            .refused(refusal, try? .init(bytes: self.original(record.bytes)))
        case .entry(let record?, let refusal):
            .entry(try? .init(bytes: self.original(record.bytes)), refusal)
        default: response
        }
    }

    private func original(_ bytes: [UInt8]) -> [UInt8] {
        self.originals[bytes] ?? Self.strip(bytes)
    }

    private static func strip(_ bytes: [UInt8]) -> [UInt8] {
        bytes.suffix(Self.ignorable.count) == Self.ignorable[...]
            ? bytes.dropLast(Self.ignorable.count) : bytes
    }

    private mutating func addField(to bytes: [UInt8], of register: RegisterID) -> [UInt8] {
        // An older agent stops at an unreadable record of a session, a host or the configuration.
        let share =
            register.isEntry || register.jobKey != nil ? self.requiredShare : self.requiredShare / 4
        let isRequired =
            self.settings.abandonedKey.map { register == .key($0) } ?? self.random.chance(share)
        let field = isRequired ? Self.required : Self.ignorable
        // Without the controllers' cache, only the node checks values.
        guard let bucket = EntryID(register)?.bucket,
            bucket == .tasks || (bucket.isInternal && self.settings.hasControllers),
            self.random.chance(0.5), var record = try? EntryRecord(bytes: bytes),
            let value = record.value
        else { return bytes + field }
        if [.tasks, .permits, .runs, .invitations].contains(bucket) {
            // An older host may have kept the field when it wrote this value.
            guard isRequired || Self.strip(value) == value else { return bytes }
            record.value = value + field
        } else if isRequired {
            record.value = #"{"later":"#.utf8 + value + "}".utf8
        } else if value.first == UInt8(ascii: "{") {
            record.value = Array(#"{"later\#(self.random.next())":1,"#.utf8) + value.dropFirst()
        }
        return record.bytes
    }
}

extension PeerMessage {
    /// Transforms the records in a message of a cluster that has several voters.
    fileprivate func map(
        records: (RegisterID?, Accepted) -> Accepted, configuration: ([UInt8]) -> [UInt8]
    ) -> Self {
        func map(_ rows: [RegisterRow]) -> [RegisterRow] {
            rows.map {
                RegisterRow(register: $0.register, accepted: records($0.register, $0.accepted))
            }
        }
        switch self {
        case .promise(let id, let found?, let isCopy):
            return .promise(attempt: id, accepted: records(nil, found), isCopy: isCopy)
        case .readResponse(let id, let found?, let isCopy):
            return .readResponse(attempt: id, accepted: records(nil, found), isCopy: isCopy)
        case .accept(let id, let register, let proposal, let next):
            return .accept(attempt: id, register, records(register, proposal), promiseNext: next)
        case .chosen(let register, let chosen): return .chosen(register, records(register, chosen))
        case .acceptChosen(let id, let register, let chosen):
            return .acceptChosen(attempt: id, register, records(register, chosen))
        case .offer(let key, let chosen, let waited, let share):
            return .offer(key, records(nil, chosen), waited: waited, share: share)
        case .syncResponse(let id, let rows, let next):
            return .syncResponse(attempt: id, map(rows), next: next)
        case .transferPage(let id, let incarnation, let version, var page):
            page.rows = map(page.rows)
            return .transferPage(
                attempt: id, incarnation: incarnation, activeVersion: version, page)
        case .forwardResponse(let id, .chosen(let found)):
            return .forwardResponse(attempt: id, .chosen(records(nil, found)))
        case .forwardResponse(let id, .overwritten(let found)):
            return .forwardResponse(attempt: id, .overwritten(records(nil, found)))
        case .forwardResponse(let id, .refused(let refusal, let found?)):
            return .forwardResponse(attempt: id, .refused(refusal, records(nil, found)))
        case .forwardResponse(let id, .refusedEntry(let refusal, let found?)):
            return .forwardResponse(attempt: id, .refusedEntry(refusal, records(nil, found)))
        case .configuration(let known):
            return (try? ClusterConfiguration(bytes: configuration(known.bytes))).map(
                Self.configuration) ?? self
        default: return self
        }
    }
}
