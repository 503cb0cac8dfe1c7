extension Unicode.Scalar {
    /// Whether a terminal may interpret this character instead of displaying it.
    ///
    /// That covers the 7-bit and 8-bit controls, DEL, the line and paragraph separators, and the
    /// format characters, which include the bidirectional controls.
    package var isTerminalControl: Bool {
        guard self.value >= 0xA0 else { return self.value < 0x20 || self.value >= 0x7F }
        switch self.properties.generalCategory {
        case .format, .lineSeparator, .paragraphSeparator: return true
        default: return false
        }
    }
}
