import HoldfastCore
import HoldfastTrust

/// The secrets by which a member's connection is recognized before its handshake, so that it need not wait behind strangers.
///
/// A host derives one pass for each peer from its private key. When it dials, it shows that pass and the one that the peer has shown.
/// Either is enough, so one of the two hosts may have restarted. A pass is sent in clear text, and grants no right.
struct MemberPasses {
    private static let prefix = "pass-"
    private static let digitCount = 32

    private var own: [HostName: String] = [:]
    private var shown: [HostName: String] = [:]
    private var hosts: [String: HostName] = [:]

    /// Derives the passes for a new list of peers, or for the same peers from a new key.
    mutating func derive(for peers: [HostName]? = nil, from key: HostKey) {
        let kept = peers == nil ? [:] : self.own
        let passes = (peers ?? Array(self.own.keys)).map { host in
            (host, kept[host] ?? key.secret(for: "\(host)").description)
        }
        self.own = Dictionary(passes) { $1 }
        self.shown = self.shown.filter { self.own[$0.key] != nil }
        self.hosts = Dictionary([self.own, self.shown].joined().map { ($1, $0) }) { $1 }
    }

    /// Records the pass that a peer has shown on a connection on which it then authenticated.
    mutating func record(_ pass: String, of host: HostName) {
        if let old = self.shown.updateValue(pass, forKey: host) { self.hosts[old] = nil }
        self.hosts[pass] = host
    }

    /// Returns the passes for a connection to a peer, in the form of a server name.
    func text(for host: HostName) -> String? {
        self.own[host].map { Self.prefix + $0 + "." + (self.shown[host] ?? $0) }
    }

    /// Finds the sender's own pass in the first bytes of a connection, and its host if either pass is known.
    func find(in bytes: [UInt8]) -> (pass: String, host: HostName?)? {
        guard let start = bytes.firstRange(of: Self.prefix.utf8)?.upperBound else { return nil }
        let passes = [start, start + Self.digitCount + 1].map {
            String(decoding: bytes.dropFirst($0).prefix(Self.digitCount), as: UTF8.self)
        }
        guard Identifier128(passes[0]) != nil else { return nil }
        return (passes[0], self.hosts[passes[0]] ?? self.hosts[passes[1]])
    }
}
