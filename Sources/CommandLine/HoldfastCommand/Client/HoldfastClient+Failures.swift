internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

/// The command line's messages and exit statuses for the errors of the library.
extension HoldfastClient {
    /// Converts an error that a call has thrown.
    func failure(for error: any Error, checkWith command: String? = nil) -> APIFailure {
        switch error {
        case let error as HoldfastError:
            switch error.source {
            case .response(let failure): return failure
            case .transport(let failure, let isMutating, let inspectionCommand):
                return self.failure(failure, isMutating, checkWith: command ?? inspectionCommand)
            case .client: return .agentFailure(error.message, why: error.cause, next: error.hint)
            }
        case let failure as APIFailure: return failure
        case let error as any UserFacingError:
            return APIFailure(
                status: 400, summary: error.summary, why: error.why, next: error.next,
                exit: error.exitStatus)
        default:
            return .badRequest(
                "cannot encode the request", why: "\(error)", next: "check the arguments")
        }
    }

    private func failure(
        _ failure: TransportFailure, _ isMutating: Bool, checkWith command: String
    ) -> APIFailure {
        var why = failure.description
        switch failure {
        case .connectFailed where SSHTunnel.isInUse:
            return .agentFailure(
                "cannot reach the agent", why: "the SSH connection has ended",
                next: "run the command again")
        case .connectFailed(_, let isForbidden):
            return .agentFailure(
                "cannot reach the agent at \(self.address)", why: why,
                next: self.remote == nil
                    ? InstalledSystemdUnit.startHint
                    : "on that host, check 'api' in the host configuration and run 'holdfast "
                        + "status'",
                exit: isForbidden ? .notPermitted : .unavailable)
        case .malformed:
            return .agentFailure(
                "invalid response from the agent at \(SSHTunnel.address ?? self.address)", why: why,
                next: "check that the address belongs to holdfastd, and that holdfastd has the "
                    + "same version as holdfast")
        case .timedOut(let limit):
            let total = CommandDeadline.remaining == .zero ? CommandDeadline.limit : nil
            why =
                "timed out after \(total.map(DurationFormat.format) ?? "\(limit.components.seconds)s")"
            if isMutating { why += ", but the agent may still carry out the request" }
        case .connectionLost where self.remote != nil:
            if let refusal = ClientTLSSetup.handshakeFailure(why, at: self.address) {
                return refusal
            }
        case .connectionLost, .truncated, .responseTooLarge, .cancelled: break
        }
        if isMutating {
            return .outcomeUnknown(
                "the outcome of the request is unknown", why: why, checkWith: command)
        }
        return .agentFailure(
            "no response from the agent at \(SSHTunnel.address ?? self.address)", why: why,
            next: "check that holdfastd is running, then try again")
    }
}

extension APIFailure {
    /// Returns the error for an agent that is unreachable or does not respond properly.
    fileprivate static func agentFailure(
        _ summary: String, why: String, next: String, exit: ExitStatusCode = .unavailable
    ) -> APIFailure {
        APIFailure(status: 502, summary: summary, why: why, next: next, exit: exit)
    }
}

extension HoldfastClient {
    /// Returns the problems that `status` shows.
    func problems(checksJobs: Bool = false) throws -> [FindingDocument] {
        try self.send(EndpointRequest(.status).with(.checkJobs, checksJobs)).problems
    }

    /// Warns that the requested work will not start, if the cluster is on hold.
    func warnOfHold() {
        let status = try? self.send(EndpointRequest(.status).with(.hostOnly, true))
        guard let hold = status?.problems.first(where: { $0.kind == .onHold }) else { return }
        Output.error(TerminalSanitizer.sanitize("warning: \(hold.text); see 'holdfast status'"))
    }
}
