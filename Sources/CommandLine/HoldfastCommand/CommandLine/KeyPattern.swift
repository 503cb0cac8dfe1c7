internal import ArgumentParser
internal import HoldfastCore

/// A glob pattern that matches keys.
///
/// `*` matches any text, `?` matches one character, and `\` escapes the next character. A name
/// that ends in `@` is a template, and matches its instances.
package struct KeyPattern: Hashable, Sendable, CustomStringConvertible {
    private enum Element: Hashable, Sendable {
        case literal(Unicode.Scalar)
        case anyCharacter
        case anyText
    }

    package let description: String
    /// Whether the pattern is the name of a template, such as `worker@`.
    package let isTemplate: Bool
    private let elements: [Element]

    package init(_ text: String) {
        self.description = text
        var parts: [Element] = []
        var isEscaped = false
        for scalar in text.unicodeScalars {
            switch scalar {
            case _ where isEscaped:
                parts.append(.literal(scalar))
                isEscaped = false
            case "\\": isEscaped = true
            case "*": if parts.last != .anyText { parts.append(.anyText) }
            case "?": parts.append(.anyCharacter)
            default: parts.append(.literal(scalar))
            }
        }
        if isEscaped { parts.append(.literal("\\")) }
        let scalars = text.unicodeScalars
        let isTemplate = scalars.last == "@" && scalars.dropLast().last != "\\"
        self.isTemplate = isTemplate && !parts.contains(.anyText) && !parts.contains(.anyCharacter)
        self.elements = parts + (isTemplate ? [.anyText] : [])
    }

    /// Creates the pattern that matches only `name`, whatever its characters are.
    package init(exactly name: String) {
        (self.description, self.isTemplate) = (name, false)
        self.elements = name.unicodeScalars.map(Element.literal)
    }

    /// The literal text before the first wildcard.
    ///
    /// Every matching key starts with this text.
    package var prefix: String {
        var scalars = String.UnicodeScalarView()
        for part in self.elements {
            guard case .literal(let scalar) = part else { break }
            scalars.append(scalar)
        }
        return String(scalars)
    }

    /// Whether the pattern has no wildcards and therefore matches only `prefix`.
    package var isLiteral: Bool {
        !self.elements.contains { $0 == .anyCharacter || $0 == .anyText }
    }

    /// Returns whether `text` matches the pattern.
    ///
    /// - Complexity: O(*n* × *m*), where *n* and *m* are the lengths of the text and the pattern.
    package func matches(_ text: String) -> Bool {
        let scalars = Array(text.unicodeScalars)
        var (index, part) = (0, 0)
        // The backtracking point: the index of the last `*`, and the end of the text that it has
        // matched so far.
        var star: (part: Int, end: Int)?
        while index < scalars.count {
            if part < self.elements.count, self.elements[part] == .anyText {
                star = (part, index)
                part += 1
            } else if part < self.elements.count,
                self.elements[part] == .anyCharacter
                    || self.elements[part] == .literal(scalars[index])
            {
                (index, part) = (index + 1, part + 1)
            } else if let last = star {
                star = (last.part, last.end + 1)
                (index, part) = (last.end + 1, last.part + 1)
            } else {
                return false
            }
        }
        return self.elements[part...].allSatisfy { $0 == .anyText }
    }
}

extension KeyPattern {
    static func argument(_ text: String) throws -> KeyPattern {
        let pattern = KeyPattern(EscapedArgument.unescape(text))
        if pattern.isLiteral { _ = try Key.argument(pattern.prefix) }
        return pattern
    }
}
