import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer
import NIOCore

/// The `run` of the client libraries, which gives a process that is ready, or else an error.
extension JobService {
    /// How often a wait looks at a job whose record has not changed, because its host may be reachable again.
    private static let readinessInterval = Duration.milliseconds(250)

    /// Starts a job unless it has a process, and replies once this host accepts connections for that process.
    func runUntilReady(
        _ key: Key, _ job: JobSpec, wait: Duration?, auditor: Auditor,
        _ completion: @escaping ReplyHandler<KeyDocument>
    ) -> Cancellation {
        guard job.hasOwnProcess else {
            completion(
                .failure(
                    .invalidBody(
                        job.queue == nil ? "cluster_alerts" : "queue", "such a job has no process"))
            )
            return {}
        }
        let (loop, reply) = (self.node.loop, CancellableReply(completion))
        let deadline = loop.now + TimeAmount(wait ?? .zero)
        func fail(_ why: String, next: String = "see 'holdfast show \(shell: key)'") {
            let summary = "job '\(key)' is not ready"
            reply(
                .failure(
                    APIFailure(
                        status: 424, summary: summary, why: why, next: next, exit: .notRunning)))
        }
        func handle(_ result: Result<KeyDocument, APIFailure>) {
            guard case .success(var document) = result, !reply.isCancelled else {
                return reply(result)
            }
            if self.isReady(document) {
                guard document.port != nil, let ports = self.ports else { return reply(result) }
                return ports.awaitEndpoint(of: key) { endpoint, problem in
                    document.endpoint = endpoint
                    guard let problem else { return reply(.success(document)) }
                    fail(
                        problem,
                        next: "correct that, or delete the job and choose another port or socket")
                }
            }
            if document.desiredState == .absent, self.node.cache.keys[key] != nil {
                return fail("it was deleted", next: "run it again")
            }
            guard !Self.hasEnded(document), loop.now < deadline else {
                let state = document.phase == .running ? "unknown" : document.phase.rawValue
                return fail(
                    "its state is \(state)"
                        + ((document.reason ?? document.failure?.message).map { ": \($0)" } ?? ""))
            }
            self.waiters.wait(
                for: key, within: Self.readinessInterval,
                until: { self.isReady($0) || Self.hasEnded($0) },
                self.node.cache.keys[key]?.record, CancellableReply(handle))
        }
        self.node.request(.read(key)) { response in
            guard case .chosen(let record) = response, !reply.isCancelled else {
                return reply(.failure(self.context.readFailure("cannot run '\(key)'", response)))
            }
            // Another `run` would end the restart delay of a job that keeps failing.
            if let record, record.shouldRun, record.holder != nil || record.job?.spec == job {
                handle(
                    .success(self.context.documentBuilder.describe(key, record, basis: .consistent))
                )
            } else {
                self.run(key, job, wait: nil, auditor: auditor, handle)
            }
        }
        return reply.cancel
    }

    private func isReady(_ document: KeyDocument) -> Bool {
        guard document.phase == .running, document.pid != nil,
            let host = try? HostName(document.host ?? "")
        else { return false }
        return !self.node.cache.wasRecentlyDisconnected(host, at: NodeDriver.now())
    }

    private static func hasEnded(_ document: KeyDocument) -> Bool {
        [.stopped, .finished, .failed, .locked].contains(document.phase)
    }
}
