// swift-tools-version: 6.2
import PackageDescription

/// Makes warnings errors in a debug build with the tested compiler.
///
/// Another compiler has other warnings, which must not stop a build. SwiftPM ignores this level in
/// a dependency from a URL.
func warningLevel() -> WarningLevel {
    #if compiler(>=6.3) && compiler(<6.4)
        .error
    #else
        .warning
    #endif
}

let settings: [SwiftSetting] = [
    .treatAllWarnings(as: warningLevel(), .when(configuration: .debug)),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    // Copies of large values are compiled inline. By default they look up type metadata at run
    // time, and then call the value witness of each field.
    .unsafeFlags(["-Xfrontend", "-disable-type-layout"], .when(configuration: .release)),
]

/// Returns the name of the target at a location such as `Guard/HoldfastGuardCore`.
func name(at location: String) -> String { String(location.split(separator: "/").last ?? "") }

/// A Swift module, which is in `Sources` unless it has a `path`.
func module(
    _ location: String, _ dependencies: [Target.Dependency] = [], path: String? = nil,
    exclude: [String] = [], features: [String] = []
) -> Target {
    .target(
        name: name(at: location), dependencies: dependencies, path: path ?? "Sources/\(location)",
        exclude: exclude, swiftSettings: settings + features.map { .enableUpcomingFeature($0) })
}

func cModule(_ location: String, exclude: [String] = []) -> Target {
    .target(
        name: name(at: location), path: "Sources/\(location)", exclude: exclude,
        cSettings: [
            .enableWarning("all"), .enableWarning("extra"),
            .treatAllWarnings(as: warningLevel(), .when(configuration: .debug)),
            .define("_FORTIFY_SOURCE", to: "2", .when(configuration: .release)),
        ])
}

func systemLibrary(_ location: String, pkgConfig: String? = nil, apt package: String) -> Target {
    .systemLibrary(
        name: name(at: location), path: "Sources/\(location)", pkgConfig: pkgConfig,
        providers: [.apt([package])])
}

/// A shipped program.
///
/// Release builds have full RELRO, and a build ID by which tools find their symbols.
func program(
    _ location: String, _ dependencies: [Target.Dependency], releaseLinkerFlags: [String] = []
) -> Target {
    .executableTarget(
        name: name(at: location), dependencies: dependencies, path: "Sources/\(location)",
        swiftSettings: settings,
        linkerSettings: [
            .unsafeFlags(
                releaseLinkerFlags
                    + ["-zrelro", "-znow", "--build-id=sha1"].flatMap { ["-Xlinker", $0] },
                .when(configuration: .release))
        ])
}

/// Links a program statically, and in a build by `units/build` also position independent.
///
/// glibc cannot start such a program with the run path that SwiftPM adds, and only the command line can disable that.
let staticLinking =
    ["-static-executable", "-Xlinker", "--gc-sections"]
    + (Context.environment["HOLDFAST_STATIC_PIE"] == nil
        ? [] : ["-use-ld=lld", "-Xclang-linker", "-static-pie"])

/// A program that only tests and developers run.
func tool(
    _ name: String, _ dependencies: [Target.Dependency] = [], path: String? = nil,
    exclude: [String] = []
) -> Target {
    .executableTarget(
        name: name, dependencies: dependencies, path: path, exclude: exclude,
        swiftSettings: settings)
}

/// A test target.
///
/// It must not depend on a shipped program, because the test bundle would inherit that program's
/// linker flags. `swift test` builds the programs in any case.
func tests(
    _ location: String, _ dependencies: [Target.Dependency], path: String? = nil,
    exclude: [String] = []
) -> Target {
    .testTarget(
        name: name(at: location), dependencies: dependencies + ["TestSupport"],
        path: path ?? "Tests/\(location)", exclude: exclude,
        // Optimizing the tests themselves would take longer than it saves.
        swiftSettings: settings + [.unsafeFlags(["-Onone"], .when(configuration: .release))])
}

