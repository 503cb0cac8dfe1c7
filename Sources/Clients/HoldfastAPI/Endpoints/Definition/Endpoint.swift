/// The definition of one API operation.
///
/// The server routes, authorizes, limits and parses requests from it. The client builds requests
/// from it, and the OpenAPI document describes it. `Body` is `Void` if the request has no body.
package final class Endpoint<Body, Response>: AnyEndpoint, @unchecked Sendable {
    /// Defines an operation.
    ///
    /// The properties of ``AnyEndpoint`` describe the arguments.
    package init(
        _ method: Method, _ path: String, selectedBy selector: AnyParameter? = nil,
        permission: Permission, grant: GrantedAccess? = nil, summary: String,
        parameters: [AnyParameter] = [],
        body: RequestBody<Body> = RequestBody<Void>.empty, response: ResponseBody<Response>,
        extraTime: Duration = .zero, clientTimeout: Duration = .zero,
        quotas: [APILimits.Resource] = [], isHealthCheck: Bool = false,
        checkWith inspectionCommand: String = "holdfast ps"
    ) {
        super.init(
            method, path, selector: selector, permission: permission, grant: grant,
            summary: summary,
            parameters: parameters + (selector.map { [$0] } ?? []), body: body.content,
            maxBodyBytes: body.maxBytes, response: response.content, extraTime: extraTime,
            clientTimeout: clientTimeout, quotas: quotas, isHealthCheck: isHealthCheck,
            inspectionCommand: inspectionCommand)
    }
}

/// An ``Endpoint`` without its body and response types.
///
/// The endpoints are static members of this class, so that callers can write `.listHosts`. All
/// properties are immutable, and endpoints are compared by identity.
package class AnyEndpoint: @unchecked Sendable {
    package enum Method: String, Sendable {
        case get = "GET"
        case put = "PUT"
        case post = "POST"
        case delete = "DELETE"
    }

    /// Every operation of the API.
    package static let all: [AnyEndpoint] = [
        monitoring, jobs, schedules, locks, entries, sequences, queues, alerts, membership,
        recovery,
    ].flatMap(\.self)

    /// Whether the operation exists only for Holdfast's own commands, so that any release may change it.
    package var isInternal: Bool {
        let endpoints: [AnyEndpoint] = [
            .freezeJob, .thawJob, .attachToRun, .checkPrerequisites, .checkEngine, .auditSchedules,
        ]
        return endpoints.contains { $0 === self }
    }

    package let method: Method
    /// The path template, in which a segment in braces names a path parameter.
    package let path: String
    /// The query parameter that selects this endpoint over others with the same method and path.
    ///
    /// A flag selects it if it is on, and any other parameter if it is present. If a request has
    /// several selectors, the endpoint that comes first in ``all`` is used. The endpoint without a
    /// selector must come last.
    package let selector: AnyParameter?
    package let permission: Permission
    /// The grant that replaces ``permission``, for the name in the first path parameter.
    package let grant: GrantedAccess?
    /// A description of the operation for the OpenAPI document.
    package let summary: String
    /// The path parameters in the order of the path, followed by the query parameters.
    package let parameters: [AnyParameter]
    package let body: BodyFormat?
    /// The maximum size of the request body, or 0 if the request has none.
    package let maxBodyBytes: Int
    package let response: BodyFormat
    /// The time that the operation may take in addition to the usual timeout and the client's wait.
    package let extraTime: Duration
    /// The minimum time for which a client waits for the response, regardless of its own timeout.
    package let clientTimeout: Duration
    /// The quotas that a request occupies until it completes.
    ///
    /// A stream or a request that waits also occupies `longRequests`.
    package let quotas: [APILimits.Resource]
    /// Whether the server responds even if the user is over quota or has other requests waiting.
    package let isHealthCheck: Bool
    /// The command with which a user can check whether a change with an unknown outcome was made.
    package let inspectionCommand: String
    /// The segments of ``path``, with `nil` for each path parameter.
    package let segments: [Substring?]

    fileprivate init(
        _ method: Method, _ path: String, selector: AnyParameter?, permission: Permission,
        grant: GrantedAccess?, summary: String, parameters: [AnyParameter], body: BodyFormat?,
        maxBodyBytes: Int,
        response: BodyFormat, extraTime: Duration, clientTimeout: Duration,
        quotas: [APILimits.Resource], isHealthCheck: Bool, inspectionCommand: String
    ) {
        self.method = method
        self.path = path
        self.selector = selector
        self.permission = permission
        self.grant = grant
        self.summary = summary
        self.parameters = parameters
        self.body = body
        self.maxBodyBytes = maxBodyBytes
        self.response = response
        self.extraTime = extraTime
        self.clientTimeout = clientTimeout
        self.quotas = quotas
        self.isHealthCheck = isHealthCheck
        self.inspectionCommand = inspectionCommand
        self.segments = path.split(separator: "/").map { $0.hasPrefix("{") ? nil : $0 }
    }

    /// Whether the operation can change state, so that a missing response leaves its outcome
    /// unknown.
    package var isMutating: Bool { self.method != .get }
}
