import NIOCore
import NIOPosix

/// Resolves the users and groups of job sockets on another thread, because a lookup may block.
///
/// Confined to the API loop.
final class SocketOwnerIDLookup {
    struct Names: Hashable, Sendable {
        /// The user name, or `nil` for the agent's user.
        var user: String?
        /// The group name, or `nil` for the user's primary group.
        var group: String?
    }

    /// The numeric owner of a socket.
    ///
    /// An ID is `nil` if its name does not exist on this host.
    struct IDs: Equatable, Sendable {
        var user: UInt32?
        var group: UInt32?
    }

    /// How long lookup results are cached.
    ///
    /// Lookups repeat so that an account that is created later takes effect.
    private static let cacheTTL = TimeAmount.seconds(5)

    private(set) var resolved: [Names: IDs] = [:]
    private let loop: any EventLoop
    private var expiry = NIODeadline.distantPast
    private var isResolving = false

    init(loop: any EventLoop) { self.loop = loop }

    /// Resolves `names` if any is new or the cached results have expired, and then calls
    /// `completion`.
    func refresh(_ names: Set<Names>, completion: @escaping (_ hasChanged: Bool) -> Void) {
        guard !self.isResolving, !names.isEmpty,
            self.expiry < .now() || names.contains(where: { self.resolved[$0] == nil })
        else { return }
        self.isResolving = true
        NIOThreadPool.singleton.runIfActive(eventLoop: self.loop) {
            Dictionary(uniqueKeysWithValues: names.map { ($0, Self.resolve($0)) })
        }.assumeIsolated().whenSuccess {
            let hasChanged = $0.contains { self.resolved[$0] ?? $1 != $1 }
            (self.resolved, self.expiry, self.isResolving) = ($0, .now() + Self.cacheTTL, false)
            completion(hasChanged)
        }
    }

    private static func resolve(_ names: Names) -> IDs {
        let account = try? UserAccount.resolve(user: names.user, group: nil)
        guard let group = names.group else {
            return IDs(user: account?.userID, group: account?.groupID)
        }
        return IDs(user: account?.userID, group: UserAccount.groupID(of: group))
    }
}
