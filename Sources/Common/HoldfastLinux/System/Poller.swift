import CHoldfastLinux
import Glibc

/// Waits for events on many file descriptors with epoll(7).
///
/// It is not thread-safe.
package final class Poller {
    package struct Event: Equatable {
        /// The value that was passed to `add` for the descriptor.
        package var data: UInt64
        /// Whether a read would return data, the end of the file or an error.
        package var isReadable: Bool
        package var isWritable: Bool
    }

    private let epoll: Int32
    private var buffer = [holdfast_event](repeating: holdfast_event(), count: 64)

    package init() throws(SystemCallFailure) {
        self.epoll = try SystemCallFailure.check("epoll_create1", holdfast_epoll_create())
    }

    /// Starts polling a descriptor.
    ///
    /// - Parameters:
    ///   - descriptor: The descriptor, which the caller still owns. Polling stops when its last
    ///     copy is closed.
    ///   - data: A value that is returned with each event.
    ///   - isPriority: Whether to wait for `EPOLLPRI` instead of input. It signals a change to a
    ///     kernel file such as `cgroup.events`.
    /// - Throws: `SystemCallFailure` if epoll_ctl(2) fails.
    package func add(
        _ descriptor: Int32, _ data: UInt64, isPriority: Bool = false
    ) throws(SystemCallFailure) {
        try SystemCallFailure.check(
            "epoll_ctl", holdfast_epoll_add(self.epoll, descriptor, data, isPriority))
    }

    package func remove(_ descriptor: Int32) {
        _ = holdfast_epoll_remove(self.epoll, descriptor)
    }

    /// Sets whether a descriptor is polled for input, for writability, for both or not at all.
    package func setInterest(
        _ descriptor: Int32, _ data: UInt64, isReading: Bool, isWriting: Bool
    ) throws(SystemCallFailure) {
        try SystemCallFailure.check(
            "epoll_ctl",
            holdfast_epoll_set_interest(self.epoll, descriptor, data, isReading, isWriting))
    }

    /// Blocks until events are available, and calls `body` for each event of one batch.
    package func wait(_ body: (Event) -> Void) {
        let count = self.buffer.withUnsafeMutableBufferPointer { buffer in
            holdfast_epoll_wait(self.epoll, buffer.baseAddress, Int32(buffer.count), -1)
        }
        // Treat -EINTR as an empty batch.
        for index in 0..<max(0, Int(count)) {
            let raw = self.buffer[index]
            body(Event(data: raw.data, isReadable: raw.readable, isWritable: raw.writable))
        }
    }

    deinit {
        close(self.epoll)
    }
}
