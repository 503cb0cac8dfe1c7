import HoldfastCore
import HoldfastGuardCore

/// Sample sessions, requests and reports for the tests of the guard's frames and state machine.
enum GuardSamples {
    static let session = GuardSession(
        epoch: 7, nonce: Nonce(high: 1, low: .max), owner: AcceptorID(high: 3, low: 4),
        fencingBudget: .seconds(4), wakeUpDelay: .milliseconds(200))

    static let name = RunID(key: "shop/billing", token: 41)

    static func launchSpec(
        _ name: RunID = name, epoch: Epoch = 7, onDeadline: LeaseDeadlinePolicy = .freeze,
        freezeLimit: Duration? = .seconds(60), userID: UInt32 = 1000
    ) -> LaunchSpec {
        LaunchSpec(
            name: name, epoch: epoch, executable: "/bin/sh", arguments: ["sh", "-c", "", "ü"],
            environment: ["A=1", "EMPTY="], directory: "/", userID: userID, groupID: 1000,
            supplementaryGroups: [4, 24, 27], stopSignal: 15, stopGrace: .seconds(10),
            onDeadline: onDeadline, freezeLimit: freezeLimit)
    }

    private static var specAwaitingSurvivors: LaunchSpec {
        var spec = Self.launchSpec()
        spec.waitsForOrphans = true
        spec.programRules = ExecRestrictions(directories: ["/opt/app"], shells: ["/bin/sh"])
        spec.stdinEntryIndex = 1
        return spec
    }

    private static func specWithAttributes(awaitsLeftOvers: Bool) -> LaunchSpec {
        var spec = Self.launchSpec()
        spec.attributes = [1: 0o27, 127: .min]
        spec.waitsForOrphans = awaitsLeftOvers
        return spec
    }

    static func clockReading(milliseconds: Int64) -> ClockReading {
        ClockReading(
            boot: milliseconds * 1_000_000, monotonic: milliseconds * 1_000_000,
            raw: milliseconds * 1_000_000)
    }

    static let requests: [GuardRequest] = [
        .adopt(session),
        .renew(
            epoch: 7, sequence: 9,
            GuardDeadlines(
                soft: clockReading(milliseconds: 3600), hard: clockReading(milliseconds: 4200))),
        .launch(launchSpec()),
        .launch(launchSpec(freezeLimit: nil)),
        .launch(specAwaitingSurvivors),
        .launch(specWithAttributes(awaitsLeftOvers: false)),
        .launch(specWithAttributes(awaitsLeftOvers: true)),
        .stop(name, immediately: false),
        .stop(name, immediately: true),
        .revoke(name),
        .acknowledge(name),
        .retire(epoch: .max), .setDependencies(name, [1, .max]),
        .rehearse(Rehearsal(number: 9, launches: [launchSpec(), launchSpec(freezeLimit: nil)])),
        .attachment(.attach(attachSpec())),
        .attachment(.attach(attachSpec(hold: .processOnly, onDeadline: .kill))),
        .attachment(.grant(nonce, epoch: 7, .max)),
        .attachment(.detach(nonce, kills: true)), .attachment(.evict(nonce)),
        .attachment(.abandonWork(nonce)),
        .attachment(.detach(nonce, kills: false)),
    ]

    static let nonce = Nonce(high: 0xAB, low: .max)

    static func attachSpec(
        _ nonce: Nonce = nonce, key: String = "shop/billing",
        hold: ProcessAttachmentMode = .treeImmediately,
        onDeadline: LeaseDeadlinePolicy = .freeze
    ) -> ProcessAttachmentSpec {
        ProcessAttachmentSpec(
            attachment: nonce, key: key, processID: 4711, startTicks: .max, mode: hold,
            stopSignal: 10,
            stopGrace: .seconds(3), onDeadline: onDeadline)
    }

    static func hello(runs: [LiveRun], session: GuardSession? = session) -> GuardHello {
        GuardHello(
            agentNumber: 3, incarnation: 0xFEED_FACE, containment: .cgroup, session: session,
            isFenced: true, isShuttingDown: false, retiredThrough: 6, runs: runs)
    }

    static let reports: [GuardReport] = [
        .hello(hello(runs: [])),
        .hello(hello(runs: [LiveRun(name: name, processID: 123)], session: nil)),
        {
            var hello = GuardSamples.hello(runs: [LiveRun(name: name, processID: 123)])
            (hello.containment, hello.cgroupFailure) = (.subreaper, "cause; remedy")
            return .hello(hello)
        }(),
        .adopted(epoch: 7),
        .renewed(epoch: 7, sequence: 9, isFenced: true),
        .launched(name, processID: 4711),
        .refused(name, .keyInUse),
        .launchFailed(name, step: .execute, errorNumber: 2),
        .exited(
            name, RunExit(status: .exited(code: 255), cause: .natural, duration: .milliseconds(1))),
        .exited(
            name,
            RunExit(
                status: .signaled(11, dumpedCore: true), cause: .outOfMemory, duration: .zero)),
        .revoked(name),
        .retired(epoch: 7),
        .fenced(epoch: 7),
        .stuck([name]),
        .shuttingDown,
        .attachment(
            .live(
                LiveProcessAttachment(
                    attachment: nonce, key: "k", token: nil, processID: 2, mode: .treeAfterGrant,
                    containment: .group))),
        .attachment(
            .live(
                LiveProcessAttachment(
                    attachment: nonce, key: "ü", token: 9, processID: .max, mode: .processOnly,
                    containment: .cgroup))),
        .attachment(.endOfList), .attachment(.warned(nonce, .requested)),
        .attachment(.attached(nonce, .cgroup)),
        .attachment(.inside(nonce, 3)), .stopping(name),
        .rehearsed(Rehearsal.Report(number: 9, refused: [3], output: [1, 2])),
        .attachment(.refused(nonce, .notPermitted)), .attachment(.granted(nonce, .group)),
        .attachment(.denied(nonce, .fenced)), .attachment(.detached(nonce, .unknown)),
    ]
}
