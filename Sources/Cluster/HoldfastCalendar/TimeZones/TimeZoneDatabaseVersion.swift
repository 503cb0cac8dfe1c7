/// Parses the release name of the tz database, such as `2025b`.
///
/// Compiled zone files do not contain the release. It is on the first line of `tzdata.zi`, in the
/// same directory. If that file is missing, `TimeZoneRules.fingerprint` can still show whether two
/// hosts agree on a zone.
package enum TimeZoneDatabaseVersion {
    /// The number of bytes to read from the start of `tzdata.zi`.
    package static let byteCount = 64

    /// Returns the release name in the first bytes of `tzdata.zi`, or `nil` if they contain none.
    package static func parse(_ bytes: some Collection<UInt8>) -> String? {
        let versionPrefix = Array("# version ".utf8)
        guard bytes.starts(with: versionPrefix) else { return nil }
        let text = bytes.dropFirst(versionPrefix.count).prefix {
            $0 > UInt8(ascii: " ") && $0 < 0x7F
        }
        let isTerminated = text.count < bytes.count - versionPrefix.count
        guard isTerminated, (1...32).contains(text.count) else { return nil }
        return String(validating: text, as: UTF8.self)
    }
}
