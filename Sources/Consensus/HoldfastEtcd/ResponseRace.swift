import Dispatch
import NIOCore
import Synchronization

/// Waits for the first response to a request that was sent to several members.
final class ResponseRace: Sendable {
    typealias Winner = (member: Int, response: EtcdConnection.Response)

    private struct State {
        var pendingCount = 0
        var winner: Winner?
        /// The first error response, which counts only once no other attempt can succeed.
        var refusal: Winner?
        var failure: (any Error)?
    }

    private let state = Mutex(State())
    private let progress = DispatchSemaphore(value: 0)

    /// The error of the first attempt that has failed.
    var failure: (any Error)? { self.state.withLock { $0.failure } }

    func add(_ response: EventLoopFuture<EtcdConnection.Response>, as member: Int) {
        self.state.withLock { $0.pendingCount += 1 }
        response.whenComplete { result in
            self.state.withLock { state in
                state.pendingCount -= 1
                switch result {
                case .success(let response) where response.status != 200:
                    state.refusal = state.refusal ?? (member, response)
                case .success(let response): state.winner = state.winner ?? (member, response)
                case .failure(let error): state.failure = state.failure ?? error
                }
            }
            self.progress.signal()
        }
    }

    /// Returns the first response, or `nil` once all attempts have failed or `deadline` has passed.
    func wait(until deadline: NIODeadline) -> Winner? {
        while true {
            let state = self.state.withLock { $0 }
            let remaining = Int((deadline - .now()).nanoseconds)
            guard state.pendingCount > 0 else { return state.winner ?? state.refusal }
            guard state.winner == nil, remaining > 0 else { return state.winner }
            _ = self.progress.wait(timeout: .now() + .nanoseconds(remaining))
        }
    }
}
