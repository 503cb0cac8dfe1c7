import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Alert policy")
struct AlertPolicyTests {
    /// Simulates two voters that each run an alert policy over shared job state, and records the
    /// alerts that they send.
    private struct SimulatedVoters {
        var jobs: [AlertPolicy.JobStatus] = []
        /// The alerts sent so far, each with its time in seconds, its ID and its keys.
        ///
        /// The key of a recovered job has the prefix `+`.
        var sent: [(second: Int64, id: String, keys: [String])] = []
        /// The number of writes and sends after which the first voter crashes.
        var stepsUntilCrash = Int.max
        var policies = [AlertPolicy(), AlertPolicy()]
        private var second: Int64 = 0

        var keys: [[String]] { self.sent.map(\.keys) }

        mutating func add(
            _ key: String, _ kind: KeyAlert.Kind?, command: String = "/page", team: String = ""
        ) throws {
            var spec = JobSpec(command: ["/a"], environment: [.init(name: "TEAM", value: team)])
            spec.alertHooks = AlertHooks(onFailure: [command], onRecovery: [command])
            self.jobs.append(
                .init(key: try Key(key), spec: spec, alert: nil, isHealthy: true, state: nil))
            self.set(self.jobs.count - 1, kind)
        }

        mutating func set(_ job: Int, _ kind: KeyAlert.Kind?) {
            let token = Token(self.second + 1)
            self.jobs[job].alert = kind.map { KeyAlert($0, token: token, host: nil, "because") }
            self.jobs[job].isHealthy = kind == nil
        }

        mutating func run(_ seconds: Int64, by step: Int = 1) {
            for _ in stride(from: 0, to: seconds, by: step) {
                let (first, jobs) = (self.stepsUntilCrash > 0 ? 0 : 1, self.jobs)
                let now = WallTime(milliseconds: self.second * 1000)
                let updates = (0...1).flatMap {
                    self.policies[$0].updates(jobs, at: now, isFirst: $0 == first)
                }
                for update in updates where self.survivesStep(first) { self.write(update) }
                for message in AlertPolicy.unsentMessages(jobs) where self.survivesStep(first) {
                    let keys = message.updates.map { ($0.state.isOver ? "+" : "") + $0.key.text }
                    self.sent.append((self.second, message.id, keys))
                    for var update in message.updates where self.survivesStep(first) {
                        update.state.unsent = nil
                        self.write(update)
                    }
                }
                self.second += Int64(step)
            }
        }

        private mutating func survivesStep(_ voter: Int) -> Bool {
            self.stepsUntilCrash -= 1
            return voter > 0 || self.stepsUntilCrash >= 0
        }

        private mutating func write(_ update: AlertPolicy.Update) {
            for job in self.jobs.indices where self.jobs[job].key == update.key {
                self.jobs[job].state = update.state
            }
        }
    }

    @Test("Jobs that fail together are reported in one run of each alert command")
    func batching() throws {
        var voters = SimulatedVoters()
        for (key, kind) in [("b", KeyAlert.Kind.failed), ("a", .gaveUp), ("c", nil)] {
            try voters.add(key, kind)
        }
        try voters.add("d", .failed, command: "/mail")
        voters.run(100)
        #expect(Set(voters.keys) == [["d"], ["a", "b"]] && voters.sent.map(\.second) == [4, 4])
    }

    @Test(
        "Each job is reported under one alert ID, whenever the sending host crashes",
        arguments: 0...7)
    func senderCrash(steps: Int) throws {
        var voters = SimulatedVoters()
        voters.stepsUntilCrash = steps
        for key in ["a", "b", "c"] { try voters.add(key, .restarting) }
        for _ in 0..<70 {
            voters.run(1)
            // Job "a" keeps failing, and job "b" recovers long before any alert is sent.
            voters.set(0, .restarting)
            voters.set(1, nil)
        }
        for key in ["a", "b", "c", "+b"] {
            let ids = voters.sent.filter { $0.keys.contains(key) }.map(\.id)
            #expect(ids.count <= 2 && Set(ids).count == 1, "\(key): \(voters.sent)")
        }
    }

