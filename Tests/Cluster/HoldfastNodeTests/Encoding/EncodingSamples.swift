import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions

/// Sample values of every message and record type, with each optional field both present and
/// absent.
enum EncodingSamples {
    static let host = Self.name("db1.example")
    static let key = Self.key("jobs/nightly – ü")
    static let nonce = Nonce(high: .max, low: 7)
    static let session = SessionID(host: host, epoch: 12)
    static let ballot = Ballot(counter: 77, incarnation: .max)
    static let register = RegisterID.key(key)
    static let accepted = Accepted(ballot: ballot, value: [1, 2, 3])
    static let time = WallTime(milliseconds: 1_700_000_000_123)

    static func name(_ text: String) -> HostName {
        do { return try HostName(text) } catch { preconditionFailure("\(text): \(error)") }
    }

    static func key(_ text: String) -> Key {
        do { return try Key(text) } catch { preconditionFailure("\(text): \(error)") }
    }

    static let plain = JobSpec(command: ["/bin/true"])

    static let full = JobSpec(
        command: ["/bin/sh", "-c", "echo \"ä\"\nexit 3"],
        environment: [EnvironmentVariable(name: "A", value: ""), .init(name: "B", value: "x=y")],
        directory: "/srv", user: "nobody", group: "65534",
        placement: Placement(
            require: [Label(name: "zone", value: "eu")], prefer: [Label(name: "ssd", value: "yes")]),
        start: .onDemand,
        restart: RestartPolicy(
            condition: .onFailure, delay: .milliseconds(50), maximumDelay: .seconds(9),
            limit: RestartPolicy.Limit(count: 10, within: .seconds(900))),
        stop: StopPolicy(signal: 2, grace: .seconds(3)), onQuorumLoss: .stop,
        freezeLimit: .seconds(60), logs: LogPolicy(fileBytes: 1, fileCount: 100),
        leftovers: .wait, number: Self.number)

    private static let number: HostSequenceNumberSetting = {
        do {
            return HostSequenceNumberSetting(
                of: try IDSequenceName("workers"),
                onRenumber: .run(["/bin/a", "b"].map(ByteEqualString.init)))
        } catch { preconditionFailure("\(error)") }
    }()

    static let terminations: [RunOutcome.Termination] = [
        .exited(code: 255), .signalled(11, dumpedCore: true), .signalled(9, dumpedCore: false),
        .launchFailed(step: 13, errorNumber: -2), .refused("no such user: ä"), .lost, .neverStarted,
    ]

    static var keyRecords: [KeyRecord] {
        var full = KeyRecord()
        full.token = 1 << 60
        full.holder = Holder(
            session: Self.session, nonce: Self.nonce, phase: .running(processID: 4321),
            generation: 3, since: Self.time)
        full.job = JobDefinition(
            spec: Self.full, generation: 4, isWanted: true, isTransient: true,
            visibleRunFloor: 1 << 59
        )
        full.restarts = 1_000_000
        full.delay = .seconds(86_400)
        full.recentExitTimes = (0..<100).map { WallTime(milliseconds: $0) }
        full.idleReason = .gaveUp
        full.lastRequest = Self.nonce
        var moving = full
        moving.destination = Self.host
        moving.definitionToken = 4
        moving.hostFailures = JobFailuresByHost([
            .init(
                host: Self.host, count: 3, isAvoided: true, wasTried: false, lastFailedAt: Self.time
            )
        ])
        return [KeyRecord(), full, moving, Self.locked] + ScheduleSamples.records
            + Self.terminations.map { how in
                var record = KeyRecord()
                record.holder = Holder(
                    session: Self.session, nonce: Self.nonce, phase: .starting, generation: 0,
                    since: Self.time)
                record.lastOutcome = RunOutcome(
                    token: 5, session: Self.session, termination: how, cause: .outOfMemory,
                    endedAt: Self.time,
                    duration: .milliseconds(1), details: .init(orphanCount: how == .lost ? 0 : 7))
                return record
            }
    }

    static let lockQueueEntry = LockQueueEntry(
        session: session, nonce: nonce, processID: 4321, since: time)

    private static var locked: KeyRecord {
        var record = KeyRecord()
        record.token = 9
        record.lock = LockState(
            permits: 1,
            holders: [LockHolder(queueEntry: Self.lockQueueEntry, token: 9, since: Self.time)])
        return record
    }

