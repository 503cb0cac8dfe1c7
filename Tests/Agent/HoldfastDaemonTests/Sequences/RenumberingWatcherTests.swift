import HoldfastAPI
import HoldfastAPISupport
import HoldfastCore
import HoldfastSequences
import Testing

@testable import HoldfastDaemon

@Suite("Renumbering watcher")
struct RenumberingWatcherTests {
    /// A fake log of a host's renumberings, with the acknowledged position of one reader.
    private final class FakeRenumberingLog {
        var changes: [Renumbering] = []
        var acknowledged: UInt64 = 0

        func add(_ count: UInt64) {
            for _ in 0..<count {
                let position = UInt64(self.changes.count + 1)
                self.changes.append(
                    Renumbering(
                        position: position, old: position, new: position + 100,
                        time: WallTime(milliseconds: 0)))
            }
        }

        /// Responds to a request with a page of at most two renumberings.
        func respond(_ request: IDSequenceRequest) -> SequenceResult {
            guard case .renumberings(_, _, let after) = request else {
                return .failure(.failure(.unavailable))
            }
            let rest = self.changes.filter { $0.position > after ?? self.acknowledged }
            return .success(.renumberings(Array(rest.prefix(2))))
        }
    }

    @Test("A watcher delivers new renumberings and skips the acknowledged ones")
    func deliversNewChanges() throws {
        let log = FakeRenumberingLog()
        log.add(3)
        log.acknowledged = 3
        var delivered: [UInt64] = []
        var openings = 0
        let watcher = RenumberingWatcher(
            of: try IDSequenceName("orders"), by: RenumberingConsumerName(""),
            on: SingleHostCluster.host
        ) { signal in
            switch signal {
            case .opened: openings += 1
            case .backlog(let next): while let change = next() { delivered.append(change.index) }
            case .element, .ended: Issue.record("\(signal)")
            }
        } request: { request, reply in
            reply(log.respond(request))
        }
        watcher.fetchNextPage()
        #expect(delivered.isEmpty && openings == 1)
        log.add(5)
        watcher.fetchNextPage()
        #expect(delivered == [4, 5, 6, 7, 8] && openings == 1)
        log.add(1)
        watcher.fetchNextPage()
        #expect(delivered == [4, 5, 6, 7, 8, 9])
    }
}
