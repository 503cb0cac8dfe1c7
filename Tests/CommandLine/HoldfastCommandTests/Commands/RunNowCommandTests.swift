import HoldfastAPI
import HoldfastAPISupport
import Testing

@testable import HoldfastCommand

@Suite("run-now --wait")
struct RunNowCommandTests {
    @Test("The exit status is 0 only for a run that succeeded")
    func exitStatuses() {
        func status(
            _ outcome: ScheduleTickDocument.Outcome, code: Int32? = nil, signal: Int32? = nil,
            cause: RunDocument.Cause? = nil
        ) -> Int32 {
            var tick = ScheduleTickDocument(tick: "", outcome: outcome, text: "")
            (tick.code, tick.signal, tick.cause) = (code, signal, cause)
            return RunNowCommand.exitStatus(of: tick)
        }
        #expect(status(.ran, code: 0) == 0 && status(.ran, code: 24) == 0)
        #expect(status(.failed, code: 7) == 7 && status(.failed, signal: 9) == 137)
        #expect(status(.ran, code: 0, cause: .stopped) == 1)
        #expect(status(.failed, code: 0, cause: .timedOut) == 1 && status(.skipped) == 1)
        #expect(status(.failedToStart) == 127 && status(.lost) == 74 && status(.held) == 74)
    }

    @Test("The command follows its own run until the run ends or the timeout expires")
    func followsRun() throws {
        try CommandTests.withServer { server in
            try server.apply(
                ["k"], #"{"command":["/bin/sleep","600"],"schedule":{"cron":"@yearly"}}"#)
            let arguments = ["run-now", "k", "--wait"]
            let waiting = try TestProcess(
                [CommandOutput.programDirectory + "/holdfast"] + arguments
                    + ["--socket", server.socket])
            try server.waitUntil("a poll") { _ in !server.requests(to: .explainTick).isEmpty }
            try server.call(EndpointRequest(.stopJob, "k").with(.wait, .seconds(30)))
            let stopped = waiting.waitForExit()
            #expect(stopped.status != 0 && stopped.errorOutput.contains("stopped"), "\(stopped)")

            try server.call(EndpointRequest(.startJob, "k"))
            let late = try CommandOutput.runCLI(
                arguments + ["--timeout", "300ms"], socket: server.socket)
            #expect(late.status == 75 && late.errorOutput.contains("history k"), "\(late)")
        }
    }
}
