import HoldfastAPI
import Testing

@testable import HoldfastCommand

@Suite("The work that 'drain' waits for (C9)")
struct AwaitedWorkTests {
    private static func job(_ key: String, _ id: String, on host: String = "h1", after: String...)
        -> KeyDocument
    {
        var job = KeyDocument(key: key, state: .running, basis: .consistent, desiredState: .running)
        job.work = KeyDocument.Work(host: host, id: id, follows: after)
        return job
    }

    @Test("Only the first runs and one tick of each follower count")
    func firstRunsAndFollowers() {
        var work = AwaitedWork(on: ["h1"], except: "reboot")
        let listings: [([KeyDocument], [String])] = [
            (
                [Self.job("dump", "1"), Self.job("reboot", "1"), Self.job("far", "1", on: "h2")],
                ["dump"]
            ),
            ([Self.job("upload", "1", after: "dump"), Self.job("new", "1")], ["upload"]),
            ([Self.job("dump", "2"), Self.job("upload", "2", after: "dump")], []),
        ]
        for (listing, expected) in listings {
            #expect(work.unfinished(among: listing).map(\.key) == expected)
        }
    }
}
