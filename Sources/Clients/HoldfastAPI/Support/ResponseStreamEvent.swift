/// A callback that receives the result of an API request.
///
/// It is called exactly once, on the event loop that made the request.
package typealias ReplyHandler<Document> = (Result<Document, APIFailure>) -> Void

/// An event in a streamed response.
///
/// `opened` is sent first and at most once, and `ended` is sent last and exactly once.
package enum ResponseStreamEvent<Element> {
    /// The request was accepted.
    ///
    /// The first element may arrive much later.
    case opened
    case element(Element)
    /// A pull-based source of elements that are already available.
    ///
    /// The subscriber calls the closure until it returns `nil`. No other event is sent in the
    /// meantime.
    case backlog(() -> Element?)
    /// The stream has ended, with an error if it failed.
    ///
    /// An error before `opened` and the first element becomes the HTTP response. A later error
    /// truncates the stream.
    case ended(APIFailure?)

    /// Returns this event with its elements transformed.
    package func map<Other>(
        _ transform: @escaping (Element) -> Other
    ) -> ResponseStreamEvent<Other> {
        switch self {
        case .opened: .opened
        case .element(let element): .element(transform(element))
        case .backlog(let next): .backlog { next().map(transform) }
        case .ended(let failure): .ended(failure)
        }
    }
}

package typealias Subscriber<Element> = (ResponseStreamEvent<Element>) -> Void

/// A callback that cancels a stream or wait after the client has disconnected.
///
/// It is called at most once, and has no effect if the request has already completed.
package typealias Cancellation = () -> Void
