// swift-tools-version: 6.2
import PackageDescription

let settings: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .treatAllWarnings(as: .error),
]

/// Which tests are built: `HOLDFAST_TESTS=HoldfastNodeTests,TidyTests`, or `all`.
///
/// After a change of one core few of them, and what they need, are a fifth of the time.
let wantedTests = Context.environment["HOLDFAST_TESTS"]

/// How programs are linked in release; a test bundle with programs in it would be linked so too.
func released(_ flags: [String]) -> [LinkerSetting] {
    wantedTests == nil ? [.unsafeFlags(flags, .when(configuration: .release))] : []
}

/// A module left of the line (pure) or right of it; both are built alike.
func module(
    _ name: String, _ dependencies: [Target.Dependency] = [], exclude: [String] = []
) -> Target {
    .target(name: name, dependencies: dependencies, exclude: exclude, swiftSettings: settings)
}

/// In release without symbols, which are more than half of it.
func program(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(
        name: name, dependencies: dependencies, swiftSettings: settings,
        linkerSettings: released(["-Xlinker", "-s"]))
}

/// For tests and their helpers: optimising them would take longer than they run.
///
/// Little waits for their modules, so no second compiler has to read them for that.
let unoptimised = settings + [.unsafeFlags(["-Onone", "-no-emit-module-separately-wmo"])]

func tests(
    _ name: String, _ dependencies: [Target.Dependency], exclude: [String] = []
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies, exclude: exclude, swiftSettings: unoptimised)
}

let argumentParser = Target.Dependency.product(
    name: "ArgumentParser", package: "swift-argument-parser")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let nioHTTP = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let nioTLS = Target.Dependency.product(name: "NIOTLS", package: "swift-nio")
let nioSSL = Target.Dependency.product(name: "NIOSSL", package: "swift-nio-ssl")

