/// Trailing fields as a later release might write them.
package enum LaterFields {
    /// Two fields that this release must skip.
    package static let ignorable: [UInt8] = [200, 2, 0, 9, 255, 1, 7]
    /// A field for which this release must reject the input.
    package static let required: [UInt8] = [100, 1, 7]
}
