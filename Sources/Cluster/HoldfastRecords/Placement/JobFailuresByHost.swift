package import HoldfastCore

/// The hosts on which a job has recently failed, which decide where it runs next (C15).
package struct JobFailuresByHost: Hashable, Sendable {
    /// The failures of a job on one host.
    package struct Entry: Hashable, Sendable {
        package var host: HostName
        /// The number of consecutive failures on the host.
        package var count: UInt32
        /// Whether the host ranks behind all hosts that are not avoided.
        package var isAvoided: Bool
        /// Whether the host has failed since the job last worked or a user last started it.
        package var wasTried: Bool
        package var lastFailedAt: WallTime

        package init(
            host: HostName, count: UInt32, isAvoided: Bool, wasTried: Bool, lastFailedAt: WallTime
        ) {
            self.host = host
            self.count = count
            self.isAvoided = isAvoided
            self.wasTried = wasTried
            self.lastFailedAt = lastFailedAt
        }
    }

    /// The maximum number of entries.
    package static let capacity = 64
    /// The number of hosts on which a job must fail before it may be abandoned.
    package static let requiredHostCount = 3
    /// The time after which a run that does not fail discards an entry.
    private static let retentionMilliseconds: Int64 = 86_400_000

    /// One entry for each host, in the order of their latest failures.
    package private(set) var entries: [Entry]

    package init(_ entries: [Entry] = []) { self.entries = entries }

    package subscript(host: HostName) -> Entry? { self.entries.first { $0.host == host } }

    package func avoids(_ host: HostName) -> Bool { self[host]?.isAvoided == true }

    package var triedCount: Int { self.entries.count(where: \.wasTried) }

    /// Counts a failure, and avoids the host once it has had `limit` consecutive failures.
    mutating func record(on host: HostName, limit: UInt32, at now: WallTime) {
        let previous = self[host]
        let count = min(previous?.count ?? 0, .max - 1) + 1
        self.remove(host)
        self.entries.append(
            Entry(
                host: host, count: count, isAvoided: previous?.isAvoided == true || count >= limit,
                wasTried: true, lastFailedAt: now))
        if self.entries.count > Self.capacity { self.entries.removeFirst() }
    }

    /// Avoids the host of the latest failure, regardless of its count.
    mutating func avoidLatest() {
        guard !self.entries.isEmpty else { return }
        self.entries[self.entries.count - 1].isAvoided = true
    }

    mutating func remove(_ host: HostName) { self.entries.removeAll { $0.host == host } }

    mutating func removeExpired(at now: WallTime) {
        self.entries.removeAll {
            now.milliseconds - $0.lastFailedAt.milliseconds > Self.retentionMilliseconds
        }
    }

    /// Marks every host as untried, without changing the order of the hosts.
    mutating func startRound() {
        for index in self.entries.indices { self.entries[index].wasTried = false }
    }
}

extension ByteWriter {
    mutating func write(_ failures: JobFailuresByHost) {
        self.write(list: failures.entries) {
            $0.write($1.host.text)
            $0.write($1.count)
            $0.write($1.isAvoided)
            $0.write($1.wasTried)
            $0.write($1.lastFailedAt.milliseconds)
        }
    }
}

extension ByteReader {
    mutating func hostFailures() throws(WireFormatError) -> JobFailuresByHost {
        JobFailuresByHost(
            try self.list(limit: JobFailuresByHost.capacity) { (r) throws(WireFormatError) in
                JobFailuresByHost.Entry(
                    host: try r.hostName(), count: try r.integer(), isAvoided: try r.bool(),
                    wasTried: try r.bool(), lastFailedAt: try r.wallTime())
            })
    }
}
