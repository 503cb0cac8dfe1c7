import HoldfastAPI
import HoldfastAPISupport
import HoldfastServer
import Testing

/// Routes a request such as `GET /v1/status`, checks its endpoint, and returns its arguments.
@discardableResult
func route(
    _ request: String, to endpoint: AnyEndpoint, sourceLocation: SourceLocation = #_sourceLocation
) throws -> Arguments {
    let words = request.split(separator: " ").map(String.init)
    let arguments = try Router(AnyEndpoint.all).match(method: words[0], target: words[1]).arguments
    try #require(arguments.endpoint === endpoint, "\(request)", sourceLocation: sourceLocation)
    return arguments
}

/// Checks that a server rejects each request with its status, a cause and a hint.
func expectRejections(
    _ cases: [(method: String, target: String, status: Int)],
    sourceLocation: SourceLocation = #_sourceLocation
) throws {
    let server = try TestServer()
    defer { server.stop() }
    for (method, target, status) in cases {
        let failure = try server.failure(of: "\(method) \(target)")
        #expect(failure?.status == status, "\(method) \(target)", sourceLocation: sourceLocation)
        #expect(
            failure?.why.isEmpty == false && failure?.next.isEmpty == false,
            sourceLocation: sourceLocation)
    }
}
