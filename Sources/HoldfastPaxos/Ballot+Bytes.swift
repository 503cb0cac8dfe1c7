package import HoldfastCore

// What Paxos itself writes to disks and sends: registers, ballots, accepted values, members.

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

    package mutating func write(_ configuration: ClusterConfiguration) {
        self.write(configuration.cluster)
        self.write(configuration.name)
        self.write(configuration.version)
        self.write(configuration.voters)
        self.write(configuration.term)
        self.write(UInt8(clamping: configuration.seats))
        self.write(configuration.longest)
        self.write(configuration.before)
        self.write(configuration.replacementDelay) { $0.write($1) }
        self.write(configuration.origin) {
            $0.write($1.cluster)
            $0.write($1.lost)
            $0.write($1.base)
            $0.write($1.time)
        }
    }

    private mutating func write(_ voters: [ClusterConfiguration.Voter]) {
        self.write(list: voters) {
            $0.write($1.host.text)
            $0.write($1.acceptor)
        }
    }
}

extension ByteReader {
    package mutating func register() throws(MalformedBytes) -> RegisterID {
        RegisterID(
            bucket: try self.text(limit: Limits.keyBytes),
            key: try self.text(limit: Limits.keyBytes))
    }

    package mutating func ballot() throws(MalformedBytes) -> Ballot {
        let ballot = Ballot(counter: try self.integer(), incarnation: try self.integer())
        // P5: no ballot could go above a greater counter any more.
        guard ballot.counter <= Limits.counter else { throw .tooLarge }
        return ballot
    }

    package mutating func accepted() throws(MalformedBytes) -> Accepted {
        Accepted(ballot: try self.ballot(), value: try self.blob(limit: Limits.recordBytes))
    }

    package mutating func configuration() throws(MalformedBytes) -> ClusterConfiguration {
        var configuration = ClusterConfiguration(
            cluster: try self.identifier(), name: try self.text(limit: Limits.textBytes),
            version: try self.ordinal(), voters: try self.voters(), term: try self.term())
        // Nobody could ever decide anything.
        guard !configuration.voters.isEmpty else { throw .unknown }
        configuration.seats = Int(try self.integer(in: 1...UInt8(Limits.voterCount)))
        configuration.longest = try self.term()
        configuration.before = try self.voters()
        configuration.replacementDelay = try self.optional { (r) throws(MalformedBytes) in
            try r.configured()
        }
        configuration.origin = try self.optional { (r) throws(MalformedBytes) in
            ClusterConfiguration.Origin(
                cluster: try r.identifier(), lost: try r.voters(limit: Limits.listedHostCount),
                base: try r.ordinal(), time: try r.wallTime())
        }
        return configuration
    }

    private mutating func voters(
        limit: Int = Limits.voterCount
    ) throws(MalformedBytes) -> [ClusterConfiguration.Voter] {
        try self.list(limit: limit) { (r) throws(MalformedBytes) in
            ClusterConfiguration.Voter(host: try r.hostName(), acceptor: try r.identifier())
        }
    }
}

extension ClusterConfiguration {
    private static let format: UInt8 = 2

    /// A format, and then every field in order.
    package var bytes: [UInt8] {
        var out = ByteWriter()
        out.write(Self.format)
        out.write(self)
        return out.bytes
    }

    /// - Throws: `MalformedBytes.unknown` also for a format of a later release.
    package init(bytes: [UInt8]) throws(MalformedBytes) {
        var input = ByteReader(bytes)
        guard try input.byte() == Self.format else { throw .unknown }
        self = try input.configuration()
        try input.finish()
    }
}
