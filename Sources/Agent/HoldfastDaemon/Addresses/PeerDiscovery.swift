import Glibc
import HoldfastAddresses
import HoldfastCore
import HoldfastProcesses
import HoldfastSpec
import NIOCore
import NIOPosix
import SystemPackage

/// Finds candidate peer addresses through DNS or a command, as set by `discover` in the host
/// configuration.
///
/// The addresses are only hints. Hosts authenticate each other by key.
struct PeerDiscovery: Sendable {
    /// The error for a discovery command that produced no usable address list.
    struct Failure: Error, Equatable {
        let why: String
        let next: String
    }

    let source: HostConfiguration.Discovery
    /// The port for discovered addresses that do not specify one.
    let defaultPort: UInt16

    private static let maxOutputBytes = 64 * 1024
    private static let timeoutSeconds: Int64 = 10

    /// Runs the discovery on a thread pool, because it may block for a long time.
    ///
    /// - Returns: The addresses, possibly none. The future fails with `Failure` if the command
    ///   cannot start, times out or prints too much.
    func find(on loop: any EventLoop) -> EventLoopFuture<[PeerAddress]> {
        NIOThreadPool.singleton.runIfActive(eventLoop: loop) {
            switch self.source {
            case .dns(let name): Self.lookUp(name, self.defaultPort)
            case .exec(let command):
                Self.addresses(in: try Self.run(command), port: self.defaultPort)
            }
        }
    }

    /// Resolves a DNS name to all of its addresses.
    static func lookUp(_ name: String, _ port: UInt16) -> [PeerAddress] {
        var hints = addrinfo()
        hints.ai_socktype = CInt(SOCK_STREAM.rawValue)
        var first: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(name, "\(port)", &hints, &first) == 0 else { return [] }
        defer { freeaddrinfo(first) }
        var (found, next) = ([PeerAddress](), first)
        while let entry = next?.pointee {
            var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            let result = getnameinfo(
                entry.ai_addr, entry.ai_addrlen, &text, socklen_t(text.count), nil, 0,
                NI_NUMERICHOST)
            let host = String(
                decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
            if result == 0, let address = try? PeerAddress(host: host, port: port) {
                found.append(address)
            }
            next = entry.ai_next
        }
        return found
    }

    /// Parses whitespace-separated addresses, each with an optional port.
    ///
    /// Invalid addresses are skipped.
    static func addresses(in text: String, port: UInt16) -> [PeerAddress] {
        text.split(whereSeparator: \.isWhitespace).compactMap { word in
            (try? PeerAddress(String(word)))
                ?? (try? PeerAddress(host: String(word), port: port))
        }
    }

    /// Runs a command and returns its complete output.
    private static func run(_ command: [String]) throws(Failure) -> String {
        let name = "the discovery command '\(command[0])'"
        let process: ChildProcess
        let output: SystemPackage.FileDescriptor
        do {
            (process, output) = try Self.start(command)
        } catch {
            throw Failure(
                why: "\(name) cannot be started: \(error)",
                next: "correct 'discover' in the host configuration")
        }
        defer {
            process.send(signal: SIGKILL)
            process.wait()
            try? output.close()
        }
        return try Self.read(output.rawValue, of: name)
    }

    private static func start(
        _ command: [String]
    ) throws(Errno) -> (ChildProcess, output: SystemPackage.FileDescriptor) {
        let pipe = try SystemPackage.FileDescriptor.pipe(options: .closeOnExec)
        defer { try? pipe.writeEnd.close() }
        do {
            let process = try ChildProcess(command, output: pipe.writeEnd, error: .standardError)
            return (process, pipe.readEnd)
        } catch {
            try? pipe.readEnd.close()
            throw error
        }
    }

    private static func read(_ descriptor: CInt, of name: String) throws(Failure) -> String {
        let end = NIODeadline.now() + .seconds(Self.timeoutSeconds)
        var (output, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 4096))
        while output.count <= Self.maxOutputBytes {
            let left = (end - .now()).nanoseconds / 1_000_000
            var entry = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            guard left > 0 else {
                throw Failure(
                    why: "\(name) did not finish within \(Self.timeoutSeconds) seconds",
                    next: "make the command faster")
            }
            guard poll(&entry, 1, CInt(left)) > 0 else { continue }
            let count = Glibc.read(descriptor, &buffer, buffer.count)
            guard count > 0 else { return String(decoding: output, as: UTF8.self) }
            output += buffer.prefix(count)
        }
        // The last address of a truncated list could be a different, valid address.
        throw Failure(
            why: "\(name) printed more than \(Self.maxOutputBytes / 1024) KiB",
            next: "make the command print fewer addresses; one member of the cluster is enough")
    }
}
