import Glibc
import HoldfastAPI
import HoldfastCore
import HoldfastNode
import HoldfastSpec
import HoldfastStorage

/// Tells the operator how to recover when the agent cannot use its data directory.
///
/// The steps depend on whether other hosts have the cluster's data. No step deletes data.
struct DataDirectoryAdvice: Sendable {
    /// A startup error that is printed as one line, followed by one line for each hint.
    struct Failure: UserFacingError {
        var summary: String
        var why: String
        /// The recovery steps and alternatives, in the order in which to try them.
        var hints: [String]
        var exitStatus: ExitStatusCode

        var next: String { self.hints.joined(separator: "; ") }
        var description: String {
            "\(self.summary): \(self.why)" + self.hints.map { "\nhint: \($0)" }.joined()
        }
    }

    /// The path of the host configuration file.
    let file: String
    let configuration: HostConfiguration

    private var directory: String { self.configuration.dataDirectory }

    /// Adds recovery hints to a store failure.
    ///
    /// This process must not have the data directory open.
    func explain(_ failure: FatalStoreError) -> Failure {
        let summary = StoreSummary(directory: self.directory)
        let members: [Member]
        switch Stored<Member.List>(summary?.members) {
        case .present(let list): members = list.members
        case .absent: members = []
        case .unreadable:
            return Self.failure(failure, hints: [FatalNodeError.unreadableConfiguration.next])
        }
        let host = summary?.host ?? self.configuration.name.text
        let others = Self.others(among: members, than: host)
        let hints: [String] =
            switch failure {
            case .copied where summary?.isUnused == true:
                [
                    "the directory does not belong to a cluster, so run "
                        + "'\(self.command("--reset-data"))'"
                ]
            case .copied: self.hintsForCopy(host, others)
            case .logMissing:
                ["put store.db-wal back if you have it"] + self.hintsForCopy(host, others)
            case .corrupt(let path, _) where path == self.directory + "/key" && others == []:
                [
                    "restore that file from a backup",
                    "otherwise, delete it, start the agent and run 'holdfast rekey'",
                ]
            case .corrupt, .notAStore: self.hintsForDamage(host, others)
            case .hostMismatch(_, let recorded, _): self.hintsForRename(from: recorded)
            case .systemCallFailed(let step, _, let errorNumber):
                self.hintsForSystemError(step, errorNumber) ?? [failure.next]
            default: [failure.next]
            }
        return Self.failure(failure, hints: hints)
    }

    /// Adds recovery hints to a fatal error of the node, based on the members that the node knows.
    func explain(_ failure: any UserFacingError, members: [Member]) -> Failure {
        let host = self.configuration.name.text
        switch failure as? FatalNodeError {
        case .clonedMachine?, .lostWrites?:
            let others = Self.others(among: members, than: host)
            return Self.failure(failure, hints: self.hintsForCopy(host, others))
        default: return Self.failure(failure, hints: [failure.next])
        }
    }

    /// Returns the other members that are not leaving, or `nil` if no cluster is known.
    static func others(among members: [Member], than host: String) -> [String]? {
        guard !members.isEmpty else { return nil }
        return members.filter { !$0.isLeaving && $0.host.text != host }.map(\.host.text)
    }

    /// Returns the hints for a data directory that is readable but may be an outdated copy.
    func hintsForCopy(_ host: String, _ others: [String]?) -> [String] {
        guard let others else { return self.hintsForDamage(host, nil) }
        guard !others.isEmpty else {
            return [
                "if the original will never run again and no host has joined since, run "
                    + "'\(self.command("--adopt-data"))'",
                "to use a cloned machine as a new host, \(self.resetStep)",
            ] + self.rejoinSteps(host, when: "if other hosts have joined since, ")
        }
        let adopt = self.command("--adopt-data --lost \(others.joined(separator: ","))")
        return ["use the original directory if it still exists"]
            + self.rejoinSteps(host, when: "otherwise, if another host has usable data, ")
            + ["only if no other host has usable data, run '\(adopt)'"]
    }

    /// Returns the hints for a data directory that cannot be read.
    func hintsForDamage(_ host: String, _ others: [String]?) -> [String] {
        guard others?.isEmpty ?? true else { return self.rejoinSteps(host) }
        let rejoin =
            others == nil ? self.rejoinSteps(host, when: "if the cluster has other hosts, ") : []
        return rejoin + [
            (others == nil ? "if it has no other hosts, " : "")
                + "restore the directory from a file backup and run "
                + "'\(self.command("--adopt-data"))'",
            "without a file backup, \(self.resetStep)",
            "then \(Self.startStep), and run 'holdfast init NAME --from BACKUP'",
        ]
    }

    /// Returns the steps for a cluster in which every reachable copy has lost writes.
    ///
    /// `others` are all other members, and `lostWrites` is the number that this host lacks.
    func adoptionSteps(without others: [String], lostWrites: UInt64) -> String {
        let lost = others.isEmpty ? "" : " --lost " + others.joined(separator: ",")
        return
            "continue with one remaining copy. This one lacks its last \(lostWrites) writes; compare "
            + "'holdfast status' on each host, and choose the one that lacks the fewest. Stop the "
            + "guard and the agent on every host. Only if you chose this one, run "
            + "'\(self.command("--adopt-data" + lost))' here, \(Self.startStep), and wait for the "
            + "quorum. On each other host, run holdfastd with --reset-data, start it, and join it "
            + "again. Restore a backup instead only if it is newer"
    }

