import HoldfastCore
import HoldfastDaemon
import HoldfastRecords
import Testing

@Suite("Who is told of failures, and when")
struct AlarmPlanTests {
    /// Two voters with a plan each, what they have agreed on, and what was sent.
    private struct Voters {
        var jobs: [AlarmPlan.Subject] = []
        /// Second, id, and the keys, with `+` before those that are well again.
        var sent: [(second: Int64, id: String, keys: [String])] = []
        /// The first voter dies when it has written or sent so often.
        var stepsLeft = Int.max
        var plans = [AlarmPlan(), AlarmPlan()]
        private var second: Int64 = 0

        var keys: [[String]] { self.sent.map(\.keys) }

        mutating func add(
            _ key: String, _ kind: KeyTrouble.Kind?, command: String = "/page", team: String = ""
        ) throws {
            var spec = JobSpec(command: ["/a"], environment: [.init(name: "TEAM", value: team)])
            spec.watch = JobWatch(onFailure: [command], onRecovery: [command])
            self.jobs.append(
                .init(key: try Key(key), spec: spec, trouble: nil, isWell: true, told: nil))
            self.set(self.jobs.count - 1, kind)
        }

        mutating func set(_ job: Int, _ kind: KeyTrouble.Kind?) {
            let token = Token(self.second + 1)
            self.jobs[job].trouble = kind.map { KeyTrouble($0, token: token, host: nil, "because") }
            self.jobs[job].isWell = kind == nil
        }

        mutating func run(_ seconds: Int64, by step: Int = 1) {
            for _ in stride(from: 0, to: seconds, by: step) {
                let (first, jobs) = (self.stepsLeft > 0 ? 0 : 1, self.jobs)
                let now = WallTime(milliseconds: self.second * 1000)
                let notes = (0...1).flatMap {
                    self.plans[$0].notes(jobs, at: now, isFirst: $0 == first)
                }
                for note in notes where self.lives(first) { self.write(note) }
                for message in AlarmPlan.unsent(jobs) where self.lives(first) {
                    let keys = message.notes.map { ($0.told.isOver ? "+" : "") + $0.key.text }
                    self.sent.append((self.second, message.id, keys))
                    for var note in message.notes where self.lives(first) {
                        note.told.unsent = nil
                        self.write(note)
                    }
                }
                self.second += Int64(step)
            }
        }

        private mutating func lives(_ voter: Int) -> Bool {
            self.stepsLeft -= 1
            return voter > 0 || self.stepsLeft >= 0
        }

        private mutating func write(_ note: AlarmPlan.Note) {
            for job in self.jobs.indices where self.jobs[job].key == note.key {
                self.jobs[job].told = note.told
            }
        }
    }

    @Test("what fails together is told together, by one run of each command")
    func together() throws {
        var voters = Voters()
        for (key, kind) in [("b", KeyTrouble.Kind.failed), ("a", .gaveUp), ("c", nil)] {
            try voters.add(key, kind)
        }
        try voters.add("d", .failed, command: "/mail")
        voters.run(100)
        #expect(Set(voters.keys) == [["d"], ["a", "b"]] && voters.sent.map(\.second) == [4, 4])
    }

    @Test(
        "at whichever step the host dies that tells, each job is told of, and under one id",
        arguments: 0...7)
    func death(steps: Int) throws {
        var voters = Voters()
        voters.stepsLeft = steps
        for key in ["a", "b", "c"] { try voters.add(key, .restarts) }
        for _ in 0..<70 {
            voters.run(1)
            // One fails again and again, and one is well long before anybody is told.
            voters.set(0, .restarts)
            voters.set(1, nil)
        }
        for key in ["a", "b", "c", "+b"] {
            let ids = voters.sent.filter { $0.keys.contains(key) }.map(\.id)
            #expect(ids.count <= 2 && Set(ids).count == 1, "\(key): \(voters.sent)")
        }
    }

    @Test("jobs that differ in their variables or their commands make no storm")
    func storm() throws {
        func count(_ jobs: Int, _ command: String) throws -> Int {
            var voters = Voters()
            for job in 0..<jobs {
                try voters.add("\(job)", .failed, command: command, team: "\(job)")
            }
            voters.run(30)
            return voters.sent.count
        }
        #expect(try count(2, "/page") == 2)
        #expect(try count(100, "/page") == 1)
        #expect(try count(10, "mail $TEAM") == 10)
        #expect(try count(100, "mail $TEAM") == 20)
    }

    @Test("what goes on failing is told after an hour, and then each day; what is worse at once")
    func repetition() throws {
        var voters = Voters()
        try voters.add("a", .failed)
        voters.run(26 * 3600, by: 60)
        voters.set(0, .held)
        voters.run(5)
        #expect(voters.sent.map { $0.second / 3600 } == [0, 1, 25, 26])
    }

    @Test("a recovery is told only of what was told before, once, and under an id of its own")
    func recovery() throws {
        var voters = Voters()
        try voters.add("a", nil)
        for kind in [nil, KeyTrouble.Kind.failed, nil, nil, .failed] {
            voters.set(0, kind)
            voters.run(40)
        }
        #expect(voters.keys == [["a"], ["+a"], ["a"]] && Set(voters.sent.map(\.id)).count == 3)
    }

    @Test("a job that doesn't start is told of after a minute, and one that takes less never")
    func start() throws {
        var voters = Voters()
        for key in ["slow", "stuck"] { try voters.add(key, .waits) }
        voters.run(50)
        voters.set(0, nil)
        voters.run(100)
        #expect(voters.keys == [["stuck"]] && voters.sent.map(\.second) == [61])
    }

    @Test(
        "a job that fails and recovers all the time is told of a few times, and once it stays well")
    func flapping() throws {
        var voters = Voters()
        try voters.add("a", nil)
        for round in 0..<50 {
            voters.set(0, round % 2 == 0 ? .failed : nil)
            voters.run(60)
        }
        #expect(voters.keys == [["a"], ["+a"], ["a"], ["+a"], ["a"]])
        voters.run(1000)
        #expect(voters.keys.dropFirst(5) == [["+a"]])
    }

    @Test("a failure that passes while the first voter is started anew is told all the same")
    func overlooked() throws {
        var voters = Voters()
        try voters.add("a", .failed)
        voters.run(1)
        voters.set(0, nil)
        voters.plans[0] = AlarmPlan()
        voters.run(200)
        #expect(voters.keys == [["a"], ["+a"]])
    }
}
