import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastServer

/// Prevents privilege escalation by rejecting an operator's jobs whose user or group has
/// administrator rights, or that use a setting that needs root (G16).
///
/// The host that launches a job performs the same check, but only against its own configuration,
/// which may not define any operators.
struct PrivilegeEscalationCheck: Sendable {
    let policy: HostJobLaunchPolicy
    /// The hint for the error message, which names the users that have administrator access.
    let permissionHint: String

    /// Creates the check for a request, or returns `nil` if its client is an administrator.
    init?<Body, Response>(for request: APIRequest<Body, Response>, _ policy: HostJobLaunchPolicy) {
        guard !request.access.mayAdminister(request.peer) else { return nil }
        self.policy = policy
        self.permissionHint = request.access.permissionHint(for: request.peer)
    }

    /// Checks the settings of each job, and each distinct pair of user and group once.
    ///
    /// The account lookups may block.
    ///
    /// - Throws: `APIFailure` with status 403 for the first rejected job.
    func check(_ jobs: [(Key, JobSpec)]) throws(APIFailure) {
        for (key, job) in jobs {
            guard let (why, remedy) = self.policy.operatorRefusal(of: job.plan) else { continue }
            throw APIFailure(
                status: 403, summary: "an operator cannot apply job '\(key)'", why: why,
                next: "\(remedy), or \(self.permissionHint)", exit: .notPermitted)
        }
        var checked: Set<[String?]> = [[nil, nil]]
        for (key, job) in jobs where checked.insert([job.user, job.group]).inserted {
            guard let why = self.policy.operatorRefusal(user: job.user, group: job.group) else {
                continue
            }
            throw APIFailure(
                status: 403, summary: "an operator cannot apply job '\(key)'", why: why,
                next: "choose another user or group for the job, or \(self.permissionHint)",
                exit: .notPermitted)
        }
    }
}
