import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastServer

/// Rejects an operator's job or task that this host would refuse to launch, before it is stored.
///
/// This only gives the client an early error. The launching host enforces the role, because the
/// accounts of the hosts can differ (G24).
struct PrivilegeEscalationCheck: Sendable {
    private let policy: HostJobLaunchPolicy
    /// The end of the hint, which says how to get more rights.
    private let alternative: String
    private let client: String

    init<Body, Response>(for request: APIRequest<Body, Response>, _ policy: HostJobLaunchPolicy) {
        self.policy = policy
        self.client = request.access.mayWrite(request.peer) ? "an operator" : "a user with a grant"
        self.alternative =
            !request.access.mayWrite(request.peer)
            ? "ask an administrator to give the queue fewer rights"
            : request.role == .operator
                ? request.access.permissionHint(for: request.peer, needing: .administer)
                : "apply the definition from a file, if you trust the operator who wrote it"
    }

    /// Checks the jobs that have the operator's role.
    ///
    /// The account lookups may block. `action` completes "an operator cannot", before the key.
    ///
    /// - Throws: `APIFailure` with status 403 for the first rejected job.
    func check(_ jobs: [(Key, JobSpec)], action: String = "apply job") throws(APIFailure) {
        // The default user is that of the launching host, so only that host can check it.
        var checked: Set<[String?]> = [[nil, nil]]
        for (key, job) in jobs where job.role == .operator {
            let user = job.user ?? self.policy.defaultUser
            let account =
                checked.insert([job.user, job.group]).inserted
                ? (try? UserAccount.resolve(user: user, group: job.group))
                    ?? (try? UserAccount.resolve(user: user, group: nil)) : nil
            guard let refusal = try? self.policy.operatorRefusal(of: job, as: account) else {
                continue
            }
            throw APIFailure(
                status: 403, summary: "\(self.client) cannot \(action) '\(key)'", why: refusal.why,
                next: "\(refusal.remedy), or \(self.alternative)", exit: .notPermitted)
        }
    }
}

extension APIRequest {
    /// The role of the jobs and tasks that this request declares.
    var role: JobRole { self.access.mayAdminister(self.peer) ? .administrator : .operator }
}
