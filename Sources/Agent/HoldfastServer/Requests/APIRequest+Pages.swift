package import HoldfastAPI
package import HoldfastSpec

/// Requests for the pages of the dashboard.
extension APIRequest {
    /// The query parameters, which are available until the response is sent.
    package var query: [String: String] { self.isActive ? self.connection.pageQuery ?? [:] : [:] }

    /// The visibility for a client of the unauthenticated `http` address, or `nil` for others.
    package var anonymousVisibility: HostConfiguration.AccessControl.Visibility? {
        self.connection.page?.visibility
    }

    /// Reserves one unit of a resource that only some uses of a page need, until the work on the request has ended.
    ///
    /// - Throws: ``APIFailure`` with status 503 if the user's quota is exhausted.
    package func hold(_ resource: APILimits.Resource) throws(APIFailure) {
        if self.isActive { try self.connection.hold(resource) }
    }

    /// Runs `work` in the time slice of the client's user, unless the request has ended by then.
    package func whenScheduled(_ work: @escaping () -> Void) {
        self.connection.schedule(self.id, work)
    }
}
