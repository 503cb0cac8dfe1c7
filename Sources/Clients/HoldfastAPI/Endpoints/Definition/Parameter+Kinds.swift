internal import HoldfastCore

/// The kinds of parameters from which endpoints are defined.
extension AnyParameter {
    /// Returns an optional parameter whose text `parse` converts and validates.
    static func optional<Value>(
        _ name: String, _ kind: Kind = .text, _ summary: String,
        format: @escaping @Sendable (Value) -> String = { "\($0)" },
        parse: @escaping @Sendable (String) throws(APIFailure) -> Value
    ) -> Parameter<Value?> {
        Parameter(
            name, kind, summary, parse: { text throws(APIFailure) in try text.map(parse) },
            format: { $0.map(format) })
    }

    /// Returns a path parameter that contains a name, which error messages call `noun`.
    static func path<Name: CustomStringConvertible>(
        _ name: String, _ summary: String, noun: String, hint: String = "choose another name",
        _ parse: @escaping @Sendable (String) throws(InvalidName) -> Name
    ) -> Parameter<Name> {
        Parameter(
            name, .path, summary, isRequired: true,
            parse: { segment throws(APIFailure) in
                let segment = segment ?? ""
                guard let text = PercentEncoding.decode(segment[...]) else {
                    throw .badRequest(
                        "invalid \(noun) '\(segment)'", why: "the percent-encoding is malformed",
                        next: "percent-encode the \(noun) as UTF-8")
                }
                do throws(InvalidName) {
                    return try parse(text)
                } catch {
                    throw .badRequest("invalid \(noun)", why: error.reason, next: hint)
                }
            }, format: { $0.description })
    }

    static func text(_ name: String, _ summary: String) -> Parameter<String?> {
        Self.optional(name, .text, summary) { $0 }
    }

    static func flag(_ name: String, _ summary: String) -> Parameter<Bool> {
        Parameter(
            name, .flag, summary,
            parse: { text throws(APIFailure) in
                guard let text else { return false }
                switch text {
                case "", "1", "true", "yes": return true
                case "0", "false", "no": return false
                default: throw .invalidQuery("'\(name)' must be 1 or 0, not '\(text)'")
                }
            }, format: { $0 ? "1" : nil })
    }

    /// A flag whose absence differs from `0`.
    static func optionalFlag(_ name: String, _ summary: String) -> Parameter<Bool?> {
        let flag = Self.flag(name, summary)
        return Parameter(
            name, .flag, summary,
            parse: { text throws(APIFailure) in text == nil ? nil : try flag.parse(text) },
            format: { $0.map { $0 ? "1" : "0" } })
    }

    static func unsigned(_ name: String, _ summary: String) -> Parameter<UInt64?> {
        Self.optional(name, .number(nil), summary) { text throws(APIFailure) in
            guard let number = UInt64(text) else {
                throw .invalidQuery("'\(name)' must be a whole number, not '\(text)'")
            }
            return number
        }
    }

    static func number(
        _ name: String, in range: ClosedRange<Int>, _ summary: String
    ) -> Parameter<Int?> {
        Self.optional(name, .number(range), summary) { text throws(APIFailure) in
            guard let number = Int(text), range.contains(number) else {
                throw .invalidQuery(
                    "'\(name)' must be a number from \(range.lowerBound) to \(range.upperBound)")
            }
            return number
        }
    }

    /// Returns a parameter that contains a positive number of seconds.
    static func duration(
        _ name: String, upTo limit: Duration, _ summary: String
    ) -> Parameter<Duration?> {
        Self.optional(name, .seconds, summary, format: { "\($0.inSeconds)" }) {
            text throws(APIFailure) -> Duration in
            guard let seconds = Double(text), seconds > 0, seconds <= limit.inSeconds else {
                throw .invalidQuery(
                    "'\(name)' must be a positive number of seconds up to "
                        + "\(limit.components.seconds)")
            }
            return .milliseconds(Int64(seconds * 1000))
        }
    }

    /// Returns a parameter that asks the agent to wait for a number of seconds.
    static func waitTime(_ name: String, _ summary: String) -> Parameter<Duration?> {
        let limit = APILimits().maxWait.components.seconds
        return Self.optional(name, .wait, summary, format: { "\($0.inSeconds)" }) {
            text throws(APIFailure) -> Duration in
            guard let seconds = Double(text), (0...Double(limit)).contains(seconds) else {
                throw .invalidQuery("'\(name)' must be a number of seconds from 0 to \(limit)")
            }
            return .milliseconds(Int64(seconds * 1000))
        }
    }

    static func time(_ name: String, _ summary: String) -> Parameter<WallTime?> {
        Self.optional(name, .text, summary, format: { Timestamp.format($0) }) {
            text throws(APIFailure) -> WallTime in
            guard let time = Timestamp.parse(text) else {
                throw .invalidQuery(
                    "'\(name)' must be a time such as '2026-07-01T12:00:00Z', not '\(text)'")
            }
            return time
        }
    }

    /// Returns a parameter that contains a name, such as a key or a host name.
    static func identifier<Name>(
        _ name: String, _ summary: String, problem: String = "is invalid",
        _ parse: @escaping @Sendable (String) throws(InvalidName) -> Name
    ) -> Parameter<Name?> {
        Self.optional(name, .text, summary) { text throws(APIFailure) -> Name in
            do throws(InvalidName) {
                return try parse(text)
            } catch {
                throw .invalidQuery("'\(name)' \(problem): \(error.reason)")
            }
        }
    }

    /// Returns the parameter `state`, which contains a comma-separated list of states.
    static func states<State: RawRepresentable<String> & CaseIterable & Hashable>(
        _ summary: String
    ) -> Parameter<Set<State>> {
        let known = State.allCases.map(\.rawValue)
        @Sendable func state(_ word: String) throws(APIFailure) -> State {
            if let state = State(rawValue: word) { return state }
            let nearest = SpellingSuggestion.nearest(to: word, among: known)
            throw .invalidQuery(
                "'state' is '\(word)', which is not one of \(known.joined(separator: ", "))"
                    + (nearest.map { "; did you mean '\($0)'?" } ?? ""))
        }
        return Parameter(
            "state", .list(known), summary,
            parse: { text throws(APIFailure) in
                let words = text?.split(separator: ",", omittingEmptySubsequences: false) ?? []
                return Set(try words.map(String.init).map(state))
            },
            format: { $0.isEmpty ? nil : $0.map(\.rawValue).sorted().joined(separator: ",") })
    }
}

extension APIFailure {
    /// Returns the error for a query parameter that is missing, unknown or invalid.
    package static func invalidQuery(
        _ why: String, next: String = "correct the request"
    ) -> APIFailure {
        .badRequest("invalid query parameters", why: why, next: next)
    }
}