    @Test("A message never covers jobs with different environments, and none is dropped")
    func separateDestinations() throws {
        var voters = SimulatedVoters()
        for job in 0..<50 { try voters.add("\(job)", .failed, team: "\(job)") }
        voters.run(120)
        #expect(voters.keys.count == 50 && Set(voters.keys.map { $0[0] }).count == 50)
        #expect(voters.keys.allSatisfy { $0.count == 1 })

        // One of two jobs gets another hook after their shared message has been agreed.
        var jobs = Array(voters.jobs.prefix(2))
        for index in jobs.indices { jobs[index].state?.unsent = "shared" }
        let messages = AlertPolicy.unsentMessages(jobs)
        #expect(messages.map(\.updates.count) == [1, 1] && messages[0].id != messages[1].id)
    }

    @Test("Jobs with different variables or commands do not cause a flood of alerts")
    func floodLimit() throws {
        func count(_ jobs: Int, _ command: String) throws -> Int {
            var voters = SimulatedVoters()
            for job in 0..<jobs {
                try voters.add("\(job)", .failed, command: command, team: "\(job)")
            }
            voters.run(30)
            return voters.sent.count
        }
        #expect(try count(2, "/page") == 2)
        #expect(try count(100, "/page") == 20)
        #expect(try count(10, "mail $TEAM") == 10)
        #expect(try count(100, "mail $TEAM") == 20)
    }

    @Test("A lasting failure is repeated after an hour and then daily, an escalation at once")
    func reminders() throws {
        var voters = SimulatedVoters()
        try voters.add("a", .failed)
        voters.run(26 * 3600, by: 60)
        voters.set(0, .held)
        voters.run(5)
        #expect(voters.sent.map { $0.second / 3600 } == [0, 1, 25, 26])
    }

    @Test("A template is reported again whenever the number of its failed keys has doubled")
    func failedKeys() throws {
        var voters = SimulatedVoters()
        try voters.add("a@", .failed)
        for count in 1...9 {
            voters.jobs[0].failedKeyCount = count
            voters.run(60)
        }
        #expect(voters.sent.map { $0.second / 60 + 1 } == [1, 2, 4, 8])
    }

    @Test("A recovery is reported once, with a new ID, and only after a reported failure")
    func recovery() throws {
        var voters = SimulatedVoters()
        try voters.add("a", nil)
        for kind in [nil, KeyAlert.Kind.failed, nil, nil, .failed] {
            voters.set(0, kind)
            voters.run(40)
        }
        #expect(voters.keys == [["a"], ["+a"], ["a"]] && Set(voters.sent.map(\.id)).count == 3)
    }

    @Test("A job that cannot start is reported after a minute, and a faster job never")
    func slowStart() throws {
        var voters = SimulatedVoters()
        for key in ["slow", "stuck"] { try voters.add(key, .waiting) }
        voters.run(50)
        voters.set(0, nil)
        voters.run(100)
        #expect(voters.keys == [["stuck"]] && voters.sent.map(\.second) == [61])
    }

    @Test(
        "A flapping job is reported a few times, and again when it stays healthy")
    func flapping() throws {
        var voters = SimulatedVoters()
        try voters.add("a", nil)
        for round in 0..<50 {
            voters.set(0, round % 2 == 0 ? .failed : nil)
            voters.run(60)
        }
        #expect(voters.keys == [["a"], ["+a"], ["a"], ["+a"], ["a"]])
        voters.run(1000)
        #expect(voters.keys.dropFirst(5) == [["+a"]])
    }

    @Test("A failure that ends while the first voter restarts is still reported")
    func voterRestart() throws {
        var voters = SimulatedVoters()
        try voters.add("a", .failed)
        voters.run(1)
        voters.set(0, nil)
        voters.policies[0] = AlertPolicy()
        voters.run(200)
        #expect(voters.keys == [["a"], ["+a"]])
    }
}
