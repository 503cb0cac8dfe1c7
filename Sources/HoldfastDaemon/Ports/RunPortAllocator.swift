import Glibc
import HoldfastCore
import SystemPackage

/// Assigns a TCP port to each run on this host, and saves the assignments on disk for the next
/// agent.
///
/// Each run gets a different port, so that connections for a new run never reach an old, frozen
/// one.
struct RunPortAllocator {
    /// The ports to choose from, which lie below the kernel's ephemeral range.
    private static let range: ClosedRange<UInt16> = 20_000...32_767

    private var assignments: PerRunNumberStore

    init(directory: String) {
        self.assignments = PerRunNumberStore(directory: directory + "/.runs")
    }

    mutating func allocate(for key: Key, _ token: Token) throws(LaunchPreparationError) -> UInt16 {
        let assigned = Set(self.assignments.known.values.compactMap(UInt16.init(exactly:)))
        let candidates = (0..<100).map { _ in UInt16.random(in: Self.range) }
        guard let port = candidates.first(where: { !assigned.contains($0) && Self.isFree($0) })
        else {
            throw LaunchPreparationError(
                reason:
                    "no free port in the range \(Self.range.lowerBound)-\(Self.range.upperBound)")
        }
        do {
            try self.assignments.set(UInt64(port), for: key, token)
        } catch {
            throw LaunchPreparationError(
                reason: "cannot record the job's port in \(self.assignments.directory): \(error)")
        }
        return port
    }

    mutating func find(_ key: Key, _ token: Token) -> UInt16? {
        self.assignments.find(key, token).flatMap(UInt16.init(exactly:))
    }

    mutating func release(_ key: Key) { self.assignments.remove(key) }

    private static func isFree(_ port: UInt16) -> Bool {
        let file = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard file >= 0 else { return false }
        defer { close(file) }
        var address = sockaddr_in()
        (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), port.bigEndian)
        return withUnsafeBytes(of: address) {
            bind(file, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
                == 0
        }
    }
}
