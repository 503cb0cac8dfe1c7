package import HoldfastCore

/// Parses a compiled time zone file of the tz database (TZif, versions 1 to 4).
///
/// All counts and indices are validated against the data, so a malformed file cannot crash or stall
/// the parser.
///
/// Source: RFC 9636 (which replaces RFC 8536), section 3.
package enum TimeZoneFileParser {
    /// The maximum size of a time zone file, in bytes.
    ///
    /// The largest file in the tz database is about 4 KB.
    package static let byteLimit = 128 * 1024

    /// Parses the contents of a TZif file.
    ///
    /// - Throws: `WireFormatError` if the file is malformed or too large. A file with leap seconds
    ///   throws `.unknown`, because the system clock does not count them.
    package static func parse(
        _ bytes: [UInt8], name: TimeZoneName
    ) throws(WireFormatError) -> TimeZoneRules {
        guard bytes.count <= Self.byteLimit else { throw .tooLarge }
        var reader = ByteReader(bytes)
        let first = try Header(&reader)
        guard first.version >= 2 else {
            let block = try DataBlock(&reader, first, is64Bit: false)
            try reader.finish()
            return block.rules(name: name, rule: nil)
        }
        // Skip the first data block, which duplicates the data for 32-bit readers.
        try reader.skip(first.blockSize(is64Bit: false))
        let header = try Header(&reader)
        guard header.version == first.version else { throw .unknown }
        let block = try DataBlock(&reader, header, is64Bit: true)
        let rule = try Self.parseFooter(&reader)
        return block.rules(name: name, rule: rule)
    }

    private static func parseFooter(_ reader: inout ByteReader) throws(WireFormatError)
        -> POSIXTimeZoneRule?
    {
        guard try reader.byte() == UInt8(ascii: "\n") else { throw .unknown }
        var text: [UInt8] = []
        while true {
            let byte = try reader.byte()
            if byte == UInt8(ascii: "\n") { break }
            text.append(byte)
        }
        try reader.finish()
        return text.isEmpty ? nil : try POSIXTimeZoneRule(text)
    }

    private struct Header {
        let version: UInt8
        let utcIndicatorCount: Int
        let standardIndicatorCount: Int
        let leapSecondCount: Int
        let transitionCount: Int
        let typeCount: Int
        let abbreviationByteCount: Int

        init(_ reader: inout ByteReader) throws(WireFormatError) {
            for letter in "TZif".utf8 {
                guard try reader.byte() == letter else { throw .unknown }
            }
            switch try reader.byte() {
            case 0: self.version = 1
            case let digit where (UInt8(ascii: "2")...UInt8(ascii: "4")).contains(digit):
                self.version = digit - UInt8(ascii: "0")
            default: throw .unknown
            }
            try reader.skip(15)
            self.utcIndicatorCount = try reader.bigEndianCount()
            self.standardIndicatorCount = try reader.bigEndianCount()
            self.leapSecondCount = try reader.bigEndianCount()
            self.transitionCount = try reader.bigEndianCount()
            self.typeCount = try reader.bigEndianCount()
            self.abbreviationByteCount = try reader.bigEndianCount()
        }

        func blockSize(is64Bit: Bool) -> Int {
            let width = is64Bit ? 8 : 4
            return self.transitionCount * (width + 1) + self.typeCount * 6
                + self.abbreviationByteCount
                + self.leapSecondCount * (width + 4) + self.standardIndicatorCount
                + self.utcIndicatorCount
        }
    }

    private struct DataBlock {
        var transitions: [TimeZoneRules.Transition] = []
        var firstOffsetSeconds: Int

        init(
            _ reader: inout ByteReader, _ header: Header, is64Bit: Bool
        ) throws(WireFormatError) {
            guard header.blockSize(is64Bit: is64Bit) <= reader.remaining else { throw .truncated }
            guard header.leapSecondCount == 0, (1...256).contains(header.typeCount) else {
                throw .unknown
            }
            var seconds: [Int64] = []
            for _ in 0..<header.transitionCount {
                let second =
                    is64Bit
                    ? try reader.integer(Int64.self).byteSwapped
                    : Int64(try reader.integer(Int32.self).byteSwapped)
                // Reject times so far outside any calendar that arithmetic on them could overflow.
                guard second > seconds.last ?? .min, abs(second >> 1) < 1 << 59 else {
                    throw .unknown
                }
                seconds.append(second)
            }
            var types: [Int] = []
            for _ in 0..<header.transitionCount { types.append(Int(try reader.byte())) }
            var offsetsInSeconds: [Int] = []
            for _ in 0..<header.typeCount {
                let offsetSeconds = Int(try reader.integer(Int32.self).byteSwapped)
                guard (-89_999...93_599).contains(offsetSeconds) else { throw .tooLarge }
                offsetsInSeconds.append(offsetSeconds)
                _ = try reader.bool()
                _ = try reader.byte()
            }
            try reader.skip(
                header.abbreviationByteCount + header.standardIndicatorCount
                    + header.utcIndicatorCount)
            guard types.allSatisfy({ $0 < offsetsInSeconds.count }) else { throw .tooLarge }
            self.firstOffsetSeconds = offsetsInSeconds[0]
            self.transitions = zip(seconds, types).map {
                TimeZoneRules.Transition(second: $0, offsetSeconds: offsetsInSeconds[$1])
            }
        }

        func rules(name: TimeZoneName, rule: POSIXTimeZoneRule?) -> TimeZoneRules {
            TimeZoneRules(
                name: name, firstOffsetSeconds: self.firstOffsetSeconds,
                transitions: self.transitions, rule: rule
            )
        }
    }
}

extension ByteReader {
    fileprivate mutating func bigEndianCount() throws(WireFormatError) -> Int {
        let value = Int(try self.integer(UInt32.self).byteSwapped)
        guard value <= TimeZoneFileParser.byteLimit else { throw .tooLarge }
        return value
    }

    fileprivate mutating func skip(_ count: Int) throws(WireFormatError) {
        guard count <= self.remaining else { throw .truncated }
        for _ in 0..<count { _ = try self.byte() }
    }
}
