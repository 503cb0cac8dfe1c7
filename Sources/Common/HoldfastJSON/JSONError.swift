/// An error in parsing, decoding or encoding JSON, with its location in the document.
package struct JSONError: Error, Hashable, CustomStringConvertible {
    /// The location of the error.
    ///
    /// This is a path such as `jobs[3].job.stop`, a position such as `line 2, column 7` for a
    /// syntax error, or empty for the whole document.
    package var location: String
    package var reason: String

    package init(location: String = "", reason: String) {
        self.location = location
        self.reason = reason
    }

    package var description: String {
        self.location.isEmpty ? self.reason : "\(self.location): \(self.reason)"
    }

    /// Returns the error with a component prepended to its path, for use in the enclosing object or
    /// array.
    ///
    /// The component is a field name, or an index in brackets.
    package func prependingPath(_ component: String) -> JSONError {
        let omitsDot = self.location.isEmpty || self.location.hasPrefix("[")
        return JSONError(
            location: omitsDot ? component + self.location : "\(component).\(self.location)",
            reason: self.reason)
    }
}
