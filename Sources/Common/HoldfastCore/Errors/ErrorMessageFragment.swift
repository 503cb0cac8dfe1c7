/// Adapts a system error message for use in the middle of another message.
package enum ErrorMessageFragment {
    /// Returns `sentence` with a lowercase first letter, such as "no such file or directory".
    ///
    /// A leading acronym such as "RPC" is left unchanged.
    package static func of(_ sentence: String) -> String {
        guard let first = sentence.first, sentence.dropFirst().first?.isUppercase == false else {
            return sentence
        }
        return first.lowercased() + sentence.dropFirst()
    }
}
