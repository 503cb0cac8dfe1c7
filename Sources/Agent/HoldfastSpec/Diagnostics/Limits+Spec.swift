package import HoldfastCore

extension Limits {
    /// The maximum size of a jobs file or host configuration file, in bytes.
    package static let specFileBytes = 32 * 1024 * 1024
    /// The maximum number of bytes that expanding YAML aliases may add to one file.
    package static let yamlAliasBytes = 4 * 1024 * 1024
    /// The maximum nesting depth of YAML lists and mappings.
    package static let yamlDepth = 32
    /// The maximum number of YAML `%` directives in one file.
    ///
    /// libyaml takes quadratic time to check them.
    package static let yamlDirectiveCount = 16
    /// The maximum number of errors reported for one file.
    ///
    /// Further errors are only counted.
    package static let diagnosticCount = 200
    /// The maximum total size of the commands and environments in one jobs file, in bytes.
    ///
    /// It is measured after templates and defaults are applied.
    package static let jobsFileCommandBytes = 64 * 1024 * 1024
    /// The maximum size of the commands and environment of one job, in bytes.
    ///
    /// The rest of `commandBytes` is reserved for the variables that Holdfast adds at launch.
    package static let jobCommandBytes = Limits.commandBytes - 8 * 1024
    /// The maximum number of variables in a job's `env`.
    ///
    /// The rest of `environmentCount` is reserved for the variables that Holdfast adds at launch.
    package static let jobEnvironmentCount = 960
    /// The maximum number of arguments in `on_failure`, `on_recovery` or `renumbered`.
    ///
    /// It leaves room for the arguments that Holdfast adds.
    package static let hookArgumentCount = 100
    /// The maximum size of `on_failure` or `on_recovery` plus the job's environment, in bytes.
    ///
    /// The rest of `commandBytes` is reserved for the alert message.
    package static let alertCommandBytes = 40 * 1024
    /// The maximum length of a variable name in `env`, in bytes.
    package static let variableNameBytes = 255
    /// The maximum length of a job's `description`, in bytes.
    static let descriptionBytes = 1024
    /// The maximum length of a name in a field such as `state_directory`, in bytes.
    static let directoryNameBytes = 255
    package static let labelNameBytes = 63
    package static let labelValueBytes = 255
    /// The maximum number of job ports and sockets in a cluster, and therefore in one jobs file.
    package static let jobPortCount = 2000
    /// The maximum number of entries in the `users` list of a host configuration.
    package static let allowedUserCount = 1024
    /// The maximum length of a user or group name, in bytes.
    package static let accountBytes = 255
    /// The maximum length of a Unix socket path, in bytes.
    ///
    /// This is the size of `sun_path` in unix(7) without the NUL terminator.
    package static let socketPathBytes = 107
    /// The maximum duration that a jobs file can specify.
    package static let jobDuration = Duration.seconds(365 * 86_400)
}
