import HoldfastAPI
import HoldfastCore
import HoldfastSpec
import Testing

@testable import HoldfastRecords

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

    @Test("A daemon that rc3 has stored stays one until its definition changes")
    func storedDaemon() throws {
        let stored = JobSpec(
            command: ["work"], restart: RestartPolicy(condition: .never), orphanPolicy: .wait)
        var shown = try JobDocument(stored).spec()
        shown.restoreEarlierDefaults()
        #expect(stored.isDaemon && stored.hasEarlierDefaults && shown == stored)
        for (fields, isDaemon) in [("\nleftovers: wait", true), ("", false)] {
            var spec = try parseJob("command: [work]\nrestart: never" + fields)
            spec.keepDefaults(of: stored)
            #expect(spec.isDaemon == isDaemon && stored.isRunEquivalent(to: spec))
        }
    }

    @Test(
        "The stored form of a one-time job differs from rc3's only in the restart limit",
        arguments: [("", OrphanProcessPolicy?.none), ("stop", nil), ("wait", .wait)])
    func storedForm(named: String, earlier: OrphanProcessPolicy?) throws {
        func bytes(_ spec: JobSpec) -> [UInt8] {
            var writer = ByteWriter()
            writer.write(spec)
            return writer.bytes
        }
        let spec = try parseJob(
            "command: [work]\nrestart: never" + (named.isEmpty ? "" : "\nleftovers: " + named))
        let old = JobSpec(command: ["work"], restart: spec.restart, orphanPolicy: earlier)
        #expect(bytes(spec) == bytes(old) && spec.restartLimit == nil)
        var reader = ByteReader(bytes(spec))
        let decoded = try reader.jobSpec()
        #expect(decoded == spec && bytes(decoded) == bytes(spec))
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
