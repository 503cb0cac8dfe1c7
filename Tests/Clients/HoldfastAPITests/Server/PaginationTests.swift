import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Synchronization
import Testing

@testable import HoldfastDaemon
@testable import HoldfastServer

@Suite("Pagination and bulk deletion")
struct PaginationTests {
    /// Returns the names `k0000`, `k0001` and so on.
    private static func names(_ count: Int) -> [String] {
        (0..<count).map { "k" + String(10_000 + $0).dropFirst() }
    }

    @Test("A list without a limit is complete and is read from the handler in pages")
    func unlimitedList() throws {
        let server = try TestServer()
        defer { server.stop() }
        for count in [0, 1, 64, 65] {
            try server.apply(Self.names(count))
            let list = try server.call(.listKeys)
            #expect(list.keys.map(\.key) == Self.names(count) && list.next == nil)
        }

        // The override reveals the size of each page.
        let names = Self.names(3000)
        let limits = Mutex<[Int]>([])
        server.override(.listKeys) { request in
            request.paginate { range, reply in
                limits.withLock { $0.append(range.limit) }
                let page = names.drop { $0 <= range.after?.text ?? "" }.prefix(range.limit)
                let keys = page.map {
                    KeyDocument(key: $0, state: .running, basis: .cached, desiredState: .running)
                }
                reply(
                    .success(KeyList(keys: keys, next: page.last == names.last ? nil : page.last)))
            }
        }
        #expect(try server.call(.listKeys).keys.map(\.key) == names)
        #expect(limits.withLock { $0.max() } == 1024)
    }

    @Test("A page returns a cursor that stays valid when earlier keys are deleted")
    func pageCursor() throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.apply(Self.names(250))
        let first = try server.call(EndpointRequest(.listKeys).with(.limit, 100))
        #expect(first.keys.count == 100 && first.next == "k0099")
        #expect(first.keys.allSatisfy { $0.job != nil })
        for key in ["k0005", "k0099"] { try server.call(.deleteJob, key) }
        let second = try server.call(
            EndpointRequest(.listKeys).with(.after, text: first.next).with(.limit, 150).with(
                .omitDefinitions, true))
        #expect(second.keys.first?.key == "k0100" && second.keys.last?.key == "k0249")
        #expect(second.next == nil && second.keys.allSatisfy { $0.job == nil })
    }

    @Test("Prefix and state filters apply before the page limit")
    func filters() throws {
        let server = try TestServer()
        defer { server.stop() }
        let names = Self.names(120)
        // Every third job is stopped, and no host matches the others.
        try server.apply(names.indices.filter { $0 % 3 == 0 }.map { names[$0] })
        try server.apply(
            names.indices.filter { $0 % 3 != 0 }.map { names[$0] },
            #"{"command":["/bin/true"],"hosts":{"require":{"a":"b"}}}"#)
        let request = EndpointRequest(.listKeys).with(.keyStates, [.stopped, .finished])
        let stopped = try server.call(request.with(.prefix, "k00").with(.limit, 1000))
        #expect(stopped.keys.count == 34 && stopped.next == nil)
        let limited = try server.call(request.with(.limit, 20))
        #expect(limited.keys.count == 20 && limited.next != nil)
    }

    @Test("The entries of a bucket are paginated")
    func entryPages() throws {
        let server = try TestServer()
        defer { server.stop() }
        for number in 100..<180 {
            try server.call(
                EndpointRequest(
                    .putEntry, "default", "e\(number)", body: EntryPutRequest(text: "x")))
        }
        let request = EndpointRequest(.listEntries, "default").with(.prefix, "e").with(.limit, 70)
        let first = try server.call(request)
        #expect(first.entries.count == 70 && first.next == "e169" && first.basis == .cached)
        let second = try server.call(request.with(.after, text: first.next))
        #expect(second.entries.count == 10 && second.next == nil)
    }

    @Test(
        "An invalid list parameter is rejected by name",
        arguments: [
            ("limit=0", "'limit'"), ("limit=x", "'limit'"), ("after=%0A", "'after'"),
            ("state=runing", "did you mean 'running'?"), ("state=", "'state'"),
            ("prefx=a", "'prefx'"),
        ])
    func rejectsInvalidParameter(query: String, cause: String) throws {
        let server = try TestServer()
        defer { server.stop() }
        let failure = try server.failure(of: "GET /v1/keys?" + query)
        #expect(failure?.status == 400 && failure?.why.contains(cause) == true)
    }

    @Test("One request deletes many keys and reports the results")
    func bulkDelete() throws {
        let server = try TestServer()
        defer { server.stop() }
        try server.apply(Self.names(200))
        let keys = try server.call(.listKeys).keys.prefix(150).map(\.key)
        let result = try server.call(
            EndpointRequest(.deleteJobs, body: BulkJobDeletionRequest(keys: keys + ["nobody"])))
        #expect(result == BulkJobDeletionResult(deleted: 150, unknownKeys: ["nobody"]))
        #expect(try server.call(.listKeys).keys.first?.key == "k0150")
        for invalid in [["a", "a"], ["a\n"]] {
            let failure = #expect(throws: APIFailure.self) {
                try server.call(
                    EndpointRequest(
                        .deleteJobs, body: BulkJobDeletionRequest(keys: ["k0150"] + invalid)))
            }
            #expect(failure?.status == 400)
        }
        #expect(try server.call(.listKeys).keys.count == 50)
    }

    @Test("Without a quorum, a bulk delete stops and counts the keys that it did not try")
    func bulkDeleteWithoutQuorum() throws {
        let server = try TestServer()
        defer { server.stop() }
        let (keys, failure) = (
            Self.names(100), APIFailure.noQuorum("cannot delete", reachable: 1, of: 3)
        )
        server.override(.deleteJobs) { request in
            BulkJobDeletionOperation(try keys.map(Key.init), for: request, on: request.server.loop)
            {
                $1(.failure(failure))
            }.start()
        }
        let result = try server.call(
            EndpointRequest(.deleteJobs, body: BulkJobDeletionRequest(keys: keys)))
        #expect(result.deleted == 0 && !result.failures.isEmpty && result.notAttempted > 0)
        #expect(result.failures.count + result.notAttempted == 100)
    }
}
