import Foundation
import Testing

@testable import HoldfastDaemon

@Suite("The agent's systemd units")
struct AgentSystemdUnitTests {
    @Test(
        "The units' descriptor limits are high enough for all stored sockets",
        arguments: ["", "user/"])
    func descriptorLimits(directory: String) throws {
        let root = #filePath.split(separator: "/").dropLast(5).joined(separator: "/")
        let lines = try String(
            contentsOfFile: "/\(root)/units/\(directory)holdfast-agent.service", encoding: .utf8
        ).split(separator: "\n")
        func number(_ setting: String) throws -> Int {
            let line = try #require(lines.first { $0.hasPrefix(setting + "=") })
            return try #require(Int(line.dropFirst(setting.count + 1)))
        }
        // Stale job sockets stay in the descriptor store until their replacements have been added.
        // A port of 127.0.0.1 has a second socket at ::1.
        #expect(try number("FileDescriptorStoreMax") > 3 * JobPortPeerMessage.maxPorts + 16)
        // With a lower limit, the dynamic loader could not open the agent's libraries.
        #expect(try number("LimitNOFILE") > number("FileDescriptorStoreMax"))
    }
}
