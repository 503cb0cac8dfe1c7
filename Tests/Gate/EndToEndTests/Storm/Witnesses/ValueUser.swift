import Holdfast
import HoldfastAPI
import HoldfastCommand
import HoldfastJSON

@testable import ClusterHarness

/// The only user of some entries, who knows what must be in them.
///
/// Every write names the value that it replaces, so that one whose outcome is unknown cannot come
/// true later than the one after it.
struct ValueUser {
    private struct Known {
        /// Acknowledged; `nil` before the first.
        var value: String?
        var token: UInt64 = 0
        /// Written over it, with an answer that never came: at most one of them is there.
        var unsure: [String] = []
    }

    private static let entryCount = 12

    private let clients: [APIClient]
    private var chance: Chance
    private var entries = [Known](repeating: Known(), count: Self.entryCount)
    private var generation = 0
    private var written = 0
    /// Acknowledged.
    private(set) var count = 0

    init(_ clients: [APIClient], seed: UInt64) {
        self.clients = clients
        self.chance = Chance(seed: seed)
    }

    /// Switches to new entries after a data loss, which may have changed the old ones.
    mutating func use(generation: Int) {
        guard generation != self.generation else { return }
        self.generation = generation
        self.entries = [Known](repeating: Known(), count: Self.entryCount)
    }

    mutating func putOne() throws(Trouble) {
        let index = Int.random(in: 0..<Self.entryCount, using: &self.chance)
        let client = Int.random(in: 0..<self.clients.count, using: &self.chance)
        self.written += 1
        let value = "value \(self.written)"
        let known = self.entries[index]
        let order = EntryPutRequest(text: value, ifToken: known.value == nil ? nil : known.token)
        guard let body = try? JSON.encode(order) else { return }
        let outcome: EntryOutcome
        do {
            let answer = try self.ask(client, "PUT", index, body: body)
            outcome = try JSON.decode(EntryOutcome.self, from: answer)
        } catch {
            // Nothing was changed, or nobody was asked.
            let failure = error as? APIFailure
            if failure?.status == 503 || failure?.what.hasPrefix("cannot reach the agent") == true {
                return
            }
            self.entries[index].unsure.append(value)
            return
        }
        // Of its own write an agent may have heard that it was there already.
        guard outcome.won || outcome.entry?.text == value else {
            return try self.compare(outcome.entry, index, client)
        }
        self.entries[index] = Known(value: value, token: outcome.entry?.token ?? 0)
        self.count += 1
    }

    /// Asks every host for every entry.
    ///
    /// - Returns: Whether all have answered.
    /// - Throws: `Trouble`, when something acknowledged is not there.
    mutating func readAll() throws(Trouble) -> Bool {
        for client in self.clients.indices {
            for index in self.entries.indices {
                let found: EntryDocument?
                do throws(APIFailure) {
                    let answer = try self.ask(client, "GET", index)
                    guard let document = try? JSON.decode(EntryDocument.self, from: answer)
                    else { return false }
                    found = document
                } catch {
                    guard error.status == 404 else { return false }
                    found = nil
                }
                try self.compare(found, index, client)
            }
        }
        return true
    }

    private mutating func compare(
        _ found: EntryDocument?, _ index: Int, _ client: Int
    ) throws(Trouble) {
        let known = self.entries[index]
        if found?.text == known.value, known.value == nil || found?.token == known.token { return }
        guard let found, let text = found.text, found.token > known.token,
            known.unsure.contains(text)
        else {
            throw Trouble(
                "entry \(index) holds \(known.value ?? "nothing") by token \(known.token), "
                    + "acknowledged, or one of \(known.unsure); host \(client + 1) says "
                    + "\(found?.text ?? "nothing") by token \(found?.token ?? 0)")
        }
        self.entries[index] = Known(value: text, token: found.token)
    }

    private func ask(
        _ client: Int, _ method: String, _ index: Int, body: [UInt8]? = nil
    ) throws(APIFailure) -> [UInt8] {
        var request = Request(
            method, "kv", "storm", "entry-\(self.generation)-\(index)", limit: .seconds(3)
        )
        .with("timeout", 2)
        if let body { request = request.with(body: body) }
        return try self.clients[client].send(request)
    }
}