let argumentParser = Target.Dependency.product(
    name: "ArgumentParser", package: "swift-argument-parser")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let subprocess = Target.Dependency.product(name: "Subprocess", package: "swift-subprocess")
let system = Target.Dependency.product(name: "SystemPackage", package: "swift-system")
let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let nioEmbedded = Target.Dependency.product(name: "NIOEmbedded", package: "swift-nio")
let nioHTTP = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let nioTLS = Target.Dependency.product(name: "NIOTLS", package: "swift-nio")
let nioSSL = Target.Dependency.product(name: "NIOSSL", package: "swift-nio-ssl")

let package = Package(
    name: "holdfast",
    products: [
        .library(name: "Holdfast", targets: ["Holdfast"]),
        .executable(name: "holdfast", targets: ["HoldfastFront"]),
        .executable(name: "holdfast-cli", targets: ["HoldfastCLI"]),
        .executable(name: "holdfastd", targets: ["holdfastd"]),
        .executable(name: "holdfast-guard", targets: ["holdfast-guard"]),
        .executable(name: "holdfast-run", targets: ["holdfast-run"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.0"),
        .package(url: "https://github.com/apple/swift-system", from: "1.8.1"),
        // Without its default trait, which would link Foundation.
        .package(url: "https://github.com/swiftlang/swift-subprocess", from: "1.0.2", traits: []),
    ],
    targets: [
        // Common: the basics of all programs.
        module("Common/HoldfastCore"),
        module("Common/HoldfastJSON", ["HoldfastCore"]),
        module("Common/HoldfastJSONEncoder", ["HoldfastJSON"]),
        module("Common/HoldfastShell"),
        module("Common/HoldfastAddresses", ["HoldfastCore"]),
        module("Common/HoldfastSystem", ["HoldfastCore", system]),
        module(
            "Common/HoldfastProcesses", ["HoldfastLinux", "HoldfastSystem", subprocess, system]),
        module("Common/HoldfastLinux", ["CCap", "CHoldfastLinux", "HoldfastCore"]),
        cModule("Common/CHoldfastLinux"),
        systemLibrary("Common/CCap", pkgConfig: "libcap", apt: "libcap-dev"),

        // Consensus: how hosts agree, and where the result is stored.
        module("Consensus/HoldfastPaxos", ["HoldfastCore"]),
        module("Consensus/HoldfastSessions", ["HoldfastCore", "HoldfastPaxos"]),
        module(
            "Consensus/HoldfastStorage",
            [
                "CHoldfastStorage", "CSQLite", "HoldfastCore", "HoldfastPaxos", "HoldfastSystem",
                system,
            ]),
        cModule("Consensus/CHoldfastStorage"),
        systemLibrary("Consensus/CSQLite", pkgConfig: "sqlite3", apt: "libsqlite3-dev"),
        module("Consensus/HoldfastEngine"),
        module("Consensus/HoldfastStoreSettings", ["HoldfastAddresses"]),
        module(
            "Consensus/HoldfastPostgreSQL",
            [
                "HoldfastAddresses", "HoldfastEngine", "HoldfastStoreSettings", "HoldfastSystem",
                system,
            ]),
        module("Common/HoldfastHandshake", ["HoldfastLinux", nioCore, nioPosix, nioTLS]),
        module(
            "Consensus/HoldfastEtcd",
            [
                "HoldfastAddresses", "HoldfastEngine", "HoldfastHandshake", "HoldfastJSON",
                "HoldfastJSONEncoder",
                "HoldfastStoreSettings",
                "HoldfastSystem", nioCore,
                nioHTTP, nioPosix, nioSSL, system,
            ]),

        // Cluster: what the hosts agree on, as pure state machines.
        module("Cluster/HoldfastRecords", ["HoldfastCalendar", "HoldfastCore"]),
        module("Cluster/HoldfastCalendar", ["HoldfastCore"]),
        module(
            "Cluster/HoldfastNode",
            [
                "HoldfastCalendar", "HoldfastCore", "HoldfastEngine", "HoldfastGuardCore",
                "HoldfastPaxos", "HoldfastRecords", "HoldfastSessions",
            ]),
        module(
            "Cluster/HoldfastControllers",
            [
                "HoldfastCalendar", "HoldfastCore", "HoldfastJSON", "HoldfastJSONEncoder",
                "HoldfastNode", "HoldfastPaxos",
                "HoldfastRecords", "HoldfastSessions",
            ]),
        module("Cluster/HoldfastSequences", ["HoldfastCore", "HoldfastPaxos"]),

        // Agent: holdfastd, which drives those state machines.
        program("Agent/holdfastd", ["HoldfastDaemon"]),
        module(
            "Agent/HoldfastDaemon",
            [
                "CHoldfastLinux", "CSystemd", "HoldfastAddresses", "HoldfastAPI",
                "HoldfastCalendar", "HoldfastControllers", "HoldfastCore", "HoldfastDashboard",
                "HoldfastEngine", "HoldfastEtcd", "HoldfastGuardClient", "HoldfastGuardCore",
                "HoldfastHandshake", "HoldfastJSON", "HoldfastJSONEncoder",
                "HoldfastLinux", "HoldfastListeners", "HoldfastNode", "HoldfastPaxos",
                "HoldfastPostgreSQL", "HoldfastProcesses", "HoldfastRecords", "HoldfastRunCore",
                "HoldfastSequences",
                "HoldfastServer", "HoldfastSessions", "HoldfastShell", "HoldfastSpec",
                "HoldfastStorage", "HoldfastStoreSettings", "HoldfastSystem", "HoldfastTransport",
                "HoldfastTrust", argumentParser, logging, nioCore, nioHTTP, nioPosix, system,
            ]),
        // Without pkg-config, whose library path would hide the tarball's static libraries.
        systemLibrary("Agent/CSystemd", apt: "libsystemd-dev"),
        module(
            "Agent/HoldfastSpec",
            [
                "CCap", "CYAML", "HoldfastAddresses", "HoldfastAPI", "HoldfastCalendar",
                "HoldfastCore", "HoldfastJSON", "HoldfastLinux", "HoldfastRecords",
                "HoldfastRunCore",
                "HoldfastSessions", "HoldfastShell", "HoldfastStoreSettings", "HoldfastSystem",
                system,
            ]),
        systemLibrary("Agent/CYAML", pkgConfig: "yaml-0.1", apt: "libyaml-dev"),
        module(
            "Agent/HoldfastServer",
            [
                "CHoldfastLinux", "HoldfastAddresses", "HoldfastAPI", "HoldfastCore",
                "HoldfastJSON", "HoldfastJSONEncoder",
                "HoldfastListeners", "HoldfastRecords", "HoldfastSpec", "HoldfastSystem", nioCore,
                nioHTTP, nioPosix, system,
            ]),
        module(
            "Agent/HoldfastListeners",
            ["CHoldfastLinux", "HoldfastAddresses", "HoldfastCore", nioCore, nioPosix]),
        module(
            "Agent/HoldfastTransport",
            [
                "CHoldfastLinux", "HoldfastAddresses", "HoldfastCore", "HoldfastHandshake",
                "HoldfastListeners", "HoldfastSystem", "HoldfastTrust", nioCore, nioHTTP, nioPosix,
                nioSSL, nioTLS, system,
            ]),
        module("Agent/HoldfastTrust", ["COpenSSL", "HoldfastAddresses", "HoldfastCore"]),
        systemLibrary("Agent/COpenSSL", pkgConfig: "libcrypto", apt: "libssl-dev"),
        module(
            "Agent/HoldfastDashboard",
            ["CHoldfastDashboard", "HoldfastAPI", "HoldfastCalendar", "HoldfastCore"]),
        // The C file embeds the files, so SwiftPM must not treat them as resources.
        cModule("Agent/CHoldfastDashboard", exclude: ["Files"]),

        // Guard: holdfast-guard, the parent of every job.
        // The guard is linked statically, so it has nothing to load when memory is short.
        program(
            "Guard/holdfast-guard", ["HoldfastGuard", "HoldfastLinux"],
            releaseLinkerFlags: staticLinking),
        module(
            "Guard/HoldfastGuard",
            [
                "CCap", "CHoldfastLinux", "HoldfastCore", "HoldfastGuardCore", "HoldfastLinux",
                "HoldfastShell",
            ]),
        module(
            "Guard/HoldfastGuardClient",
            ["CHoldfastLinux", "HoldfastCore", "HoldfastGuardCore", "HoldfastLinux"]),
        module("Guard/HoldfastGuardCore", ["HoldfastCore"]),

        // Runner: holdfast-run, which prepares and probes one job.
        // The runner is linked statically, so it starts fast and needs little memory for each job.
        program(
            "Runner/holdfast-run", ["HoldfastContainer", "HoldfastRun", "HoldfastRunCore"],
            releaseLinkerFlags: staticLinking),
        module(
            "Runner/HoldfastRun",
            [
                "CCap", "CHoldfastLinux", "CHoldfastRun", "HoldfastCore", "HoldfastLinux",
                "HoldfastGuardCore",
                "HoldfastRunCore",
            ]),
        module("Runner/HoldfastRunCore", ["HoldfastCore", "HoldfastGuardCore"]),
        module(
            "Runner/HoldfastContainer",
            ["CHoldfastLinux", "CHoldfastRun", "HoldfastCore", "HoldfastLinux"]),
        cModule("Runner/CHoldfastRun"),

        // Clients: the definition of the API, and the libraries for applications.
        module(
            "Clients/HoldfastAPI",
            [
                "HoldfastAddresses", "HoldfastCalendar", "HoldfastCore", "HoldfastJSON",
                "HoldfastJSONEncoder",
            ]),
        // Its asynchronous functions run on their caller's executor.
        module(
            "Clients/Holdfast",
            [
                "HoldfastAPI", "HoldfastCore", "HoldfastJSON", "HoldfastJSONEncoder",
                "HoldfastSystem", nioCore, nioHTTP,
                nioPosix, system,
            ],
            features: ["NonisolatedNonsendingByDefault"]),

        // Command line: holdfast.
        // The front program is linked statically, because the dynamic loader alone takes longer
        // than a request. The other commands need the C library's name services.
        program(
            "CommandLine/HoldfastFront", ["HoldfastFastPath"],
            releaseLinkerFlags: staticLinking),
        module(
            "CommandLine/HoldfastFastPath",
            ["CHoldfastLinux", "HoldfastCore", "HoldfastJSON", "HoldfastShell"]),
        // Exported symbols would only slow down the dynamic loader.
        program(
            "CommandLine/HoldfastCLI", ["HoldfastCommand"],
            releaseLinkerFlags: ["-Xlinker", "--no-export-dynamic"]),
        module(
            "CommandLine/HoldfastCommand",
            [
                "CHoldfastLinux", "Holdfast", "HoldfastAddresses", "HoldfastAPI",
                "HoldfastCalendar", "HoldfastCore", "HoldfastFastPath", "HoldfastImport",
                "HoldfastJSON", "HoldfastJSONEncoder", "HoldfastLinux", "HoldfastProcesses",
                "HoldfastRecords",
                "HoldfastSessions", "HoldfastShell", "HoldfastSpec", "HoldfastSystem",
                argumentParser, nioCore, nioHTTP, nioPosix, nioSSL, system,
            ]),
        module(
            "CommandLine/HoldfastImport",
            [
                "HoldfastCore", "HoldfastJSON", "HoldfastRecords", "HoldfastRunCore",
                "HoldfastShell", "HoldfastSpec", "HoldfastSystem", system,
            ]),

        // All shipped programs, so that one command builds them.
        module(
            "HoldfastPrograms",
            ["holdfast-guard", "holdfast-run", "HoldfastCLI", "holdfastd", "HoldfastFront"],
            path: "units/Programs"),

        // The tests of the modules, in the same order.
        tests("Common/HoldfastCoreTests", ["HoldfastCore"]),
        tests("Common/HoldfastJSONTests", ["HoldfastCore", "HoldfastJSON", "HoldfastJSONEncoder"]),
        tests("Common/HoldfastAddressesTests", ["HoldfastAddresses", "HoldfastCore"]),
        tests("Common/HoldfastSystemTests", ["HoldfastSystem", system]),
        tests("Common/HoldfastProcessesTests", ["HoldfastProcesses", "HoldfastSystem", system]),
        tests("Consensus/HoldfastPaxosTests", ["HoldfastCore", "HoldfastPaxos"]),
        tests("Consensus/HoldfastSessionsTests", ["HoldfastCore", "HoldfastSessions"]),
        tests(
            "Consensus/HoldfastStorageTests",
            [
                "CSQLite", "holdfast-store-writer", "HoldfastCore", "HoldfastPaxos",
                "HoldfastStorage",
            ]),
        tests(
            "Consensus/HoldfastEngineTests",
            [
                "ClusterHarness", "HoldfastEngine", "HoldfastEtcd", "HoldfastPostgreSQL",
                "HoldfastStoreSettings", "MemoryStore", nioCore, nioPosix,
            ]),
        tests("Cluster/HoldfastRecordsTests", ["HoldfastCore", "HoldfastRecords"]),
        tests(
            "Cluster/HoldfastCalendarTests", ["HoldfastCalendar", "HoldfastCore"],
            exclude: ["Fixtures", "make-fixtures"]),
        tests(
            "Cluster/HoldfastNodeTests",
            [
                "HoldfastAPI", "HoldfastCalendar", "HoldfastCore", "HoldfastEngine",
                "HoldfastGuardCore", "HoldfastJSON", "HoldfastJSONEncoder", "HoldfastNode",
                "HoldfastPaxos",
                "HoldfastRecords", "HoldfastSessions", "HoldfastSimulation", "HoldfastSpec",
                "HoldfastStorage", "MemoryGuard", "MemoryStore",
            ]),
        tests(
            "Cluster/HoldfastControllersTests",
            [
                "HoldfastControllers", "HoldfastCore", "HoldfastJSON", "HoldfastJSONEncoder",
                "HoldfastNode",
                "HoldfastPaxos", "HoldfastRecords", "HoldfastSessions",
            ]),
        tests(
            "Cluster/HoldfastSequencesTests",
            ["HoldfastCore", "HoldfastPaxos", "HoldfastSequences"]),
        tests(
            "Agent/HoldfastDaemonTests",
            [
                "Holdfast", "HoldfastAddresses", "HoldfastAPI", "HoldfastAPISupport",
                "HoldfastCalendar", "HoldfastControllers", "HoldfastCore", "HoldfastDaemon",
                "HoldfastGuardClient", "HoldfastGuardCore", "HoldfastJSON", "HoldfastJSONEncoder",
                "HoldfastLinux",
                "HoldfastNode",
                "HoldfastPaxos", "HoldfastRecords", "HoldfastRunCore", "HoldfastSequences",
                "HoldfastServer", "HoldfastSessions", "HoldfastSpec", "HoldfastStorage", logging,
                nioCore, nioPosix,
            ]),
        tests(
            "Agent/HoldfastSpecTests",
            [
                "HoldfastAddresses", "HoldfastAPI", "HoldfastCore", "HoldfastJSON",
                "HoldfastJSONEncoder",
                "HoldfastRecords", "HoldfastSessions", "HoldfastShell", "HoldfastSpec",
                "HoldfastStoreSettings",
            ]),
        tests(
            "Agent/HoldfastListenersTests",
            ["HoldfastAddresses", "HoldfastCore", "HoldfastListeners", nioCore, nioPosix]),
        tests(
            "Agent/HoldfastTransportTests",
            [
                "HoldfastAddresses", "HoldfastCore", "HoldfastHandshake", "HoldfastTransport",
                "HoldfastTrust", nioCore,
                nioPosix, nioSSL, nioTLS,
            ]),
        tests("Agent/HoldfastTrustTests", ["HoldfastAddresses", "HoldfastCore", "HoldfastTrust"]),
        tests(
            "Agent/HoldfastDashboardTests", ["HoldfastAPI", "HoldfastCore", "HoldfastDashboard"]),
        tests(
            "Guard/HoldfastGuardTests",
            [
                "GuardTestSupport", "HoldfastCore", "HoldfastGuard", "HoldfastGuardCore",
                "HoldfastLinux",
            ]),
        tests("Guard/HoldfastGuardCoreTests", ["HoldfastCore", "HoldfastGuardCore"]),
        tests(
            "Runner/HoldfastRunCoreTests", ["HoldfastCore", "HoldfastGuardCore", "HoldfastRunCore"]),
        tests(
            "Clients/HoldfastAPITests",
            [
                "HoldfastAddresses", "HoldfastAPI", "HoldfastAPISupport", "HoldfastCore",
                "HoldfastDaemon", "HoldfastJSON", "HoldfastJSONEncoder", "HoldfastNode",
                "HoldfastRecords",
                "HoldfastServer", "HoldfastSpec", nioCore, nioEmbedded, nioHTTP, nioPosix,
            ]),
        tests(
            "Clients/HoldfastTests",
            [
                "Holdfast", "HoldfastAPI", "HoldfastAPISupport", "HoldfastCore", "HoldfastRecords",
                "HoldfastSpec",
            ]),
        tests(
            "CommandLine/HoldfastCommandTests",
            [
                "HoldfastAddresses", "HoldfastAPI", "HoldfastAPISupport", "HoldfastCommand",
                "HoldfastCore", "HoldfastGuardCore", "HoldfastJSON", "HoldfastJSONEncoder",
                "HoldfastLinux",
                "HoldfastRecords", "HoldfastServer", "HoldfastSpec", nioHTTP, nioPosix,
            ]),
        tests(
            "CommandLine/HoldfastImportTests",
            ["HoldfastCore", "HoldfastImport", "HoldfastRecords", "HoldfastSpec", system]),

        // The tests of the whole project.
        tests(
            "TidyTests",
            [
                "HoldfastAPI", "HoldfastCore", "HoldfastNode", "HoldfastRecords", "HoldfastSpec",
                "SerialTests",
            ]),
        tests(
            "GoldenTests",
            [
                "CSQLite", "HoldfastAPI", "HoldfastControllers", "HoldfastCore", "HoldfastDaemon",
                "HoldfastGuard", "HoldfastGuardCore", "HoldfastJSON", "HoldfastJSONEncoder",
                "HoldfastLinux",
                "HoldfastNode", "HoldfastPaxos", "HoldfastPostgreSQL", "HoldfastRecords",
                "HoldfastSequences",
                "HoldfastServer", "HoldfastSessions", "HoldfastSimulation", "HoldfastSpec",
                "HoldfastStorage", "HoldfastSystem", "HoldfastTrust",
            ]),
        tests(
            "SmokeTests", ["ClusterHarness", "HoldfastAPI", "HoldfastCore"],
            exclude: ["validate-responses.py"]),

        // The simulator, the harnesses and the tools that tests start. They are not shipped.
        module(
            "MemoryStore", ["HoldfastCore", "HoldfastEngine"], path: "Tests/Support/MemoryStore"),
        module(
            "MemoryGuard", ["HoldfastCore", "HoldfastGuardCore"], path: "Tests/Support/MemoryGuard"),
        module("HoldfastLinearizability", path: "Tests/Support/Linearizability"),
        module(
            "HoldfastSimulation",
            [
                "HoldfastCalendar", "HoldfastControllers", "HoldfastCore", "HoldfastEngine",
                "HoldfastGuardCore", "HoldfastJSON", "HoldfastLinearizability", "HoldfastNode",
                "HoldfastPaxos", "HoldfastRecords", "HoldfastRunCore", "HoldfastSequences",
                "HoldfastSessions", "MemoryStore",
            ], path: "Tests/Support/Simulation", exclude: ["README.md"]),
        tool(
            "holdfast-store-writer", ["HoldfastCore", "HoldfastPaxos", "HoldfastStorage"],
            path: "Tests/Support/holdfast-store-writer"),
        module(
            "HoldfastAPISupport",
            [
                "HoldfastAPI", "HoldfastCore", "HoldfastDaemon", "HoldfastGuardCore",
                "HoldfastJSON", "HoldfastJSONEncoder", "HoldfastLinux", "HoldfastNode",
                "HoldfastRecords",
                "HoldfastServer", "HoldfastSessions", "HoldfastSpec", "HoldfastStorage",
                "MemoryGuard", logging, nioCore, nioEmbedded, nioPosix,
            ], path: "Tests/Support/API"),
        tool("holdfast-recorder", path: "Tests/Support/holdfast-recorder"),
        module("TestSupport", path: "Tests/Support/Common"),
        .target(name: "SerialTests", path: "Tests/Support/SerialTests", publicHeadersPath: "."),
        module(
            "GuardTestSupport",
            [
                "HoldfastCore", "HoldfastGuardClient", "HoldfastGuardCore", "HoldfastLinux",
                "HoldfastRunCore", "TestSupport",
            ],
            path: "Tests/Support/Guard"),
        module(
            "ClusterHarness",
            [
                "Holdfast", "HoldfastAPI", "HoldfastCommand", "HoldfastCore", "HoldfastJSON",
                "HoldfastJSONEncoder",
                "HoldfastLinux", "HoldfastSpec", "TestSupport",
            ], path: "Tests/Support/ClusterHarness"),
    ]
)

// `Tests/gate` sets this variable. It adds the targets of the release gate and changes no shipped target.
if Context.environment["HOLDFAST_GATE"] != nil {
    package.targets += [
        module(
            "HoldfastModelChecking",
            [
                "HoldfastCore", "HoldfastGuardCore", "HoldfastNode", "HoldfastPaxos",
                "HoldfastRecords", "HoldfastSequences", "HoldfastSessions",
            ], path: "Tests/Support/ModelChecking"),
        tool(
            "holdfast-simulate",
            [
                "HoldfastCore", "HoldfastModelChecking", "HoldfastPaxos", "HoldfastSimulation",
                argumentParser,
            ],
            path: "Tests/Support/holdfast-simulate"),
        tests(
            "EndToEndTests",
            [
                "ClusterHarness", "Holdfast", "HoldfastAddresses", "HoldfastAPI", "HoldfastCommand",
                "HoldfastCore", "HoldfastJSON", "HoldfastLinearizability", "HoldfastLinux",
                "HoldfastRecords", "HoldfastSpec", "HoldfastTrust",
            ], path: "Tests/ReleaseGate/EndToEnd"),
        tests(
            "GuardGateTests",
            [
                "GuardTestSupport", "HoldfastCore", "HoldfastGuard", "HoldfastGuardCore",
                "HoldfastLinux", "HoldfastRunCore",
            ], path: "Tests/ReleaseGate/Guard"),
        // It shares the optimised modules of the package, but Swift Testing has no static library.
        .executableTarget(
            name: "holdfast-slow-tests",
            dependencies: [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
                "HoldfastGuardCore", "HoldfastLinearizability", "HoldfastNode", "HoldfastSequences",
                "HoldfastSimulation", "HoldfastModelChecking",
            ],
            path: "Tests/ReleaseGate/Slow",
            swiftSettings: settings + [.unsafeFlags(["-Onone", "-no-static-stdlib"])],
            linkerSettings: [.unsafeFlags(["-no-static-stdlib"])]),
        tool("conformance-actor", ["Holdfast"], path: "Tests/Support/Conformance/swift"),
        tool("example-billing", ["Holdfast"], path: "Tests/Support/example-billing"),
        tool("holdfast-locker", ["Holdfast"], path: "Tests/Support/holdfast-locker"),
        // The example has its own manifest for users. This target lets the tests run it.
        tool("example-migration", ["Holdfast"], path: "examples/migration/Sources/migration"),
        tool(
            "holdfast-mutants",
            [
                "HoldfastControllers", "HoldfastCore", "HoldfastGuardCore", "HoldfastModelChecking",
                "HoldfastNode", "HoldfastPaxos", "HoldfastRecords", "HoldfastSequences",
                "HoldfastSessions", "HoldfastSimulation",
            ], path: "Tests/ReleaseGate/Mutants"),
        .executableTarget(
            name: "holdfast-fuzz",
            dependencies: [
                "HoldfastAddresses", "HoldfastAPI", "HoldfastAPISupport", "HoldfastCalendar",
                "HoldfastControllers", "HoldfastCore", "HoldfastDaemon", "HoldfastEngine",
                "HoldfastGuardCore", "HoldfastImport", "HoldfastJSON", "HoldfastNode",
                "HoldfastPaxos", "HoldfastRecords", "HoldfastRunCore", "HoldfastSequences",
                "HoldfastServer", "HoldfastSessions", "HoldfastSpec", "HoldfastTransport",
                "HoldfastTrust", nioCore,
            ],
            path: "Tests/ReleaseGate/Fuzz", exclude: ["Found"],
            swiftSettings: settings,
            linkerSettings: [.unsafeFlags(["-sanitize=fuzzer", "-use-ld=lld"])]),
        tool(
            "holdfast-benchmark",
            [
                "ClusterHarness", "Holdfast", "HoldfastAPI", "HoldfastCommand", "HoldfastCore",
                "HoldfastGuardClient",
                "HoldfastGuardCore", "HoldfastJSON", "HoldfastLinux", "HoldfastRunCore",
                "HoldfastSpec",
            ], path: "Tests/Benchmark", exclude: ["README.md", "Scripts"]),
    ]
    // The benchmark starts its servers with the harness of the tests, and Swift Testing has no static library.
    for target in package.targets
    where ["TestSupport", "ClusterHarness", "holdfast-benchmark"].contains(target.name) {
        let flags = target.type == .executable ? [] : ["-Onone", "-enable-testing"]
        target.swiftSettings =
            settings + [.unsafeFlags(flags + ["-no-static-stdlib"], .when(configuration: .release))]
        target.linkerSettings = [
            .unsafeFlags(["-no-static-stdlib"], .when(configuration: .release))
        ]
    }
}

// `Tests/run` and `Tests/gate` set this variable to a comma-separated list of targets. Only they
// remain, with their dependencies. No target changes, so a different list recompiles nothing.
if let selection = Context.environment["HOLDFAST_TESTS"] {
    var needed = Set<String>()
    var pending = selection.split(separator: ",").map(String.init)
    while let name = pending.popLast() {
        guard needed.insert(name).inserted else { continue }
        for case .byNameItem(let dependency, _) in package.targets.filter({ $0.name == name })
            .flatMap(\.dependencies)
        {
            pending.append(dependency)
        }
    }
    package.targets.removeAll { !needed.contains($0.name) }
    package.products.removeAll { product in
        let targets = (product as? Product.Executable)?.targets ?? [product.name]
        return !needed.isSuperset(of: targets)
    }
}
