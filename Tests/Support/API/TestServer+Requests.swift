internal import Glibc
package import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastJSONEncoder

/// A minimal blocking HTTP client, which shares no code with the client library.
extension TestServer {
    /// Sends a request and returns the status and the body of the response.
    ///
    /// - Parameters:
    ///   - request: The method and the target, such as `GET /v1/status`.
    ///   - body: The request body.
    ///   - path: The socket to connect to, if it is not `socket`.
    ///   - limit: The time after which the client disconnects.
    /// - Returns: The status code, and the body up to the end of the connection.
    /// - Throws: ``TestFailure`` if there is no response in time.
    package func send(
        _ request: String, body: [UInt8] = [], on path: String? = nil,
        within limit: Duration = .seconds(60)
    ) throws -> (status: Int, body: [UInt8]) {
        let descriptor = Glibc.socket(
            AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(descriptor) }
        let (end, microseconds) = (ContinuousClock.now + limit, Int(limit / .microseconds(1)))
        var timeout = timeval(tv_sec: microseconds / 1_000_000, tv_usec: microseconds % 1_000_000)
        setsockopt(
            descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) {
            $0.copyBytes(from: (path ?? self.socket).utf8)
        }
        let result = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        guard result == 0 else { throw TestFailure("connect \(errno)") }
        // An HTTP/1.0 response is never chunked.
        let bytes =
            Array("\(request) HTTP/1.0\r\ncontent-length: \(body.count)\r\n\r\n".utf8) + body
        _ = Glibc.send(descriptor, bytes, bytes.count, CInt(MSG_NOSIGNAL))
        var (response, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 65_536))
        // The fuzzer's timer interrupts system calls.
        while case let count = recv(descriptor, &buffer, buffer.count, 0),
            count > 0 || count < 0 && errno == EINTR
        {
            response += buffer.prefix(max(count, 0))
            guard ContinuousClock.now < end else { break }
        }
        guard
            let headEnd = response.indices.first(where: {
                response[$0...].starts(with: [13, 10, 13, 10])
            }),
            let status = Int(String(decoding: response.dropFirst(9).prefix(3), as: UTF8.self))
        else { throw TestFailure("no response to \(request)") }
        return (status, Array(response[(headEnd + 4)...]))
    }

    /// Sends a request and returns the error in the response, or `nil` if it succeeded.
    package func failure(
        of request: String, body: [UInt8] = [], on path: String? = nil
    ) throws -> APIFailure? {
        let (status, body) = try self.send(request, body: body, on: path)
        guard status >= 400, status != APIFailure.preconditionFailedStatus else { return nil }
        return APIFailure(status: status, document: try JSON.decode(ErrorDocument.self, from: body))
    }

    /// Calls an endpoint and returns its response.
    ///
    /// - Throws: The ``APIFailure`` in an error response.
    @discardableResult
    package func call<Response: Decodable>(_ request: EndpointRequest<Response>) throws -> Response
    {
        let (status, body) = try self.send(
            "\(request.endpoint.method.rawValue) \(request.target)", body: request.body ?? [])
        guard request.isSuccess(status: status) else {
            throw APIFailure(
                status: status, document: try JSON.decode(ErrorDocument.self, from: body))
        }
        return try JSON.decode(Response.self, from: body)
    }

    /// Calls an endpoint that has no body, with the given path parameters.
    @discardableResult
    package func call<Response: Decodable>(
        _ endpoint: Endpoint<Void, Response>, _ name: String? = nil
    ) throws -> Response {
        try self.call(name.map { EndpointRequest(endpoint, $0) } ?? EndpointRequest(endpoint))
    }

    /// Runs a job, given as JSON, and waits until it has started.
    @discardableResult
    package func run(
        _ key: String, _ job: String = #"{"command":["/bin/sleep","60"]}"#
    ) throws -> KeyDocument {
        try self.call(
            EndpointRequest(.runJob, key, bytes: Array(job.utf8)).with(.wait, .seconds(30)))
    }

    /// Runs a job and waits until it has started.
    @discardableResult
    package func run(_ key: String, _ job: JobDocument) throws -> KeyDocument {
        try self.run(key, String(decoding: try JSON.encode(job), as: UTF8.self))
    }

    /// Defines one job under each key, without waiting for it to start.
    ///
    /// By default, the jobs stay stopped.
    package func apply(
        _ keys: [String], _ job: String = #"{"command":["/bin/true"],"start":"on-demand"}"#
    ) throws {
        let job = try JSON.decode(JobDocument.self, from: job.utf8)
        let body = ApplyRequest(
            jobs: keys.map { .init(key: $0, job: job) }, options: .init(minHealthySeconds: 0))
        try self.call(EndpointRequest(.applyJobs, body: body))
    }
}
