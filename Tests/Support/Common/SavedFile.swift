/// The ways in which editors save a text.
package enum SavedFile {
    /// Returns the text with each kind of line end, with and without a final one and a byte order mark.
    package static func variants(of text: String) -> [[UInt8]] {
        let lines = text.utf8.split(separator: 0x0A, omittingEmptySubsequences: false)
        let ends: [[UInt8]] = [[0x0A], [0x0D, 0x0A], [0x0D]]
        let mark: [UInt8] = [0xEF, 0xBB, 0xBF]
        return ends.flatMap { end -> [[UInt8]] in
            let body = [UInt8](lines.joined(separator: end))
            return [body, body + end, mark + body, mark + body + end]
        }
    }
}
