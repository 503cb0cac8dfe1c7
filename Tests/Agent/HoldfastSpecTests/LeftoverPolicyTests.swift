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
        #expect(spec.leftovers == policy && !spec.isDaemon)
        for includesDefaults in [false, true] {
            #expect(try JobDocument(spec, includesDefaults: includesDefaults).spec() == spec)
        }
    }

    @Test("G21: Only a service can count as a daemon")
    func daemonRule() throws {
        #expect(try parseJob("command: [work]").mustStayInForeground)
        #expect(try parseJob("command: [work]\nleftovers: wait").isDaemon)
        for fields in ["restart: never", "restart: never\nleftovers: stop"] {
            let spec = try parseJob("command: [work]\n" + fields)
            #expect(!spec.mustStayInForeground && !spec.isDaemon)
        }
    }
}
