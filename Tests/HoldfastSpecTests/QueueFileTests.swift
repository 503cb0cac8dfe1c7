import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Queues in a jobs file")
struct QueueFileTests {
    @Test("a queue takes the defaults that fit it, and is read again as it was written")
    func roundTrip() throws {
        let text = """
            version: 1
            defaults: {user: media, restart: never, shell: id}
            queues:
              media: {at_once: 4, retries: 5, backoff: {delay: 2s, max_delay: 1m}, timeout: 1h, keep: 2d, delivery: at most once}
            """
        let job = try #require(JobsFile.read(text: text, file: "f").jobs.first)
        var policy = QueuePolicy()
        (policy.atOnce, policy.retries, policy.delay, policy.maximumDelay) = (
            4, 5, .seconds(2), .seconds(60)
        )
        (policy.timeout, policy.keep, policy.delivery) = (
            .seconds(3600), .seconds(172_800), .atMostOnce
        )
        #expect(job.spec.queue == policy && job.spec.user == "media")
        #expect(try JobDocument(job.spec).spec() == job.spec)
        #expect(
            try JobsFile.read(text: JobsFile.write([(job.key, job.spec)]), file: "f").jobs.map(
                \.spec) == [job.spec])
    }

    @Test(
        "mistakes",
        arguments: [
            ("q: {at_onse: 1}", "'at_once'"), ("q: {at_once: 0}", "256"),
            ("q: {shell: id}", "a queue has no 'shell'"), ("a/b: {}", "no '/'"),
            ("web: {}", "a job has this key"),
        ])
    func mistakes(queue: String, says: String) {
        let error = #expect(throws: InvalidFile.self) {
            try JobsFile.read(
                text: "{version: 1, jobs: {web: {shell: id}}, queues: {\(queue)}}", file: "f")
        }
        #expect(error?.problems.first?.description.contains(says) == true)
    }
}
