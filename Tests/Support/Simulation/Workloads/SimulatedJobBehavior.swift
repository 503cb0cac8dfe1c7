package import HoldfastRecords

/// How a job of the `supervision` profile behaves, which its environment carries to each host.
package struct SimulatedJobBehavior: Sendable {
    /// The way in which a job fails on each of its bad hosts.
    package enum Defect: String, CaseIterable, Sendable {
        case launchFails, exits, preStartFails, neverReady, hangs
    }

    private static let variable = "SIMULATED_BEHAVIOR"

    package var defect: Defect
    /// The indices of the hosts on which the job cannot run.
    package var badHosts: [Int]
    /// The exit code with which the job finishes its work, or `nil` for a service.
    package var exitCode: UInt8?

    package init(_ defect: Defect = .exits, on badHosts: [Int] = [], exitCode: UInt8? = nil) {
        (self.defect, self.badHosts, self.exitCode) = (defect, badHosts, exitCode)
    }

    /// Reads the behavior from `NAME=value` entries, or returns `nil` if they have none.
    init?(environment: [String]) {
        guard let entry = environment.first(where: { $0.hasPrefix(Self.variable + "=") }) else {
            return nil
        }
        let words = entry.dropFirst(Self.variable.count + 1).split(separator: " ")
        guard let defect = Defect(rawValue: String(words[0])) else { return nil }
        self.init(defect, on: words.dropFirst(2).compactMap { Int($0) }, exitCode: UInt8(words[1]))
    }

    init?(_ spec: JobSpec?) {
        self.init(environment: (spec?.environment ?? []).map { "\($0.name)=\($0.value)" })
    }

    package var environment: [EnvironmentVariable] {
        let words =
            [self.defect.rawValue, self.exitCode.map { "\($0)" } ?? "-"]
            + self.badHosts.map { "\($0)" }
        return [EnvironmentVariable(name: Self.variable, value: words.joined(separator: " "))]
    }

    func defect(on host: Int) -> Defect? { self.badHosts.contains(host) ? self.defect : nil }
}
