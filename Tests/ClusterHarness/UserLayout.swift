import TestSupport

/// The users that run a host's guard, agent and jobs.
enum UserLayout: Equatable {
    /// As in the package: the guard is root, the agent has its own user, and jobs have a third.
    case packaged
    /// One user runs everything. `nil` is the user that runs the tests.
    case single(Account?)

    /// The packaged layout if the tests run as root, which alone can switch users.
    static var standard: Self { Privileges.isRoot ? .packaged : .single(nil) }

    /// One user without privileges runs everything.
    static var unprivileged: Self { .single(Privileges.isRoot ? .nobody : nil) }

    var guardAccount: Account? { self.account(packaged: nil) }
    var agentAccount: Account? { self.account(packaged: .agent) }
    var jobAccount: Account? { self.account(packaged: .jobs) }

    private func account(packaged: Account?) -> Account? {
        guard case .single(let account) = self else { return packaged }
        return account
    }
}
