/// An inclusive range of consecutive sequence numbers.
package struct SequenceNumberRange: Codable, Hashable, Sendable {
    /// The lowest number in the range.
    package var first: UInt64
    /// The highest number in the range.
    package var last: UInt64

    package init(_ numbers: ClosedRange<UInt64>) {
        self.first = numbers.lowerBound
        self.last = numbers.upperBound
    }
}

/// The response to `POST /v1/sequences/NAME/next`, which contains the allocated numbers.
package struct AllocatedNumbersDocument: Codable, Hashable, Sendable {
    /// The name of the sequence.
    package var sequence: String
    /// The allocated numbers in ascending order.
    ///
    /// There are several ranges if other hosts own numbers between them.
    package var ranges: [SequenceNumberRange]

    package init(sequence: String, numbers: [ClosedRange<UInt64>]) {
        self.sequence = sequence
        self.ranges = numbers.map(SequenceNumberRange.init)
    }

    enum CodingKeys: String, CodingKey {
        case sequence
        case ranges = "ranges"
    }
}

/// The response to `POST /v1/sequences/NAME/mine` and `GET /v1/sequences/NAME/map`.
package struct SequenceNumberDocument: Codable, Hashable, Sendable {
    /// The name of the sequence.
    package var sequence: String
    /// The host that owns the number.
    package var host: String
    /// The number that `host` owns.
    package var number: UInt64

    package init(sequence: String, host: String, number: UInt64) {
        self.sequence = sequence
        self.host = host
        self.number = number
    }
}

/// The replacement of a sequence number that two hosts allocated during a partition.
package struct RenumberingDocument: Codable, Hashable, Sendable {
    /// The name of the sequence.
    package var sequence: String
    /// The host whose number `old` was replaced by `new`.
    package var host: String
    /// The position among this host's renumberings, starting at 1.
    ///
    /// Readers acknowledge renumberings by this index.
    package var index: UInt64
    /// The number that the host must no longer use.
    package var old: UInt64
    /// The number that replaces `old`.
    package var new: UInt64
    /// The time of the renumbering, in RFC 3339 format.
    package var at: String

    package init(
        sequence: String, host: String, index: UInt64, old: UInt64, new: UInt64, at: String
    ) {
        self.sequence = sequence
        self.host = host
        self.index = index
        self.old = old
        self.new = new
        self.at = at
    }
}

/// The state of a sequence, as known to the hosts that can currently reach each other.
package struct IDSequenceDocument: Codable, Hashable, Sendable {
    /// The way in which a sequence allocates numbers.
    package enum Kind: String, Codable, Hashable, Sendable, CaseIterable {
        /// Every partition can allocate numbers, and duplicates are renumbered later.
        case free
        /// Numbers are allocated only through a quorum and never change.
        case agreed
        /// A kind that a later version added.
        case unknown
    }

    /// The allocation counts of one host in a sequence.
    package struct Owner: Codable, Hashable, Sendable {
        /// The name of the host.
        package var host: String
        /// The count of numbers that the host has issued.
        package var issued: UInt64
        /// The count of the host's numbers that were replaced.
        package var renumbered: UInt64

        package init(host: String, issued: UInt64, renumbered: UInt64) {
            self.host = host
            self.issued = issued
            self.renumbered = renumbered
        }

        enum CodingKeys: String, CodingKey {
            case host
            case issued = "issued"
            case renumbered
        }
    }

    /// The name of the sequence.
    package var sequence: String
    /// The way in which the sequence allocates numbers.
    package var kind: Kind
    /// The count of distinct numbers that have been issued.
    package var issued: UInt64
    /// The highest number that has been issued.
    package var last: UInt64
    /// The total number of renumberings on all hosts.
    package var renumbered: UInt64
    /// The allocation counts of each host, sorted by host name.
    package var owners: [Owner]
    /// The mutually reachable hosts that currently allocate numbers together.
    ///
    /// It is absent for an agreed sequence, which uses any quorum.
    package var hosts: [String]?
    /// `true` if a recovery holds the sequence until it is resumed; otherwise absent.
    package var held: Bool?
    /// The most recent renumberings of each host, sorted by time.
    package var latest: [RenumberingDocument]
    /// A warning that is present if a host without a quorum issued non-agreed numbers under the
    /// name of this agreed sequence.
    package var warning: String?
    /// The first number of a sequence that was created explicitly.
    package var start: UInt64?
    /// The highest number that the sequence may issue, if it has a limit.
    package var max: UInt64?

    package init(
        sequence: String, kind: Kind, issued: UInt64, last: UInt64, owners: [Owner],
        hosts: [String]? = nil, latest: [RenumberingDocument] = []
    ) {
        self.sequence = sequence
        self.kind = kind
        self.issued = issued
        self.last = last
        self.hosts = hosts
        self.renumbered = owners.reduce(0) { $0 + $1.renumbered }
        self.owners = owners
        self.latest = latest
    }

    enum CodingKeys: String, CodingKey {
        case sequence, kind
        case issued = "issued"
        case last, renumbered, owners, hosts, held, latest, warning, start, max
    }
}

/// The response to `GET /v1/sequences` and `GET /v1/sequences/NAME`.
package struct IDSequenceList: Codable, Hashable, Sendable {
    /// The sequences, sorted by name.
    package var sequences: [IDSequenceDocument]

    package init(sequences: [IDSequenceDocument]) {
        self.sequences = sequences
    }
}

/// The response to `POST /v1/sequences/NAME/acknowledge`.
package struct RenumberingAckDocument: Codable, Hashable, Sendable {
    /// The name of the sequence.
    package var sequence: String
    /// The index of the last acknowledged renumbering.
    ///
    /// Renumberings up to this index are not delivered again.
    package var through: UInt64

    package init(sequence: String, through: UInt64) {
        self.sequence = sequence
        self.through = through
    }
}

extension IDSequenceDocument.Kind {
    /// Decodes a kind, and maps one that a later version added to ``unknown``.
    ///
    /// - Throws: `DecodingError` if the value is not a string.
    package init(from decoder: any Decoder) throws { self = try decoder.decodeCase(or: .unknown) }
}
