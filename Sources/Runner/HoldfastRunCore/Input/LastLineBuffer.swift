/// Keeps the last line of a stream that is not blank, in bounded memory.
package struct LastLineBuffer: Sendable {
    private static let byteLimit = 1024

    /// The start of the line, without its newline.
    package private(set) var bytes: [UInt8] = []
    /// Whether the line is longer than `bytes`.
    package private(set) var isCut = false
    private var isComplete = true

    package init() {}

    package mutating func append(_ chunk: [UInt8]) {
        for byte in chunk {
            if self.isComplete {
                guard byte > 0x20 else { continue }
                self.bytes.removeAll(keepingCapacity: true)
                (self.isCut, self.isComplete) = (false, false)
            }
            if byte == 0x0A {
                self.isComplete = true
            } else if self.bytes.count < Self.byteLimit {
                self.bytes.append(byte)
            } else {
                self.isCut = true
            }
        }
    }
}
