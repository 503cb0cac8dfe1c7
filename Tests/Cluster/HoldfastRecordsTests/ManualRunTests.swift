import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Manual runs for a past tick, or with arguments (C7)")
struct ManualRunTests {
    private var key = ScheduleRegister()

    /// Starts with a job whose tick at 2000 has succeeded, and whose tick at 3000 has failed.
    init() {
        self.key.define(JobSchedule(.cron(["* * * * *"]), historyLimit: 2), at: 1000)
        for (tick, code) in [(2000, 0), (3000, 1)] as [(Int64, UInt8)] {
            self.key.decide([tick])
            self.key.end(.exited(code: code), at: tick + 1)
        }
    }

    private mutating func begin(_ run: ManualRun, at now: Int64) {
        let request = Fixture.nonce(UInt64(now))
        #expect(
            self.key.apply(.schedule(.runNow(request: request, at: Fixture.time(now), run))) == nil)
        #expect(self.key.claim(at: now) == nil)
    }

    @Test(
        "Only a run of the latest tick, without arguments, clears its failure",
        arguments: [(3000, [], false), (2000, [], true), (3000, ["-n"], true)]
            as [(Int64, [String], Bool)])
    mutating func backfill(tick: Int64, arguments: [String], isBackfill: Bool) {
        self.begin(ManualRun(tick: Fixture.time(tick), arguments: arguments), at: 4000)
        self.key.end(.exited(code: 0), at: 4001)
        #expect(self.key.state.outcomes.last?.isBackfill == isBackfill)
        #expect(self.key.state.outcomes.last?.request?.tick == Fixture.time(tick))
        #expect(self.key.state.lastRun?.status == (isBackfill ? .failed : .succeeded))
    }

    @Test("The latest tick during a backfill runs after it, despite 'overlap: skip'")
    mutating func tickWaits() {
        self.begin(ManualRun(tick: Fixture.time(2000)), at: 4000)
        for tick: Int64 in [5000, 6000] { self.key.decide([tick]) }
        #expect(self.key.state.outcomes.last?.kind == .skipped(.overlap))
        self.key.end(.exited(code: 0), at: 7000)
        #expect(self.key.state.run?.tick == Fixture.time(6000))
    }

    @Test("Backfills displace no tick from the history, and are bounded themselves")
    mutating func history() {
        for now: Int64 in 4000..<4060 {
            self.begin(ManualRun(arguments: ["x"]), at: now)
            self.key.end(.exited(code: 0), at: now)
        }
        #expect(self.key.state.outcomesWithoutBackfills.map(\.first.milliseconds) == [2000, 3000])
        #expect(self.key.state.outcomes.count == 2 + ScheduleState.keptBackfillCount)
    }

    @Test("G24: A run has at most the rights of the client that chose its arguments")
    func rights() {
        let spec = JobSpec(command: ["/bin/report"], user: "root")
        #expect(ManualRun(arguments: ["-n"], role: .operator).job(spec).role == .operator)
        #expect(ManualRun(tick: Fixture.time(1), role: .operator).job(spec) == spec)
    }

    @Test(
        "A shell's script gets arguments only if it uses all of them",
        arguments: [
            (#"report "$@""#, true), ("report $*", true), (#"report "$1" ${2:-x}"#, true),
            ("report", false), ("report $1", false), ("awk '{ print $1, $2 }'", false),
            (#"echo \$@"#, false), ("report # $@", false), (#"echo "it's $@""#, true),
            (#"log() { echo "${A} $*"; }; purge"#, false), ("function f { g $@; }; purge", false),
            (#"log() { echo $1; shift; }; purge "$@""#, true), ("set -- a b; echo $@", false),
            (#"echo "$(awk '{ print $1, $2 }')""#, false), ("cat <<'E'\n$@\nE", false),
            (#"set -euo pipefail; x=$(purge "${@}")"#, true), ("shift; purge $@", false),
        ])
    func scripts(script: String, isAccepted: Bool) {
        for shell in [["/bin/sh", "-c"], ["env", "A=1", "bash", "-o", "pipefail", "-ec"]] {
            let command = JobSpec(command: shell + [script]).adding(["a", "b"])?.command
            #expect(command == (isAccepted ? shell + [script, "sh", "a", "b"] : nil))
        }
    }

    @Test("A program, or a script in a file, gets the arguments last")
    func programs() {
        for command in [["/bin/report", "-v"], ["/bin/sh", "report.sh"]] {
            #expect(JobSpec(command: command).adding(["a"])?.command == command + ["a"])
        }
    }
}
