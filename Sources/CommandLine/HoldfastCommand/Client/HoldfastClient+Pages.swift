package import Holdfast
package import HoldfastAPI

/// Fetches long lists from the agent one page at a time.
extension HoldfastClient {
    /// The size of the first page, which is small so that output appears quickly.
    private static let firstPageSize = 100
    private static let pageSize = 1000

    /// Calls `body` with the items of each page of a list, in order.
    ///
    /// - Throws: `APIFailure` if a request fails, or the error that `body` throws.
    package func forEachPage<List: Page>(
        of request: EndpointRequest<List>, prefix: String = "", _ body: ([List.Item]) throws -> Void
    ) throws {
        let request = request.with(.prefix, prefix.isEmpty ? nil : prefix)
        var page = try self.wait {
            try await $0.fetchPage(request.with(.limit, Self.firstPageSize))
        }
        while let after = page.next {
            // The agent prepares the next page while this one is decoded and processed.
            let next = Task {
                let request = request.with(.limit, Self.pageSize).with(.after, text: after)
                return try await Request.$sharedDeadline.withValue(CommandDeadline.cutoff) {
                    try await self.fetchPage(request)
                }
            }
            try body(self.wait { [page] _ in try page.decode() }.items)
            page = try self.wait { _ in try await next.value }
        }
        try body(self.wait { [page] _ in try page.decode() }.items)
    }

    /// Calls `body` with each page of the jobs and locks that match `pattern` and `states`, in key
    /// order.
    ///
    /// The cluster alerts are not a job. They match only a pattern that starts with a period, or
    /// `nil`. A stored template that matches stands for its keys, unless `includesTemplateKeys` is set.
    func forEachPage(
        matching pattern: KeyPattern?, in states: Set<KeyDocument.State> = [],
        withJobs: Bool = false, includesTemplateKeys: Bool = false, stale: Bool = false,
        _ body: ([KeyDocument]) throws -> Void
    ) throws {
        func isSelected(_ key: KeyDocument) -> Bool {
            if !includesTemplateKeys, let template = key.template,
                pattern?.matches(template) != false
            {
                return false
            }
            guard let pattern else { return true }
            return pattern.matches(key.key) && !(key.isClusterAlerts && pattern.prefix.isEmpty)
        }
        try self.forEachPage(
            of: EndpointRequest(.listKeys).with(.keyStates, states)
                .with(.omitDefinitions, !withJobs).with(.stale, stale),
            prefix: pattern?.prefix ?? ""
        ) { keys in try body(keys.filter(isSelected)) }
    }
}
