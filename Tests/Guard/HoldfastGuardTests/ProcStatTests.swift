import Foundation
import GuardTestSupport
import HoldfastLinux
import TestSupport
import Testing

@Suite("Process information from /proc")
struct ProcStatTests {
    @Test("The current process is described correctly, and opens only with its own start time")
    func currentProcessIsDescribed() throws {
        let info = try #require(ProcStat.of(getpid()))
        #expect(info.processID == getpid() && info.parentID == getppid())
        #expect(info.userID == getuid())
        #expect(ProcStat.isInSamePIDNamespace(getpid()) && !ProcStat.isInSamePIDNamespace(0))
        let process = try ProcStat.openPidFD(getpid(), startTicks: info.startTicks)
        #expect(!ProcStat.hasExited(process))
        let failure = #expect(throws: SystemCallFailure.self) {
            try ProcStat.openPidFD(getpid(), startTicks: info.startTicks + 1)
        }
        #expect(failure?.errorNumber == ESRCH)
    }

    @Test("A thread has a directory in /proc but is not reported as a process")
    func threadIsNotAProcess() throws {
        let threads = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/task")
            .compactMap { Int32($0) }.filter { $0 != getpid() }
        try #require(!threads.isEmpty)
        #expect(threads.allSatisfy { ProcStat.of($0) == nil })
        // Kernels return EINVAL or ENOENT for a thread. Both map to ESRCH, because any earlier
        // process with this ID has exited.
        let failure = #expect(throws: SystemCallFailure.self) {
            try ProcStat.openPidFD(threads[0], startTicks: 1)
        }
        #expect(failure?.errorNumber == ESRCH)
    }

    @Test("A process whose main thread has exited is alive while another thread runs")
    func processOutlivesMainThread() throws {
        let process = Process()
        process.executableURL = URL(filePath: ProgramDirectory.build + "/holdfast-recorder")
        process.arguments = ["/dev/null", "--headless"]
        let tag = RunEnvironmentTag(name: "headless", incarnation: 7)
        let text = tag.environmentEntry(launch: 3).split(separator: "=", maxSplits: 1).map(
            String.init)
        process.environment = [text[0]: text[1]]
        try process.run()
        defer {
            kill(process.processIdentifier, SIGKILL)
            process.waitUntilExit()
        }
        let stat = "/proc/\(process.processIdentifier)/stat"
        func isZombie() -> Bool {
            (try? String(contentsOfFile: stat, encoding: .utf8))?.contains(") Z ") == true
        }
        #expect(waitUntil(isZombie))
        let info = try #require(ProcStat.of(process.processIdentifier))
        _ = try ProcStat.openPidFD(info.processID, startTicks: info.startTicks)

        let table = try ProcessTable()
        table.refresh()
        let index = try #require(table.index(of: info.processID))
        #expect(!table[index].isDead && !table[index].isQuiescent)
        #expect(waitUntil { table.isTagged(index, tag) == true })
        kill(info.processID, SIGSTOP)
        for _ in 0..<3000 where !ProcStat.isQuiescent(info.processID) { usleep(10_000) }
        #expect(ProcStat.isQuiescent(info.processID))
        #expect(ProcStat.of(info.processID) != nil)
    }

    @Test("A PID that no process has returns nil", arguments: [0, -1, Int32.max])
    func unusedPIDHasNoProcess(pid: Int32) {
        #expect(ProcStat.of(pid) == nil)
    }

    @Test("The process table lists all processes, even beyond its initial capacity")
    func processTableGrows() throws {
        let table = try ProcessTable(capacity: 1)
        table.refresh()
        #expect(table.isComplete && table.count > 1)
        #expect(table.index(of: getpid()) != nil && table.index(of: getppid()) != nil)
    }
}