    /// Returns the advice to get `adoptionSteps` from the host that knows its own paths.
    static func adoptionReferral(to host: String) -> String {
        "run 'holdfast status' on \(host), which explains how --adopt-data keeps the remaining data"
    }

    /// Returns the steps for a cluster in which no running host has a copy.
    static func restoreSteps(for cluster: String) -> String {
        "look for a data directory of a voter or of the replica, even a damaged one or a file backup: "
            + "holdfastd --adopt-data can continue with it (see DATA DIRECTORY in holdfastd(8)). If "
            + "there is none, run 'holdfast leave --destroy \(shell: cluster)' on each remaining host, "
            + "then 'holdfast init \(shell: cluster) --from BACKUP' on one of them"
    }

    /// Returns the hint for a sequence database that cannot be used.
    func hintForSequences(_ failure: FatalStoreError, hasOtherHosts: Bool) -> String {
        let restart = "restart the agent (with systemd: 'systemctl restart holdfast-agent')"
        switch failure {
        case .corrupt, .notAStore:
            let move = "move \(self.directory)/sequences.* to another directory, and \(restart)"
            return hasOtherHosts
                ? "while all other hosts are up, \(move). It copies the sequences from them. Numbers "
                    + "that this host issued while it was isolated can be issued again."
                : "switch your applications to new sequences, because free ones will "
                    + "start at 1 again. Then \(move)."
        default: return "check the disk, its free space and the kernel log, then \(restart)."
        }
    }

    private func hintsForRename(from recorded: String) -> [String] {
        let restore = "set 'name: \(recorded)' in \(self.file)"
        guard self.configuration.hasDefaultName else {
            return [
                "a member of a cluster cannot be renamed; \(restore)",
                "if this is the directory of another host, correct 'data'",
            ]
        }
        return [
            "the host name and the machine ID have both changed",
            "if this machine replaces \(recorded), \(restore)",
            "if it is a clone, \(self.resetStep)",
        ]
    }

    private func hintsForSystemError(_ step: FatalStoreError.Operation, _ errorNumber: Int32)
        -> [String]?
    {
        let user = (try? UserAccount.resolve(user: nil, group: nil).name) ?? "\(getuid())"
        switch errorNumber {
        case EROFS:
            return [
                "mount the file system read-write",
                "under systemd, also add 'ReadWritePaths=\(self.directory)' with "
                    + "'systemctl edit holdfast-agent'",
            ]
        case ENOENT where step == .createDirectory, EACCES where step == .createDirectory:
            return [
                "if this host has data, mount its disk and let user \(user) reach the directory",
                "for a new host, run 'install -d -m 700 -o \(shell: user) \(shell: self.directory)'",
            ]
        case ENOTDIR: return ["correct 'data' in \(self.file)"]
        case EACCES, EPERM:
            return [
                "run 'chown -R \(shell: user): \(shell: self.directory)', then \(Self.startStep)"
            ]
        default: return nil
        }
    }

    /// Returns the steps that set the data aside and add the host again.
    ///
    /// `condition` is prepended to the first step.
    func rejoinSteps(_ host: String, when condition: String = "") -> [String] {
        [
            condition + self.resetStep,
            "then \(Self.startStep), and run 'holdfast join --in-place-of \(shell: host)' with a new invitation",
            "if the other hosts have no quorum, run 'holdfast recover --lost \(shell: host)' there first, "
                + "and omit --in-place-of",
        ]
    }

    private static let startStep =
        "start the guard and the agent (with systemd: 'systemctl start holdfast')"

    private var resetStep: String {
        "stop the guard and the agent (with systemd: 'systemctl stop holdfast'), and "
            + "run '\(self.command("--reset-data"))'"
    }

    private func command(_ options: String) -> String {
        "holdfastd --config \(self.file) \(options)"
    }

    private static func failure(_ failure: any UserFacingError, hints: [String]) -> Failure {
        Failure(
            summary: failure.summary, why: failure.why, hints: hints, exitStatus: failure.exitStatus
        )
    }
}

extension DataDirectoryAdvice {
    /// Returns the sentences that name all data that was set aside, to be appended to another one.
    ///
    /// An interrupted command never said where it put the data, so its repetition names the earlier places too.
    static func noteOnOldData(in directory: String, newest: String?) -> String {
        let earlier = DecommissionMarker.archives(in: directory).filter { $0 != newest }
        let sentences = [
            newest.map {
                ". This host's old data is in \($0); delete it once you no longer need it"
            },
            earlier.isEmpty
                ? nil
                : ". Data that was set aside earlier is in \(earlier.joined(separator: ", "))",
        ]
        return sentences.compactMap(\.self).joined()
    }
}
