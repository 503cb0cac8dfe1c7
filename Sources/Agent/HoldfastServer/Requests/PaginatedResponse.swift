package import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastJSONEncoder

extension APIRequest where Response: Page {
    /// Sends the requested range of a list, which `fetch` provides one page at a time.
    ///
    /// The limit of each range that `fetch` receives is positive.
    package func paginate(
        _ fetch: @escaping (KeyPageBounds, @escaping ReplyHandler<Response>) -> Void
    ) {
        PaginatedResponse(self, fetch: fetch).sendNextPage()
    }
}

/// Streams a long JSON list page by page, at the pace at which the client reads it.
///
/// Only one page is in memory at a time, and the server handles other clients between pages. The
/// client receives a single JSON document. A response that fits in one page is sent with a
/// `Content-Length`.
private final class PaginatedResponse<Body, List: Page> {
    private static var maxPageSize: Int { 1024 }
    /// The target size of an encoded page.
    private static var targetPageBytes: Int { 256 * 1024 }

    private let request: APIRequest<Body, List>
    private let fetch: (KeyPageBounds, @escaping ReplyHandler<List>) -> Void
    private var range: KeyPageBounds
    /// The number of items that may still be sent before the client's limit is reached.
    private var remainingCount: Int
    private var pageSize = 64
    private var isEmpty = true
    private var isStreaming = false

    init(
        _ request: APIRequest<Body, List>,
        fetch: @escaping (KeyPageBounds, @escaping ReplyHandler<List>) -> Void
    ) {
        self.request = request
        self.fetch = fetch
        self.range = request.arguments.range
        self.remainingCount = self.range.limit
    }

    func sendNextPage() {
        self.range.limit = min(self.remainingCount, self.pageSize)
        self.fetch(self.range) { result in
            self.request.charged {
                do {
                    try self.send(result.get())
                } catch {
                    guard self.isStreaming else { return self.request.fail(.wrapping(error)) }
                    self.request.connection.endStream(self.request.id, isTruncated: true)
                }
            }
        }
    }

    private func send(_ page: List) throws {
        let items =
            try (page as? KeyList).map {
                Array(try $0.keys.map(PlainKeyDocument.encode).joined(separator: ",".utf8))
            }
            ?? Array(JSON.encode(page.items).dropFirst().dropLast())
        let next = try page.next.map(Key.init)
        self.remainingCount -= page.items.count
        let isLast = next == nil || self.remainingCount <= 0
        // The items go between the brackets of the only array in an empty list.
        let frame = try JSON.encode(List.empty)
        let opening = frame.prefix { $0 != UInt8(ascii: "]") }
        var bytes = self.isStreaming ? [] : Array(opening)
        if !page.items.isEmpty {
            if !self.isEmpty { bytes.append(UInt8(ascii: ",")) }
            self.isEmpty = false
            bytes += items
        }
        if isLast {
            bytes += frame.dropFirst(opening.count).dropLast()
            if let next { bytes += Array(#","next":"#.utf8) + (try JSON.encode(next.text)) }
            bytes.append(UInt8(ascii: "}"))
        }
        guard self.isStreaming || !isLast else {
            return self.request.respond(bytes, type: MediaType.json)
        }
        self.isStreaming = true
        self.adjustPageSize(afterBytes: items.count)
        self.range.after = next
        let (connection, requestID) = (self.request.connection, self.request.id)
        connection.sendPage(requestID, bytes, type: MediaType.json) {
            if isLast {
                connection.endStream(requestID, isTruncated: false)
            } else {
                self.sendNextPage()
            }
        }
    }

    private func adjustPageSize(afterBytes byteCount: Int) {
        if byteCount < Self.targetPageBytes / 2 {
            self.pageSize = min(2 * self.pageSize, Self.maxPageSize)
        } else if byteCount > 2 * Self.targetPageBytes {
            self.pageSize = max(1, self.pageSize / 2)
        }
    }
}
