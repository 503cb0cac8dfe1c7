import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastJSON
import HoldfastTransport
import NIOCore

/// Sends API requests to the agents of other hosts, each once and on a stream of its own.
///
/// Confined to the API loop.
struct MemberClient {
    enum Failure: Error {
        /// The request was not sent, for this reason.
        case notSent(why: String)
        /// The request may have been performed, but its response is missing or incomplete.
        case unanswered
        case refused(APIFailure)
    }

    /// Passes a channel to the API of a host to its callback, or `nil` if there is none.
    typealias Connect = (HostName, @escaping ((any Channel)?) -> Void) -> Void

    /// How long a host may take to accept a stream, which can include a TLS handshake.
    private static let connectTimeout = TimeAmount.seconds(2)

    let loop: any EventLoop
    let connect: Connect

    /// Sends a request, and calls `completion` once, at the latest after `timeout`.
    func send<Response: Decodable>(
        _ request: EndpointRequest<Response>, to host: HostName, within timeout: Duration,
        _ completion: @escaping (Result<Response, Failure>) -> Void
    ) {
        var body: [UInt8] = []
        var timer: Scheduled<Void>?
        let exchange = self.start(request, on: host) { event in
            switch event {
            case .opened: break
            case .bytes(let bytes): body += bytes.readableBytesView
            case .ended(let failure):
                timer?.cancel()
                if let failure { return completion(.failure(failure)) }
                let response = try? JSON.decode(Response.self, from: body)
                completion(response.map { .success($0) } ?? .failure(.unanswered))
            }
        }
        timer = self.loop.assumeIsolated().scheduleTask(in: TimeAmount(timeout)) {
            exchange.end(exchange.isSent ? .unanswered : self.notSent(to: host))
        }
    }

    /// Sends a request, and passes on its response as it arrives, never before this method returns.
    func start<Response>(
        _ request: EndpointRequest<Response>, on host: HostName,
        _ receive: @escaping (MemberExchange.Event) -> Void
    ) -> MemberExchange {
        let exchange = MemberExchange(receive)
        let timer = self.loop.assumeIsolated().scheduleTask(in: Self.connectTimeout) {
            exchange.end(self.notSent(to: host))
        }
        self.connect(host) { channel in
            timer.cancel()
            guard let channel else { return exchange.end(self.notSent(to: host)) }
            exchange.send(request, on: channel)
        }
        return exchange
    }

    private func notSent(to host: HostName) -> Failure { .notSent(why: "\(host) is unreachable") }
}

extension MemberClient {
    init(_ node: APILoopNodeClient) {
        self.init(
            loop: node.loop, connect: { node.streams.open(.api(of: $0), $1) })
    }
}
