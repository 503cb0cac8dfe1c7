import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastPaxos
import HoldfastRecords
import NIOCore

/// Submits `leave` and `remove` to `DepartureController`, and explains or executes their outcomes.
extension MembershipService {
    func depart(_ departure: Departure, _ completion: @escaping ReplyHandler<MembershipDocument>) {
        var (host, summary) = (self.hostInfo.host, "cannot leave")
        switch departure {
        case .leave: break
        case .destroy(let cluster): summary = "cannot destroy cluster \(cluster)"
        case .remove(let other): (host, summary) = (other, "cannot remove \(other)")
        }
        let wasUp =
            self.cache.hosts.contains(host) && self.cache.isReachable(host, at: NodeDriver.now())
        func refuse(why: String, next: String, _ exit: ExitStatusCode) {
            completion(
                .failure(
                    APIFailure(status: 409, summary: summary, why: why, next: next, exit: exit)))
        }
        let work = ControllerOperation.depart(
            departure, revocation: InvitationControllerClient.newRevocation(),
            isRemoved: self.wasReportedRemoved)
        self.node.controllers.submit(work) { result in
            guard case .departure(let outcome) = result else { return }
            switch outcome {
            case .notInCluster:
                self.node.onDataLoop { [restart = self.restart] in
                    restart.noteOnOldData(newest: nil)
                } completion: {
                    let text = "This host is not in a cluster, so nothing was changed"
                    completion(.success(self.document(text + ((try? $0.get()) ?? ""))))
                }
            case .removed:
                let term = DurationFormat.format(self.cache.health.status.lease.leaseDuration)
                let warning =
                    ", but is still up. Its jobs stop within \(term). Run 'holdfast leave' on \(host)"
                let text = "\(host) was removed from \(self.clusterName)\(wasUp ? warning : "")"
                completion(.success(self.document(text, counts: true).notingRevocation))
            case .left(let disposal): self.discardData(disposal, completion)
            case .failed(let step, let response, let isPartial):
                let failure = self.failure(
                    of: step, in: departure, response, summary, isPartial: isPartial)
                completion(.failure(failure))
            case .busy:
                refuse(
                    why: "another 'leave' or 'remove' is in progress on this host",
                    next: "repeat the command in a minute; nothing was changed", .temporary)
            case .notDestroyed:
                let others = self.cache.hosts.filter { $0 != host }.map(\.text)
                refuse(
                    why: departure == .destroy(self.clusterName)
                        ? "the cluster has other members: \(others.joined(separator: ", "))"
                        : "this host is in cluster \(self.clusterName)",
                    next: QuorumLossAdvice.hint(self.cache.health.status)
                        ?? "run 'holdfast leave' on the other members first", .configuration)
            case .hasLastCopy:
                let problem = self.node.diagnosis.problems.first { $0.kind == .noHosts }
                refuse(why: problem?.text ?? "", next: problem?.hint ?? "", .notPermitted)
            }
        }
    }

    private func failure(
        of step: Departure.Step, in departure: Departure, _ response: NodeResponse,
        _ summary: String, isPartial: Bool
    ) -> APIFailure {
        let (host, undrain) = (
            self.hostInfo.host, "'holdfast undrain \(shell: self.hostInfo.host)'"
        )
        var failure = self.failure(response, summary)
        let next: String
        switch (step, departure) {
        case (.releaseSession, _):
            return APIFailure(
                status: 504, code: .partlyDone, summary: summary,
                why: "the guard has not confirmed that all processes on \(host) have exited",
                next: "its jobs may have been stopped. Remove the cause that 'holdfast status' "
                    + "shows, or restart the machine, and repeat the command", exit: .temporary)
        case (.awaitHandover, _):
            return APIFailure(
                status: 504, code: .partlyDone, summary: "\(host) has not finished leaving",
                why: "no other host has replaced it as a voter yet",
                next: "keep it running, and repeat the command in a minute", exit: .temporary)
        case _ where !isPartial || failure.status != 503 && failure.status != 504: return failure
        case (.revokeInvitations, .remove(let other)):
            failure = self.failure(response, "removed \(other), but cannot revoke the invitations")
            next = "once there is a quorum, run 'holdfast invite --revoke'"
        case (_, .remove):
            next = "the invitations were revoked; run the command again once there is a quorum"
        case (.remove, _) where failure.status == 504:
            next =
                "the jobs on \(host) were stopped, and it may have been removed. Once there is a quorum, run "
                + "'holdfast leave' again. To stay, check that 'holdfast hosts' still lists it, and run \(undrain)"
        default:
            next =
                "the jobs on \(host) were stopped. Once there is a quorum, run 'holdfast leave' again, or \(undrain) to stay"
        }
        failure = failure.afterChange
        failure.document.hint = next
        return failure
    }

    /// Re-executes the agent with an empty data directory, and responds to the client.
    private func discardData(
        _ disposal: Departure.Disposal, _ completion: @escaping ReplyHandler<MembershipDocument>
    ) {
        let left = "\(self.hostInfo.host) has left \(self.clusterName)"
        let summary = disposal == .destroyCluster ? "Cluster \(self.clusterName) was deleted" : left
        if self.disposal == nil {
            let warning = self.node.loop.makePromise(of: String?.self)
            if disposal == .destroyCluster, let configuration = self.cache.configuration {
                self.context.eraseStore(of: configuration, warning.succeed)
            } else {
                let text = self.node.faultToleranceWarning(isLeaving: true)
                warning.succeed(disposal == .delete ? text : nil)
            }
            self.disposal = warning.futureResult.hop(to: self.node.dataLoop).flatMapThrowing {
                [restart = self.restart] warning in
                var document = MembershipDocument(
                    cluster: "", hosts: [], voters: [], desiredVoterCount: 0, summary: summary)
                document.summary += try restart.markToBeEmptied(keepsFiles: disposal != .delete)
                document.warning = warning
                restart.restart()
                return disposal == .delete ? document.notingRevocation : document
            }.hop(to: self.node.loop)
        }
        self.disposal?.assumeIsolated().whenComplete { result in
            if case .failure = result { self.disposal = nil }
            completion(
                result.mapError {
                    APIFailure(
                        status: 500, summary: "\(left), but cannot empty its data directory",
                        why: "\($0)",
                        next: "check the disk and its free space, then run the same command again",
                        exit: .inputOutput)
                })
        }
    }
}
