internal import HoldfastAPI

/// The source of a watch's changes, which outlives its connections to the agent.
private struct ResumingWatch: UpdateReader {
    /// The agent repeats the state every second, so one that is silent for this long hangs.
    private static let silenceTimeout = Duration.seconds(5)
    private static let retryDelay = Duration.milliseconds(100)

    let client: HoldfastClient
    let request: @Sendable () -> EndpointRequest<StreamedResponse<EntryEventDocument>>
    let reportsState: Bool
    /// The index of the last event.
    var index: String?
    var response: HTTPResponseBodyReader?
    var state: EntryChange.Kind?

    mutating func connect() async throws(HoldfastError) {
        let request = self.request().with(.sinceID, self.index).with(.withState, true)
        self.response = try await self.client.open(Request(request, timeout: self.client.timeout))
        self.response?.exchange.setTimeout(nil)
    }

    mutating func nextEvent() async throws(HoldfastError) -> EntryChange {
        while true {
            guard var response = self.response.take() else {
                try await self.connect()
                continue
            }
            do throws(HoldfastError) {
                // The time that the application takes between two reads is no silence.
                response.exchange.setTimeout(Self.silenceTimeout)
                guard let data = try await response.nextEvent() else {
                    throw response.error(.truncated)
                }
                response.exchange.setTimeout(nil)
                let change = try response.decode(data) { (event: EntryEventDocument) in
                    try EntryChange(event)
                }
                (self.response, self.index) = (response, change.index)
                return change
            } catch {
                response.exchange.close()
                throw error
            }
        }
    }

    mutating func read() async throws(HoldfastError) -> EntryChange? {
        while !Task.isCancelled {
            let change: EntryChange?
            do throws(HoldfastError) {
                change = try await self.nextEvent()
            } catch {
                guard [.unreachable, .unavailable, .timedOut].contains(error.code) else {
                    throw error
                }
                try? await Task.sleep(for: Self.retryDelay)
                change = try? EntryChange(EntryEventDocument(index: self.index ?? "", kind: .stale))
            }
            switch change?.kind {
            case nil, .unknown?: continue
            case .current?, .stale?:
                guard exchange(&self.state, with: change?.kind) != change?.kind, self.reportsState
                else { continue }
            case .skipped?: self.state = nil
            case .put?, .deleted?, .ended?, .present?: break
            }
            return change
        }
        return nil
    }

    var endError: HoldfastError? { nil }
    func close() { self.response?.exchange.close() }
}

extension HoldfastClient {
    func watch(
        since index: String?, withState: Bool,
        _ request: @escaping @Sendable () -> EndpointRequest<StreamedResponse<EntryEventDocument>>
    ) async throws(HoldfastError) -> Updates<EntryChange> {
        var watch = ResumingWatch(
            client: self, request: request, reportsState: withState, index: index)
        try await watch.connect()
        // The first state follows the current values, and has the index from which the changes count.
        while index == nil, !withState,
            ![.current, .stale].contains(try await watch.nextEvent().kind)
        {}
        return Updates(watch)
    }
}