    /// A lock record with the maximum number of holders and waiters, all with the longest names.
    static var largestLock: KeyRecord {
        var record = KeyRecord()
        record.token = 1 << 61
        var queueEntry = Self.lockQueueEntry
        queueEntry.session.host = Self.name(String(repeating: "h", count: Limits.hostNameBytes))
        queueEntry.owner = LockOwner(
            userID: .max, name: String(repeating: "u", count: LockOwner.nameBytes),
            isPrivileged: false)
        let holder = LockHolder(queueEntry: queueEntry, token: 1 << 61, since: Self.time)
        record.lock = LockState(
            permits: UInt32(Limits.lockPermitCount),
            holders: Array(repeating: holder, count: Limits.lockPermitCount),
            waiters: Array(repeating: queueEntry, count: Limits.lockWaiterCount))
        return record
    }

    static let sessionRecords: [SessionRecord] = [
        SessionRecord(
            epoch: 3, nonce: nonce,
            phase: .open(
                SessionHostMetadata(
                    labels: [SessionLabel(name: "zone", value: "eu")], address: "127.0.0.1:7400",
                    leaseDuration: .seconds(6)))),
        SessionRecord(
            epoch: 3, nonce: nonce,
            phase: .open(
                SessionHostMetadata(
                    labels: [], address: "", leaseDuration: .seconds(6), release: "1.2"))
        ),
        SessionRecord(epoch: 3, nonce: nonce, phase: .closed(.expired)),
        SessionRecord(epoch: 3, nonce: nonce, phase: .closed(.byHolder)),
    ]

    static let configuration = ClusterConfiguration(
        cluster: ClusterID(high: 1, low: 2), name: "test", version: 1,
        voters: (0..<15).map {
            ClusterConfiguration.Voter(
                host: name("h\($0)"), acceptor: Identifier128(high: 1, low: UInt64($0)))
        }.sorted { $0.host < $1.host },
        leaseDuration: .seconds(6))

    private static var steps: [KeyRecordChange] {
        var staging = DeploymentStep.MarkParameters()
        staging.point = RollbackPoint(before: 3)
        staging.keepsBase = true
        var repetition = DeploymentStep.Promotion()
        repetition.repeatsFailure = true
        let actions: [DeploymentStep.Action] = [
            .stage(DeploymentTarget(plain, set: "h1:/jobs.yaml"), .init()), .revert(.delete),
            .promote(.init()),
            .takeTurn(7), .close(isCommitted: true), .stage(.delete, staging), .promote(repetition),
        ]
        return
            (actions.map { DeploymentStep(4, $0) } + [.judge(KeyRecord(), .failed, "is stopped")])
            .map { .deploy($0, at: time) }
    }

    static let changes: [KeyRecordChange] =
        steps + [
            .remove(request: nonce, revision: 3),
            .declare(full, request: nonce), .run(plain, request: nonce), .remove(request: nonce),
            .start(request: nonce, at: time), .stop(request: nonce),
            .restart(request: nonce, at: time),
            .claim(session: session, nonce: nonce, at: time),
            .claimWithoutDelay(session: session, nonce: nonce, at: time),
            .started(nonce: nonce, processID: 77, at: time), .reap(at: time),
            .started(nonce: nonce, processID: 77, at: time, isReady: false, text: "loading"),
            .requestMove(to: host, request: nonce, needsTurn: true),
            .move(JobMove(after: KeyRecord(), from: host, to: host, needsTurn: true), 7),
            .automatic(.startForDependent, request: nonce, at: time),
            .automatic(.forget(7), request: nonce, at: time),
            .automatic(.noteKey(release: 7, hasWorked: true), request: nonce, at: time),
            .stopTemplateKey(JobSpec(command: ["worker"]), request: nonce),
            .pauseQueue(SchedulePause(since: time, until: time, note: "why"), request: nonce),
            .pauseQueue(nil, request: nonce),
            .window(
                .pause(SchedulePause(since: time, until: nil, note: "why")), request: nonce,
                at: time),
            .window(.resume, request: nonce, at: time), .window(.stop, request: nonce, at: time),
            .window(.start, request: nonce, at: time),
            .joiningWindow(
                .declare(JobSpec(command: ["worker"]), request: nonce),
                WindowEntry(pause: SchedulePause(since: time, until: time, note: ""))),
            .lock(.acquire(lockQueueEntry, permits: 512, waits: true)),
            .lock(.acquire(lockQueueEntry, permits: 1, waits: false)),
            .lock(.release(nonce, of: session, at: time)),
            .lock(.advance(at: time)), .lock(.updateProcessID(nonce, processID: 4711)),
        ]
        + ScheduleSamples.changes.map { .schedule($0) }
        + terminations.map {
            .free(
                nonce: nonce,
                KeyRecordChange.ExitReport(
                    termination: $0, cause: .spontaneous, endedAt: time, duration: .seconds(3)))
        } + [
            .free(
                nonce: nonce,
                KeyRecordChange.ExitReport(
                    termination: .exited(code: 0), cause: .spontaneous, endedAt: time,
                    duration: .seconds(3),
                    details: .init(orphanCount: .max)))
        ]

