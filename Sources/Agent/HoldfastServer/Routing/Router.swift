package import HoldfastAPI
internal import HoldfastCore

/// Finds the endpoint and the handler of a request.
///
/// The paths form a tree of segments, so the cost of a lookup does not depend on the number of
/// endpoints. The router is confined to the server's event loop.
package final class Router {
    /// Serves a request.
    ///
    /// The handler replies exactly once, before or after it returns. If it throws an ``APIFailure``
    /// instead, the client receives that error.
    package typealias Handler<Body, Response> = (APIRequest<Body, Response>) throws -> Void

    /// An endpoint and the code that serves it.
    package final class Route {
        package let endpoint: AnyEndpoint
        package var handler: Handler<Any, Any>?
        /// Returns a more specific command than the endpoint's `inspectionCommand`.
        var inspectionCommand: ((Arguments) -> String)?

        init(_ endpoint: AnyEndpoint) { self.endpoint = endpoint }
    }

    private final class PathNode {
        /// The children for literal segments, which are few enough to search faster than to hash.
        var literals: [(segment: [UInt8], node: PathNode)] = []
        var parameter: PathNode?
        /// The routes whose path ends here, in the order of the endpoints.
        var routes: [Route] = []

        func child(for segment: ArraySlice<UInt8>) -> PathNode? {
            let index = self.literals.firstIndex {
                $0.segment.count == segment.count && $0.segment.elementsEqual(segment)
            }
            return index.map { self.literals[$0].node }
        }
    }

    private static let maxQueryParameterCount = 16

    /// The route of each endpoint, in the order of the endpoints.
    package let routes: [Route]
    /// The first bytes of a request for the health check, if there is one.
    let healthCheckPrefix: [UInt8]?
    private let root = PathNode()

    /// Creates a router for `endpoints`, which have no handlers yet.
    package init(_ endpoints: [AnyEndpoint]) {
        self.routes = endpoints.map(Route.init)
        self.healthCheckPrefix = endpoints.first(where: \.isHealthCheck)
            .map { Array("\($0.method.rawValue) \($0.path) ".utf8) }
        for route in self.routes {
            var node = self.root
            for segment in route.endpoint.segments {
                let literal = segment.map { Array($0.utf8) }
                let existing = literal.map { node.child(for: $0[...]) } ?? node.parameter
                let next = existing ?? PathNode()
                if literal == nil { node.parameter = next }
                if let literal, existing == nil { node.literals.append((literal, next)) }
                precondition(
                    node.literals.isEmpty || node.parameter == nil,
                    "\(route.endpoint.path) is ambiguous with another path")
                node = next
            }
            node.routes.append(route)
        }
    }

    /// Returns the route of an endpoint, which must be one of the router's endpoints.
    package func route(of endpoint: AnyEndpoint) -> Route {
        guard let route = self.routes.first(where: { $0.endpoint === endpoint }) else {
            preconditionFailure("\(endpoint.path) is missing from the list of endpoints")
        }
        return route
    }

    /// Registers the only handler of an endpoint.
    ///
    /// `inspectionCommand` returns the command that the error for a timeout recommends, if it
    /// depends on the request.
    package func handle<Body, Response>(
        _ endpoint: Endpoint<Body, Response>,
        checkWith inspectionCommand: ((Arguments) -> String)? = nil,
        _ handler: @escaping Handler<Body, Response>
    ) {
        let route = self.route(of: endpoint)
        precondition(route.handler == nil, "\(endpoint.path) already has a handler")
        route.handler = { try handler(APIRequest($0)) }
        route.inspectionCommand = inspectionCommand
    }

    /// Routes a request and parses its parameters.
    ///
    /// - Throws: ``APIFailure`` with status 404 for an unknown path, 405 for an unsupported method,
    ///   or 400 for an invalid parameter.
    package func match(method: String, target: String) throws(APIFailure) -> RoutedRequest {
        let target = Self.originForm(target)
        let bytes = Array(target.utf8)
        let end = bytes.firstIndex(of: UInt8(ascii: "?")) ?? bytes.count
        var query = end < bytes.count ? try Self.parseQuery(bytes[(end + 1)...]) : [:]
        guard bytes.first == UInt8(ascii: "/") else { throw Self.notFound(target) }
        var (node, values, slash) = (self.root, [String](), 0)
        values.reserveCapacity(2)
        while slash < end {
            let segment = bytes[slash + 1..<end].prefix { $0 != UInt8(ascii: "/") }
            if let next = node.parameter {
                values.append(String(decoding: segment, as: UTF8.self))
                node = next
            } else {
                guard let next = node.child(for: segment) else { throw Self.notFound(target) }
                node = next
            }
            slash = segment.endIndex
        }
        for route in node.routes where route.endpoint.method.rawValue == method {
            if let selector = route.endpoint.selector {
                guard let text = query[selector.name] else { continue }
                guard try selector.selects(text) else {
                    query[selector.name] = nil
                    continue
                }
            }
            return RoutedRequest(
                route: route,
                arguments: try Arguments(for: route.endpoint, path: values, query: query))
        }
        let allowed = node.routes.map(\.endpoint).filter { $0.selector == nil }
        guard !allowed.isEmpty else { throw Self.notFound(target) }
        throw Self.methodNotAllowed(allowed.map(\.method.rawValue), method, target)
    }

    /// Routes a browser's request for a page, whose handler interprets the query.
    ///
    /// The query has the encoding of an HTML form, in which `+` is a space.
    ///
    /// - Throws: ``APIFailure`` with status 404 for an unknown path, 405 for a method other than
    ///   GET and HEAD, or 400 for a malformed query.
    func matchPage(method: String, target: Substring) throws(APIFailure) -> RoutedRequest {
        guard method == "GET" || method == "HEAD" else {
            var failure = APIFailure.badRequest(
                "cannot serve this request", why: "the dashboard is read-only at this address",
                next: "use GET or HEAD, or run 'holdfast ui' to make changes", status: 405)
            failure.allow = "GET, HEAD"
            throw failure
        }
        let path = target.utf8.prefix { $0 != UInt8(ascii: "?") }
        guard let route = self.routes.first(where: { $0.endpoint.path.utf8.elementsEqual(path) })
        else {
            throw .badRequest(
                "cannot serve this request", why: "there is no such path",
                next: "use /, /metrics, /healthz or /readyz", status: 404)
        }
        let query = target.utf8.dropFirst(path.count + 1).map {
            $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0
        }
        return RoutedRequest(
            route: route, arguments: try Arguments(for: route.endpoint, path: [], query: [:]),
            pageQuery: try Self.parseQuery(query[...]))
    }

    private static func parseQuery(_ text: ArraySlice<UInt8>) throws(APIFailure) -> [String: String]
    {
        func string(_ bytes: ArraySlice<UInt8>) -> String { String(decoding: bytes, as: UTF8.self) }
        let fields = text.split(separator: UInt8(ascii: "&"))
        guard fields.count <= Self.maxQueryParameterCount else {
            throw .invalidQuery("there are more than \(Self.maxQueryParameterCount) parameters")
        }
        var query: [String: String] = [:]
        for field in fields {
            let rawName = field.prefix { $0 != UInt8(ascii: "=") }
            guard let name = PercentEncoding.decode(string(rawName)[...]),
                let value = PercentEncoding.decode(string(field.dropFirst(rawName.count + 1))[...])
            else {
                throw .invalidQuery("the percent-encoding of '\(string(field))' is malformed")
            }
            guard query.updateValue(value, forKey: name) == nil else {
                throw .invalidQuery("'\(name)' is given twice")
            }
        }
        return query
    }

    /// Returns the path and query of a request target, removing the scheme and host if present (RFC
    /// 9112, section 3.2.2).
    private static func originForm(_ target: String) -> String {
        guard target.utf8.first != UInt8(ascii: "/") else { return target }
        let scheme = target.prefix { $0 != "/" && $0 != "?" }.lowercased()
        guard scheme == "http:" || scheme == "https:",
            target.dropFirst(scheme.count).hasPrefix("//")
        else { return target }
        let rest = target.dropFirst(scheme.count + 2).drop { $0 != "/" && $0 != "?" }
        return rest.hasPrefix("/") ? String(rest) : "/" + rest
    }

    private static func methodNotAllowed(
        _ allowed: [String], _ method: String, _ target: String
    ) -> APIFailure {
        let words = allowed.dropLast().joined(separator: ", ")
        let text = (words.isEmpty ? "" : words + " or ") + (allowed.last ?? "")
        var failure = APIFailure.badRequest(
            "cannot \(method) \(Self.shortened(target))", why: "this path allows only \(text)",
            next: "use \(text)", status: 405)
        failure.allow = allowed.map { $0 == "GET" ? "GET, HEAD" : $0 }.joined(separator: ", ")
        return failure
    }

    private static func notFound(_ target: String) -> APIFailure {
        .badRequest(
            "cannot find \(Self.shortened(target))",
            why: "this version of the API has no such path",
            next: "see /v1/openapi.json for the available paths", status: 404)
    }

    private static func shortened(_ target: String) -> String {
        target.utf8.count <= 200 ? target : target.prefix(200) + "…"
    }
}
