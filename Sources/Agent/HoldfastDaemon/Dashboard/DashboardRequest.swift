import HoldfastAPI
import HoldfastCore
import HoldfastDashboard
import HoldfastServer

/// A request for a page of the dashboard, with the rights of its client.
struct DashboardRequest {
    let api: APIRequest<Void, String>
    private(set) var page: DashboardPage
    let redaction: RedactionPolicy

    init(_ api: APIRequest<Void, String>, _ page: DashboardPage, _ redaction: RedactionPolicy) {
        self.api = api
        self.page = page
        self.redaction = redaction
    }

    /// Whether the names of users, and therefore the audit trail, are hidden from the client.
    var hidesUsers: Bool { self.api.anonymousVisibility == .state }

    /// The sentences that tell the client how to see what is hidden from it.
    var denial: String {
        self.api.anonymousVisibility == nil
            ? "Only operators can see commands, tasks and the output of other users' jobs."
            : "Hidden on this address. Run 'holdfast ui' to see it."
    }

    /// Returns the error for a client that may not see commands and output.
    func denied(_ summary: String) -> APIFailure {
        APIFailure(
            status: 403, summary: summary, why: "you may see only the state of jobs",
            next: self.denial, exit: .notPermitted)
    }

    /// Returns this request as one for another page.
    func showing(_ url: DashboardURL) -> Self {
        var request = self
        request.page.url = url
        return request
    }

    /// Returns the key in the parameter `name`.
    func key(_ name: String) throws(APIFailure) -> Key {
        do {
            return try Key(self.page.url[name] ?? "")
        } catch {
            throw .invalidQuery("'\(name)' is invalid: \(error.reason)")
        }
    }

    /// Returns the fencing token in the parameter `run`, or `nil` if no run is selected.
    func run() throws(APIFailure) -> Token? {
        guard let text = self.page.url["run"] else { return nil }
        guard let token = Token(text) else { throw .invalidQuery("'run' must be a whole number") }
        return token
    }

    /// Returns a query for the newest events that the client may see.
    func eventQuery(_ key: Key?, count: Int) -> EventQuery {
        var query = EventQuery(key: key, count: count)
        query.includesAudit = !self.hidesUsers
        // The records of values name their keys, which the `http` address never shows.
        query.includesData = self.redaction.seesSecrets && self.api.anonymousVisibility == nil
        return query
    }

    /// Removes the events of locks, which name users, if those are hidden from the client.
    func visible(_ events: [EventDocument]) -> [EventDocument] {
        events.filter { !self.hidesUsers || !["queued", "locked", "unlocked"].contains($0.kind) }
    }

    /// Renders and sends a page in the time slice of the client's user.
    func send(_ render: @escaping (DashboardPage) -> DashboardPage.Response) {
        self.api.whenScheduled {
            let response = render(self.page)
            self.api.respond(
                status: response.status, response.html, type: "text/html; charset=utf-8")
        }
    }

    func fail(_ failure: APIFailure) { self.send { $0.failure(failure) } }
}
