import Glibc
import HoldfastAPI
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// The validation of lock requests.
extension LockService {
    private static let maxEarlierNonces = 64

    /// Validates a client's lock request and converts it for the node.
    ///
    /// `LockRequester.complete` adds the facts about its processes.
    static func validate(_ key: Key, _ input: AcquireLockRequest) throws(APIFailure) -> LockRequest
    {
        var summary: String { Self.summary(key, input) }
        guard (0...DurationFormat.maximum.inSeconds).contains(input.timeout ?? 0) else {
            throw .badRequest(
                summary, why: "'timeout' must be a number of seconds, from 0 to ten years",
                next: "correct it, or omit it to wait indefinitely")
        }
        guard !key.text.hasPrefix(Key.queueSlotPrefix) else {
            throw APIFailure(
                status: 409, summary: summary,
                why: "names that begin with '\(Key.queueSlotPrefix)' are reserved for queues",
                next: "choose another name", exit: .badData)
        }
        let permits = input.permits ?? 1
        guard (1...Limits.lockPermitCount).contains(permits) else {
            throw .badRequest(
                summary,
                why: "the number of permits must be from 1 to \(Limits.lockPermitCount), not "
                    + "\(permits)",
                next: "use a number in that range")
        }
        let signal = input.signal ?? 15
        guard LaunchSpec.validSignals.contains(signal) else {
            throw .badRequest(
                summary, why: "\(signal) is not a valid signal",
                next: "use a signal such as 15 (TERM)"
            )
        }
        guard input.contain == nil || input.contain == "cgroup" else {
            throw .badRequest(
                summary, why: "invalid value for 'contain'",
                next: "set 'contain' to 'cgroup', or omit it")
        }
        guard input.onLost != .freeze || !input.isHeldByConnection else {
            throw .badRequest(
                summary, why: "a lock with the scope 'connection' cannot be frozen",
                next: "set 'on_lost' to 'kill', 'signal' or 'notify', or use the scope 'process'")
        }
        let needsConnection =
            input.onLost == .notify || input.renewals == true || input.resignsOnDrain == true
        guard input.isHeldByConnection || !needsConnection else {
            throw .badRequest(
                summary,
                why:
                    "'on_lost: notify', 'renewals' and 'resigns_on_drain' need the scope 'connection'",
                next: "use that scope, or omit them")
        }
        guard input.onLost != .notify || input.contain == nil else {
            throw .badRequest(
                summary, why: "a holder with 'on_lost: notify' gets no cgroup",
                next: "omit 'contain'")
        }
        guard input.signal == nil || input.onLost == .signal else {
            throw .badRequest(
                summary, why: "'signal' is sent only if 'on_lost' is 'signal'",
                next: "set 'on_lost' to 'signal', or omit 'signal'")
        }
        guard input.earlier == nil || input.isHeldByConnection else {
            throw .badRequest(
                summary, why: "'earlier' applies only to the scope 'connection'",
                next: "omit 'earlier'; a repeated request finds the holder by its process")
        }
        let resumes = input.id.flatMap { Identifier128($0) }
        guard (input.id == nil) == (resumes == nil) else {
            throw .badRequest(summary, why: "'id' is not a valid lock id", next: "omit 'id'")
        }
        let nonce = input.nonce.flatMap { Identifier128($0) }
        let earlier = input.earlier ?? []
        guard (input.nonce == nil) == (nonce == nil), earlier.count <= Self.maxEarlierNonces else {
            throw .badRequest(
                summary,
                why: "'nonce' must be 32 hexadecimal digits, and 'earlier' can list at most "
                    + "\(Self.maxEarlierNonces) nonces",
                next: "generate a new nonce, or omit both fields")
        }
        var request = LockRequest(
            key: key, processID: 0, startTime: 0,
            hold: Self.hold(input), onDeadline: Self.action(input), stopSignal: signal,
            permits: UInt32(permits), waits: input.timeout != 0,
            requiresCgroup: input.contain != nil)
        request.resumes = resumes
        request.nonce = nonce
        request.fallbackNonce = SystemRandomness.identifier()
        request.earlierNonces = earlier.compactMap { Identifier128($0) }
        request.requiresConfirmation = input.scope == .process
        return request
    }

