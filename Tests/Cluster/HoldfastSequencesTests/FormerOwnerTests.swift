import HoldfastCore
import Testing

@testable import HoldfastSequences

@Suite("Sequences with many former hosts")
struct FormerOwnerTests {
    @Test(
        "Hosts form a view and learn every owner, however many hosts have taken a number",
        arguments: [255, 256, 1024, 7000])
    func manyOwners(formerCount: Int) throws {
        let name = try IDSequenceName("workers")
        var cluster = try SequenceTestCluster(2)
        #expect(cluster.call(0, .next(name, count: 1)) == .success(.numbers([1...1])))
        for number in 0..<formerCount {
            let id = IDSequenceHostCounts.ID(host: try HostName("former-\(number)"), diskID: 1)
            var value = ByteWriter()
            value.write(IDSequenceHostCounts(id: id, version: 1))
            cluster.rows[1][IDSequenceStoreRowKey.owner(name, id).bytes] = value.bytes
        }
        try cluster.start(1)
        cluster.advance(2000)
        #expect(cluster.call(1, .next(name, count: 1)) == .success(.numbers([2...2])))
        let learned = cluster.rows[0].keys.count { key in
            if case .owner = try? IDSequenceStoreRowKey(bytes: key) { true } else { false }
        }
        #expect(learned == formerCount + 2)
        #expect(cluster.maximumMessageBytes < 128 * 1024)
    }
}
