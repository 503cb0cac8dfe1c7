import CHoldfastLinux
import Glibc
import Synchronization

/// A thread that reads the guard's tag from the environments of processes, one at a time (G12).
///
/// A process can block such a read indefinitely. The wait is killable, so the thread delays neither
/// the exit nor the exec of this process.
final class ProcessEnvironmentTagReader {
    private final class Channel: Sendable {
        let requestEvent: OwnedDescriptor
        let responseEvent: OwnedDescriptor
        /// The pending request.
        ///
        /// `nil` tells the thread to exit.
        let request = Mutex<(thread: Int32, prefix: [CChar])?>(nil)
        let response = Mutex(ProcessTable.TagLookup.pending)

        init?() {
            let events = (0..<2).map { _ in holdfast_eventfd_create() }.filter { $0 >= 0 }
                .map(OwnedDescriptor.init)
            guard events.count == 2 else { return nil }
            (self.requestEvent, self.responseEvent) = (events[0], events[1])
        }
    }

    private let channel: Channel

    /// Starts the thread, or returns `nil` if no thread or descriptor is available.
    init?() {
        guard let channel = Channel(), DetachedThread.start({ Self.serve(channel) }) else {
            return nil
        }
        self.channel = channel
    }

    /// Starts reading the environment of a thread.
    ///
    /// The previous read must have finished.
    func startRead(thread: Int32, prefix: [CChar]) {
        self.channel.request.withLock { $0 = (thread, prefix) }
        Self.post(self.channel.requestEvent)
    }

    /// Returns the result of the read, or `nil` if it does not finish within `milliseconds`.
    func result(within milliseconds: Int32) -> ProcessTable.TagLookup? {
        guard Self.wait(self.channel.responseEvent, within: milliseconds) else { return nil }
        return self.channel.response.withLock { $0 }
    }

    private static func serve(_ channel: Channel) {
        _ = holdfast_enable_realtime(false)
        while true {
            guard Self.wait(channel.requestEvent, within: -1) else { continue }
            guard let request = channel.request.withLock({ $0 }) else { return }
            let tag = Self.readTag(of: request.thread, request.prefix)
            channel.response.withLock { $0 = tag }
            Self.post(channel.responseEvent)
        }
    }

    private static func readTag(of thread: Int32, _ prefix: [CChar]) -> ProcessTable.TagLookup {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 64) { buffer in
            guard let text = buffer.baseAddress else { return .pending }
            let found = holdfast_find_environment(AT_FDCWD, thread, prefix, text, buffer.count)
            if found == -EAGAIN { return .pending }
            guard found == 1, (0x30...0x39).contains(text[0]) else { return .untagged }
            var end: UnsafeMutablePointer<CChar>?
            let launch = Int32(truncatingIfNeeded: strtol(text, &end, 10))
            guard let end, end.pointee == 0x2F else { return .untagged }
            return .run(launch: launch, incarnation: UInt64(strtoull(end + 1, nil, 16)))
        }
    }

    private static func post(_ event: OwnedDescriptor) {
        var one: UInt64 = 1
        _ = write(event.rawValue ?? -1, &one, 8)
    }

    private static func wait(_ event: OwnedDescriptor, within milliseconds: Int32) -> Bool {
        var count: UInt64 = 0
        let fd = event.rawValue ?? -1
        return holdfast_poll_one(fd, milliseconds) == 1 && read(fd, &count, 8) == 8
    }

    deinit {
        self.channel.request.withLock { $0 = nil }
        Self.post(self.channel.requestEvent)
    }
}
