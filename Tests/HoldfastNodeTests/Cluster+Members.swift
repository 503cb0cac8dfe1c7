import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Operator steps for tests of voters, replicas and recovery.
extension Cluster {
    /// Creates a cluster on the first host, joins the others, and waits until it has settled.
    static func joined(
        _ names: [HostName], waiting: [HostName] = [], prepare: (inout Cluster) -> Void = { _ in }
    ) throws -> Cluster {
        var cluster = Cluster(apart: names + waiting)
        prepare(&cluster)
        cluster.start()
        try cluster.change(.found(name: "prod"), at: names[0])
        for host in names.dropFirst() {
            cluster.join(host, through: names[0])
            cluster.run(for: .milliseconds(500))
        }
        cluster.run(for: .seconds(7))
        return cluster
    }

    /// Requests a membership change and requires that it succeeds.
    mutating func change(
        _ request: NodeRequest, at host: HostName, _ place: SourceLocation = #_sourceLocation
    ) throws {
        let answer = self.answer(request, at: host)
        let isDone = if case .membership(.done) = answer { true } else { false }
        try #require(isDone, "\(String(describing: answer))", sourceLocation: place)
    }

    /// The names of the voters as `host` knows them, without separators: "abc".
    func voterNames(at host: HostName) -> String {
        (self.hosts[host]?.node?.configuration?.voters ?? []).map(\.host.text).joined()
    }

    /// Stores `value` under `name`, or deletes the entry if `value` is `nil`.
    mutating func set(_ name: String, to value: String?, at host: HostName) {
        let change: RequestedEntryChange =
            value.map {
                .put(EntryPut(value: Array($0.utf8), condition: .any, at: self.moment.wall))
            }
            ?? .delete(EntryDeletion(at: self.moment.wall))
        let answer = self.answer(
            .changeEntry(EntryID(key: key(name)), change, within: nil), at: host)
        if case .entry(_?, nil) = answer { return }
        Issue.record("\(name) was not changed: \(String(describing: answer))")
    }

    /// Reads an entry through a quorum; a failure is returned as its description.
    mutating func value(of name: String, at host: HostName) -> String? {
        let answer = self.answer(.readEntry(EntryID(key: key(name)), within: nil), at: host)
        guard case .entry(let record, _) = answer else { return String(describing: answer) }
        return record?.value.map { String(decoding: $0, as: UTF8.self) }
    }

    /// Drops all messages to and from `host`.
    mutating func isolate(_ host: HostName) {
        self.passes = { _, from, to in from != host && to != host }
    }

    mutating func heal() { self.passes = { _, _, _ in true } }
}
