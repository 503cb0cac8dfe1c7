/// The paths of all values in a JSON document, such as `env.HOME` or `command[2]`.
///
/// Only the last component of each path is stored. Full paths would repeat a long name for every
/// nested value, so a small document could use gigabytes of memory.
struct JSONPathTable {
    /// The length to which a field name is truncated in a path, in Unicode scalars.
    private static let nameLimit = 255

    private var components: [(parent: Int32, index: Int32, name: String?)] = []

    /// Adds a child of the value `parent`: the field `name` if it is given, or else the array
    /// element `index`.
    ///
    /// The first call adds the root, and its arguments are ignored.
    ///
    /// - Returns: The table index of the new value.
    mutating func append(parent: Int, name: String? = nil, index: Int = 0) -> Int {
        self.components.append((Int32(parent), Int32(index), name))
        return self.components.count - 1
    }

    /// Returns the path of the value at the given table index.
    ///
    /// The path is empty for the root and for an unknown index.
    func path(of number: Int) -> String {
        var (text, number) = ("", number)
        while number > 0, number < self.components.count {
            let (parent, index, name) = self.components[number]
            let field = name.map { String($0.unicodeScalars.prefix(Self.nameLimit)) }
            text = (field.map { parent == 0 ? $0 : "." + $0 } ?? "[\(index)]") + text
            number = Int(parent)
        }
        return text
    }
}
