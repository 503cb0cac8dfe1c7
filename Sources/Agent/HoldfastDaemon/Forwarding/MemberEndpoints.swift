import HoldfastAPI
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastSpec

/// The API that a host serves to the other members, on the streams of the proxy.
///
/// The host of the client has decided its rights, so no handler looks at a user.
extension AnyEndpoint {
    static let forMembers: [AnyEndpoint] = [
        reloadJob, signalJob, freezeJob, thawJob, localLog, localUsage, localPrerequisites,
    ]

    static let localLog = Endpoint(
        .post, "/v1/host/logs/{key}", permission: .administer,
        summary: "Stream this host's output of a job, as encoded chunks.", parameters: [.key],
        body: .json(LocalLogQuery.self, maxBytes: 1024), response: .byteStream)

    static let localUsage = Endpoint(
        .get, "/v1/host/usage/{key}", permission: .administer,
        summary: "Measure the run of a job on this host.", parameters: [.key],
        response: .json(CurrentUsage.self))

    static let localPrerequisites = Endpoint(
        .post, "/v1/host/rehearsals", permission: .administer,
        summary: "Rehearse launches on this host.",
        body: .json(PrerequisiteQuery.self, maxBytes: 4 * 1024 * 1024),
        response: .json(PrerequisiteQuery.Answer.self))
}

extension EndpointRequest {
    /// Creates a request whose body has only strings and integers, so that encoding it cannot fail.
    init<Body: Encodable>(
        _ endpoint: Endpoint<Body, Response>, _ key: String? = nil, encoding body: Body
    ) {
        let bytes = (try? JSON.encode(body)) ?? []
        self = key.map { Self(endpoint, $0, bytes: bytes) } ?? Self(endpoint, bytes: bytes)
    }
}
