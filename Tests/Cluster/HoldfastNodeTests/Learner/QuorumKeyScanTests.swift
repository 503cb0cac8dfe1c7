import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastNode

/// Tests listing the keys that a majority of the voters has stored (P8).
@Suite("Listing keys through a quorum")
struct QuorumKeyScanTests {
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")

    private static func spec() -> JobSpec { JobSpec(command: ["/bin/true"], start: .onDemand) }

    private func declare(_ text: String, _ cluster: inout TestCluster, at host: HostName) {
        let response = cluster.perform(.change(key(text), .declare(Self.spec())), at: host)
        if case .changed = response { return }
        Issue.record("\(text) was not declared: \(String(describing: response))")
    }

    @Test("P8: A key that the local host never received is listed, because a majority has it")
    func listsKeysMissingLocally() throws {
        var cluster = try TestCluster.serving()
        let a = self.a
        self.declare("old", &cluster, at: a)
        // Drop every message that could carry the new key to host a.
        cluster.shouldDeliver = { envelope, _, to in
            guard to == a else { return true }
            return switch envelope.message {
            case .accept, .acceptChosen, .prepare, .chosen, .digest, .inventory, .read: false
            default: true
            }
        }
        self.declare("new", &cluster, at: self.b)
        #expect(cluster.cachedRecord(key("new"), on: a) == nil)
        #expect(cluster.perform(.listKeys, at: a) == .keys([key("new"), key("old")]))
    }

    @Test("P8: A scan of a queue lists exactly the tasks that the local host has not learned")
    func listsUnlearnedTasks() throws {
        var cluster = try TestCluster.serving()
        let a = self.a
        func put(_ text: String, at host: HostName) {
            let task = QueuedTask(command: ["a"], added: WallTime(milliseconds: 1))
            let put = EntryPut(value: task.bytes, condition: .any, at: WallTime(milliseconds: 1))
            let entry = EntryID(bucket: .tasks, key: key(text))
            _ = cluster.perform(.changeEntry(entry, .put(put), within: nil), at: host)
        }
        for task in ["q/changed", "q/known"] { put(task, at: a) }
        #expect(
            cluster.perform(.listUnlearned(RegisterID(bucket: ".tasks", key: "q/")), at: a)
                == .keys([]))
        cluster.shouldDeliver = { envelope, _, to in
            guard to == a else { return true }
            return switch envelope.message {
            case .accept, .acceptChosen, .prepare, .chosen, .digest, .inventory, .read: false
            default: true
            }
        }
        for task in ["p/other", "q/changed", "q/new", "q2/other"] { put(task, at: self.b) }
        let expected = NodeResponse.keys([key("q/changed"), key("q/new")])
        #expect(
            cluster.perform(.listUnlearned(RegisterID(bucket: ".tasks", key: "q/")), at: a)
                == expected)
        cluster.shouldDeliver = { _, from, to in from != a && to != a }
        #expect(
            cluster.perform(.listUnlearned(RegisterID(bucket: ".tasks", key: "q/")), at: a)
                == .noQuorum)
    }

    @Test("P8: A listing fails without a majority")
    func failsWithoutQuorum() throws {
        var cluster = try TestCluster.serving()
        self.declare("one", &cluster, at: self.a)
        let a = self.a
        cluster.shouldDeliver = { _, from, to in from != a && to != a }
        #expect(cluster.perform(.listKeys, at: a) == .noQuorum)
    }

    @Test("A listing proceeds page by page and requests lost pages again")
    func paginatesAndRetries() throws {
        var cluster = try TestCluster.serving()
        let (a, b) = (self.a, self.b)
        let recorder = MessageRecorder()
        // Record and drop the requests. The test injects the responses.
        cluster.shouldDeliver = { envelope, from, to in
            _ = recorder.deliveringAll(envelope, from, to)
            if case .listKeys = envelope.message { return false }
            return true
        }
        func pageRequests(_ host: HostName) -> [(attempt: UInt64, last: Key?)] {
            recorder.messages.compactMap { from, to, message in
                guard from == a, to == host, case .listKeys(let attempt, let last) = message else {
                    return nil
                }
                return (attempt, last)
            }
        }
        let request = cluster.submit(.listKeys, at: a)
        cluster.run(for: .milliseconds(10))
        let attempt = try #require(pageRequests(b).first?.attempt)
        #expect(pageRequests(b).map(\.last) == [nil])
        // No response arrived, so the host repeats the request.
        cluster.run(for: .milliseconds(350))
        #expect(pageRequests(b).map(\.last) == [nil, nil])
        cluster.inject(
            .listKeysResponse(attempt: attempt, [key("k1"), key("k2")], isLast: false), from: b,
            to: a)
        cluster.run(for: .milliseconds(10))
        #expect(pageRequests(b).last?.last == key("k2"))
        let count = pageRequests(b).count
        // A late duplicate does not move the cursor in either direction.
        cluster.inject(
            .listKeysResponse(attempt: attempt, [key("k1"), key("k2")], isLast: false), from: b,
            to: a)
        cluster.run(for: .milliseconds(10))
        #expect(pageRequests(b).count == count)
        #expect(cluster.responses[request] == nil)
        // A retry continues from the current cursor.
        cluster.run(for: .milliseconds(350))
        #expect(pageRequests(b).last?.last == key("k2"))
        cluster.inject(
            .listKeysResponse(attempt: attempt, [key("k3")], isLast: true), from: b, to: a)
        cluster.run(for: .milliseconds(10))
        #expect(cluster.responses[request] == .keys([key("k1"), key("k2"), key("k3")]))
        #expect(pageRequests(self.c).last?.last == nil)
    }

    @Test("Requests to unresponsive voters stop when the listing times out")
    func stopsRetryingAfterTimeout() throws {
        var cluster = try TestCluster.serving()
        cluster.shouldDeliver = { envelope, _, _ in
            if case .listKeysResponse = envelope.message { false } else { true }
        }
        #expect(cluster.perform(.listKeys, at: self.a) == .noQuorum)
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        cluster.run(for: .seconds(2))
        let didRetry = recorder.messages.contains {
            if case .listKeys = $0.message { true } else { false }
        }
        #expect(!didRetry)
    }

    @Test("A duplicate page triggers no further requests")
    func ignoresDuplicatePage() throws {
        var cluster = try TestCluster.serving()
        self.declare("one", &cluster, at: self.a)
        let recorder = MessageRecorder()
        cluster.shouldDeliver = recorder.deliveringAll
        #expect(cluster.perform(.listKeys, at: self.a) == .keys([key("one")]))
        let responses = recorder.messages.filter {
            if case .listKeysResponse = $0.message { true } else { false }
        }
        let messageCount = recorder.messages.count
        for response in responses {
            cluster.inject(response.message, from: response.from, to: response.to)
        }
        cluster.run(for: .milliseconds(10))
        let requests = recorder.messages.dropFirst(messageCount).filter {
            if case .listKeys = $0.message { true } else { false }
        }
        #expect(requests.isEmpty)
        #expect(!responses.isEmpty)
    }
}
