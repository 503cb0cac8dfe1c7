internal import ArgumentParser
internal import HoldfastSpec

/// A value of the `--state` option.
///
/// Obsolete state names also parse, so that `validate` can reject them and name their replacement.
struct KeyStateArgument<State: RawRepresentable<String> & CaseIterable>: ExpressibleByArgument {
    static var allValueStrings: [String] { State.allCases.map(\.rawValue) }
    static var defaultCompletionKind: CompletionKind { .list(Self.allValueStrings) }

    private let text: String

    /// The parsed state, or `nil` if the argument is an obsolete state name.
    var value: State? { State(rawValue: self.text) }

    init?(argument: String) {
        guard
            State(rawValue: argument) != nil
                || DeprecatedNames.jobState.message(for: argument) != nil
        else { return nil }
        self.text = argument
    }

    static func validate(_ arguments: [Self], as names: DeprecatedNames) throws {
        guard let former = arguments.first(where: { $0.value == nil }) else { return }
        throw ValidationError(
            names.message(for: former.text).map { "state \($0)" }
                ?? "state '\(former.text)' is not one of "
                + Self.allValueStrings.joined(separator: ", "))
    }
}
