import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastHistory
import HoldfastRecords
import HoldfastSpec

@testable import ClusterHarness

/// A user who shares keys with others, and takes down what was asked and answered.
struct SharedKeyWorker: Sendable {
    typealias Recorder = HistoryRecorder<Key, WantedModel>

    struct Report: Sendable {
        var recorder = Recorder()
        var answered = 0
        var unknown = 0
        var refused = 0
    }

    /// Longer than anything that was begun for a lost request may go on.
    private static let settlingTime = Duration.seconds(3)

    private let name: String
    private let clients: [APIClient]
    private let keys: [Key]
    private var chance: Chance
    private var versionCount = 0
    private var report = Report()

    init(_ name: String, _ clients: [APIClient], _ keys: [Key], seed: UInt64) {
        self.name = name
        self.clients = clients
        self.keys = keys
        self.chance = Chance(seed: seed)
    }

    mutating func work(until end: Double) -> Report {
        while Instant.now() < end {
            let key = self.keys[Int.random(in: 0..<self.keys.count, using: &self.chance)]
            self.ask(self.draw(), key)
            Instant.pause(Double.random(in: 0...0.02, using: &self.chance))
        }
        return self.report
    }

    private mutating func draw() -> WantedModel.Operation {
        switch Int.random(in: 0..<10, using: &self.chance) {
        case 0..<2:
            self.versionCount += 1
            return .declare(version: "\(self.name).\(self.versionCount)")
        case 2..<4: return .start
        case 4..<6: return .stop
        case 6: return .delete
        default: return .read
        }
    }

    private static func now() -> Duration { .seconds(Instant.now()) }

    private mutating func ask(_ operation: WantedModel.Operation, _ key: Key) {
        let client = self.clients[Int.random(in: 0..<self.clients.count, using: &self.chance)]
        let asked = Self.now()
        let ticket = self.report.recorder.invoke(operation, on: key, by: self.name, at: asked)
        do throws(APIFailure) {
            switch operation {
            case .declare(let version):
                try self.take(Self.declare(key, version, client), ticket)
                return
            case .read:
                let document = try client.whereis(key, WhereisQuestion())
                self.report.answered += 1
                self.report.recorder.complete(ticket, Self.found(document), at: Self.now())
            case .start: self.saw(try client.start(key, wait: nil), ticket, key, since: asked)
            case .stop: self.saw(try client.stop(key, wait: nil), ticket, key, since: asked)
            // It has waited for the process to end: the document is of some later moment.
            case .delete: self.saw(try client.delete(key), ticket, key, since: asked)
            }
        } catch {
            self.failed(error, ticket, key, since: asked)
        }
    }

    /// The command does nothing with the version: it only tells one job from another.
    private static func declare(
        _ key: Key, _ version: String, _ client: APIClient
    ) throws(APIFailure) -> ApplyResult.Row? {
        let spec = JobSpec(
            command: ["/bin/sh", "-c", "exec sleep 1000", version],
            stop: StopPolicy(grace: .milliseconds(100)))
        let job = ApplyRequest.Job(key: key.text, job: JobDocument(spec))
        return try client.apply(ApplyRequest(jobs: [job])).results.first
    }

    private mutating func take(_ row: ApplyResult.Row?, _ ticket: Recorder.Ticket) {
        switch row?.outcome {
        // Nobody else declares this version: found unchanged, it was this request that did (P9 °).
        case .created, .changed, .unchanged:
            self.report.answered += 1
            self.report.recorder.complete(ticket, .done, at: Self.now())
        case .failed:
            self.report.refused += 1
            self.report.recorder.deny(ticket)
        case .unknown, nil:
            self.report.unknown += 1
            self.report.recorder.lapse(ticket, at: Self.now() + Self.settlingTime)
        }
    }

    /// A change that was answered with what the key then was.
    ///
    /// Where another user's change had made it so already, this one can be thought to have taken
    /// effect at that moment as well, changing nothing.
    private mutating func saw(
        _ document: KeyDocument, _ ticket: Recorder.Ticket, _ key: Key, since asked: Duration
    ) {
        self.report.answered += 1
        self.report.recorder.complete(ticket, .done, at: Self.now())
        self.read(Self.found(document), key, since: asked)
    }

    private static func found(_ document: KeyDocument) -> WantedModel.Answer {
        let version = (try? document.job?.spec())?.command.last ?? ""
        let job: WantedModel.Job =
            switch document.wanted {
            case .absent: .absent
            case .stopped: .declared(version: version, isWanted: false)
            case .running: .declared(version: version, isWanted: true)
            }
        return .found(job, token: document.token)
    }

    private mutating func read(_ answer: WantedModel.Answer, _ key: Key, since asked: Duration) {
        let read = self.report.recorder.invoke(.read, on: key, by: self.name, at: asked)
        self.report.recorder.complete(read, answer, at: Self.now())
    }

    private mutating func failed(
        _ failure: APIFailure, _ ticket: Recorder.Ticket, _ key: Key, since asked: Duration
    ) {
        switch failure.status {
        case 404:
            self.report.answered += 1
            self.report.recorder.deny(ticket)
            self.read(.found(.absent, token: nil), key, since: asked)
        case 503:
            // "Nothing was changed."
            self.report.refused += 1
            self.report.recorder.deny(ticket)
        default:
            // A request that never reached an agent changed nothing.
            if failure.what.hasPrefix("cannot reach the agent") {
                self.report.refused += 1
                self.report.recorder.deny(ticket)
            } else {
                self.report.unknown += 1
                self.report.recorder.lapse(ticket, at: Self.now() + Self.settlingTime)
            }
        }
    }
}
