import Foundation
import Testing

/// Enforces the project's conventions for source code, such as module dependencies and banned
/// constructs.
@Suite("Source conventions")
struct TidyTests {
    /// The pure modules, each with the modules that it may import.
    ///
    /// The behavior of a pure module depends only on its inputs.
    static let pureModules: [String: Set<String>] = [
        "HoldfastCore": [],
        "HoldfastShell": [],
        "HoldfastEngine": [],
        "HoldfastJSON": ["HoldfastCore"],
        "HoldfastPaxos": ["HoldfastCore"],
        "HoldfastSessions": ["HoldfastCore", "HoldfastPaxos"],
        "HoldfastCalendar": ["HoldfastCore"],
        "HoldfastRecords": ["HoldfastCore", "HoldfastCalendar"],
        "HoldfastGuardCore": ["HoldfastCore"],
        "HoldfastRunCore": ["HoldfastCore", "HoldfastGuardCore"],
        "HoldfastLinearizability": [],
        "HoldfastSequences": ["HoldfastCore", "HoldfastPaxos"],
        "HoldfastNode": [
            "HoldfastCalendar", "HoldfastEngine",
            "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
            "HoldfastGuardCore",
        ],
        "HoldfastControllers": [
            "HoldfastCalendar", "HoldfastCore", "HoldfastJSON", "HoldfastJSONEncoder",
            "HoldfastPaxos", "HoldfastSessions",
            "HoldfastRecords", "HoldfastNode",
        ],
        "HoldfastSimulation": [
            "HoldfastControllers", "HoldfastJSON",
            "HoldfastCalendar", "HoldfastRunCore", "HoldfastEngine", "MemoryStore",
            "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
            "HoldfastGuardCore", "HoldfastLinearizability", "HoldfastNode", "HoldfastSequences",
        ],
        "HoldfastModelChecking": [
            "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
            "HoldfastGuardCore", "HoldfastNode", "HoldfastSequences",
        ],
    ]

    /// The driver modules, each with the modules that it must not import.
    static let forbiddenImports: [String: Set<String>] = [
        // The guard enforces the lease deadline, so it must not depend on libraries that parse,
        // allocate or block.
        "HoldfastGuard": [
            "Foundation", "FoundationEssentials", "NIOCore", "NIOPosix", "Logging", "Dispatch",
            "CSQLite", "HoldfastStorage", "HoldfastNode", "HoldfastSpec",
            "HoldfastTransport", "HoldfastDaemon", "HoldfastAPI", "ArgumentParser", "Yams",
            "SystemPackage", "Subprocess",
        ],
        // The fast path must start as fast as an empty program.
        "HoldfastFastPath": [
            "Foundation", "FoundationEssentials", "NIOCore", "NIOPosix", "Dispatch", "Holdfast",
            "HoldfastAPI", "HoldfastJSONEncoder", "HoldfastSpec", "ArgumentParser",
        ],
        // One runner exists for each job, so it must start fast and stay small.
        "HoldfastRun": [
            "Foundation", "FoundationEssentials", "NIOCore", "NIOPosix", "Logging", "Dispatch",
            "HoldfastRecords", "HoldfastSpec", "ArgumentParser", "SystemPackage", "Subprocess",
        ],
        "HoldfastLinux": [
            "Foundation", "FoundationEssentials", "NIOCore", "NIOPosix", "Logging", "Dispatch",
            "HoldfastNode", "HoldfastStorage", "SystemPackage", "Subprocess",
        ],
        "HoldfastStorage": ["HoldfastNode", "HoldfastSessions", "HoldfastRecords", "NIOCore"],
        "HoldfastSpec": ["HoldfastNode", "HoldfastPaxos", "NIOCore"],
        "HoldfastDaemon": ["HoldfastGuard", "HoldfastSimulation"],
        // The client library depends on this module, so it must need no system library.
        "HoldfastAPI": [
            "Foundation", "FoundationEssentials", "NIOCore", "NIOPosix", "NIOHTTP1", "HoldfastSpec",
            "CYAML", "HoldfastRecords",
        ],
        // Programs that use the client library must stay small and need no installed system
        // libraries.
        "Holdfast": [
            "Foundation", "FoundationEssentials", "Dispatch", "Logging", "CSQLite", "CYAML",
            "CHoldfastLinux", "HoldfastSpec", "HoldfastRecords", "HoldfastLinux",
            "ArgumentParser",
        ],
    ]

