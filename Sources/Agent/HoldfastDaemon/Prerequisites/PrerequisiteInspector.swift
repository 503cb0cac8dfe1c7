import CHoldfastLinux
import Glibc
import HoldfastGuardCore
import HoldfastLinux
import HoldfastSpec
import HoldfastSystem
import SystemPackage

/// Checks prerequisites on this host, including its policy and its cgroup controllers.
///
/// It reports only what is certain to fail a launch. The checks may block.
struct PrerequisiteInspector: Sendable {
    typealias Problem = PrerequisiteQuery.Problem

    let policy: HostJobLaunchPolicy
    /// The guard's PID and containment, if they are known.
    var guardProcessID: Int32?
    var containment: Containment?

    /// Returns the problem with each prerequisite, or `nil` for one that has none.
    func problems(with prerequisites: [Prerequisite]) -> [Problem?] {
        let view = JobFileSystemView(guardProcessID: self.guardProcessID)
        let rules = self.policy.programRules(home: "")
        return prerequisites.map { prerequisite in
            // The same problem on several hosts becomes one finding, which names the hosts.
            var problem =
                HostPrerequisiteCheck.problem(
                    with: prerequisite, location: "", isVisible: view.isVisible
                )
                .map { Problem(text: $0) } ?? self.agentProblem(with: prerequisite, rules, view)
            let text = problem?.text ?? ""
            problem?.text = String(
                decoding: text.utf8.prefix(PrerequisiteQuery.problemBytes - 3), as: UTF8.self)
            return problem
        }
    }

    private func agentProblem(
        with prerequisite: Prerequisite, _ rules: ExecRestrictions, _ view: JobFileSystemView
    ) -> Problem? {
        func forbidden(_ subject: String, by setting: String) -> Problem {
            Problem(text: "\(subject) is not allowed by '\(setting)'", isForbidden: true)
        }
        func isOutside(_ path: String) -> Bool {
            guard !rules.directories.isEmpty, view.isVisible(path),
                let resolved = CurrentProcess.realPath(path)
            else { return false }
            return !rules.directories.contains { directory in
                let root = CurrentProcess.realPath(directory) ?? directory
                return root == "/" || "\(resolved)/".hasPrefix("\(root)/")
            }
        }
        switch prerequisite {
        case .account(let user, let group): return self.accountProblem(user, group)
        case .variable(let entry):
            let name = entry.prefix { $0 != "=" }
            return rules.permits(entry: entry)
                ? nil : forbidden("variable \(name)", by: "allow.env")
        case .directory(let path):
            return path != "/" && isOutside(path)
                ? forbidden("directory '\(path)'", by: "allow.directories") : nil
        case .program(let name, let searchPath, let directory):
            let lookup = ProgramPathResolver(searchPath: searchPath, directory: directory)
            guard !rules.isEmpty, let path = lookup.find(name).map(lookup.absolute),
                let resolved = CurrentProcess.realPath(path)
            else { return nil }
            if rules.shells.contains(where: { CurrentProcess.realPath($0) == resolved }) {
                return forbidden("the shell '\(name)'", by: "allow.shell")
            }
            return isOutside(path) ? forbidden("command '\(name)'", by: "allow.directories") : nil
        case .controller(let name):
            return self.controllers?.contains(name) == false
                ? Problem(text: "the cgroup v2 controller '\(name)' is not available") : nil
        case .networkState(let name):
            return HostPrerequisiteCheck.stateParents.allSatisfy { view.isLocal("\($0)/\(name)") }
                ? Problem(text: "the 'state_directory' '\(name)' is on a local disk") : nil
        case .sharedFile(let path):
            guard let user = self.policy.defaultUser, view.isVisible(path),
                let account = try? UserAccount.resolve(user: user, group: nil),
                Self.denies(path, to: account)
            else { return nil }
            return Problem(text: "the default account may not read the env_file '\(path)'")
        case .user, .group, .scriptProgram, .file: return nil
        }
    }

    /// Returns whether the mode of a file, or of a directory above it, certainly keeps an account from reading it.
    private static func denies(_ path: String, to account: UserAccount) -> Bool {
        let names = path.split(separator: "/")
        return account.userID != 0
            && names.indices.contains { index in
                let part = "/" + names[...index].joined(separator: "/")
                var status = stat()
                guard stat(part, &status) == 0,
                    getxattr(part, "system.posix_acl_access", nil, 0) < 0
                else { return false }
                let isInGroup = (account.groups + [account.groupID]).contains(status.st_gid)
                let shift: mode_t = status.st_uid == account.userID ? 6 : isInGroup ? 3 : 0
                return status.st_mode >> shift & (index == names.count - 1 ? 4 : 1) == 0
            }
    }

    private func accountProblem(_ user: String?, _ group: String?) -> Problem? {
        do throws(LaunchPreparationError) {
            try self.policy.check(
                UserAccount.resolve(user: user ?? self.policy.defaultUser, group: group))
            return nil
        } catch {
            if error.cause == .accountNotAllowed {
                return Problem(text: error.detail, isForbidden: true)
            }
            // A user or group that the job names is a prerequisite of its own.
            guard user == nil, let name = self.policy.defaultUser else { return nil }
            return HostPrerequisiteCheck.problem(with: .user(name), location: "").map {
                Problem(text: "the default \($0)")
            }
        }
    }

    /// The controllers that the guard can give to its runs, or `nil` if they are unknown.
    private var controllers: [String]? {
        guard self.containment == .cgroup else { return self.containment == nil ? nil : [] }
        guard let id = self.guardProcessID, let path = CgroupPath.directory(processID: id),
            path.hasSuffix("/guard"),
            let bytes = try? FileDescriptor.withFile(
                path.dropLast("guard".count) + "cgroup.controllers", .readOnly, [],
                { try $0.read(upTo: 4096) })
        else { return nil }
        return bytes.split { $0 <= 0x20 }.map { String(decoding: $0, as: UTF8.self) }
    }
}
