/// The format of a request or response body.
package enum BodyFormat: Sendable {
    package typealias Document = any (Codable & Sendable).Type

    /// One JSON document.
    case json(Document)
    /// One JSON document, which has status 412 if the request's precondition did not hold.
    case conditionalJSON(Document)
    /// A stream of server-sent events, each of which contains one JSON document.
    case events(Document)
    /// A stream of JSON documents, one per line.
    case lines(Document)
    case text(isStream: Bool)
    case bytes(isStream: Bool)

    /// Whether the body is a stream, whose duration the client controls.
    package var isStream: Bool {
        switch self {
        case .json, .conditionalJSON: false
        case .events, .lines: true
        case .text(let isStream), .bytes(let isStream): isStream
        }
    }

    package var mediaType: String {
        switch self {
        case .json, .conditionalJSON: "application/json"
        case .events: "text/event-stream"
        case .lines: "application/jsonl"
        case .text: "text/plain"
        case .bytes: "application/octet-stream"
        }
    }
}

/// The type, format and size limit of a request body.
package struct RequestBody<Value> {
    let content: BodyFormat?
    let maxBytes: Int

    package static func json(_ type: Value.Type, maxBytes: Int) -> Self
    where Value: Codable & Sendable {
        Self(content: .json(type), maxBytes: maxBytes)
    }

    package static func bytes(maxBytes: Int) -> Self where Value == [UInt8] {
        Self(content: .bytes(isStream: false), maxBytes: maxBytes)
    }
}

extension RequestBody<Void> {
    package static var empty: Self { Self(content: nil, maxBytes: 0) }
}

/// The response type of an endpoint that streams elements.
package enum StreamedResponse<Element> {}

/// The type and format of a response body.
package struct ResponseBody<Value> {
    let content: BodyFormat

    package static func json(_ type: Value.Type) -> Self where Value: Codable & Sendable {
        Self(content: .json(type))
    }

    package static func conditionalJSON(_ type: Value.Type) -> Self
    where Value: Codable & Sendable {
        Self(content: .conditionalJSON(type))
    }

    /// A list that the client reads in pages, with the parameters `after` and `limit`.
    package static func pages(_ type: Value.Type) -> Self where Value: Page {
        Self(content: .json(type))
    }

    package static func events<Element: ResumableEvent>(_ type: Element.Type) -> Self
    where Value == StreamedResponse<Element> {
        Self(content: .events(type))
    }

    package static func lines<Element: Codable & Sendable>(_ type: Element.Type) -> Self
    where Value == StreamedResponse<Element> {
        Self(content: .lines(type))
    }
}

extension ResponseBody<String> {
    package static var text: Self { Self(content: .text(isStream: false)) }
}

extension ResponseBody<StreamedResponse<[UInt8]>> {
    package static var textStream: Self { Self(content: .text(isStream: true)) }
    package static var byteStream: Self { Self(content: .bytes(isStream: true)) }
}

/// One page of a list that is sorted by key.
package protocol Page: Codable, Sendable {
    associatedtype Item: Codable, Sendable

    /// A page without items, which has one empty array when it is encoded.
    static var empty: Self { get }
    var items: [Item] { get }
    /// The value to pass as `after` to get the next page, or `nil` on the last page.
    var next: String? { get }
}

/// A server-sent event, after which a client can resume the stream.
package protocol ResumableEvent: Codable, Sendable {
    associatedtype Index: CustomStringConvertible

    /// The position in the stream, which is sent as the event's `id`.
    var index: Index { get }
}
