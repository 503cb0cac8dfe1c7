internal import Glibc
internal import HoldfastAPI
internal import HoldfastCore
internal import NIOCore
internal import NIOPosix

/// A cache that maps user IDs to user names.
///
/// Lookups run on another thread, because they may query a network directory service. The cache is
/// confined to the server's event loop.
final class UserNameCache {
    private struct Lookup {
        /// The user's name, or `nil` if there is no such account.
        let name: String?
    }

    private static let lifetime = TimeAmount.seconds(60)
    private static let timeout = TimeAmount.seconds(2)
    private static let bufferBytes = 64 * 1024

    private let loop: any EventLoop
    private var names: [UInt32: (name: String?, hasFailed: Bool, end: NIODeadline)] = [:]
    private var waiting: [UInt32: [(String?) -> Void]] = [:]

    init(loop: any EventLoop) {
        self.loop = loop
    }

    /// Calls `body` on the event loop with the user's name, or synchronously if the name is cached.
    ///
    /// Callbacks for the same user run in order. If the lookup fails or takes longer than `timeout`,
    /// they receive the last known name.
    func resolve(_ user: UInt32, _ body: @escaping (String?) -> Void) {
        if let cached = self.names[user], cached.end > .now() { return body(cached.name) }
        self.waiting[user, default: []].append(body)
        guard self.waiting[user]?.count == 1 else { return }
        let timer = self.loop.assumeIsolated().scheduleTask(in: Self.timeout) {
            self.finish(user, nil)
        }
        NIOThreadPool.singleton.runIfActive(eventLoop: self.loop) { Self.lookUp(user) }
            .assumeIsolated().whenComplete { result in
                timer.cancel()
                self.finish(user, (try? result.get()) ?? nil)
            }
    }

    /// Returns whether the last lookup left it unknown whether the user has a name.
    func hasFailed(_ user: UInt32) -> Bool { self.names[user]?.hasFailed == true }

    private func finish(_ user: UInt32, _ result: Lookup?) {
        let name = result == nil ? self.names[user]?.name : result?.name
        self.names[user] = (name, result == nil, .now() + Self.lifetime)
        for body in self.waiting.removeValue(forKey: user) ?? [] { body(name) }
    }

    /// Returns `nil` if the user database cannot be read.
    private static func lookUp(_ user: UInt32) -> Lookup? {
        var entry = passwd()
        var result: UnsafeMutablePointer<passwd>?
        return withUnsafeTemporaryAllocation(of: CChar.self, capacity: Self.bufferBytes) {
            guard let buffer = $0.baseAddress else { return nil }
            let error = getpwuid_r(user, &entry, buffer, Self.bufferBytes, &result)
            // getpwuid_r(3): some sources report a missing user with ENOENT.
            guard error == 0 || error == ENOENT else { return nil }
            return Lookup(name: result == nil ? nil : String(cString: entry.pw_name))
        }
    }
}
