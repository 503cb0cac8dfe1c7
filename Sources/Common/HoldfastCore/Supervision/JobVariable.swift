/// The names of the environment variables that Holdfast sets for a run.
package enum JobVariable {
    /// The prefix under which a process gets the variables that were written for another (G25).
    ///
    /// No loader or interpreter obeys such a name.
    package static let inertPrefix = "HOLDFAST_ENV_"
    /// The value of `LANG` for a job that sets none.
    package static let defaultLocale = "C.UTF-8"

    /// The variables of jobs, ticks and tasks, which a job cannot override.
    package static let reserved = [
        "HOLDFAST_KEY", "HOLDFAST_TOKEN", "HOLDFAST_HOST", "HOLDFAST_TICK",
        "HOLDFAST_ATTEMPT", "HOLDFAST_NUMBER", "HOLDFAST_QUEUE", "HOLDFAST_TASK", "HOLDFAST_IPS",
        "HOLDFAST_LISTEN",
    ]

    /// Returns whether an entry, given as `NAME=value`, has a name that the agent sets.
    package static func isSetByAgent(_ entry: String) -> Bool {
        let bytes = entry.utf8
        let name = bytes.prefix { $0 != UInt8(ascii: "=") }
        return Self.reserved.contains { name.elementsEqual($0.utf8) }
            || ["HOLDFAST_ALERT", "HOLDFAST_OLD=", "HOLDFAST_NEW=", "PORT=", "PORT_"].contains {
                bytes.starts(with: $0.utf8)
            }
    }

    /// The message of an alert.
    package static let alertText = "HOLDFAST_ALERT_TEXT"
    /// The number that a job has had, for the command of `on_renumber`.
    package static let oldNumber = "HOLDFAST_OLD"
    /// The output that the runner must mask and add to that message.
    package static let alertOutput = "HOLDFAST_ALERT_OUTPUT"

    /// Returns whether a shell accepts the name of a variable.
    ///
    /// dash removes other variables, such as `a.b`, from the environment.
    package static func isShellName(_ name: String) -> Bool {
        func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }
        return name.utf8.first.map(isDigit) == false
            && name.utf8.allSatisfy {
                $0 == 0x5F || isDigit($0) || (0x61...0x7A).contains($0 | 0x20)
            }
    }
}
