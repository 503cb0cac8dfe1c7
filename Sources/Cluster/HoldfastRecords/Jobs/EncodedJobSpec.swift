import HoldfastCore

/// An immutable job specification with its encoding, which any number of records can share.
///
/// Most changes of a key leave its specification alone, so they copy these bytes instead of encoding
/// dozens of fields again.
final class EncodedJobSpec: Hashable, Sendable {
    let spec: JobSpec
    let kind: JobKind
    let bytes: [UInt8]

    init(_ spec: JobSpec) {
        var out = ByteWriter()
        out.write(spec)
        self.spec = spec
        self.kind = spec.kind
        self.bytes = out.bytes
    }

    init(bytes: [UInt8]) throws(WireFormatError) {
        var input = ByteReader(bytes)
        self.spec = try input.jobSpec()
        self.kind = self.spec.kind
        self.bytes = bytes
        try input.finish()
    }

    static func == (left: EncodedJobSpec, right: EncodedJobSpec) -> Bool {
        left === right || left.spec == right.spec
    }

    func hash(into hasher: inout Hasher) { hasher.combine(self.spec) }
}
