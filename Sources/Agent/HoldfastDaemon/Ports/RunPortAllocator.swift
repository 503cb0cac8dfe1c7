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

    /// The ports of each run with a listener, each as the port for clients << 16 | the port of the run.
    private var assignments: PerRunNumberStore
    /// The port of each run that clients reach only by its key.
    private var keyAssignments: PerRunNumberStore
    /// The sockets that reserve the ports of each key's run, even while nothing listens on them.
    private var reservations: [Key: (token: Token, isByKey: Bool, sockets: [CInt])] = [:]
    /// The sockets that reserve the ports of an earlier agent's runs, by the path of their assignment.
    private var inherited: [String: [CInt]] = [:]

    /// Reserves all ports that an earlier agent has assigned, before any other run can get one.
    init(directory: String) {
        self.assignments = PerRunNumberStore(directory: directory + "/.runs")
        self.keyAssignments = PerRunNumberStore(
            directory: directory + "/.keys", hasUntrustedKeys: true)
        for store in [self.assignments, self.keyAssignments] {
            for (path, entries) in store.readAll() {
                self.inherited[path] = entries.compactMap {
                    Self.reserve(UInt16(truncatingIfNeeded: $0))
                }
            }
        }
    }

    var hasInherited: Bool { !self.inherited.isEmpty }

    /// Makes the ports that an earlier agent has assigned to a key those of its run.
    private mutating func adopt(_ key: Key, _ token: Token) {
        guard !self.inherited.isEmpty, self.reservations[key] == nil else { return }
        for (store, isByKey) in [(self.assignments, false), (self.keyAssignments, true)] {
            guard let sockets = self.inherited.removeValue(forKey: store.path(key)) else {
                continue
            }
            return self.reservations[key] = (token, isByKey, sockets)
        }
    }

    /// Frees the ports that an earlier agent has assigned, except those of these runs.
    mutating func releaseInherited(except runs: [(Key, Token)]) {
        for (key, token) in runs { self.adopt(key, token) }
        for (path, sockets) in exchange(&self.inherited, with: [:]) {
            for socket in sockets { close(socket) }
            unlink(path)
        }
    }

    private subscript(storeFor ports: [JobPort.TCP]) -> PerRunNumberStore {
        get { ports.first?.listen == 0 ? self.keyAssignments : self.assignments }
        _modify {
            if ports.first?.listen == 0 {
                yield &self.keyAssignments
            } else {
                yield &self.assignments
            }
        }
    }

    /// Returns the number on which a new run must listen for each of `ports`, in the same order.
    ///
    /// It is none that `ports` or `declared` name, because their jobs could not start beside the run.
    mutating func allocate(
        _ ports: [JobPort.TCP], for key: Key, _ token: Token, avoiding declared: [JobPort.TCP]
    )
        throws(LaunchPreparationError) -> [UInt16]
    {
        self.adopt(key, token)
        self.release(key, through: token)
        self.reservations[key] = (token, ports.first?.listen == 0, [])
        let taken = Set((ports + declared).flatMap { [$0.listen, $0.target ?? 0] })
        var (numbers, assigned): ([UInt16], [UInt64]) = ([], [])
        for port in ports {
            if let target = port.target {
                numbers.append(target)
                continue
            }
            let candidates = (0..<1000).lazy.map { _ in UInt16.random(in: Self.range) }
            var found: (number: UInt16, socket: CInt)?
            for number in candidates where !taken.contains(number) && Self.isFree(number) {
                found = Self.reserve(number).map { (number, $0) }
                if found != nil { break }
            }
            guard let (number, socket) = found else {
                throw LaunchPreparationError(
                    reason: "no free port in the range \(Self.range.lowerBound)-"
                        + "\(Self.range.upperBound)")
            }
            self.reservations[key]?.sockets.append(socket)
            numbers.append(number)
            assigned.append(UInt64(port.listen) << 16 | UInt64(number))
        }
        guard !assigned.isEmpty else { return numbers }
        do {
            try self[storeFor: ports].set(assigned, for: key, token)
        } catch {
            throw LaunchPreparationError(
                reason:
                    "cannot record the job's port in \(self[storeFor: ports].directory): \(error)")
        }
        return numbers
    }

    /// Returns the number on which a run listens for each of `ports`, or `nil` if none was assigned.
    mutating func find(_ ports: [JobPort.TCP], of key: Key, _ token: Token) -> [UInt16?] {
        let entries = self[storeFor: ports].find(key, token) ?? []
        self.adopt(key, token)
        return ports.map { port in
            port.target
                ?? entries.first { $0 >> 16 == UInt64(port.listen) }.map {
                    UInt16(truncatingIfNeeded: $0)
                }
        }
    }

    /// Returns whether a run of the key has ports.
    func contains(_ key: Key) -> Bool { self.reservations[key] != nil }

    /// Frees the ports of a key's run, unless its token is above `token`.
    mutating func release(_ key: Key, through token: Token) {
        guard let reservation = self.reservations[key], reservation.token <= token else { return }
        for socket in reservation.sockets { close(socket) }
        self.reservations[key] = nil
        self.reservations.shrink()
        if reservation.isByKey {
            self.keyAssignments.remove(key)
        } else {
            self.assignments.remove(key)
        }
    }

    /// Binds an abstract socket that is named after a port, and so excludes all agents in this network namespace.
    private static func reserve(_ port: UInt16) -> CInt? {
        let file = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard file >= 0 else { return nil }
        let address =
            withUnsafeBytes(of: sa_family_t(AF_UNIX), Array.init) + "\0holdfast/port/\(port)".utf8
        guard address.withUnsafeBytes({ Self.bind(file, to: $0) }) else {
            close(file)
            return nil
        }
        return file
    }

    private static func bind(_ file: CInt, to address: UnsafeRawBufferPointer) -> Bool {
        Glibc.bind(
            file, address.baseAddress?.assumingMemoryBound(to: sockaddr.self),
            socklen_t(address.count)) == 0
    }

    private static func isFree(_ port: UInt16) -> Bool {
        let file = socket(AF_INET, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard file >= 0 else { return false }
        defer { close(file) }
        var address = sockaddr_in()
        (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), port.bigEndian)
        return withUnsafeBytes(of: address) { Self.bind(file, to: $0) }
    }
}
