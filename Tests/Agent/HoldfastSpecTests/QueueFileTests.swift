import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Queues in a jobs file")
struct QueueFileTests {
    @Test("A queue inherits the applicable defaults and round-trips through YAML and JSON")
    func roundTrip() throws {
        let text = """
            version: 1
            defaults: {user: media, restart: never, shell: id}
            queues:
              media: {concurrency: 4, retries: 5, backoff: {delay: 2s, max_delay: 1m}, timeout: 1h, retention: 2d, delivery: at most once, lost_retries: 7, lost_backoff: 3s, rate_limit: 100/m}
            """
        let job = try #require(JobsFile.parse(text: text, file: "f").jobs.first)
        var policy = QueuePolicy()
        (policy.concurrency, policy.retries, policy.delay, policy.maximumDelay) = (
            4, 5, .seconds(2), .seconds(60)
        )
        (policy.timeout, policy.retention, policy.delivery) = (
            .seconds(3600), .seconds(172_800), .atMostOnce
        )
        (policy.lostRetries, policy.lostDelay) = (7, .seconds(3))
        policy.rateLimit = RateLimit(count: 100, period: .seconds(60))
        #expect(job.spec.queue == policy && job.spec.user == "media")
        #expect(job.spec.taskProgram == nil)
        #expect(try JobDocument(job.spec).spec() == job.spec)
        #expect(
            try JobsFile.parse(text: JobsFile.serialize([(job.key, job.spec)]), file: "f").jobs.map(
                \.spec) == [job.spec])
    }

    @Test(
        "A queue's program precedes the arguments of a task, and round-trips",
        arguments: [
            ("command: [send, --]", ["send", "--", "a"]),
            ("command: [bash, -c, send]", ["bash", "-c", "send", "sh", "a"]),
            ("shell: send", ["/bin/sh", "-c", "send", "sh", "a"]),
            ("command: [send], container: {image: mail}", ["send", "a"]), ("", ["", "a"]),
        ])
    func program(fields: String, command: [String]) throws {
        let file = try JobsFile.parse(text: "{version: 1, queues: {q: {\(fields)}}}", file: "f")
        let spec = try #require(file.jobs.first?.spec)
        let task = QueuedTask(command: ["", "a"], added: WallTime(milliseconds: 0))
        #expect(task.job(in: spec).command == command)
        #expect(try JobDocument(spec).spec() == spec)
    }

    @Test(
        "'lost_backoff' defaults to 'backoff' if that is set",
        arguments: [("", 2), ("backoff: 1m", 60)])
    func lostBackoff(fields: String, seconds: Int) throws {
        let file = try JobsFile.parse(text: "{version: 1, queues: {q: {\(fields)}}}", file: "f")
        #expect(file.jobs.first?.spec.queue?.lostDelay == .seconds(seconds))
        #expect(file.jobs.first?.spec.queue?.lostRetries == 3)
    }

    @Test(
        "An invalid queue is rejected with a specific error",
        arguments: [
            ("q: {concurency: 1}", "'concurrency'"), ("q: {concurrency: 0}", "256"),
            ("q: {port: 8000}", "a queue cannot have 'port'"), ("a/b: {}", "cannot contain '/'"),
            ("q: {rate_limit: 10}", "COUNT/PERIOD"), ("q: {rate_limit: 0/1s}", "COUNT/PERIOD"),
            ("q: {rate_limit: 1/10ms}", "from 1s"), ("q: {rate_limit: 1/}", "COUNT/PERIOD"),
            ("web: {}", "a job with the same name"),
        ])
    func invalidQueues(queue: String, expectedMessage: String) {
        let error = #expect(throws: InvalidConfigFileError.self) {
            try JobsFile.parse(
                text: "{version: 1, jobs: {web: {shell: id}}, queues: {\(queue)}}", file: "f")
        }
        #expect(error?.errors.first?.description.contains(expectedMessage) == true)
    }
}
