import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("The policy for leftover processes")
struct LeftoverPolicyTests {
    @Test(
        "Work that runs to its end waits by default, and every policy survives a round trip",
        arguments: [
            ("restart: never", OrphanProcessPolicy.wait), ("schedule: {cron: '@daily'}", .wait),
            ("restart: never\nstop: {command: [halt]}", .wait), ("queue: {concurrency: 2}", .wait),
            ("restart: never\nleftovers: stop", .stop), ("restart: on-failure", .stop),
            ("restart: always", .stop), ("restart: never\nready: {notify: true}", .stop),
            ("restart: never\nhealth: {command: [check]}", .stop),
            ("restart: never\npid_file: /run/a.pid", .stop), ("restart: never\nport: 80", .stop),
            ("restart: never\nsocket: /run/a.sock", .stop),
            ("restart: never\ncontainer: app", .stop),
        ])
    func defaults(fields: String, policy: OrphanProcessPolicy) throws {
        let spec = try parseJob("command: [work]\n" + fields)
        #expect(spec.effectiveOrphanPolicy == policy && !spec.isDaemon)
        for includesDefaults in [false, true] {
            #expect(try JobDocument(spec, includesDefaults: includesDefaults).spec() == spec)
        }
    }

    @Test("G21: Only a job that has not chosen to stop its leftovers can count as a daemon")
    func daemonRule() throws {
        #expect(try parseJob("command: [work]").mustStayInForeground)
        #expect(try parseJob("command: [work]\nleftovers: wait").isDaemon)
        for fields in ["restart: never", "restart: never\nleftovers: stop"] {
            #expect(try !parseJob("command: [work]\n" + fields).mustStayInForeground)
        }
    }

    @Test("A stored job keeps the earlier default until its definition changes")
    func storedJob() throws {
        let stored = JobSpec(command: ["work"], restart: RestartPolicy(condition: .never))
        #expect(stored.effectiveOrphanPolicy == .stop && stored.mustStayInForeground)
        func applied(_ fields: String, over old: JobSpec) throws -> JobSpec {
            var spec = try parseJob("restart: never\n" + fields)
            spec.keepDefaults(of: old)
            return spec
        }
        #expect(try applied("command: [work]", over: stored) == stored)
        #expect(try applied("command: [work]\nleftovers: stop", over: stored) == stored)
        #expect(try applied("command: [other]", over: stored).effectiveOrphanPolicy == .wait)
        let waiting = try applied("command: [work]\nleftovers: wait", over: stored)
        #expect(waiting.effectiveOrphanPolicy == .wait && stored.isRunEquivalent(to: waiting))
        let stopping = try parseJob("command: [work]\nrestart: never\nleftovers: stop")
        #expect(try applied("command: [work]", over: stopping).effectiveOrphanPolicy == .wait)
    }
}
