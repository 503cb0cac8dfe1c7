internal import HoldfastAPI
package import HoldfastRecords

extension JobSpec {
    /// Returns the job with the value of every environment variable replaced by a placeholder.
    package func hidingEnvironment() -> JobSpec {
        var spec = self
        spec.environment = self.environment.map {
            EnvironmentVariable(name: $0.name, value: JobDocument.hiddenValue)
        }
        return spec
    }
}
