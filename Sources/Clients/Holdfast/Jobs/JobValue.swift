public import HoldfastAPI
internal import HoldfastJSON

/// The value of a field of a job, written as a literal with the structure that it has in a jobs file.
///
///     let job: JobDocument = [
///         "command": ["/opt/shop/worker", "\(customer)"],
///         "port": JobValue(port),
///         "ready": ["http": "/health", "timeout": "10s"],
///     ]
///
/// Only the agent validates the fields, so every field of its release is available.
public struct JobValue: Sendable {
    fileprivate let json: JSON

    /// Creates a string, which is also the form of a duration or a size, such as `30s`.
    public init(_ text: String) { self.json = .string(text) }
    /// Creates an integer.
    public init(_ number: Int) { self.json = .number("\(number)") }
    /// Creates a number with a fraction.
    public init(_ number: Double) { self.json = .number("\(number)") }
    /// Creates a Boolean value.
    public init(_ flag: Bool) { self.json = .bool(flag) }
    /// Creates a list, as in `JobValue(arguments.map { JobValue($0) })`.
    public init(_ items: [JobValue]) { self.json = .array(items.map(\.json)) }
    /// Creates a mapping.
    public init(_ fields: [String: JobValue]) {
        self.json = .object(omittingNil: fields.mapValues { $0.json })
    }
}

extension JobValue: ExpressibleByStringInterpolation, ExpressibleByIntegerLiteral,
    ExpressibleByFloatLiteral,
    ExpressibleByBooleanLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral
{
    /// Creates a string.
    public init(stringLiteral text: String) { self.init(text) }
    /// Creates an integer.
    public init(integerLiteral number: Int) { self.init(number) }
    /// Creates a number with a fraction.
    public init(floatLiteral number: Double) { self.init(number) }
    /// Creates a Boolean value.
    public init(booleanLiteral flag: Bool) { self.init(flag) }
    /// Creates a list.
    public init(arrayLiteral items: JobValue...) { self.init(items) }
    /// Creates a mapping, in which the last of two equal names counts.
    public init(dictionaryLiteral fields: (String, JobValue)...) {
        self.init(Dictionary(fields) { $1 })
    }
}

extension JobDocument: ExpressibleByDictionaryLiteral {
    /// Creates a definition from the fields of a job in a jobs file.
    public init(values: [String: JobValue]) { self.init(fields: JobValue(values).json) }

    /// Creates a definition from the fields of a job in a jobs file.
    public init(dictionaryLiteral fields: (String, JobValue)...) {
        self.init(values: Dictionary(fields) { $1 })
    }
}
