internal import ArgumentParser
internal import HoldfastAPI
internal import HoldfastCore

// Transforms that validate command-line arguments once, during parsing.

extension Key {
    static func argument(_ text: String) throws -> Key {
        do {
            return try Key(EscapedArgument.unescape(text))
        } catch {
            throw ValidationError(error.reason)
        }
    }
}

extension Duration {
    static func argument(_ text: String) throws -> Duration {
        do {
            return try DurationFormat.parse(text)
        } catch {
            let hint = error.suggestion.map { "; did you mean \($0)?" } ?? ""
            throw ValidationError("it is \(error.reason)\(hint)")
        }
    }

    /// Parses the duration for which the agent should wait, which must be at most one hour.
    static func waitArgument(_ text: String) throws -> Duration {
        let duration = try Self.argument(text)
        guard duration <= APILimits().maxWait else { throw ValidationError("the maximum is 1h") }
        return duration
    }
}

extension HostName {
    static func argument(_ text: String) throws -> HostName {
        do {
            return try HostName(text)
        } catch {
            throw ValidationError(error.reason)
        }
    }
}

/// An argument that names a case of a public enum, which this module cannot make conform itself.
struct CaseArgument<Value: RawRepresentable<String> & CaseIterable>: ExpressibleByArgument {
    static var allValueStrings: [String] { Value.allCases.map(\.rawValue) }
    static var defaultCompletionKind: CompletionKind { .list(Self.allValueStrings) }

    let value: Value

    init?(argument: String) {
        guard let value = Value(rawValue: argument) else { return nil }
        self.value = value
    }
}
