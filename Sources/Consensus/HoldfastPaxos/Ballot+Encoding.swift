package import HoldfastCore

// The disk and wire encoding of register IDs, ballots, accepted values and configurations.

extension ByteWriter {
    package mutating func write(_ register: RegisterID) {
        self.write(register.bucket)
        self.write(register.key)
    }

    package mutating func write(_ ballot: Ballot) {
        self.write(ballot.counter)
        self.write(ballot.incarnation)
    }

    package mutating func write(_ accepted: Accepted) {
        self.write(accepted.ballot)
        self.write(accepted.value)
    }

    fileprivate mutating func write(_ configuration: ClusterConfiguration) {
        self.write(configuration.cluster)
        self.write(configuration.name)
        self.write(configuration.version)
        self.write(configuration.voters)
        self.write(configuration.leaseDuration)
        self.write(UInt8(clamping: configuration.desiredVoterCount))
        self.write(configuration.longestLeaseDuration)
        self.write(configuration.previousVoters)
        self.write(configuration.replacementDelay) { $0.write($1) }
        self.write(configuration.origin) {
            $0.write($1.cluster)
            $0.write($1.lost)
            $0.write($1.base)
            $0.write($1.time)
        }
        self.write(configuration.engine.rawValue)
        self.write(configuration.areVotersNamed)
    }

    private mutating func write(_ voters: [ClusterConfiguration.Voter]) {
        self.write(list: voters) {
            $0.write($1.host.text)
            $0.write($1.acceptor)
        }
    }
}

extension ByteReader {
    package mutating func register() throws(WireFormatError) -> RegisterID {
        RegisterID(
            bucket: try self.text(limit: Limits.keyBytes),
            key: try self.text(limit: Limits.keyBytes))
    }

    package mutating func ballot() throws(WireFormatError) -> Ballot {
        let ballot = Ballot(counter: try self.integer(), incarnation: try self.integer())
        // P5: a proposer could never exceed a counter above the limit.
        guard ballot.counter <= Limits.counter else { throw .tooLarge }
        return ballot
    }

    package mutating func accepted() throws(WireFormatError) -> Accepted {
        Accepted(ballot: try self.ballot(), value: try self.blob(limit: Limits.recordBytes))
    }

    fileprivate mutating func configuration() throws(WireFormatError) -> ClusterConfiguration {
        var configuration = ClusterConfiguration(
            cluster: try self.identifier(), name: try self.text(limit: Limits.textBytes),
            version: try self.counter(), voters: try self.voters(),
            leaseDuration: try self.leaseDuration())
        // A configuration without voters could never make a decision.
        guard !configuration.voters.isEmpty else { throw .unknown }
        // P1: a host that is listed twice would count twice in a quorum.
        guard Set(configuration.voters.map(\.host)).count == configuration.voters.count else {
            throw .unknown
        }
        configuration.desiredVoterCount = Int(try self.integer(in: 1...UInt8(Limits.voterCount)))
        configuration.longestLeaseDuration = try self.leaseDuration()
        configuration.previousVoters = try self.voters()
        configuration.replacementDelay = try self.optional { (r) throws(WireFormatError) in
            try r.configuredDuration()
        }
        configuration.origin = try self.optional { (r) throws(WireFormatError) in
            ClusterConfiguration.RecoveryOrigin(
                cluster: try r.identifier(), lost: try r.voters(limit: Limits.listedHostCount),
                base: try r.counter(), time: try r.wallTime())
        }
        configuration.engine = try self.tag(Engine.self)
        configuration.areVotersNamed = try self.bool()
        return configuration
    }

    private mutating func voters(
        limit: Int = Limits.voterCount
    ) throws(WireFormatError) -> [ClusterConfiguration.Voter] {
        try self.list(limit: limit) { (r) throws(WireFormatError) in
            ClusterConfiguration.Voter(host: try r.hostName(), acceptor: try r.identifier())
        }
    }
}

extension ClusterConfiguration {
    private static let format: UInt8 = 4

    /// The encoded configuration: a format version, followed by the fields in order.
    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(Self.format)
        out.write(self)
        out.write(self.unknownFields)
        return out.bytes
    }

    /// Decodes a cluster configuration.
    ///
    /// - Throws: `WireFormatError` if the bytes are malformed, or `.unknown` if they use the format
    ///   of a later release.
    package init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self = try input.configuration()
        self.unknownFields = try input.finishWithUnknownFields()
    }
}