    static let bindings = EntryLifetimeBindings(
        process: EntryBoundProcess(
            session: session,
            identity: ProcessIdentity(bootID: nonce, processID: 4321, startTicks: .max)),
        host: session, key: EntryBoundKeyHolding(key: key, token: 1 << 62),
        timeToLive: .seconds(3650 * 86_400))

    static var entryRecords: [EntryRecord] {
        var full = EntryRecord()
        full.token = 1 << 62
        full.version = 9
        full.value = [0, 255, 10]
        full.bindings = Self.bindings
        full.fence = .max
        full.modifiedAt = Self.time
        full.recentRequests = Array(repeating: Self.nonce, count: EntryRecord.recentRequestLimit)
        var large = full
        large.value = [UInt8](repeating: 7, count: Limits.entryBytes)
        return [EntryRecord(), full, large]
            + EntryDeletionCause.allCases.map { end in
                var record = EntryRecord()
                record.deletionCause = end
                return record
            }
    }

    static let entry = EntryID(key: key)

    static let entryChanges: [EntryRecordChange] = [
        .put(
            EntryPut(
                value: [1, 0], bindings: bindings, condition: .token(5), fence: .max, at: time),
            request: nonce),
        .put(EntryPut(value: [], condition: .any, at: time), request: nonce),
        .put(EntryPut(value: [], condition: .absent, at: time), request: nonce),
        .delete(EntryDeletion(fence: 3, at: time), request: nonce),
        .expire(token: 4, .until, at: time),
    ]

    static let heartbeat = VoterLeaseTracker.Heartbeat(
        epoch: 3, nonce: nonce, agentNumber: 2, sequence: 99, leaseDuration: .seconds(6))

    static let messages =
        registerMessages
        + changes.map { .forward(attempt: 16, key, $0, ForwardLimits(above: 17, through: 18)) }
        + entryChanges.map {
            .forwardEntry(attempt: 20, entry, $0, ForwardLimits(above: 21, through: 22))
        }
        + otherMessages + versionMessages

    private static let registerMessages: [PeerMessage] =
        [
            .prepare(attempt: 1, register, ballot), .promise(attempt: 2, accepted: nil),
            .promise(attempt: .max, accepted: accepted),
            .accept(attempt: 3, register, accepted, promiseNext: true),
            .accept(attempt: 3, register, accepted, promiseNext: false), .accepted(attempt: 4),
            .nack(attempt: 5, promised: nil), .nack(attempt: 5, promised: ballot),
            .read(attempt: 6, register), .readResponse(attempt: 7, accepted: nil),
            .readResponse(attempt: 7, accepted: accepted), .chosen(register, accepted),
            .chosenBallot(register, ballot), .acceptChosen(attempt: 8, register, accepted),
            .digest((0..<64).map { $0 &* 0x9E37_79B9_7F4A_7C15 }),
            .inventory(
                buckets: [0, 63], [RegisterBallot(register: register, ballot: ballot)],
                isResponse: true),
            .inventory(buckets: [], [], isResponse: false), .heartbeat(heartbeat),
            .heartbeatAcknowledged(agentNumber: 8, sequence: 9), .heartbeatRefused(epoch: 10),
            .probe(sequence: 11), .probeResponse(sequence: 12), .preClose(attempt: 13, session),
            .preCloseResponse(attempt: 14, true), .preCloseResponse(attempt: 14, false),
            .forwardResponse(attempt: 15, .chosen(accepted)),
            .forwardResponse(attempt: 15, .notProposed),
            .forwardResponse(attempt: 15, .overwritten(accepted)),
            .forwardResponse(attempt: 15, .queued), .forwardResponse(attempt: 15, .unknown),
            .forwardRead(attempt: 15, register, ForwardLimits(above: 3, through: 1003)),
            .forwardInquiry(attempt: 15, register),
            .relayAnnouncement(register, accepted.ballot, to: Self.host),
            .linkInquiry(Self.host), .linkReport(Self.host),
            .forwardResponse(attempt: 15, .refused(.held, nil)),
            .forwardResponse(attempt: 15, .refused(.running, accepted)),
            .relay([]), .relay([0, 255]), .watermarkRequest(attempt: 19),
            .watermarkResponse(attempt: .max), .storeInquiry(attempt: 20),
            .storeInquiryResponse(attempt: 21), .standbyPromiseRequest(attempt: 22),
            .standbyPromise(attempt: 23, seesLoss: true, isTakingOver: false),
            .clock(time, [], wantsResponse: true, clusterTime: time),
            .clock(
                time, [TimeZoneFingerprint(name: "Europe/Berlin", fingerprint: .max)],
                wantsResponse: false),
        ]

