import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuard
import HoldfastGuardCore
import Testing

@Suite("Guard command line")
struct GuardOptionsTests {
    static func parse(_ arguments: String...) throws -> GuardOptions? {
        guard case .serve(let options) = try GuardOptions.parse(arguments) else { return nil }
        return options
    }

    @Test("With only --config, the socket, the name and the users have default values")
    func configurationPathDeterminesDefaults() throws {
        let directory = try GuardHarness.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let options = try #require(try Self.parse("--config", "\(directory)/host.yaml"))
        #expect(options.socketPath == "\(directory)/guard.sock")
        #expect(
            options.name
                == GuardOptions.defaultName(forConfiguration: "\(directory)/host.yaml"))
        #expect(options.allowedUsers == .only([geteuid()]))
        #expect(options.containment == nil)
        // A different path to the same file identifies the same guard.
        let other = try #require(
            try Self.parse(
                "--config=\(directory)/../\(directory.split(separator: "/").last ?? "")/host.yaml"))
        #expect(other.name == options.name && other.socketPath == options.socketPath)
    }

    @Test("Explicit options override the defaults")
    func optionsAreParsed() throws {
        let options = try Self.parse(
            "--config", "/etc/passwd", "--socket", "/tmp/s", "--name=a.b-c_D9", "--users",
            "0,1000", "--contain", "group")
        var expected = GuardOptions(
            containment: .group, socketPath: "/tmp/s", name: "a.b-c_D9",
            allowedUsers: .only([0, 1000]))
        (expected.hasUserList, expected.configurationPath) = (true, "/etc/passwd")
        expected.lastGoodPath = "/etc/passwd.guard-last-good"
        #expect(options == expected)
        #expect(try Self.parse("--config", "/etc/passwd", "--users", "any")?.allowedUsers == .any)
        #expect(try GuardOptions.parse(["--config", "/etc/passwd", "--help"]) == .help)
    }

    /// Invalid command lines, each with a part of the expected error message and the expected exit
    /// status.
    static let invalidCommandLines: [([String], String, ExitStatusCode)] = [
        ([], "--config FILE is missing", .usage),
        (["--config"], "--config needs a value", .usage),
        (["--config", "/nonexistent"], "does not exist", .configuration),
        (["--config", "/etc/passwd", "--config", "/etc/passwd"], "given twice", .usage),
        (["--verbose"], "unknown option '--verbose'", .usage),
        (["serve"], "unknown option 'serve'", .usage),
        (["--config", "/etc/passwd", "--name", "../x"], "'../x'", .usage),
        (["--config", "/etc/passwd", "--name", ".."], "'..'", .usage),
        (["--config", "/etc/passwd", "--users", "root"], "'root'", .usage),
        (["--config", "/etc/passwd", "--users", "1,,2"], "'1,,2'", .usage),
        (["--config", "/etc/passwd", "--users", "4294967295"], "'4294967295'", .usage),
        (["--config", "/etc/passwd", "--contain", "chroot"], "'chroot'", .usage),
    ]

    @Test(
        "An invalid command line produces an error that names the problem",
        arguments: invalidCommandLines)
    func invalidCommandLineIsExplained(
        _ arguments: [String], _ message: String, _ status: ExitStatusCode
    ) throws {
        let failure = try #require(throws: GuardStartupError.self) {
            try GuardOptions.parse(arguments)
        }
        #expect(failure.description.contains(message))
        #expect(failure.exitStatus == status)
    }
}
