package import HoldfastCore

/// The kernel's random identifier for the current boot.
package enum BootID {
    /// The identifier of the current boot, or `nil` if the kernel does not expose it.
    ///
    /// It is kept in kernel memory, so a virtual machine that was restored from a snapshot has the
    /// same identifier as the original.
    package static var current: Identifier128? {
        ProcFile.text(of: "/proc/sys/kernel/random/boot_id").flatMap(Self.parse)
    }

    /// Parses a UUID in the format of /proc/sys/kernel/random/boot_id.
    package static func parse(_ text: String) -> Identifier128? {
        let parts = text.split(separator: "\n", omittingEmptySubsequences: true)
        guard parts.count == 1 else { return nil }
        let digits = parts[0].utf8.filter { $0 != UInt8(ascii: "-") }
        let isHex = digits.allSatisfy { Character(UnicodeScalar($0)).isHexDigit }
        guard digits.count == 32, isHex else { return nil }
        let words = [digits[..<16], digits[16...]].map { half in
            UInt64(String(decoding: half, as: UTF8.self), radix: 16)
        }
        guard let high = words[0], let low = words[1] else { return nil }
        return Identifier128(high: high, low: low)
    }
}
