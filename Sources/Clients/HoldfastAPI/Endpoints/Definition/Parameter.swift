/// A path or query parameter, with the conversions between its value and its text.
///
/// `Value` is optional unless the parameter is required or has a default.
package final class Parameter<Value: Sendable>: AnyParameter, @unchecked Sendable {
    /// Parses the text of the parameter, which is `nil` if the request omits it.
    let parse: @Sendable (String?) throws(APIFailure) -> Value
    /// Returns the text of a value, or `nil` to omit the parameter.
    let format: @Sendable (Value) -> String?

    init(
        _ name: String, _ kind: Kind, _ summary: String, isRequired: Bool = false,
        parse: @escaping @Sendable (String?) throws(APIFailure) -> Value,
        format: @escaping @Sendable (Value) -> String?
    ) {
        self.parse = parse
        self.format = format
        super.init(name, kind, summary, isRequired: isRequired)
    }

    override func value(of text: String?) throws(APIFailure) -> any Sendable {
        try self.parse(text)
    }

    /// Returns this parameter as a required one.
    ///
    /// `hint` tells a client that omits the parameter what to pass.
    func required<Wrapped>(hint: String = "correct the request") -> Parameter<Wrapped>
    where Value == Wrapped? {
        self.required(orThrow: .invalidQuery("'\(self.name)' is missing", next: hint))
    }

    func required<Wrapped>(orThrow failure: APIFailure) -> Parameter<Wrapped>
    where Value == Wrapped? {
        Parameter<Wrapped>(
            self.name, self.kind, self.summary, isRequired: true,
            parse: { text throws(APIFailure) in
                guard text != "", let value = try self.parse(text) else { throw failure }
                return value
            }, format: { self.format($0) })
    }
}

/// A ``Parameter`` without its value type.
///
/// The parameters are static members of this class, so that callers can write `.wait`. All
/// properties are immutable, and parameters are compared by identity.
package class AnyParameter: @unchecked Sendable {
    /// The syntax of a parameter.
    package enum Kind: Equatable, Sendable {
        /// A percent-encoded segment of the path.
        case path
        case text
        /// A Boolean parameter, which is enabled by `1`, `true` or the name alone.
        case flag
        case number(ClosedRange<Int>?)
        case seconds
        /// A number of seconds by which the client extends the duration of the request.
        case wait
        /// A comma-separated list of values from the given set.
        case list([String])
    }

    package let name: String
    package let kind: Kind
    /// A description of the parameter for the OpenAPI document.
    package let summary: String
    package let isRequired: Bool

    fileprivate init(_ name: String, _ kind: Kind, _ summary: String, isRequired: Bool) {
        self.name = name
        self.kind = kind
        self.summary = summary
        self.isRequired = isRequired
    }

    /// Parses the text of the parameter, which is `nil` if the request omits it.
    func value(of text: String?) throws(APIFailure) -> any Sendable { text }

    /// Returns whether the parameter selects an endpoint if it has this text.
    ///
    /// - Throws: ``APIFailure`` with status 400 if the text is invalid.
    package func selects(_ text: String) throws(APIFailure) -> Bool {
        guard self.kind == .flag else { return true }
        return try self.value(of: text) as? Bool == true
    }
}