let package = Package(
    name: "holdfast",
    products: [
        .library(name: "Holdfast", targets: ["Holdfast"]),
        .executable(name: "holdfast", targets: ["holdfast"]),
        .executable(name: "holdfastd", targets: ["holdfastd"]),
        .executable(name: "holdfast-guard", targets: ["holdfast-guard"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.0"),
    ],
    targets: [
        // Pure: values in, effects out.
        module("HoldfastCore"),
        module("HoldfastJSON", ["HoldfastCore"]),
        module("HoldfastPaxos", ["HoldfastCore"]),
        module("HoldfastSessions", ["HoldfastCore", "HoldfastPaxos"]),
        module("HoldfastCalendar", ["HoldfastCore"]),
        module("HoldfastRecords", ["HoldfastCore", "HoldfastCalendar"]),
        module("HoldfastGuardCore", ["HoldfastCore"]),
        module("HoldfastHistory"),
        module("HoldfastSequences", ["HoldfastCore", "HoldfastPaxos"]),
        module(
            "HoldfastNode",
            [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastCalendar",
                "HoldfastRecords", "HoldfastGuardCore",
            ]),
        module(
            "HoldfastSimulation",
            [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastCalendar",
                "HoldfastRecords", "HoldfastGuardCore", "HoldfastHistory", "HoldfastNode",
                "HoldfastSequences",
            ], exclude: ["README.md"]),
        module(
            "HoldfastExploration",
            [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
                "HoldfastGuardCore", "HoldfastNode", "HoldfastSequences",
            ]),

        // World: drivers that carry effects out.
        .systemLibrary(
            name: "CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
        .systemLibrary(
            name: "CYAML", pkgConfig: "yaml-0.1", providers: [.apt(["libyaml-dev"])]),
        .systemLibrary(
            name: "COpenSSL", pkgConfig: "libcrypto", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(name: "CCap", pkgConfig: "libcap", providers: [.apt(["libcap-dev"])]),
        .target(
            name: "CHoldfastLinux", cSettings: [.unsafeFlags(["-Wall", "-Wextra", "-Werror"])]),
        .target(name: "CHoldfastStorage"),
        module(
            "HoldfastLinux", ["HoldfastCore", "HoldfastGuardCore", "CHoldfastLinux", "CCap"]),
        module("HoldfastGuard", ["HoldfastCore", "HoldfastGuardCore", "HoldfastLinux", "CCap"]),
        module(
            "HoldfastSpec",
            [
                "HoldfastCore", "HoldfastJSON", "HoldfastSessions", "HoldfastCalendar",
                "HoldfastRecords", "CYAML",
            ]),
        module(
            "HoldfastStorage", ["HoldfastCore", "HoldfastPaxos", "CSQLite", "CHoldfastStorage"]),
        module("HoldfastTrust", ["HoldfastCore", "COpenSSL"]),
        module(
            "HoldfastTransport",
            ["HoldfastCore", "HoldfastTrust", nioCore, nioPosix, nioTLS, nioSSL]),
        module(
            "HoldfastAPI",
            [
                "HoldfastCore", "HoldfastJSON", "HoldfastCalendar", "HoldfastRecords",
                "HoldfastSpec",
            ]),
        module(
            "HoldfastServer",
            [
                "HoldfastCore", "HoldfastJSON", "HoldfastRecords", "HoldfastSpec",
                "HoldfastAPI", nioCore, nioPosix, nioHTTP,
            ]),
        module(
            "HoldfastDaemon",
            [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastCalendar",
                "HoldfastRecords", "HoldfastGuardCore", "HoldfastNode", "HoldfastLinux",
                "HoldfastSpec", "HoldfastStorage", "HoldfastTransport", "HoldfastAPI",
                "HoldfastServer", "HoldfastSequences", "HoldfastJSON", "HoldfastTrust",
                "CHoldfastLinux", logging, nioCore, nioPosix,
            ]),

        // What programs of others are built with.
        .target(
            name: "Holdfast",
            dependencies: ["HoldfastCore", "HoldfastJSON", nioCore, nioPosix, nioHTTP],
            swiftSettings: settings + [
                // Calls stay where their caller is.
                .enableUpcomingFeature("NonisolatedNonsendingByDefault")
            ]),
        module(
            "HoldfastCommand",
            [
                "Holdfast", "HoldfastCore", "HoldfastJSON", "HoldfastSessions", "HoldfastRecords",
                "HoldfastCalendar", "HoldfastSpec", "HoldfastAPI", "HoldfastLinux",
                "CHoldfastLinux", argumentParser,
                nioCore, nioSSL, nioPosix,
            ]),

        // Executables, thin.
        program("holdfast", ["HoldfastCommand"]),
        program("holdfastd", ["HoldfastCore", "HoldfastDaemon", argumentParser]),
        program(
            "holdfast-simulate",
            ["HoldfastCore", "HoldfastSimulation", "HoldfastExploration", argumentParser]),
        // In release without any shared library: small, and nothing to load when memory is short.
        .executableTarget(
            name: "holdfast-guard", dependencies: ["HoldfastGuard", "HoldfastLinux"],
            swiftSettings: settings,
            linkerSettings: released([
                "-static-executable", "-Xlinker", "--gc-sections", "-Xlinker", "-s",
            ])),

        // Tests, and the programs that they start.
        .target(name: "TestSupport", path: "Tests/TestSupport", swiftSettings: unoptimised),
        .target(
            name: "GuardTestSupport",
            dependencies: ["TestSupport", "HoldfastCore", "HoldfastGuardCore", "HoldfastLinux"],
            path: "Tests/GuardSupport", swiftSettings: unoptimised),
        tests("TidyTests", []),
        tests(
            "GoldenTests",
            [
                "TestSupport", "HoldfastCore", "HoldfastJSON", "HoldfastPaxos", "HoldfastSessions",
                "HoldfastRecords", "HoldfastSequences", "HoldfastNode", "HoldfastSimulation",
                "HoldfastGuardCore", "HoldfastGuard", "HoldfastLinux", "HoldfastStorage",
                "HoldfastTrust", "HoldfastAPI", "HoldfastServer", "HoldfastDaemon", "CSQLite",
                "holdfast", "holdfastd", "holdfast-guard",
            ]),
        tests("HoldfastCoreTests", ["HoldfastCore"]),
        tests("HoldfastJSONTests", ["HoldfastCore", "HoldfastJSON"]),
        tests("HoldfastPaxosTests", ["HoldfastCore", "HoldfastPaxos"]),
        tests("HoldfastSessionsTests", ["HoldfastCore", "HoldfastSessions"]),
        tests("HoldfastRecordsTests", ["TestSupport", "HoldfastCore", "HoldfastRecords"]),
        tests(
            "HoldfastNodeTests",
            [
                "TestSupport", "HoldfastCore", "HoldfastPaxos", "HoldfastSessions",
                "HoldfastCalendar",
                "HoldfastRecords", "HoldfastGuardCore", "HoldfastNode",
            ]),
        tests(
            "HoldfastSequencesTests", ["HoldfastCore", "HoldfastPaxos", "HoldfastSequences"]),
        tests(
            "HoldfastCalendarTests", ["TestSupport", "HoldfastCalendar", "HoldfastCore"],
            exclude: ["Fixtures", "make-fixtures"]),
        tests("HoldfastGuardCoreTests", ["HoldfastGuardCore", "HoldfastCore"]),
        tests(
            "HoldfastGuardTests",
            [
                "TestSupport", "GuardTestSupport", "HoldfastGuard", "HoldfastGuardCore",
                "HoldfastLinux", "HoldfastCore",
                "holdfast-guard", "holdfast-witness",
            ]),
        tests(
            "HoldfastSpecTests",
            [
                "TestSupport", "HoldfastSpec", "HoldfastCore", "HoldfastJSON", "HoldfastSessions",
                "HoldfastRecords",
            ]),
        .executableTarget(
            name: "holdfast-planted",
            dependencies: [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
                "HoldfastGuardCore", "HoldfastNode",
                "HoldfastSimulation", "HoldfastExploration",
            ],
            path: "Tests/Planted", swiftSettings: settings),
        .executableTarget(
            name: "holdfast-store-writer",
            dependencies: ["HoldfastCore", "HoldfastPaxos", "HoldfastStorage"],
            path: "Tests/StoreWriter", swiftSettings: settings),
        tests(
            "HoldfastStorageTests",
            [
                "TestSupport", "HoldfastCore", "HoldfastPaxos", "HoldfastStorage", "CSQLite",
                "holdfast-store-writer",
            ]),
        tests(
            "HoldfastDaemonTests",
            [
                "TestSupport", "HoldfastCore", "HoldfastPaxos", "HoldfastSessions",
                "HoldfastCalendar",
                "HoldfastRecords", "HoldfastGuardCore", "HoldfastNode", "HoldfastLinux",
                "HoldfastSpec",
                "HoldfastStorage", "HoldfastJSON", "HoldfastAPI", "HoldfastServer",
                "HoldfastDaemon", "HoldfastSequences",
                "HoldfastCommand", logging, nioCore, nioPosix,
            ]),
        tests(
            "HoldfastTransportTests",
            [
                "TestSupport", "HoldfastCore", "HoldfastTrust", "HoldfastTransport", nioCore,
                nioPosix, nioTLS, nioSSL,
            ]),
        tests("HoldfastTrustTests", ["HoldfastCore", "HoldfastTrust"]),
        .target(
            name: "HoldfastAPISupport",
            dependencies: [
                "HoldfastCore", "HoldfastRecords", "HoldfastSpec", "HoldfastAPI",
                "HoldfastServer", "HoldfastCommand", nioCore, nioPosix,
            ],
            path: "Tests/APISupport", swiftSettings: unoptimised),
        tests(
            "EndToEndTests",
            [
                "HoldfastCore", "HoldfastJSON", "HoldfastHistory", "HoldfastRecords",
                "HoldfastLinux", "HoldfastSpec", "HoldfastAPI", "Holdfast", "HoldfastCommand",
                "holdfast",
                "holdfastd", "holdfast-guard", "holdfast-witness", "holdfast-locker",
                "example-migration",
            ]),
        tests(
            "HoldfastAPITests",
            [
                "TestSupport", "HoldfastCore", "HoldfastJSON", "HoldfastRecords", "HoldfastSpec",
                "HoldfastAPI", "HoldfastServer", "Holdfast", "HoldfastAPISupport", nioCore,
                nioPosix,
            ]),
        tests(
            "HoldfastTests",
            [
                "TestSupport", "Holdfast", "HoldfastCore", "HoldfastRecords", "HoldfastAPI",
                "HoldfastAPISupport",
            ]),
        tests(
            "HoldfastCommandTests",
            [
                "TestSupport", "HoldfastCore", "HoldfastJSON", "HoldfastRecords", "HoldfastSpec",
                "HoldfastAPI",
                "HoldfastCommand",
                "HoldfastAPISupport", "holdfast", nioPosix,
            ]),
        .executableTarget(
            name: "holdfast-witness", path: "Tests/Witness", swiftSettings: settings),
        .executableTarget(
            name: "holdfast-locker", dependencies: ["Holdfast"], path: "Tests/Locker",
            swiftSettings: settings),
        // Built here too, so that the tests can run it; it has a manifest of its own for whoever
        // takes it as a beginning.
        .executableTarget(
            name: "example-migration", dependencies: ["Holdfast"],
            path: "examples/migration/Sources/migration", swiftSettings: settings),
        .executableTarget(
            name: "holdfast-benchmark",
            dependencies: [
                "HoldfastCore", "HoldfastJSON", "HoldfastGuardCore", "HoldfastLinux",
                "HoldfastSpec", "HoldfastAPI", "HoldfastCommand",
            ],
            path: "Tests/Benchmark", exclude: ["README.md"],
            // Beside the tests it is only compiled.
            swiftSettings: wantedTests == nil ? settings : unoptimised),
    ]
)

// Targets that only the release gate builds.
if Context.environment["HOLDFAST_GATE"] != nil {
    package.targets += [
        .testTarget(
            name: "GuardGateTests",
            dependencies: [
                "TestSupport", "GuardTestSupport", "HoldfastCore", "HoldfastGuardCore",
                "HoldfastGuard", "HoldfastLinux", "holdfast-guard",
            ],
            path: "Tests/Gate/GuardTests", swiftSettings: unoptimised),
        .executableTarget(
            name: "holdfast-slow-tests",
            dependencies: [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
                "HoldfastGuardCore", "HoldfastHistory", "HoldfastNode", "HoldfastSequences",
                "HoldfastSimulation", "HoldfastExploration",
            ],
            path: "Tests/Gate/SlowTests", swiftSettings: unoptimised)
    ]
}

if let wantedTests, wantedTests != "all" {
    let wanted = Set(wantedTests.split(separator: ",").map(String.init))
    package.targets.removeAll { $0.type == .test && !wanted.contains($0.name) }
}

// Only Tests/mutants has a use for it, in a build of its own.
if wantedTests != "none" { package.targets.removeAll { $0.name == "holdfast-planted" } }

// The three programs in one build: `--product` takes one, and each build ends with an idle processor.
if Context.environment["HOLDFAST_ONLY_PROGRAMS"] != nil {
    var needed: Set = ["holdfast", "holdfastd", "holdfast-guard"]
    // A target stands below those that it needs.
    for target in package.targets.reversed() where needed.contains(target.name) {
        for case .byNameItem(let name, _) in target.dependencies { needed.insert(name) }
    }
    package.targets.removeAll { !needed.contains($0.name) }
}

// Built alone, with flags of its own, by Tests/fuzz.
if Context.environment["HOLDFAST_FUZZ"] != nil {
    package.targets.append(
        .executableTarget(
            name: "holdfast-fuzz",
            dependencies: [
                "HoldfastCore", "HoldfastGuardCore", "HoldfastJSON", "HoldfastNode",
                "HoldfastPaxos", "HoldfastRecords", "HoldfastSequences", "HoldfastSessions",
                "HoldfastSpec", "HoldfastCalendar", "HoldfastTrust", "HoldfastAPI",
                "HoldfastServer", nioCore,
            ],
            path: "Tests/Fuzz", exclude: ["Found"], swiftSettings: settings))
}
