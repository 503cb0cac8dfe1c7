/// What a guard notes beside its socket, so that the next one finds its runs (G8).
struct GuardNote {
    /// The directory with the control groups of the runs; empty if there are none.
    let place: String
    /// What marks the runs; `nil` if there is no note.
    let incarnation: UInt64?

    init(_ tree: any ChildTree, _ incarnation: UInt64) {
        self.place = (tree as? ControlGroupTree)?.place ?? ""
        self.incarnation = incarnation
    }

    /// - Parameter text: What the previous guard wrote; empty if there is no note.
    init(_ text: String) {
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        self.place = lines.first.map(String.init) ?? ""
        self.incarnation = lines.count > 1 ? UInt64(lines[1], radix: 16) : nil
    }

    var text: String {
        guard let incarnation else { return self.place }
        return self.place + "\n" + String(incarnation, radix: 16)
    }
}
