import NIOCore

extension NIODeadline {
    /// Returns the next time at which the monotonic clock is a multiple of `interval`.
    static func nextMultiple(of interval: TimeAmount) -> NIODeadline {
        let period = UInt64(interval.nanoseconds)
        return .uptimeNanoseconds((Self.now().uptimeNanoseconds / period + 1) * period)
    }
}

extension EventLoop {
    /// Runs `body` whenever the monotonic clock reaches a multiple of `interval`, for as long as the
    /// loop runs.
    ///
    /// Tasks whose intervals are multiples of each other then share one wake-up of an idle host.
    func scheduleHousekeeping(every interval: TimeAmount, _ body: @escaping @Sendable () -> Void) {
        self.scheduleTask(deadline: .nextMultiple(of: interval)) {
            body()
            self.scheduleHousekeeping(every: interval, body)
        }
    }
}
