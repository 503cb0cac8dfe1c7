internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore

extension HoldfastClient {
    /// The longest wait, after which a caller looks at its deadlines and at the fields that end no wait.
    private static let longestWait = Duration.seconds(1)
    /// The interval at which a wait asks whether it is still wanted, without any request.
    private static let interruptInterval = Duration.milliseconds(50)

    /// Waits until a key's phase, run or move differs from `seen`, but at most for a second, and returns its state.
    ///
    /// - Parameters:
    ///   - seen: The state that the caller has.
    ///   - limit: A shorter time to wait.
    ///   - isInterrupted: Returns whether to end the wait early.
    /// - Returns: The state from a quorum, which may be the same as before.
    /// - Throws: `APIFailure` if the state cannot be read.
    func nextState(
        after seen: KeyDocument, within limit: Duration? = nil,
        unless isInterrupted: @escaping @Sendable () -> Bool = { false }
    ) throws(APIFailure) -> KeyDocument {
        let time = [Self.longestWait, limit, CommandDeadline.remaining].compactMap(\.self).min()
        let request = EndpointRequest(.getKey, seen.key).with(.seen, seen.progressMark)
            .with(.wait, max(time ?? .zero, Self.interruptInterval))
        return try self.run { client in
            let answer = await withTaskGroup(of: KeyDocument?.self) { group in
                group.addTask {
                    let earliestRetry = ContinuousClock.now + Self.interruptInterval
                    let answer = try? await client.call(request)
                    // The agent does not wait if the user's quota of waits is used up, or if its cache lags.
                    if answer?.progressMark ?? seen.progressMark == seen.progressMark {
                        try? await Task.sleep(until: earliestRetry)
                    }
                    return answer
                }
                group.addTask {
                    while (try? await Task.sleep(for: Self.interruptInterval)) != nil,
                        !isInterrupted()
                    {}
                    return nil
                }
                defer { group.cancelAll() }
                return await group.next() ?? nil
            }
            if let answer { return answer }
            return try await client.describe(seen.key)
        }
    }
}
