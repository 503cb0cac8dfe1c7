import Foundation
import Testing

/// Checks of the source itself: what review should not have to say twice.
@Suite("Tidy")
struct TidyTests {
    /// Modules whose behaviour is a function of their arguments alone, and all they may import.
    static let pure: [String: Set<String>] = [
        "HoldfastCore": [],
        "HoldfastJSON": ["HoldfastCore"],
        "HoldfastPaxos": ["HoldfastCore"],
        "HoldfastSessions": ["HoldfastCore", "HoldfastPaxos"],
        "HoldfastCalendar": ["HoldfastCore"],
        "HoldfastRecords": ["HoldfastCore", "HoldfastCalendar"],
        "HoldfastGuardCore": ["HoldfastCore"],
        "HoldfastHistory": [],
        "HoldfastSequences": ["HoldfastCore", "HoldfastPaxos"],
        "HoldfastNode": [
            "HoldfastCalendar",
            "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
            "HoldfastGuardCore",
        ],
        "HoldfastSimulation": [
            "HoldfastCalendar",
            "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
            "HoldfastGuardCore", "HoldfastHistory", "HoldfastNode", "HoldfastSequences",
        ],
        "HoldfastExploration": [
            "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
            "HoldfastGuardCore", "HoldfastNode", "HoldfastSequences",
        ],
    ]

    /// Modules that drive something, and what they must not know.
    static let refused: [String: Set<String>] = [
        // What parses, allocates or waits has no place in the process that keeps the promise.
        "HoldfastGuard": [
            "Foundation", "FoundationEssentials", "NIOCore", "NIOPosix", "Logging", "Dispatch",
            "CSQLite", "HoldfastStorage", "HoldfastNode", "HoldfastSpec",
            "HoldfastTransport", "HoldfastDaemon", "HoldfastAPI", "ArgumentParser", "Yams",
        ],
        "HoldfastLinux": [
            "Foundation", "FoundationEssentials", "NIOCore", "NIOPosix", "Logging", "Dispatch",
            "HoldfastNode", "HoldfastStorage",
        ],
        "HoldfastStorage": ["HoldfastNode", "HoldfastSessions", "HoldfastRecords", "NIOCore"],
        "HoldfastSpec": ["HoldfastNode", "HoldfastPaxos", "NIOCore"],
        "HoldfastDaemon": ["HoldfastGuard", "HoldfastSimulation"],
        // What the command needs of the API is to be built soon.
        "HoldfastAPI": ["Foundation", "FoundationEssentials", "NIOCore", "NIOPosix", "NIOHTTP1"],
        // A program of somebody's is to need no library installed, and to stay small.
        "Holdfast": [
            "Foundation", "FoundationEssentials", "Dispatch", "Logging", "CSQLite", "CYAML",
            "CHoldfastLinux", "HoldfastAPI", "HoldfastSpec", "HoldfastRecords", "HoldfastLinux",
            "ArgumentParser",
        ],
    ]

    /// What a pure module must be given instead of taking it.
    static let banned = [
        "Clock.now": "an instant passed to receive(_:at:)",
        "Date()": "an instant passed in",
        " Task {": "an effect",
        "Task.sleep": "an effect that sets a timer",
        " async ": "an effect",
        "await ": "an effect",
        "print(": "an effect",
        "Logger": "an effect",
        "UUID()": "an identifier passed in",
        "SystemRandomNumberGenerator": "a generator passed in",
        ".random(in": "a generator passed in",
        ".shuffled()": "a generator passed in",
        ".randomElement()": "a generator passed in",
        ".hashValue": "StableHash, which is the same everywhere",
        "Hasher()": "StableHash, which is the same everywhere",
    ]

    /// Words that no source holds.
    ///
    /// Written so that this file does not hold them either.
    static let never = [
        "TO" + "DO", "FIX" + "ME", "fatal" + "Error(", "try" + "!", "nonisolated(" + "unsafe)",
        "@" + "_exported",
    ]

    @Test("pure modules import only what the layout allows", arguments: pure.keys.sorted())
    func imports(module: String) throws {
        let allowed = Self.pure[module] ?? []
        let files = try SourceFile.all(in: "Sources/\(module)")
        // Renamed, a module would be checked by nobody.
        #expect(!files.isEmpty || module == "HoldfastSimulation")
        for file in files {
            for (number, name) in file.imports {
                #expect(allowed.contains(name), "\(file.path):\(number): import \(name)")
            }
        }
    }

    @Test("no module knows what the layout keeps from it", arguments: refused.keys.sorted())
    func strangers(module: String) throws {
        let refused = Self.refused[module] ?? []
        for file in try SourceFile.all(in: "Sources/\(module)") {
            for (number, name) in file.imports {
                #expect(!refused.contains(name), "\(file.path):\(number): import \(name)")
            }
        }
    }