    /// The constructs that are banned in pure modules, each with its replacement.
    static let bannedInPureModules = [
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

    /// The words that are banned in all source files.
    ///
    /// Each word is split in two, so that this file passes the check.
    static let bannedEverywhere = [
        "TO" + "DO", "FIX" + "ME", "fatal" + "Error(", "try" + "!", "nonisolated(" + "unsafe)",
        "@" + "_exported",
    ]

    /// The files that may contain one banned word each.
    static let exemptions = [
        // Only `invariant` may stop the process with a message.
        "/InvariantViolation.swift": "fatal" + "Error(",
        // The client library re-exports the API documents, which its methods return.
        "/Holdfast/Exports.swift": "@" + "_exported",
    ]

    @Test(
        "Pure modules import only their allowed dependencies", arguments: pureModules.keys.sorted())
    func allowedImports(module: String) throws {
        let allowed = Self.pureModules[module] ?? []
        let files = try SourceFile.all(of: module)
        // Fail if a module was renamed, because it would otherwise go unchecked.
        #expect(!files.isEmpty)
        for file in files {
            // The results of these parts of the C library depend only on their arguments.
            let exempt = ["func Glibc.strerror", "func Glibc.inet_", "var Glibc.AF_INET"].flatMap(
                file.code
            ).map(\.number)
            for (number, name) in file.imports where !exempt.contains(number) {
                #expect(allowed.contains(name), "\(file.path):\(number): import \(name)")
            }
        }
    }

    @Test(
        "Driver modules do not import forbidden modules", arguments: forbiddenImports.keys.sorted())
    func noForbiddenImports(module: String) throws {
        let forbidden = Self.forbiddenImports[module] ?? []
        for file in try SourceFile.all(of: module) {
            for (number, name) in file.imports {
                #expect(!forbidden.contains(name), "\(file.path):\(number): import \(name)")
            }
        }
    }

    @Test("A module imports only from its own group and from earlier ones")
    func groupOrder() throws {
        let readme = try SourceFile.text(of: "Sources/README.md")
        let order = try #require(readme.firstMatch(of: /For imports, the order is ([^.]*)/)?.1)
            .split { !$0.isLetter }
        let modules = try SourceFile.modules()
        let ranks = try modules.mapValues {
            try #require(order.firstIndex(of: $0.split(separator: "/")[1]), "\($0)")
        }
        for (module, path) in modules {
            let hasSwift = try SourceFile.names(in: path, recursively: true)
                .contains { $0.hasSuffix(".swift") }
            for file in hasSwift ? try SourceFile.all(in: path) : [] {
                for (number, name) in file.imports where ranks[name] ?? 0 > ranks[module] ?? 0 {
                    Issue.record("\(file.path):\(number): import \(name)")
                }
            }
        }
    }

    /// The files whose code runs on the event loop that renews the lease.
    ///
    /// The API runs on a separate loop (`APILoopNodeClient`), because users control how long it takes to
    /// decode, validate, sort and format their requests.
    static let leaseFiles = [
        "NodeDriver", "PeerEventHandler", "GuardConnectionManager", "Mailbox",
        "LeaseLoopStallMonitor",
    ]

    @Test("Code on the lease loop does not use API modules or types", arguments: leaseFiles)
    func leaseLoopIsolation(name: String) throws {
        let file = try #require(
            try SourceFile.all(in: "Sources/Agent/HoldfastDaemon").first {
                $0.path.hasSuffix("/\(name).swift")
            })
        for (number, module) in file.imports {
            #expect(
                !["HoldfastAPI", "HoldfastServer", "HoldfastSpec", "NIOHTTP1"].contains(module),
                "\(file.path):\(number): import \(module)")
        }
        let types = [
            "APILoopNodeClient", "ClusterCache", "Service", "ControllerDriver",
            "ControllerManager",
            "KeyRouter", "JobPortOffers",
            "AdvertisedAddressManager", "SystemdConnection", "DocumentBuilder", "LogRelay",
        ]
        for (number, _) in types.flatMap(file.code) {
            Issue.record("\(file.path):\(number): this code belongs on the API loop")
        }
    }

    @Test(
        "Pure modules use no clocks, concurrency, logging or system randomness",
        arguments: pureModules.keys.sorted())
    func purity(module: String) throws {
        for file in try SourceFile.all(of: module) {
            for (word, replacement) in Self.bannedInPureModules {
                // `Fingerprint(` contains `print(`.
                for (number, line) in file.code(with: word)
                where line.replacing("ingerprint(", with: "").contains(word) {
                    Issue.record("\(file.path):\(number): '\(word)' is banned; use \(replacement)")
                }
            }
        }
    }

    @Test("Only the guard and the runner bypass swift-system and swift-subprocess")
    func systemLibraries() throws {
        for file in try SourceFile.all(in: "Sources")
        // The guard links the module of `ErrnoText` too.
        where ![
            "/HoldfastGuard/", "/HoldfastLinux/", "/HoldfastRun/", "/HoldfastContainer/",
            "/ErrnoText",
        ]
        .contains(where: file.path.contains) {
            for (number, _) in ["posix_spawn", "strerror", "fopen(", "Glibc.open("].flatMap(
                file.code)
            {
                Issue.record("\(file.path):\(number): use ChildProcess, Errno or FileDescriptor")
            }
        }
    }

    @Test("Each executable target has fewer than 50 lines")
    func thinExecutables() throws {
        for program in [
            "HoldfastFront", "HoldfastCLI", "holdfastd", "holdfast-guard", "holdfast-run",
        ] {
            let lines = try SourceFile.all(of: program).map(\.lineCount).reduce(0, +)
            #expect(lines < 50, "\(program) has \(lines) lines")
        }
    }

    @Test("Only the client library and the API documents have public declarations")
    func accessLevels() throws {
        for file in try SourceFile.all(in: "Sources")
        where !["/Sources/Clients/Holdfast/", "/Sources/Clients/HoldfastAPI/"].contains(
            where: file.path.contains)
        {
            for (number, _) in ["public ", "open class "].flatMap(file.code) {
                Issue.record("\(file.path):\(number): use package")
            }
        }
    }

    @Test("No source file contains a banned word", arguments: ["Sources", "Tests"])
    func bannedWords(directory: String) throws {
        for file in try SourceFile.all(in: directory) {
            let exempt = Self.exemptions.first { file.path.hasSuffix($0.key) }?.value
            for word in Self.bannedEverywhere where word != exempt {
                for (number, _) in file.lines(with: word) {
                    Issue.record("\(file.path):\(number): \(word)")
                }
            }
        }
    }

    @Test("The example in the simulator's README matches a real test exactly")
    func simulatorExample() throws {
        let page = try SourceFile.text(of: "Tests/Support/Simulation/README.md")
        let block = try #require(page.firstMatch(of: /```swift\n([^`]*)```/)?.1)
        let tests = "Tests/ReleaseGate/Slow/Scenarios/SessionScenarioTests.swift"
        #expect(try SourceFile.text(of: tests).contains(block))
    }

    @Test(
        "Dictionaries and sets compare string keys by their bytes",
        arguments: ["GuardCore", "Records"])
    func byteEqualKeys(module: String) throws {
        for file in try SourceFile.all(of: "Holdfast\(module)") {
            for (number, _) in ["[String: ", "Set<String>"].flatMap(file.code) {
                Issue.record("\(file.path):\(number): use ByteEqualString")
            }
        }
    }

    /// Checks that type names are unique, because a module's own type silently shadows an imported
    /// type of the same name.
    ///
    /// The public types of the client library are exempt, since they intentionally mirror types of
    /// the agent.
    @Test("No two top-level types have the same name")
    func uniqueTypeNames() throws {
        let kinds = ["struct ", "enum ", "class ", "actor ", "protocol "]
        let pattern = /(?:\w+ )*?(?:struct|enum|class|actor|protocol) (\w+)/
        var locations: [Substring: String] = [:]
        for file in try SourceFile.all(in: "Sources") {
            for (number, line) in kinds.flatMap(file.code) where !line.hasPrefix("public ") {
                guard let name = line.prefixMatch(of: pattern)?.1 else { continue }
                let other = locations.updateValue("\(file.path):\(number)", forKey: name)
                #expect(other == nil, "\(file.path):\(number): \(name)")
            }
        }
        #expect(locations.count > 500)
    }

    @Test("Node components are not declared in Node extensions, so their state stays private")
    func nodeComponentFiles() throws {
        for file in try SourceFile.all(in: "Sources/Cluster/HoldfastNode")
        where file.path.contains("/Node+") {
            for (number, line) in file.code(with: "struct ") where line.hasPrefix("struct ") {
                Issue.record("\(file.path):\(number): \(line)")
            }
        }
    }

    @Test("A copy of a node has every stored property, including those with a default value")
    func nodeCopyIsComplete() throws {
        let text = try SourceFile.text(of: "Sources/Cluster/HoldfastNode/Node.swift")
        let stored = text.matches(of: /\n    (?:[a-z()]+ )*(?:var|let) (\w+)[^{\n]*(?=\n)/).map(\.1)
        #expect(!stored.isEmpty && stored == text.matches(of: /= other\.(\w+)/).map(\.1))
    }

    /// Swift 6.3 can read a field of a large yielded value after it has freed the accessor's frame.
    @Test("No property or subscript has a _read accessor")
    func readAccessors() throws {
        for file in try SourceFile.all(in: "Sources") {
            for (number, _) in file.code(with: " _read {") {
                Issue.record("\(file.path):\(number): use a getter")
            }
        }
    }

    /// An entry ends with its name, so a copy of all 256 bytes can overrun the buffer of `readdir`.
    @Test("The name of a directory entry is read in place")
    func directoryEntries() throws {
        let pattern = /&\w+\.pointee\.d_name/
        for file in try SourceFile.all(in: "Sources") + SourceFile.all(in: "Tests")
        where !file.path.contains("TidyTests") {
            for (number, line) in file.code(with: "pointee.d_name") where !line.contains(pattern) {
                Issue.record("\(file.path):\(number): pass it with &, or use DirectoryListing")
            }
        }
    }

    /// The runtime of Swift 6.3 can overrun its buffer when it reads through such a key path.
    @Test("No key path has an optional chain")
    func optionalKeyPaths() throws {
        let pattern = /\\\w*\.[\w.]+\?\./
        #expect(#"map(\.details?.leaseDuration)"#.contains(pattern))
        for file in try SourceFile.all(in: "Sources") {
            for (number, line) in file.code(with: "?.") where line.contains(pattern) {
                Issue.record("\(file.path):\(number): use a closure")
            }
        }
    }

    @Test(
        "No stored record is decoded with try?, which would take an unreadable one for a missing one"
    )
    func storedRecords() throws {
        let files = try SourceFile.all(in: "Sources")
        let types = files.flatMap { $0.code(with: ": StoredRecord") }.compactMap {
            $0.text.firstMatch(of: /struct (\w+):/)?.1
        }
        #expect(types.contains("KeyRecord"))
        let pattern = try Regex(
            #"try\? [\w.]*(("# + types.joined(separator: "|")
                + #"|Self)\(bytes:|ecoder\.decode|Member\.list)"#)
        #expect("(try? KeyRecord(bytes: value))?.token".contains(pattern))
        for file in files {
            for (number, line) in file.code(with: "try? ") where line.contains(pattern) {
                Issue.record("\(file.path):\(number): use Stored")
            }
        }
    }

    /// A callback or a component that is assigned after construction can be forgotten, and the agent still compiles.
    @Test("The components of the agent get their connections at construction")
    func connections() throws {
        let pattern =
            /^    (package )?(weak )?var \w+: [^{]*(->|(Service|Controller|Driver|Handler|Manager|Router|Relay|Client|Network)\b\??)[^{]*(= \{.*)?$/
        #expect("    package var onAudit: (String) -> Void = { _ in }".contains(pattern))
        #expect("    var jobs: JobService?".contains(pattern))
        // The callbacks of one request or socket change as it proceeds.
        let exempt = [
            "CancellableReply", "ChannelSplice", "ResponseStreamBuffer", "ProxySocketEndpoint",
        ]
        for file in try SourceFile.all(in: "Sources/Agent")
        where !file.path.contains("/HoldfastSpec/")
            && !exempt.contains(where: { file.path.hasSuffix("/\($0).swift") })
        {
            for (number, line) in file.code(with: "var ") where line.contains(pattern) {
                Issue.record("\(file.path):\(number): make it a constant that the initializer sets")
            }
        }
    }

    @Test("Only the parser and `JobSpec.kind` tell the kind of a job from its fields")
    func kindOfJob() throws {
        let pattern =
            /[sS]pec\??\.(schedule|queue|task|maxInstances|templateGeneration|plan\.attachSecret) [!=]= nil/
        #expect("if job?.spec.queue != nil {".contains(pattern))
        for file in try SourceFile.all(in: "Sources") where !file.path.contains("/JobParser") {
            for (number, line) in file.code(with: "= nil") where line.contains(pattern) {
                Issue.record("\(file.path):\(number): use its kind")
            }
        }
    }
}
