internal import Glibc
internal import HoldfastAPI

/// The conditions that limit the life of a key-value entry, such as a process or a time to live.
///
/// The entry is deleted as soon as any one of them ends.
public struct Lifetime: Hashable, Sendable {
    /// The ID of a process whose exit deletes the entry.
    ///
    /// When writing, the process must be on the local host. When reading, ``processHost`` names its
    /// host.
    public var process: Int32?
    /// The host of the bound process.
    ///
    /// It is set only in entries that were read from the store.
    public internal(set) var processHost: String?
    /// The name of a host.
    ///
    /// The entry is deleted when that host's lease ends.
    public var host: String?
    /// The key of a job or lock.
    ///
    /// The entry is deleted when the current run or holder releases the key.
    public var key: String?
    /// The time to live, counted from the write.
    ///
    /// It is rounded up to milliseconds and can be at most ten years.
    public var ttl: Duration?

    /// Creates a lifetime that ends with the first of the given conditions.
    ///
    /// Without any condition, the entry exists until it is deleted.
    ///
    /// - Parameters:
    ///   - process: The ID of a process of the current user on the local host.
    ///   - host: The name of a host, whose lease limits the entry's life.
    ///   - key: The key of a held lock or a running job.
    ///   - ttl: The time to live, counted from the write.
    public init(
        process: Int32? = nil, host: String? = nil, key: String? = nil, ttl: Duration? = nil
    ) {
        self.process = process
        self.host = host
        self.key = key
        self.ttl = ttl
    }

    /// A lifetime that keeps the entry until it is deleted explicitly.
    public static let unlimited = Lifetime()

    /// A lifetime that ends when the calling process exits.
    public static var thisProcess: Lifetime { Lifetime(process: getpid()) }

    /// Returns a time to live, counted from the write.
    ///
    /// It is rounded up to milliseconds and can be at most ten years.
    public static func `for`(_ duration: Duration) -> Lifetime { Lifetime(ttl: duration) }

    init(bindings: EntryLifetimeDocument?) {
        self.init(
            process: bindings?.process?.pid, host: bindings?.host?.host, key: bindings?.key?.key,
            // The limit is about 10,000 years, which keeps the value in the range of `Duration`.
            ttl: bindings?.until.map { .seconds(min(max($0.seconds, 0), 3.2e11)) })
        self.processHost = bindings?.process?.host
    }

    /// The conditions other than the time to live, in the form of a write request.
    var binding: EntryPutRequest.Binding? {
        let binding = EntryPutRequest.Binding(pid: self.process, host: self.host, key: self.key)
        return binding == EntryPutRequest.Binding() ? nil : binding
    }
}
