/// A null-terminated array of C strings, valid for as long as this object lives.
final class CStringArray {
    private let pointers: UnsafeMutableBufferPointer<UnsafeMutablePointer<CChar>?>

    init(_ strings: [String]) {
        self.pointers = .allocate(capacity: strings.count + 1)
        _ = self.pointers.initialize(from: strings.map(Self.copy) + [nil])
    }

    var base: UnsafePointer<UnsafeMutablePointer<CChar>?>? {
        UnsafePointer(self.pointers.baseAddress)
    }

    /// Copies a string.
    ///
    /// Unlike strdup(3), it never returns a null pointer, which would terminate the array early.
    private static func copy(_ text: String) -> UnsafeMutablePointer<CChar>? {
        let bytes = text.utf8CString
        let copy = UnsafeMutableBufferPointer<CChar>.allocate(capacity: bytes.count)
        _ = copy.initialize(from: bytes)
        return copy.baseAddress
    }

    deinit {
        for pointer in self.pointers { pointer?.deallocate() }
        self.pointers.deallocate()
    }
}
