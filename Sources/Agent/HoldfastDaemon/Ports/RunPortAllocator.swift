import Glibc
import HoldfastCore
import HoldfastRecords
import SystemPackage

/// Assigns TCP ports to each run on this host, and saves the assignments on disk for the next
/// agent.
///
/// Each run gets different ports, so that connections for a new run never reach an old, frozen
/// one.
struct RunPortAllocator {
    /// The ports to choose from, which lie below the kernel's ephemeral range.
    private static let range: ClosedRange<UInt16> = 20_000...32_767

    /// The ports of each run, each as the port for clients << 16 | the port of the run.
    private var assignments: PerRunNumberStore

    init(directory: String) {
        self.assignments = PerRunNumberStore(directory: directory + "/.runs")
    }

    /// Returns the number on which a new run must listen for each of `ports`, in the same order.
    mutating func allocate(_ ports: [JobPort.TCP], for key: Key, _ token: Token)
        throws(LaunchPreparationError) -> [UInt16]
    {
        var taken = Set(
            self.assignments.known.values.joined().map { UInt16(truncatingIfNeeded: $0) })
        taken.formUnion(ports.map(\.listen) + ports.compactMap(\.target))
        var (numbers, assigned): ([UInt16], [UInt64]) = ([], [])
        for port in ports {
            if let target = port.target {
                numbers.append(target)
                continue
            }
            let candidates = (0..<100).map { _ in UInt16.random(in: Self.range) }
            guard let number = candidates.first(where: { !taken.contains($0) && Self.isFree($0) })
            else {
                throw LaunchPreparationError(
                    reason: "no free port in the range \(Self.range.lowerBound)-"
                        + "\(Self.range.upperBound)")
            }
            taken.insert(number)
            numbers.append(number)
            assigned.append(UInt64(port.listen) << 16 | UInt64(number))
        }
        guard !assigned.isEmpty else { return numbers }
        do {
            try self.assignments.set(assigned, for: key, token)
        } catch {
            throw LaunchPreparationError(
                reason: "cannot record the job's port in \(self.assignments.directory): \(error)")
        }
        return numbers
    }

    /// Returns the number on which a run listens for a port, or `nil` if none was assigned.
    mutating func find(_ port: JobPort.TCP, of key: Key, _ token: Token) -> UInt16? {
        if let target = port.target { return target }
        let entry = self.assignments.find(key, token)?.first { $0 >> 16 == UInt64(port.listen) }
        return entry.map { UInt16(truncatingIfNeeded: $0) }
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
