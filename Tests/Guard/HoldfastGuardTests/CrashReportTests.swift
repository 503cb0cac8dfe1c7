import Foundation
import GuardTestSupport
import Testing

@Suite("The report of a crash")
struct CrashReportTests {
    @Test("A log that blocks does not keep a crashed guard alive")
    func blockedLog() throws {
        let directory = try GuardHarness.makeDirectory()
        try #require(mkfifo("\(directory)/pipe", 0o600) == 0)
        let pipe = open("\(directory)/pipe", O_RDWR | O_NONBLOCK | O_CLOEXEC)
        defer { close(pipe) }
        let harness = try GuardHarness(
            directory: directory,
            through: ["/bin/sh", "-c", "ulimit -c 0; exec \"$@\" 2>\(directory)/pipe", "sh"])
        defer { harness.tearDown() }
        let agent = try harness.connect()
        defer { agent.close() }
        try #require((0...1 << 20).contains { _ in write(pipe, "x", 1) < 0 })

        harness.signal(SIGILL)

        try #require(waitUntil { !harness.isRunning })
        #expect(harness.waitForExit() == SIGKILL)
    }
}
