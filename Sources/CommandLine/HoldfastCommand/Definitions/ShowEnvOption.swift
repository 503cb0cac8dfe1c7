internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastRecords
internal import HoldfastSpec

/// The `--show-env` option of commands that print job definitions.
///
/// The values of `env` are hidden by default, because they often contain secrets.
struct ShowEnvOption: ParsableArguments {
    @Flag(help: .init("Print the values of 'env' instead of \(JobDocument.hiddenValue)."))
    var showEnv = false

    /// Returns `spec` with its environment values hidden, unless `--show-env` was given.
    func redacting(_ spec: JobSpec) -> JobSpec { self.showEnv ? spec : spec.hidingEnvironment() }
}
