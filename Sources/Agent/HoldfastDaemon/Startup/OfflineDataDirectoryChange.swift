import Glibc
import HoldfastAPI
import HoldfastAddresses
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import HoldfastSpec
import HoldfastStorage
import HoldfastSystem
import HoldfastTransport
import NIOCore
import NIOPosix
import SystemPackage

/// An offline change that an operator makes to the data directory while the agent is stopped.
package enum OfflineDataDirectoryChange: Sendable {
    /// Recovers the cluster from a copied data directory, without the hosts in `lost` (R9).
    ///
    /// `above` is the highest fencing token that was ever issued, if the operator specifies it
    /// (R7).
    case adopt(lost: [String], above: UInt64?)
    /// Moves the data into a subdirectory, so that the host starts without a cluster.
    case reset

    private static let adoptFailureSummary = "cannot adopt the data directory"
    /// The maximum number of attempts to lock the data directory, 50 ms apart.
    private static let maxLockAttempts = 60

    /// Runs the command with the host configuration at `path`.
    ///
    /// - Returns: A report for the operator.
    /// - Throws: A `UserFacingError` if the command cannot run. The directory is then unchanged.
    func run(configuration path: String) throws -> String {
        // Opening the store to read the host name would create files as root, so the name is read
        // later.
        let configuration = try AgentUser.readPaths(in: path)
        let advice = DataDirectoryAdvice(file: path, configuration: configuration)
        try AgentUser(of: configuration, copies: [])?.become()
        try Self.checkOwner(of: configuration.dataDirectory)
        var attempts = 0
        while true {
            do {
                switch self {
                case .adopt(let lost, let above):
                    return try Self.adopt(without: Set(lost), above: above, advice)
                case .reset: return try Self.reset(configuration.dataDirectory)
                }
            } catch let failure as FatalStoreError {
                // systemd keeps restarting the failing agent, which holds the lock briefly each
                // time.
                attempts += 1
                guard case .inUse = failure, attempts < Self.maxLockAttempts else {
                    throw advice.explain(failure)
                }
                usleep(50_000)
            }
        }
    }

    /// Checks that the agent can use the files that the command creates.
    private static func checkOwner(of directory: String) throws(DataDirectoryAdvice.Failure) {
        var status = stat()
        guard stat(directory, &status) == 0
        else {
            throw DataDirectoryAdvice.Failure(
                summary: "cannot use the data directory \(directory)",
                why: Errno.last.description,
                hints: ["check 'data' in the host configuration, and run this command as root"],
                exitStatus: .configuration)
        }
        guard geteuid() == status.st_uid else {
            throw DataDirectoryAdvice.Failure(
                summary: "cannot use the data directory \(directory)",
                why: "it belongs to another user", hints: ["run this command as root"],
                exitStatus: .notPermitted)
        }
    }

    private static func reset(_ directory: String) throws(FatalStoreError) -> String {
        let archive = try DecommissionMarker.archiveFiles(directory)
        return "This host is no longer in a cluster"
            + DataDirectoryAdvice.noteOnOldData(in: directory, newest: archive) + "."
    }

    private static func adopt(
        without lost: Set<String>, above: UInt64?, _ advice: DataDirectoryAdvice
    ) throws -> String {
        let configuration = advice.configuration
        let directory = configuration.dataDirectory
        let (store, host) = try Self.open(configuration)
        let durable = try store.load()
        let now = NodeDriver.now()
        var randomness = SystemRandomness.seed()
        var settings = Agent.settings(configuration, incarnation: randomness.next())
        settings.host = host
        var node = Node(settings: settings, durable: durable, randomness: randomness, now: now)
        guard let others = DataDirectoryAdvice.others(among: node.members, than: host.text) else {
            throw DataDirectoryAdvice.Failure(
                summary: Self.adoptFailureSummary,
                why: "the directory does not belong to a cluster",
                hints: advice.hintsForDamage(host.text, nil), exitStatus: .badData)
        }
        guard Set(others) == lost else {
            throw DataDirectoryAdvice.Failure(
                summary: Self.adoptFailureSummary,
                why: others.isEmpty
                    ? "--lost names hosts that are not in the cluster"
                    : "the cluster also has the hosts \(others.joined(separator: ", "))",
                hints: advice.hintsForCopy(host.text, others), exitStatus: .configuration)
        }
        if let (member, address) = try Self.firstRunningMember(
            of: node.members, localHost: host, directory)
        {
            let isOriginal = member == host
            throw DataDirectoryAdvice.Failure(
                summary: Self.adoptFailureSummary,
                why: "\(isOriginal ? "another copy of " : "")\(member) is running at \(address)",
                hints: isOriginal
                    ? ["keep that copy, or stop its guard and agent permanently"]
                        + advice.hintsForCopy(host.text, others)
                    : advice.hintsForDamage(host.text, others), exitStatus: .temporary)
        }
        let adoption: DirectoryAdoptionCommit?
        do {
            adoption = try node.adoptCopy(above: above)
        } catch {
            throw MembershipFormatter.failure(
                .wrongClock(error), Self.adoptFailureSummary, in: "", [])
        }
        guard let adoption else {
            throw DataDirectoryAdvice.Failure(
                summary: Self.adoptFailureSummary, why: "\(host) has no copy of the cluster's data",
                hints: ["run this command on a voter or on the replica"], exitStatus: .badData)
        }
        print("Never start another copy of \(directory): every job would run twice.")
        fflush(nil)
        try store.commit(adoption.writes, commitNumber: adoption.commitNumber)
        StoredHostName.recordMachine(in: directory)
        let heading = "Adopted \(directory) for host \(host)."
        guard let holds = adoption.holds else {
            let options =
                (others.isEmpty ? [] : ["--lost", others.joined(separator: ",")])
                + (above.map { ["--above", "\($0)"] } ?? [])
            return
                "\(heading)\nStart the agent, and run 'holdfast \(shell: ["recover"] + options)', which also "
                + "uses the data in the external store. Nothing runs until then."
        }
        let lines = [
            heading,
            "When the agent starts, every run and lock ends, and jobs start with higher tokens.",
        ]
        return (lines + RecoveryHoldNotice.lines(RecoveryHoldDocument.list(holds)))
            .joined(separator: "\n")
    }

    /// Opens an existing store under its recorded host name, unless the host configuration sets a
    /// name.
    private static func open(
        _ configuration: HostConfiguration
    ) throws(FatalStoreError) -> (AcceptorStore, HostName) {
        let directory = configuration.dataDirectory
        func open(as host: HostName) throws(FatalStoreError) -> (AcceptorStore, HostName) {
            let missing = FatalStoreError.corrupt(
                path: directory + "/store.db", detail: "the file is missing or empty")
            func noIdentity() throws(FatalStoreError) -> AcceptorID { throw missing }
            guard access(directory + "/store.db", F_OK) == 0 else { throw missing }
            let store = try AcceptorStore(
                directory: directory, host: host, adopting: true, freshIdentity: try noIdentity())
            return (store, host)
        }
        do {
            return try open(as: configuration.name)
        } catch {
            guard configuration.hasDefaultName, case .hostMismatch(_, let recorded, _) = error,
                let host = try? HostName(recorded)
            else { throw error }
            return try open(as: host)
        }
    }

    /// Finds a member that presents its key at one of its known addresses (R1, R9).
    ///
    /// If `host` itself responds, the original of this directory or another copy is running.
    private static func firstRunningMember(
        of members: [Member], localHost host: HostName, _ directory: String
    ) throws -> (HostName, PeerAddress)? {
        let members = members.filter { $0.host == host || !$0.isLeaving }
        let book = AddressBook(text: HintFile.addresses.read(in: directory) ?? "")
        let security = try PeerTLSContext(HostKeyStore(directory: directory).loadOrCreate())
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let addresses =
            members.flatMap { [try? PeerAddress($0.address), book.peers[$0.host]] }
            + [book.local?.address]
        // An agent rejects this malformed request, but only after it has presented its key.
        let responses = Set(addresses.compactMap(\.self)).map { address in
            (address, OneShotPeerRequest.send(to: address, with: security, on: loop) { _ in [0] })
        }
        for (address, response) in responses {
            guard let key = try? response.wait().key,
                let member = members.first(where: { key.authenticates($0.key ?? $0.acceptor) })
            else { continue }
            return (member.host, address)
        }
        return nil
    }
}