    private static let otherMessages: [PeerMessage] =
        [
            .forwardResponse(attempt: 15, .refusedEntry(.exists, accepted)),
            .forwardResponse(attempt: 15, .refusedEntry(.staleFence, nil)),
            .preExpire(attempt: 23, entry, 24), .preExpireResponse(attempt: 25, true),
            .listKeys(attempt: 26, after: nil), .listKeys(attempt: 27, after: key),
            .listKeysResponse(attempt: 28, [], isLast: true),
            .listKeysResponse(attempt: 29, [key], isLast: false),
            .listBallots(attempt: 30, after: nil), .listBallots(attempt: 31, after: register),
            .listBallotsResponse(attempt: 32, [], isLast: true),
            .listBallotsResponse(
                attempt: 33,
                BallotScanEntry.Status.allCases.map {
                    BallotScanEntry(register: register, ballot: accepted.ballot, status: $0)
                }, isLast: false),
            .breakLock(key, 30), .amnesic, .offer(key, accepted, waited: .seconds(1)),
            .offer(
                key, accepted, waited: .zero, share: ClaimShare(rank: 1, services: 2, instances: 3)),
            .syncRequest(
                attempt: 34, allRecords: true, after: LearnerCursor(bucket: 5, last: register)),
            .syncResponse(
                attempt: 35, [RegisterRow(register: register, accepted: accepted)], next: nil),
        ]

    private static let versionMessages: [PeerMessage] =
        [
            .promise(attempt: 2, accepted: accepted, isCopy: true),
            .readResponse(attempt: 7, accepted: accepted, isCopy: true),
            .configuration(configuration),
            .configuration(
                configuration.next(voters: [configuration.voters[0]], desiredVoterCount: 5)),
            .prefetch(attempt: 34),
            .prefetchStatus(attempt: 35, true), .prefetchStatus(attempt: 35, false),
            .transferRequest(attempt: 36, incarnation: .max, since: 0, after: nil),
            .transferRequest(attempt: 36, incarnation: 1, since: 37, after: register),
            .transferPage(
                attempt: 38, incarnation: 1, activeVersion: 2,
                StateTransferPage(newestWrite: 39, ceiling: 40)),
            .transferPage(
                attempt: 38, incarnation: 1, activeVersion: 2,
                StateTransferPage(
                    rows: [RegisterRow(register: register, accepted: accepted)], last: register,
                    newestWrite: 39, ceiling: 40)),
            .activated(version: 3, base: 41), .removed(since: time), .evict([]), .evict([register]),
            .snapshot(.create(attempt: 42)), .snapshot(.created(attempt: 42, number: 43)),
            .snapshot(.read(attempt: 44, number: 43, after: nil)),
            .snapshot(.read(attempt: 44, number: 43, after: register)),
            .snapshot(.drop(number: 43)), .snapshot(.gone(number: 43)),
            .heartbeatAcknowledged(agentNumber: 1, sequence: 2, replica: name("b")),
        ] + replicaMessages.map(PeerMessage.replica)

    private static var replicaMessages: [ReplicaMessage] {
        let completeness = ReplicaFreshnessMark(version: 2, floor: 3, time: time, isComplete: true)
        let rows = [RegisterRow(register: register, accepted: accepted)]
        let page = StateTransferPage(rows: rows, last: register, newestWrite: 39, ceiling: 40)
        var poll = ReplicaPoll(attempt: 45)
        poll.incarnation = 46
        poll.position = 47
        poll.cursor = register
        var update = ReplicaUpdate(
            attempt: 45, incarnation: 46, position: 48, mark: completeness, ceiling: 49)
        update.rows = rows
        update.collected = [register]
        update.scan = page
        var report = RecoverySurvivorReport(mark: completeness)
        report.isVoter = true
        report.isAmnesic = true
        return [
            .appoint, .dismiss, .poll(poll), .update(update),
            .survey(RecoverySurvivorReport(mark: nil), wantsResponse: true),
            .rowsRequest(attempt: 50, after: register), .rowsResponse(attempt: 50, report, page),
        ]
    }

    static let envelopes: [Envelope] = messages.enumerated().map { index, message in
        var envelope = Envelope(
            cluster: index % 2 == 0 ? nonce : nil, version: UInt64(index), acceptor: nonce,
            commitNumber: UInt64(index) << 40, receiverWatermark: 1 << 62,
            receiver: index % 2 == 0 ? nonce : nil, messages: [message])
        let watermark = StoreWatermark(
            cluster: nonce, commitNumber: 9, takeoverVersion: 3, takeoverCommit: 7,
            unconfirmedTakeover: .init(version: 1, commit: 5))
        if case .storeInquiryResponse = message {
            envelope.store = StoreReport(watermark: watermark, commitTime: .milliseconds(4))
            envelope.store?.isStandby = true
            envelope.store?.missingStandby = name("b")
            envelope.store?.outage = .seconds(3)
        }
        return envelope
    }
}
