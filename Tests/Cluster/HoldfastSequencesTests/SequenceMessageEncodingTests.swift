import HoldfastCore
import HoldfastPaxos
import TestSupport
import Testing

@testable import HoldfastSequences

@Suite("Binary encoding of sequence messages")
struct SequenceMessageEncodingTests {
    @Test("The encoding is unchanged, and unknown fields are skipped")
    func goldenBytes() throws {
        let (name, host, ballot) = (
            try IDSequenceName("orders"), try HostName("h1"), Ballot(counter: 1, incarnation: 2)
        )
        let owner = IDSequenceHostCounts.ID(host: host, diskID: 3)
        let gossip = [
            IDSequenceGossipState(
                name: name, spans: [.init(first: 1, last: 2, ballot: ballot)],
                owners: [.init(id: owner, version: 8, numbers: 9, renumbered: 0)])
        ]
        let cursor = IDSequenceGossipCursor(name: name, number: 4, owner: owner)
        let messages: [IDSequencePeerMessage] = [
            .heartbeat(
                .init(
                    incarnation: 1, number: 2, heartbeatCount: 3, membersHash: 4, echo: 5,
                    leader: host,
                    promised: ballot, opened: Ballot(counter: 6, incarnation: 7),
                    needsHeartbeats: true)),
            .prepare(
                .init(ballot: ballot, leader: host, hosts: [host], includesAllHosts: true),
                from: cursor),
            .promised(ballot, incarnation: 5, from: nil, .init(gossip: gossip, next: cursor)),
            .install(ballot, chunk: 5, gossip, isLast: true), .installed(ballot, chunk: 5),
            .opened(ballot),
            .allocate(ballot, batch: 5, [.init(name: name, count: 6)]),
            .grant(ballot, batch: 5, [[6...7]]),
            .owned(ballot, batch: 5, gossip), .replicate(ballot, owner: host, batch: 5, gossip),
            .replicated(ballot, owner: host, batch: 5), .committed(ballot, batch: 5),
        ]
        for message in messages {
            #expect(
                try IDSequencePeerMessage(bytes: message.bytes + LaterFields.ignorable) == message)
        }
        try GoldenBytes.check("sequence-messages", version: messages[0].bytes[0], messages, \.bytes)
    }
}
