import HoldfastAPI
import HoldfastCommand
import HoldfastCore
import HoldfastHistory
import HoldfastRecords

@testable import ClusterHarness

/// A user of entries that are shared with others, who takes down what was asked and answered.
struct EntryWorker: Sendable {
    typealias Model = RegisterModel<String>
    typealias Recorder = HistoryRecorder<EntryID, Model>

    struct Report: Sendable {
        var recorder = Recorder()
        var answered = 0
        var unknown = 0
        var refused = 0
    }

    /// Longer than anything that was begun for a lost request may go on.
    private static let settlingTime = Duration.seconds(7)

    private let name: String
    private let clients: [APIClient]
    private let entries: [EntryID]
    private var chance: Chance
    private var count = 0
    /// Tokens seen last, to compare with.
    private var tokens: [EntryID: UInt64] = [:]
    private var report = Report()

    init(_ name: String, _ clients: [APIClient], _ entries: [EntryID], seed: UInt64) {
        self.name = name
        self.clients = clients
        self.entries = entries
        self.chance = Chance(seed: seed)
    }

    mutating func work(until end: Double) -> Report {
        while Instant.now() < end {
            let entry = self.entries[Int.random(in: 0..<self.entries.count, using: &self.chance)]
            self.ask(self.draw(entry), entry)
            Instant.pause(Double.random(in: 0...0.02, using: &self.chance))
        }
        return self.report
    }

    private mutating func draw(_ entry: EntryID) -> Model.Operation {
        self.count += 1
        let value = "\(self.name).\(self.count)"
        switch Int.random(in: 0..<10, using: &self.chance) {
        case 0..<2: return .putIfAbsent(value)
        case 2: return .replace(value)
        case 3..<5: return .compareAndSwap(token: self.tokens[entry] ?? 1, value)
        case 5: return .delete
        default: return .get
        }
    }

    private static func now() -> Duration { .seconds(Instant.now()) }

    private mutating func ask(_ operation: Model.Operation, _ entry: EntryID) {
        let client = self.clients[Int.random(in: 0..<self.clients.count, using: &self.chance)]
        let ticket = self.report.recorder.invoke(
            operation, on: entry, by: self.name, at: Self.now())
        do throws(APIFailure) {
            let answer: Model.Answer
            switch operation {
            case .get: answer = Self.found(try client.get(entry))
            case .putIfAbsent(let value):
                answer = Self.answer(try client.put(entry, EntryPutRequest(text: value)))
            case .replace(let value):
                answer = Self.answer(
                    try client.put(entry, EntryPutRequest(text: value, replace: true)))
            case .compareAndSwap(let token, let value):
                answer = Self.answer(
                    try client.put(entry, EntryPutRequest(text: value, ifToken: token)))
            case .delete:
                answer = try client.delete(entry).won ? .deleted : .absent
            }
            self.note(answer, ticket, entry)
        } catch {
            self.failed(error, ticket, entry)
        }
    }

    private static func found(_ document: EntryDocument?) -> Model.Answer {
        document.map { .found($0.text ?? "", token: $0.token) } ?? .absent
    }

    private static func answer(_ outcome: EntryOutcome) -> Model.Answer {
        outcome.won ? .written(token: outcome.entry?.token ?? 0) : Self.found(outcome.entry)
    }

    private mutating func note(
        _ answer: Model.Answer, _ ticket: Recorder.Ticket, _ entry: EntryID
    ) {
        self.report.answered += 1
        self.report.recorder.complete(ticket, answer, at: Self.now())
        switch answer {
        case .written(let token), .found(_, let token): self.tokens[entry] = token
        case .deleted, .absent: break
        }
    }

    private mutating func failed(
        _ failure: APIFailure, _ ticket: Recorder.Ticket, _ entry: EntryID
    ) {
        if failure.status == 404 { return self.note(.absent, ticket, entry) }
        if failure.status == 503 || failure.what.hasPrefix("cannot reach the agent") {
            // Nothing was changed, or nobody was asked.
            self.report.refused += 1
            self.report.recorder.deny(ticket)
        } else {
            self.report.unknown += 1
            self.report.recorder.lapse(ticket, at: Self.now() + Self.settlingTime)
        }
    }
}
