import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastServer

@testable import HoldfastDaemon

extension APIServices {
    /// Starts a deployment of job definitions, as `PUT /v1/jobs` does after it has authorized them.
    @discardableResult
    func apply(
        _ jobs: [(Key, JobSpec)], auditor: Auditor = .disabled,
        _ completion: @escaping ReplyHandler<ApplyResult>
    ) -> Cancellation {
        let request = DeploymentRequest(
            .init(.apply), jobs.map { .init($0, DeploymentTarget($1)) },
            nonce: .random(in: 0...UInt64.max))
        return self.deployments.deploy(request, auditor: auditor, completion)
    }
}