    /// What runs on the event loop that renews the lease.
    ///
    /// The loop of the API is another one (`HostPort`): what is decoded, checked, sorted or
    /// described for users has a length that they choose.
    static let leaseFiles = ["HostDriver", "PeerEvents", "GuardChannel", "Mailbox", "LoopWatch"]

    @Test("the lease waits for nothing that is done for users", arguments: leaseFiles)
    func lease(name: String) throws {
        let file = try #require(
            try SourceFile.all(in: "Sources/HoldfastDaemon").first {
                $0.path.hasSuffix("/\(name).swift")
            })
        for (number, module) in file.imports {
            #expect(
                !["HoldfastAPI", "HoldfastServer", "HoldfastSpec", "NIOHTTP1"].contains(module),
                "\(file.path):\(number): import \(module)")
        }
        let types = ["HostPort", "HostView", "Service", "Describer", "LogRelay"]
        for (number, _) in types.flatMap(file.code) {
            Issue.record("\(file.path):\(number): this belongs to the loop of the API")
        }
    }

    @Test("pure modules take nothing from the world", arguments: pure.keys.sorted())
    func purity(module: String) throws {
        for file in try SourceFile.all(in: "Sources/\(module)") {
            for (word, instead) in Self.banned {
                for (number, _) in file.code(with: word) {
                    Issue.record("\(file.path):\(number): '\(word)' is banned; use \(instead)")
                }
            }
        }
    }

    @Test("executables are thin")
    func thin() throws {
        for program in ["holdfast", "holdfastd", "holdfast-guard"] {
            let lines = try SourceFile.all(in: "Sources/\(program)").map(\.lineCount).reduce(0, +)
            #expect(lines < 50, "\(program) has \(lines) lines")
        }
    }

    @Test("`package` is the widest access, except in the client library")
    func access() throws {
        for file in try SourceFile.all(in: "Sources")
        where !file.path.contains("/Sources/Holdfast/") {
            for (number, _) in ["public ", "open class "].flatMap(file.code) {
                Issue.record("\(file.path):\(number): use package")
            }
        }
    }

    @Test("no source holds what it never should", arguments: ["Sources", "Tests"])
    func words(folder: String) throws {
        for file in try SourceFile.all(in: folder) {
            for word in Self.never {
                for (number, _) in file.lines(with: word) {
                    Issue.record("\(file.path):\(number): \(word)")
                }
            }
        }
    }

    @Test("the example of the page about simulation is a real test, word by word")
    func example() throws {
        let page = try SourceFile.text(of: "Sources/HoldfastSimulation/README.md")
        let block = try #require(page.firstMatch(of: /```swift\n([^`]*)```/)?.1)
        let tests = "Tests/Gate/SlowTests/Simulation/SessionScenarioTests.swift"
        #expect(try SourceFile.text(of: tests).contains(block))
    }

    @Test("texts are looked up by their bytes", arguments: ["GuardCore", "Records"])
    func exactTexts(module: String) throws {
        for file in try SourceFile.all(in: "Sources/Holdfast\(module)") {
            for (number, _) in ["[String: ", "Set<String>"].flatMap(file.code) {
                Issue.record("\(file.path):\(number): use ExactText")
            }
        }
    }

    /// A type of the own module hides an imported one without a word.
    ///
    /// Only the client library says again, in public, what the agent has a type for.
    @Test("no two types have one name")
    func names() throws {
        let kinds = ["struct ", "enum ", "class ", "actor ", "protocol "]
        let pattern = /(?:\w+ )*?(?:struct|enum|class|actor|protocol) (\w+)/
        var places: [Substring: String] = [:]
        for file in try SourceFile.all(in: "Sources") {
            for (number, line) in kinds.flatMap(file.code) where !line.hasPrefix("public ") {
                guard let name = line.prefixMatch(of: pattern)?.1 else { continue }
                let other = places.updateValue("\(file.path):\(number)", forKey: name)
                #expect(other == nil, "\(file.path):\(number): \(name)")
            }
        }
        #expect(places.count > 500)
    }

    @Test("a part of the node has a file of its own, so that it can keep its state private")
    func parts() throws {
        for file in try SourceFile.all(in: "Sources/HoldfastNode")
        where file.path.contains("/Node+") {
            for (number, line) in file.code(with: "struct ") where line.hasPrefix("struct ") {
                Issue.record("\(file.path):\(number): \(line)")
            }
        }
    }

    @Test("no file is one that nobody can hold in mind")
    func size() throws {
        for file in try SourceFile.all(in: "Sources") {
            #expect(file.lineCount < 699, "\(file.path)")
        }
    }
}
