import HoldfastCore
import HoldfastPaxos
import HoldfastSequences
import Testing

@Suite("Members of a sequence view")
struct SequenceViewParticipantTests {
    /// Three view members whose views the test forms explicitly.
    private struct ManualViewCluster {
        let names: [HostName]
        var members: [SequenceViewParticipant] = []
        /// The index of the member whose writes complete only when the test completes them.
        var slowMember: Int?
        /// Whether allocation requests are dropped.
        var dropsAllocationRequests = false
        var messages: [(bytes: [UInt8], from: HostName, to: HostName)] = []
        var responses: [UInt64: Result<IDSequenceResponse, IDSequenceFailure>] = [:]

        init() throws {
            self.names = try ["a", "b", "c"].map { try HostName($0) }
            for (index, name) in self.names.enumerated() {
                let incarnation = UInt64(index + 1)
                self.members.append(
                    SequenceViewParticipant(
                        host: name, stored: StoredIDSequenceState(), incarnation: incarnation,
                        newDiskID: incarnation))
            }
        }

        mutating func formView(_ hosts: [Int], counter: UInt64) {
            self.members[hosts[0]].formView(
                hosts.map { self.names[$0] }.sorted(), includesAllHosts: false, counter: counter)
            self.runUntilIdle()
        }

        /// Executes effects and delivers messages until none remain.
        mutating func runUntilIdle() {
            var isBusy = true
            while isBusy {
                isBusy = false
                for index in self.members.indices {
                    for effect in self.members[index].drainEffects() {
                        isBusy = true
                        self.execute(effect, of: index)
                    }
                }
                let messages = self.messages
                self.messages = []
                for message in messages {
                    let isAllocationRequest = SequenceViewParticipant.describe(message.bytes)
                        .hasPrefix("ask")
                    guard let to = self.names.firstIndex(of: message.to),
                        !(isAllocationRequest && self.dropsAllocationRequests)
                    else { continue }
                    self.members[to].receive(message.bytes, from: message.from)
                    isBusy = true
                }
            }
        }

        private mutating func execute(_ effect: IDSequenceEffect, of index: Int) {
            switch effect {
            case .write(_, let number):
                if index != self.slowMember { self.members[index].wrote(through: number) }
            case .send(let bytes, let host): self.messages.append((bytes, self.names[index], host))
            case .respond(let id, let result): self.responses[id] = result
            case .renumbered: break
            }
        }
    }

    @Test("A number that was lost between views is never returned to a client")
    func lostBetweenViews() throws {
        let name = try IDSequenceName("orders")
        var cluster = try ManualViewCluster()
        // With lower ballots than a's, host b allocates 1 and 2, and host c allocates 1 to 3.
        for (host, count) in [(1, 2), (2, 3)] {
            cluster.formView([host], counter: UInt64(4 + host))
            cluster.members[host].request(UInt64(host), next: name, count: count, at: 0)
            cluster.runUntilIdle()
            #expect(cluster.responses[UInt64(host)] == .success(.numbers([1...UInt64(count)])))
        }
        // Host a persists 1 for one client, and 2 and 3 for another, but responds to neither.
        cluster.members[0].request(10, next: name, count: 1, at: 0)
        cluster.members[0].request(11, next: name, count: 2, at: 0)
        cluster.slowMember = 0
        cluster.formView([0], counter: 10)
        cluster.members[0].wrote(through: 1)
        cluster.runUntilIdle()
        // In a view with b, host a learns that it lost 1 and 2, and gets no replacements.
        cluster.dropsAllocationRequests = true
        cluster.formView([1, 0], counter: 20)
        cluster.slowMember = nil
        cluster.members[0].wrote(through: 3)
        cluster.runUntilIdle()
        #expect(cluster.members[0].openView?.hosts == [cluster.names[0], cluster.names[1]])
        // In a view with c, host a learns that it also lost 3. Host c gets 4 and 5 to replace 1 and
        // 2.
        cluster.dropsAllocationRequests = false
        cluster.formView([2, 0, 1], counter: 30)
        #expect(cluster.responses[10] == .success(.numbers([6...6])))
        #expect(cluster.responses[11] == .success(.numbers([7...8])))
    }
}
