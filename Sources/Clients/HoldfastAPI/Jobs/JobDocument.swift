package import HoldfastJSON
import HoldfastJSONEncoder

/// A job definition, which has the same fields as a job in a jobs file.
///
/// The agent validates the definition when it is submitted, and reports all errors at once.
public struct JobDocument: Codable, Sendable {
    /// The placeholder that replaces the values of `env` in output.
    ///
    /// A job that uses the placeholder as a value is rejected.
    package static let hiddenValue = "<hidden>"

    /// The maximum number of JSON values in a definition.
    package static let maxValueCount = 4096
    /// The maximum nesting depth of a definition.
    private static let maxDepth = 32

    /// The fields that may contain passwords or their locations, in the order of a jobs file.
    ///
    /// `number` is included because it can contain a command, and `http` because a path can
    /// contain a token.
    private static let sensitiveFields = [
        "command", "shell", "container", "env", "env_file", "number", "pre_start", "ready.command",
        "ready.http", "health.command", "health.http", "reload", "stop.command", "on_failure",
        "on_recovery",
    ]

    package private(set) var fields: JSON
    /// Whether the document was read from JSON text, so that errors should name the path of a
    /// field.
    package private(set) var isDecoded = false

    package init(fields: JSON) { self.fields = fields }

    /// Creates a job definition from JSON text, such as `{"command": ["sleep", "60"]}`.
    ///
    /// - Throws: An error that gives the position if the text is not valid JSON or is too large.
    public init(json: String) throws { self = try JSON.decode(Self.self, from: json.utf8) }

    /// Decodes a job definition from a request or response.
    ///
    /// - Throws: An error if the definition is too large, or if `decoder` is not Holdfast's.
    public init(from decoder: any Decoder) throws {
        var count = 0
        self.fields = try Self.normalized(JSON(from: decoder), depth: 0, count: &count)
        self.isDecoded = true
    }

    /// Encodes the fields of the definition.
    ///
    /// - Throws: Any error of `encoder`.
    public func encode(to encoder: any Encoder) throws { try self.fields.encode(to: encoder) }

    /// The definition as JSON text, with its fields sorted by name.
    public var json: String { String(decoding: self.fields.serialized(), as: UTF8.self) }

    /// The name or ID of the user that the job runs as, or `nil` if the job sets none.
    public var user: String? {
        switch self.fields["user"] {
        case .string(let text), .number(let text): text
        default: nil
        }
    }

    /// Returns the document without its sensitive fields, and the names of the removed fields.
    package func withoutSecrets() -> (document: JobDocument, withheld: [String]) {
        var withheld: [String] = []
        func redacted(_ value: JSON, at prefix: String) -> JSON {
            guard case .object(let fields) = value else { return value }
            return .object(
                fields.compactMap { field in
                    let path = prefix + field.name
                    guard Self.sensitiveFields.contains(path) else {
                        return prefix.isEmpty
                            ? JSON.Field(field.name, redacted(field.value, at: path + ".")) : field
                    }
                    withheld.append(path)
                    return nil
                })
        }
        let rest = redacted(self.fields, at: "")
        return (JobDocument(fields: rest), withheld)
    }

    /// Returns the document with every value in `env` replaced by `hiddenValue`.
    package func hidingEnvironment() -> JobDocument {
        guard case .object(var fields) = self.fields,
            let index = fields.firstIndex(where: { $0.name == "env" }),
            case .object(let variables) = fields[index].value
        else { return self }
        fields[index].value = .object(variables.map { .init($0.name, .string(Self.hiddenValue)) })
        return JobDocument(fields: .object(fields))
    }

    /// Enforces the size limits, sorts the fields, and converts numbers to jobs file syntax.
    ///
    /// Sorting makes the order of error messages independent of the order of the fields.
    private static func normalized(
        _ value: JSON, depth: Int, count: inout Int
    ) throws(JSONError) -> JSON {
        guard depth <= Self.maxDepth, count < Self.maxValueCount else {
            throw JSONError(
                reason: "a job can have at most \(Self.maxValueCount) values, nested at "
                    + "most \(Self.maxDepth) levels deep")
        }
        count += 1
        func child(_ value: JSON, at step: @autoclosure () -> String) throws(JSONError) -> JSON {
            do {
                return try Self.normalized(value, depth: depth + 1, count: &count)
            } catch {
                throw error.prependingPath(String(step().unicodeScalars.prefix(255)))
            }
        }
        switch value {
        case .null, .bool, .string: return value
        case .number(let digits): return .number(try Self.normalized(digits))
        case .array(let items):
            return .array(
                try items.indices.map { index throws(JSONError) in
                    try child(items[index], at: "[\(index)]")
                })
        case .object(let fields):
            return .object(
                try fields.sorted { $0.name < $1.name }.map { field throws(JSONError) in
                    JSON.Field(field.name, try child(field.value, at: field.name))
                })
        }
    }

    /// Converts a number such as `5.0` or `1e3`, which is an integer in JSON but not in a jobs file.
    private static func normalized(_ digits: String) throws(JSONError) -> String {
        guard Int64(digits) == nil, let number = Double(digits) else { return digits }
        let isZero = digits.prefix { $0 != "e" && $0 != "E" }.allSatisfy { "-0.".contains($0) }
        guard number.isFinite, number != 0 || isZero else {
            throw JSONError(reason: "the number is out of range")
        }
        return Int64(exactly: number).map { "\($0)" } ?? "\(number)"
    }
}
