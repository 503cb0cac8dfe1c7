internal import NIOHTTP1

/// The response to a request that has not reached a job, or that the job has not answered.
///
/// A browser may show it to anybody, so it explains only errors in the web server's configuration.
struct HTTPRefusal {
    let status: HTTPResponseStatus
    let body: [UInt8]

    init(_ status: HTTPResponseStatus, details: [UInt8] = []) {
        self.status = status
        self.body = Array("\(status.code) \(status.reasonPhrase)\n".utf8) + details
    }

    init(_ refusal: ClientRefusal, hasTimedOut: Bool) {
        let status = HTTPResponseStatus(statusCode: refusal.webStatus)
        self.init(
            hasTimedOut && status == .badGateway ? .gatewayTimeout : status,
            details: status == .badRequest || status == .forbidden ? refusal.line : [])
    }

    var head: HTTPResponseHead {
        HTTPResponseHead(
            version: .http1_1, status: self.status,
            headers: [
                "Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff",
                "Content-Length": "\(self.body.count)", "Connection": "close",
            ])
    }

    /// Returns the whole response, for a connection that has no encoder.
    static func bytes(of refusal: ClientRefusal) -> [UInt8] {
        let response = Self(refusal, hasTimedOut: false)
        let fields = response.head.headers.map { "\($0): \($1)\r\n" }.joined()
        return Array(
            "HTTP/1.1 \(response.status.code) \(response.status.reasonPhrase)\r\n\(fields)\r\n".utf8
        ) + response.body
    }
}
