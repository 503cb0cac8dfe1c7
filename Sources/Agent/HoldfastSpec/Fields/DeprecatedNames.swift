/// Former names of fields, roles and states, which are rejected with an error that gives the
/// current name.
package enum DeprecatedNames: Sendable {
    case schedule, restart, port, socket, queue, api, role, jobState, taskState

    private var replacements: [String: String] {
        switch self {
        case .schedule: ["zone": "'timezone'", "keep": "'history_limit'", "late": "'late_after'"]
        case .restart: ["give_up": "'limit'"]
        case .port: ["at": "'listen'", "to": "'target'", "within": "'timeout'"]
        case .socket: ["within": "'timeout'"]
        case .queue: ["at_once": "'concurrency'", "keep": "'retention'"]
        case .api: ["authority": "'client_ca'"]
        case .role: ["look": "'viewer'", "operate": "'operator'", "administer": "'admin'"]
        case .jobState: ["waiting": "'scheduled', 'pending' or 'backoff'", "paused": "'frozen'"]
        case .taskState: ["waiting": "'pending'"]
        }
    }

    /// Returns the error message for `name`, or `nil` if it is not a former name.
    package func message(for name: String) -> String? {
        self.replacements[name].map { "'\(name)' was renamed to \($0)" }
    }
}
