package import HoldfastCore

/// A job setting that passes the host's number in a sequence to the process as `HOLDFAST_NUMBER`.
package struct HostSequenceNumberSetting: Hashable, Sendable {
    /// The action to take for a running process when its host is renumbered.
    package enum RenumberAction: Hashable, Sendable {
        /// Restarts the process with the new number.
        case restart
        /// Sends the process a signal, from 1 to 64.
        case signal(Int32)
        /// Runs a separate command with the old and the new number as its last arguments.
        case run([ByteEqualString])
    }

    package var sequence: IDSequenceName
    /// Whether the number is allocated by consensus, so that it never changes.
    package var isAgreed: Bool
    package var onRenumber: RenumberAction
    /// Whether the definition names no kind.
    ///
    /// It is not stored, and `settleSequenceKind` clears it.
    package var hasDefaultKind = false

    package init(
        of sequence: IDSequenceName, isAgreed: Bool = false, onRenumber: RenumberAction = .restart
    ) {
        self.sequence = sequence
        self.isAgreed = isAgreed
        self.onRenumber = onRenumber
    }
}

extension JobSpec {
    /// Makes a `number` without a kind agreed, unless its sequence is already in use as a free one.
    package mutating func settleSequenceKind(isFree: (IDSequenceName) -> Bool) {
        guard let number = self.number, number.hasDefaultKind else { return }
        self.number = .init(of: number.sequence, isAgreed: !isFree(number.sequence))
    }

    /// Gives a `number` without a kind the one that a stored job has for the same sequence.
    package mutating func settleSequenceKind(like stored: JobSpec?) {
        guard let old = stored?.number, old.sequence == self.number?.sequence else { return }
        self.settleSequenceKind { _ in !old.isAgreed }
    }
}

extension ByteCodec<HostSequenceNumberSetting> {
    static let hostNumber = Self {
        $0.write($1.sequence.text)
        $0.write(Self.numberFields, of: $1)
    } read: { (r) throws(WireFormatError) in
        let text = try r.text(limit: Limits.sequenceNameBytes)
        guard let sequence = try? IDSequenceName(text) else { throw .badText }
        return try r.read(Self.numberFields, into: HostSequenceNumberSetting(of: sequence))
    }

    private static let numberFields: [OptionalFieldCodec<HostSequenceNumberSetting>] = [
        .init(1, \.isAgreed, .bool, default: false),
        .init(2, \.onRenumber, .renumberAction, default: .restart),
    ]
}

extension ByteCodec<HostSequenceNumberSetting.RenumberAction> {
    fileprivate static let renumberAction = Self { writer, action in
        switch action {
        case .restart: writer.write(UInt8(1))
        case .signal(let signal):
            writer.write(UInt8(2))
            writer.write(signal)
        case .run(let command):
            writer.write(UInt8(3))
            writer.write(list: command) { $0.write($1.text) }
        }
    } read: { (r) throws(WireFormatError) in
        switch try r.byte() {
        case 1: return .restart
        case 2: return .signal(try r.integer(in: 1...64))
        case 3:
            let command = try ByteCodec<[String]>.command.read(&r)
            guard !command.isEmpty else { throw .unknown }
            return .run(command.map(ByteEqualString.init))
        default: throw .unknown
        }
    }
}
