import Glibc
import HoldfastCore
import HoldfastNode
import HoldfastSpec
import HoldfastStorage

/// Says how to recover from a data directory that cannot be used.
///
/// The right steps depend on whether other hosts have the cluster's data. No step deletes data.
struct StartupAdvice: Sendable {
    /// A failure whose advice was replaced.
    struct Failure: OperatorFacing {
        var what: String
        var why: String
        var next: String
        var exitStatus: ExitStatusCode
    }

    /// The path of the host's file.
    let file: String
    let configuration: HostConfiguration

    private var directory: String { self.configuration.dataDirectory }

    /// Adds advice to a failure of a directory that this process does not have open.
    func explain(_ failure: StoreFailure) -> Failure {
        let summary = StoreSummary(directory: self.directory)
        let members = summary?.members.flatMap { try? Member.list(bytes: $0) } ?? []
        let host = summary?.host ?? self.configuration.name.text
        let others = Self.others(among: members, than: host)
        let next =
            switch failure {
            case .copied where summary?.isUnused == true:
                "it belongs to no cluster; run '\(self.command("--reset-data"))'"
            case .copied: self.afterCopy(host, others)
            case .logMissing:
                "put store.db-wal back if you have it; otherwise, " + self.afterCopy(host, others)
            case .damaged(let path, _) where path == self.directory + "/key" && others == []:
                "restore that file from a backup; otherwise, delete it, start again and run "
                    + "'holdfast rekey'"
            case .damaged, .notAStore: self.afterDamage(host, others)
            case .otherHost(_, let recorded, _): self.afterRenaming(from: recorded)
            case .refused(let step, _, let errorNumber):
                self.afterRefusal(step, errorNumber) ?? failure.next
            default: failure.next
            }
        return Self.failure(failure, next: next)
    }

    /// Adds advice to a failure of the node, which knows these members.
    func explain(_ failure: any OperatorFacing, members: [Member]) -> Failure {
        let host = self.configuration.name.text
        switch failure as? NodeFailure {
        case .copiedMachine?, .lostWrites?:
            let others = Self.others(among: members, than: host)
            return Self.failure(failure, next: self.afterCopy(host, others))
        default: return Self.failure(failure, next: failure.next)
        }
    }

    /// The other hosts of the cluster; `nil` if no cluster is known.
    static func others(among members: [Member], than host: String) -> [String]? {
        guard !members.isEmpty else { return nil }
        return members.filter { !$0.isLeaving && $0.host.text != host }.map(\.host.text)
    }

    /// Advice for a directory that is readable, and may be out of date.
    func afterCopy(_ host: String, _ others: [String]?) -> String {
        guard let others else { return self.afterDamage(host, nil) }
        guard !others.isEmpty else {
            return "if the original will never run again and no host has joined since, run "
                + "'\(self.command("--adopt-data"))'; to use a cloned machine as a new host, "
                + self.reset
        }
        let lost = others.joined(separator: ",")
        return "use the original directory if it still exists; otherwise, \(self.rejoin(host)); "
            + "only if no other host has usable data, run "
            + "'\(self.command("--adopt-data --lost \(lost)"))'"
    }

    /// Advice for a directory that cannot be read.
    func afterDamage(_ host: String, _ others: [String]?) -> String {
        let restore =
            "restore the directory from a file backup and run '\(self.command("--adopt-data"))', or "
            + "\(self.reset), and run 'holdfast init NAME --from BACKUP'"
        guard let others else {
            return "if the cluster has other hosts, \(self.rejoin(host)); if not, \(restore)"
        }
        return others.isEmpty ? restore : self.rejoin(host)
    }

    private func afterRenaming(from recorded: String) -> String {
        let restore = "set 'name: \(recorded)' in \(self.file)"
        guard self.configuration.hasDefaultName else {
            return "a member of a cluster cannot be renamed; \(restore), or correct 'data' if "
                + "this is the directory of another host"
        }
        return "the host name and the machine ID have both changed; if this machine replaces "
            + "\(recorded), \(restore); if it is a clone, \(self.reset)"
    }

    private func afterRefusal(_ step: StoreFailure.Step, _ errorNumber: Int32) -> String? {
        let user = (try? Account.of(user: nil, group: nil).name) ?? "\(getuid())"
        switch errorNumber {
        case EROFS:
            return "mount the file system read-write; under systemd, also add "
                + "'ReadWritePaths=\(self.directory)' with 'systemctl edit holdfast-agent'"
        case ENOENT where step == .createDirectory, EACCES where step == .createDirectory:
            return
                "if this host has data, mount its disk and let user \(user) reach the directory; "
                + "for a new host, run 'install -d -m 700 -o \(user) \(self.directory)'"
        case ENOTDIR: return "correct 'data' in \(self.file)"
        case EACCES, EPERM: return "run 'chown -R \(user): \(self.directory)', then start again"
        default: return nil
        }
    }

    private func rejoin(_ host: String) -> String {
        "\(self.reset), and run 'holdfast join --replace \(host)' with a new invitation (if the "
            + "other hosts have no quorum, first run 'holdfast recover --lost \(host)' there, and "
            + "join without --replace)"
    }

    private var reset: String {
        "stop the guard and the agent, run '\(self.command("--reset-data"))', start both again"
    }

    private func command(_ options: String) -> String {
        "holdfastd --config \(self.file) \(options)"
    }

    private static func failure(_ failure: any OperatorFacing, next: String) -> Failure {
        Failure(what: failure.what, why: failure.why, next: next, exitStatus: failure.exitStatus)
    }
}
