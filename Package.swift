// swift-tools-version: 6.2
import PackageDescription

let settings: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .treatAllWarnings(as: .error),
    // Copies of large values are compiled inline. By default they look up type metadata at run
    // time, and then call the value witness of each field.
    .unsafeFlags(["-Xfrontend", "-disable-type-layout"], .when(configuration: .release)),
]

func module(
    _ name: String, _ dependencies: [Target.Dependency] = [], path: String? = nil,
    exclude: [String] = []
) -> Target {
    .target(
        name: name, dependencies: dependencies, path: path, exclude: exclude,
        swiftSettings: settings)
}

/// A shipped program.
///
/// Release builds are stripped, which more than halves their size.
func program(
    _ name: String, _ dependencies: [Target.Dependency], releaseLinkerFlags: [String] = []
) -> Target {
    .executableTarget(
        name: name, dependencies: dependencies, swiftSettings: settings,
        linkerSettings: [
            .unsafeFlags(releaseLinkerFlags + ["-Xlinker", "-s"], .when(configuration: .release))
        ])
}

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
    _ name: String, _ dependencies: [Target.Dependency], path: String? = nil,
    exclude: [String] = []
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies + ["TestSupport"], path: path, exclude: exclude,
        swiftSettings: settings)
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
        // One minor version, because the golden files record its help output.
        .package(
            url: "https://github.com/apple/swift-argument-parser", .upToNextMinor(from: "1.8.2")),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.0"),
        .package(url: "https://github.com/apple/swift-system", from: "1.8.1"),
        // Without its default trait, which would link Foundation.
        .package(url: "https://github.com/swiftlang/swift-subprocess", from: "1.0.2", traits: []),
    ],
    targets: [
        // Pure modules: events in, effects out.
        module("HoldfastCore"),
        module("HoldfastShell"),
        module("HoldfastJSON", ["HoldfastCore"]),
        module("HoldfastEngine"),
        module("HoldfastPaxos", ["HoldfastCore"]),
        module("HoldfastSessions", ["HoldfastCore", "HoldfastPaxos"]),
        module("HoldfastCalendar", ["HoldfastCore"]),
        module("HoldfastRecords", ["HoldfastCore", "HoldfastCalendar"]),
        module("HoldfastGuardCore", ["HoldfastCore"]),
        module("HoldfastRunCore", ["HoldfastCore", "HoldfastGuardCore"]),
        module("HoldfastSequences", ["HoldfastCore", "HoldfastPaxos"]),
        module(
            "HoldfastNode",
            [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastCalendar",
                "HoldfastRecords", "HoldfastGuardCore", "HoldfastEngine",
            ]),
        module(
            "HoldfastControllers",
            [
                "HoldfastCore", "HoldfastJSON", "HoldfastPaxos", "HoldfastSessions",
                "HoldfastCalendar", "HoldfastRecords", "HoldfastNode",
            ]),

        // Drivers, which execute the effects.
        .systemLibrary(
            name: "CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
        .systemLibrary(
            name: "CYAML", pkgConfig: "yaml-0.1", providers: [.apt(["libyaml-dev"])]),
        .systemLibrary(
            name: "COpenSSL", pkgConfig: "libcrypto", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(name: "CCap", pkgConfig: "libcap", providers: [.apt(["libcap-dev"])]),
        // Without pkg-config, whose library path would hide the tarball's static libraries.
        .systemLibrary(name: "CSystemd", providers: [.apt(["libsystemd-dev"])]),
        .target(
            name: "CHoldfastLinux", cSettings: [.unsafeFlags(["-Wall", "-Wextra", "-Werror"])]),
        .target(name: "CHoldfastRun", cSettings: [.unsafeFlags(["-Wall", "-Wextra", "-Werror"])]),
        .target(name: "CHoldfastStorage"),
        module("HoldfastSystem", ["HoldfastCore", system]),
        module("HoldfastProcesses", ["HoldfastLinux", "HoldfastSystem", subprocess, system]),
        module("HoldfastAddresses", ["HoldfastCore"]),
        module(
            "HoldfastLinux", ["HoldfastCore", "HoldfastGuardCore", "CHoldfastLinux", "CCap"]),
        module("HoldfastGuard", ["HoldfastCore", "HoldfastGuardCore", "HoldfastLinux", "CCap"]),
        module(
            "HoldfastRun",
            [
                "HoldfastCore", "HoldfastGuardCore", "HoldfastRunCore", "CHoldfastLinux",
                "CHoldfastRun", "CCap",
            ]),
        module("HoldfastContainer", ["HoldfastCore", "CHoldfastLinux", "CHoldfastRun"]),
        module(
            "HoldfastSpec",
            [
                "HoldfastCore", "HoldfastAddresses", "HoldfastJSON", "HoldfastSessions",
                "HoldfastCalendar",
                "HoldfastRecords", "HoldfastAPI", "HoldfastShell", "CCap", "CYAML",
                "HoldfastSystem", system,
            ]),
        module(
            "HoldfastImport",
            [
                "HoldfastShell",
                "HoldfastCore", "HoldfastJSON", "HoldfastRecords", "HoldfastSpec", "HoldfastSystem",
                "HoldfastRunCore", system,
            ]),
        module(
            "HoldfastStorage",
            [
                "HoldfastCore", "HoldfastPaxos", "CSQLite", "CHoldfastStorage", "HoldfastSystem",
                system,
            ]),
        module(
            "HoldfastEtcd",
            [
                "HoldfastEngine", "HoldfastJSON", "HoldfastSpec", "HoldfastSystem", nioCore,
                nioPosix,
                nioHTTP, nioSSL, system,
            ]),
        module("HoldfastTrust", ["HoldfastCore", "HoldfastAddresses", "COpenSSL"]),
        module(
            "HoldfastListeners",
            ["HoldfastCore", "CHoldfastLinux", "HoldfastAddresses", nioCore, nioPosix]),
        module(
            "HoldfastTransport",
            [
                "HoldfastCore", "HoldfastAddresses", "HoldfastTrust", "HoldfastListeners", nioCore,
                nioPosix, nioTLS,
                nioSSL, "HoldfastSystem", system,
            ]),
        module(
            "HoldfastAPI",
            ["HoldfastCore", "HoldfastAddresses", "HoldfastJSON", "HoldfastCalendar"]),
        module(
            "HoldfastServer",
            [
                "HoldfastCore", "HoldfastAddresses", "HoldfastJSON", "HoldfastRecords",
                "HoldfastSpec",
                "HoldfastAPI", "HoldfastListeners", nioCore, nioPosix, nioHTTP, "HoldfastSystem",
                system,
            ]),
        // The C file embeds the files, so SwiftPM must not treat them as resources.
        .target(name: "CHoldfastDashboard", exclude: ["Files"]),
        module(
            "HoldfastDashboard",
            ["HoldfastCore", "HoldfastCalendar", "HoldfastAPI", "CHoldfastDashboard"]),
        module(
            "HoldfastDaemon",
            [
                "HoldfastDashboard", "HoldfastEngine", "HoldfastEtcd", "HoldfastShell",
                "HoldfastCore", "HoldfastControllers", "HoldfastAddresses", "HoldfastPaxos",
                "HoldfastSessions",
                "HoldfastCalendar",
                "HoldfastRecords", "HoldfastGuardCore", "HoldfastNode", "HoldfastLinux",
                "HoldfastSpec", "HoldfastStorage", "HoldfastTransport", "HoldfastAPI",
                "HoldfastServer", "HoldfastSequences", "HoldfastJSON", "HoldfastTrust",
                "HoldfastRunCore", "HoldfastListeners", "CHoldfastLinux", "CSystemd",
                argumentParser, logging, nioCore,
                nioPosix, "HoldfastSystem", "HoldfastProcesses", system,
            ]),

        // The client library.
        .target(
            name: "Holdfast",
            dependencies: [
                "HoldfastCore", "HoldfastJSON", "HoldfastAPI", nioCore, nioPosix, nioHTTP,
                "HoldfastSystem", system,
            ],
            swiftSettings: settings + [
                // Asynchronous functions run on their caller's executor.
                .enableUpcomingFeature("NonisolatedNonsendingByDefault")
            ]),
        module(
            "HoldfastFastPath",
            ["HoldfastCore", "HoldfastJSON", "HoldfastShell", "CHoldfastLinux"]),
        module(
            "HoldfastCommand",
            [
                "HoldfastFastPath", "HoldfastShell",
                "Holdfast", "HoldfastCore", "HoldfastAddresses", "HoldfastJSON", "HoldfastSessions",
                "HoldfastRecords",
                "HoldfastCalendar", "HoldfastSpec", "HoldfastAPI", "HoldfastLinux",
                "CHoldfastLinux", "HoldfastImport", argumentParser,
                nioCore, nioSSL, nioPosix, nioHTTP, "HoldfastSystem", "HoldfastProcesses", system,
            ]),

        // Executables, which are thin wrappers.
        // The front program is linked statically, because the dynamic loader alone takes longer
        // than a request. The other commands need the C library's name services.
        program(
            "HoldfastFront", ["HoldfastFastPath"],
            releaseLinkerFlags: ["-static-executable", "-Xlinker", "--gc-sections"]),
        // Exported symbols would only slow down the dynamic loader.
        program(
            "HoldfastCLI", ["HoldfastCommand"],
            releaseLinkerFlags: ["-Xlinker", "--no-export-dynamic"]),
        program("holdfastd", ["HoldfastDaemon"]),
        // The guard is linked statically, so it has nothing to load when memory is short.
        program(
            "holdfast-guard", ["HoldfastGuard", "HoldfastLinux"],
            releaseLinkerFlags: ["-static-executable", "-Xlinker", "--gc-sections"]),
        // The runner is linked statically, so it starts fast and needs little memory for each job.
        program(
            "holdfast-run", ["HoldfastRun", "HoldfastContainer"],
            releaseLinkerFlags: ["-static-executable", "-Xlinker", "--gc-sections"]),
        module(
            "HoldfastPrograms",
            ["HoldfastFront", "HoldfastCLI", "holdfastd", "holdfast-guard", "holdfast-run"],
            path: "units/Programs"),

        // The simulator and its checker. They are not shipped.
        module(
            "MemoryStore", ["HoldfastCore", "HoldfastEngine"], path: "Tests/Support/MemoryStore"),
        module("HoldfastLinearizability", path: "Tests/Support/Linearizability"),
        module(
            "HoldfastSimulation",
            [
                "HoldfastCore", "HoldfastControllers", "HoldfastJSON", "HoldfastPaxos",
                "HoldfastSessions", "HoldfastCalendar",
                "HoldfastRecords", "HoldfastGuardCore", "HoldfastLinearizability", "HoldfastNode",
                "HoldfastSequences", "HoldfastRunCore", "HoldfastEngine", "MemoryStore",
            ], path: "Tests/Support/Simulation", exclude: ["README.md"]),

        // The everyday tests, and the tools that they start.
        tests(
            "TidyTests",
            ["HoldfastCore", "HoldfastRecords", "HoldfastSpec", "HoldfastNode", "HoldfastAPI"]),
        tests(
            "GoldenTests",
            [
                "HoldfastCore", "HoldfastControllers", "HoldfastJSON", "HoldfastPaxos",
                "HoldfastSessions",
                "HoldfastRecords", "HoldfastSequences", "HoldfastNode", "HoldfastSimulation",
                "HoldfastGuardCore", "HoldfastGuard", "HoldfastLinux", "HoldfastStorage",
                "HoldfastTrust", "HoldfastSpec", "HoldfastAPI", "HoldfastServer", "HoldfastDaemon",
                "CSQLite", "HoldfastSystem",
            ]),
        tests("HoldfastCoreTests", ["HoldfastCore"]),
        tests("HoldfastAddressesTests", ["HoldfastCore", "HoldfastAddresses"]),
        tests("HoldfastSystemTests", ["HoldfastSystem", system]),
        tests("HoldfastProcessesTests", ["HoldfastProcesses", "HoldfastSystem", system]),
        tests("HoldfastJSONTests", ["HoldfastCore", "HoldfastJSON"]),
        tests("HoldfastPaxosTests", ["HoldfastCore", "HoldfastPaxos"]),
        tests("HoldfastSessionsTests", ["HoldfastCore", "HoldfastSessions"]),
        tests("HoldfastRecordsTests", ["HoldfastCore", "HoldfastRecords"]),
        tests(
            "HoldfastNodeTests",
            [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastCalendar",
                "HoldfastRecords", "HoldfastGuardCore", "HoldfastNode", "HoldfastJSON",
                "HoldfastSpec", "HoldfastStorage", "HoldfastAPI", "HoldfastEngine", "MemoryStore",
            ]),
        tests(
            "HoldfastControllersTests",
            [
                "HoldfastCore", "HoldfastJSON", "HoldfastPaxos", "HoldfastSessions",
                "HoldfastRecords", "HoldfastNode", "HoldfastControllers",
            ]),
        tests(
            "HoldfastSequencesTests", ["HoldfastCore", "HoldfastPaxos", "HoldfastSequences"]),
        tests(
            "HoldfastCalendarTests", ["HoldfastCalendar", "HoldfastCore"],
            exclude: ["Fixtures", "make-fixtures"]),
        tests("HoldfastRunCoreTests", ["HoldfastCore", "HoldfastGuardCore", "HoldfastRunCore"]),
        tests("HoldfastGuardCoreTests", ["HoldfastGuardCore", "HoldfastCore"]),
        tests(
            "HoldfastGuardTests",
            [
                "HoldfastGuard", "HoldfastGuardCore", "HoldfastLinux", "HoldfastCore",
                "GuardTestSupport",
            ]),
        tests(
            "HoldfastSpecTests",
            [
                "HoldfastShell",
                "HoldfastSpec", "HoldfastCore", "HoldfastAddresses", "HoldfastJSON",
                "HoldfastSessions",
                "HoldfastRecords", "HoldfastAPI",
            ]),
        tests(
            "HoldfastImportTests",
            ["HoldfastImport", "HoldfastCore", "HoldfastRecords", "HoldfastSpec", system]),
        tool(
            "holdfast-store-writer", ["HoldfastCore", "HoldfastPaxos", "HoldfastStorage"],
            path: "Tests/Support/holdfast-store-writer"),
        tests(
            "HoldfastStorageTests",
            [
                "HoldfastCore", "HoldfastPaxos", "HoldfastStorage", "CSQLite",
                "holdfast-store-writer",
            ]),
        tests(
            "HoldfastDaemonTests",
            [
                "HoldfastCore", "HoldfastControllers", "HoldfastAddresses", "HoldfastPaxos",
                "HoldfastSessions",
                "HoldfastCalendar",
                "HoldfastRecords", "HoldfastGuardCore", "HoldfastNode", "HoldfastLinux",
                "HoldfastSpec",
                "HoldfastStorage", "HoldfastJSON", "HoldfastAPI", "HoldfastServer",
                "HoldfastDaemon", "HoldfastSequences", "HoldfastRunCore",
                "Holdfast", "HoldfastAPISupport", logging, nioCore, nioPosix,
            ]),
        tests(
            "HoldfastTransportTests",
            [
                "HoldfastCore", "HoldfastAddresses", "HoldfastTrust", "HoldfastTransport", nioCore,
                nioPosix, nioTLS,
                nioSSL,
            ]),
        tests(
            "HoldfastListenersTests",
            ["HoldfastCore", "HoldfastAddresses", "HoldfastListeners", nioCore, nioPosix]),
        tests("HoldfastDashboardTests", ["HoldfastCore", "HoldfastAPI", "HoldfastDashboard"]),
        tests("HoldfastTrustTests", ["HoldfastCore", "HoldfastAddresses", "HoldfastTrust"]),
        module(
            "HoldfastAPISupport",
            [
                "HoldfastCore", "HoldfastJSON", "HoldfastSessions", "HoldfastRecords",
                "HoldfastGuardCore", "HoldfastNode", "HoldfastLinux", "HoldfastSpec",
                "HoldfastStorage", "HoldfastAPI", "HoldfastServer", "HoldfastDaemon", logging,
                nioCore, nioEmbedded, nioPosix,
            ], path: "Tests/Support/API"),
        tests(
            "HoldfastAPITests",
            [
                "HoldfastCore", "HoldfastAddresses", "HoldfastJSON", "HoldfastRecords",
                "HoldfastSpec",
                "HoldfastAPI", "HoldfastServer", "HoldfastNode", "HoldfastDaemon",
                "HoldfastAPISupport", nioCore,
                nioEmbedded, nioHTTP, nioPosix,
            ]),
        tests(
            "HoldfastTests",
            [
                "Holdfast", "HoldfastCore", "HoldfastRecords", "HoldfastSpec", "HoldfastAPI",
                "HoldfastAPISupport",
            ]),
        tests(
            "HoldfastCommandTests",
            [
                "HoldfastCore", "HoldfastJSON", "HoldfastRecords", "HoldfastSpec", "HoldfastAPI",
                "HoldfastAddresses", "HoldfastServer", "HoldfastCommand", "HoldfastAPISupport",
                "HoldfastGuardCore", nioPosix, nioHTTP,
            ]),
        tool("holdfast-witness", path: "Tests/Support/holdfast-witness"),
        module("TestSupport", path: "Tests/Support/Common"),
        module(
            "GuardTestSupport",
            [
                "TestSupport", "HoldfastCore", "HoldfastGuardCore", "HoldfastLinux",
                "HoldfastRunCore",
            ],
            path: "Tests/Support/Guard"),
        module(
            "ClusterHarness",
            [
                "HoldfastCore", "HoldfastJSON", "HoldfastLinux", "HoldfastSpec", "HoldfastAPI",
                "Holdfast", "HoldfastCommand", "TestSupport",
            ], path: "Tests/Support/ClusterHarness"),
        tests(
            "HoldfastEngineTests",
            [
                "HoldfastEngine", "HoldfastEtcd", "HoldfastSpec", "MemoryStore", "ClusterHarness",
                nioPosix,
            ]),
        tests(
            "SmokeTests", ["ClusterHarness", "HoldfastCore", "HoldfastAPI"],
            exclude: ["validate-responses.py"]),
    ]
)

// `Tests/gate` sets this variable. It adds the targets of the release gate and changes no others.
if Context.environment["HOLDFAST_GATE"] != nil {
    package.targets += [
        module(
            "HoldfastModelChecking",
            [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
                "HoldfastGuardCore", "HoldfastNode", "HoldfastSequences",
            ], path: "Tests/Support/ModelChecking"),
        tool(
            "holdfast-simulate",
            [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSimulation", "HoldfastModelChecking",
                argumentParser,
            ],
            path: "Tests/Support/holdfast-simulate"),
        tests(
            "EndToEndTests",
            [
                "HoldfastCore", "HoldfastAddresses", "HoldfastJSON", "HoldfastLinearizability",
                "HoldfastRecords",
                "HoldfastLinux", "HoldfastSpec", "HoldfastAPI", "Holdfast", "HoldfastCommand",
                "HoldfastTrust", "ClusterHarness",
            ], path: "Tests/ReleaseGate/EndToEnd"),
        tests(
            "GuardGateTests",
            [
                "GuardTestSupport", "HoldfastCore", "HoldfastGuardCore", "HoldfastGuard",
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
        tool("holdfast-locker", ["Holdfast"], path: "Tests/Support/holdfast-locker"),
        // The example has its own manifest for users. This target lets the tests run it.
        tool("example-migration", ["Holdfast"], path: "examples/migration/Sources/migration"),
        tool(
            "holdfast-mutants",
            [
                "HoldfastCore", "HoldfastPaxos", "HoldfastSessions", "HoldfastRecords",
                "HoldfastGuardCore", "HoldfastNode", "HoldfastSimulation", "HoldfastModelChecking",
            ], path: "Tests/ReleaseGate/Mutants"),
        .executableTarget(
            name: "holdfast-fuzz",
            dependencies: [
                "HoldfastCore", "HoldfastControllers", "HoldfastAddresses", "HoldfastGuardCore",
                "HoldfastJSON",
                "HoldfastNode", "HoldfastRunCore",
                "HoldfastPaxos", "HoldfastRecords", "HoldfastSequences", "HoldfastSessions",
                "HoldfastSpec", "HoldfastCalendar", "HoldfastTrust", "HoldfastAPI",
                "HoldfastServer", "HoldfastImport", nioCore, nioEmbedded,
            ],
            path: "Tests/ReleaseGate/Fuzz", exclude: ["Found", "Borrowed/README.md"],
            swiftSettings: settings,
            linkerSettings: [.unsafeFlags(["-sanitize=fuzzer", "-use-ld=lld"])]),
        tool(
            "holdfast-benchmark",
            [
                "HoldfastCore", "HoldfastJSON", "HoldfastGuardCore", "HoldfastLinux",
                "HoldfastRunCore", "HoldfastSpec", "HoldfastAPI", "Holdfast", "HoldfastCommand",
            ], path: "Tests/Benchmark", exclude: ["README.md"]),
    ]
}

// `Tests/Scripts/build-tests` sets this variable to a comma-separated list of test targets. Only
// they remain, with their dependencies and the programs that they start. No target changes, so a
// different list recompiles nothing.
if let selection = Context.environment["HOLDFAST_TESTS"] {
    let cluster = ["HoldfastPrograms", "holdfast-witness"]
    let startedPrograms = [
        "GoldenTests": ["HoldfastPrograms"],
        "HoldfastCommandTests": ["HoldfastPrograms"],
        "HoldfastGuardTests": ["holdfast-witness"],
        "GuardGateTests": ["holdfast-guard", "holdfast-run", "holdfastd"],
        "SmokeTests": cluster,
        "EndToEndTests": cluster + ["holdfast-locker", "example-migration"],
    ]
    var needed = Set<String>()
    var pending = selection.split(separator: ",").map(String.init)
    while let name = pending.popLast() {
        guard needed.insert(name).inserted else { continue }
        pending += startedPrograms[name] ?? []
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
