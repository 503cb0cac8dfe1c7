import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastGuardCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import Testing

@testable import HoldfastDaemon

@Suite("Key documents")
struct KeyDocumentBuilderTests {
    @Test("The reason of a job that has reached its restart limit says why its launch failed")
    func launchFailure() throws {
        let (host, id) = (try HostName("a"), Identifier128(high: 1, low: 1))
        let now = EventTime(
            clocks: ClockReading(boot: 0, monotonic: 0, raw: 0), wall: WallTime(milliseconds: 0))
        let node = Node(
            settings: NodeSettings(
                host: host, incarnation: 1, labels: [], address: "", lease: .defaults()),
            durable: DurableAcceptorState(acceptor: id), randomness: SeededRandom(seed: 1), now: now
        )
        let builder = KeyDocumentBuilder(
            ClusterCache(host: host, health: node.health(at: now)),
            HostInfo(
                host: host, acceptor: id, version: "", users: "", warnings: [], lease: .defaults()),
            at: now)
        var record = KeyRecord()
        record.job = JobDefinition(
            spec: JobSpec(command: ["/a"]), generation: 1, isWanted: true, isTransient: false)
        record.idleReason = .gaveUp
        record.lastOutcome = RunOutcome(
            token: 1, session: SessionID(host: host, epoch: 1),
            termination: .launchFailed(step: LaunchStep.execute.rawValue, errorNumber: 2),
            cause: .spontaneous, endedAt: now.wall, duration: .zero)
        let reason = builder.describe(try Key("job"), record, basis: .cached).reason
        #expect(reason?.contains("No such file or directory") == true, "\(reason ?? "")")
    }
}
