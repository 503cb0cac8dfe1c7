import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Operator actions for tests of voters, replicas and recovery.
extension TestCluster {
    /// Creates a cluster on the first host, joins the other hosts, and runs until the cluster is
    /// stable.
    ///
    /// The hosts in `waiting` are started but do not join.
    static func joined(
        _ names: [HostName], waiting: [HostName] = [],
        prepare: (inout TestCluster) -> Void = { _ in }
    ) throws -> TestCluster {
        var cluster = TestCluster(standalone: names + waiting)
        prepare(&cluster)
        cluster.start()
        try cluster.changeMembership(.createCluster(name: "prod"), at: names[0])
        for host in names.dropFirst() {
            cluster.join(host, through: names[0])
            cluster.run(for: .milliseconds(500))
        }
        cluster.run(for: .seconds(7))
        return cluster
    }

    /// Requests a membership change and requires that it succeeds.
    mutating func changeMembership(
        _ request: NodeRequest, at host: HostName, _ location: SourceLocation = #_sourceLocation
    ) throws {
        let response = self.perform(request, at: host)
        let isDone = if case .membership(.done) = response { true } else { false }
        try #require(isDone, "\(String(describing: response))", sourceLocation: location)
    }

    /// Returns the names of the voters in the configuration of `host`, concatenated as in "abc".
    func voterNames(at host: HostName) -> String {
        (self.hosts[host]?.node?.value.configuration?.voters ?? []).map(\.host.text).joined()
    }

    /// Stores `value` under `name`, or deletes the entry if `value` is `nil`.
    mutating func set(_ name: String, to value: String?, at host: HostName) {
        let change: RequestedEntryChange =
            value.map {
                .put(EntryPut(value: Array($0.utf8), condition: .any, at: self.currentTime.wall))
            }
            ?? .delete(EntryDeletion(at: self.currentTime.wall))
        let response = self.perform(
            .changeEntry(EntryID(key: key(name)), change, within: nil), at: host)
        if case .entry(_?, nil) = response { return }
        Issue.record("\(name) was not changed: \(String(describing: response))")
    }

    /// Returns the value of an entry from a quorum read, or a description of the response if the
    /// read fails.
    mutating func value(of name: String, at host: HostName) -> String? {
        let response = self.perform(.readEntry(EntryID(key: key(name)), within: nil), at: host)
        guard case .entry(let record, _) = response else { return String(describing: response) }
        return record?.value.map { String(decoding: $0, as: UTF8.self) }
    }

    /// Drops all messages to and from `host`.
    mutating func isolate(_ host: HostName) {
        self.shouldDeliver = { _, from, to in from != host && to != host }
    }

    /// Delivers all messages again.
    mutating func heal() { self.shouldDeliver = { _, _, _ in true } }

    /// Returns a cluster of three voters and two non-voters.
    static func withNonVoters() throws -> TestCluster {
        let names = ["a", "b", "c", "d", "e"].map { name($0) }
        var cluster = TestCluster(standalone: names)
        cluster.start()
        _ = cluster.perform(.createCluster(name: "prod"), at: names[0])
        for host in names.dropFirst() {
            let isUp = cluster.run(until: { $0.isServing(names[0]) }, within: .seconds(5))
            try #require(isUp)
            let acceptor = cluster.hosts[host]?.disk.acceptor ?? Identifier128(high: 0, low: 0)
            let response = cluster.perform(
                .admit(AdmissionRequest(host: host, acceptor: acceptor, address: "\(host):1")),
                at: names[0])
            guard case .membership(.admitted(let grant)) = response else {
                Issue.record("\(host) was not admitted: \(String(describing: response))")
                continue
            }
            _ = cluster.perform(.join(grant), at: host)
        }
        let isFormed = cluster.run(
            until: { cluster in
                names.allSatisfy(cluster.isServing)
                    && cluster.hosts[names[4]]?.node?.value.configuration?.voters.count == 3
            }, within: .seconds(20))
        try #require(isFormed)
        cluster.run(for: .seconds(5))
        return cluster
    }
}
