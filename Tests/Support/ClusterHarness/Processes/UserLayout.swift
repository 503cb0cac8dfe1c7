import TestSupport

/// The users that run a host's guard, agent and jobs.
enum UserLayout: Equatable {
    /// The layout of the Debian package: the guard runs as root, the agent has its own user, and
    /// jobs run as a third user.
    case packaged
    /// One user runs the guard, the agent and the jobs.
    ///
    /// `nil` means the user that runs the tests.
    case single(TestAccount?)

    /// The packaged layout if the tests run as root, and otherwise a single user.
    ///
    /// Only root can switch users.
    static var standard: Self { Privileges.canChangeUser ? .packaged : .single(nil) }

    /// The layout in which one unprivileged user runs the guard, the agent and the jobs.
    static var unprivileged: Self { .single(Privileges.canChangeUser ? .nobody : nil) }

    var guardAccount: TestAccount? { self.account(packaged: nil) }
    var agentAccount: TestAccount? { self.account(packaged: .agent) }
    var jobAccount: TestAccount? { self.account(packaged: .jobs) }

    private func account(packaged: TestAccount?) -> TestAccount? {
        guard case .single(let account) = self else { return packaged }
        return account
    }
}