    /// Checks that the client may lock for the process that it names, and determines the owner.
    ///
    /// It reads `/proc` and the user database, so it must not run on the API loop.
    static func inspect(
        _ key: Key, _ input: AcquireLockRequest, _ peer: APIClientIdentity
    ) throws(APIFailure) -> LockRequester {
        let summary = Self.summary(key, input)
        let translated = input.pid.map { ProcStat.translate($0, from: peer.processID) }
        // A forwarder could end the connection, and with it the lock, while the holder works.
        guard
            input.renewals != true || peer.processID <= 0
                || translated ?? peer.processID == peer.processID
        else {
            throw APIFailure(
                status: 409, summary: summary,
                why: "the request came through another process, such as an SSH tunnel or a proxy",
                next: "run the program on a host of the cluster, and use the agent's own socket",
                exit: .badData)
        }
        guard peer.processID > 0, let holderID = translated ?? peer.processID else {
            throw APIFailure(
                status: 409, summary: summary, why: peer.unknownProcessReason,
                next: "lock for the client itself, or run it on the host", exit: .badData)
        }
        // Only this scope lets a process lock repeatedly. The pidfds are opened first, so that the
        // facts below are about these processes if they are still alive later.
        let pidfds =
            input.isHeldByConnection
            ? try? Set([holderID, peer.processID]).map { try ProcStat.openPidFD($0) } : nil
        let process = try Self.process(
            of: holderID, isNamed: input.scope == .process, summary, peer)
        return LockRequester(
            processID: holderID, startTicks: process.startTicks,
            owner: LockOwner(
                userID: process.userID, name: UserAccount.name(of: process.userID),
                isPrivileged: peer.isPrivileged),
            ancestors: ProcessAncestry.ancestors(of: peer.processID), pidfds: pidfds,
            clockOffset: input.isHeldByConnection
                ? Self.bootTimeOffset(of: "\(peer.processID)") - Self.ownBootTimeOffset
                : .zero)
    }

    private static let ownBootTimeOffset = LockService.bootTimeOffset(of: "self")

    /// Returns the offset of `CLOCK_BOOTTIME` in the time namespace of a process (time_namespaces(7)).
    private static func bootTimeOffset(of process: String) -> Duration {
        let words = ProcFile.text(of: "/proc/\(process)/timens_offsets")?.utf8
            .split { $0 <= UInt8(ascii: " ") }
        let numbers = words?.drop { !$0.elementsEqual("boottime".utf8) }.dropFirst().prefix(2)
            .compactMap { Int64(Substring($0)) }
        guard let numbers, numbers.count == 2 else { return .zero }
        return .seconds(numbers[0]) + .nanoseconds(numbers[1])
    }

    private static func summary(_ key: Key, _ input: AcquireLockRequest) -> String {
        "cannot lock '\(key)'" + (input.pid.map { " for process \($0)" } ?? "")
    }

    private static func hold(_ input: AcquireLockRequest) -> ProcessAttachmentMode {
        switch input.scope {
        case .command: .treeImmediately
        // If a cgroup is required, the guard must prove that it can create one before the request
        // is queued.
        case .process: input.contain == nil ? .treeAfterGrant : .treeImmediately
        case .connection, nil: input.onLost == .notify ? .uncontained : .processOnly
        }
    }

    private static func action(_ input: AcquireLockRequest) -> LeaseDeadlinePolicy {
        switch input.onLost ?? .kill {
        case .kill, .notify: .kill
        case .freeze: .freeze
        case .signal: .stop
        }
    }

    /// Returns the status of the process that will hold the lock.
    ///
    /// Throws if the client may not lock on its behalf.
    private static func process(
        of processID: Int32, isNamed: Bool, _ summary: String, _ peer: APIClientIdentity
    ) throws(APIFailure) -> ProcStat {
        guard let process = ProcStat.of(processID) else {
            throw APIFailure(
                status: 404, summary: summary, why: "the process does not exist on this host",
                next: "specify the PID of a running process, such as $$", exit: .badData)
        }
        // Only a process that the client specified by PID can be a kernel thread.
        guard !isNamed || !ProcStat.isKernelThread(processID) else {
            throw APIFailure(
                status: 409, summary: summary,
                why: "the process is a kernel thread, which never exits",
                next: "specify the PID of the process that should hold the lock, such as $$",
                exit: .badData)
        }
        guard processID > 1, peer.isRoot || peer.userID == process.userID else {
            let owner = UserAccount.name(of: process.userID) ?? "\(process.userID)"
            throw APIFailure(
                status: 403, summary: summary,
                why: processID > 1
                    ? "the process belongs to user \(owner)" : "PID 1 cannot hold a lock",
                next: "specify one of your own processes"
                    + (processID > 1 ? ", or run as root" : ""), exit: .notPermitted)
        }
        return process
    }
}

extension AcquireLockRequest {
    var isHeldByConnection: Bool { self.scope ?? .connection == .connection }
}

extension APIClientIdentity {
    /// Why a PID that this client has named cannot be translated.
    var unknownProcessReason: String {
        self.processID > 0
            ? "from a container, a client can name only itself, its children and its ancestors"
            : "the client's PID namespace is not visible to the agent"
    }
}
