import CHoldfastLinux
import Glibc

/// A non-blocking descriptor in the runner's epoll set, which is closed when it is released.
final class WatchedDescriptor {
    let number: Int32
    private let epoll: Int32
    private var interest = (reading: false, writing: false)

    init(_ number: Int32, epoll: Int32) {
        self.number = number
        self.epoll = epoll
        _ = fcntl(number, F_SETFL, O_NONBLOCK)
    }

    deinit {
        self.watch()
        close(self.number)
    }

    /// Sets the events that wake the runner.
    func watch(reading: Bool = false, writing: Bool = false) {
        guard self.interest != (reading, writing) else { return }
        self.interest = (reading, writing)
        _ = holdfast_epoll_set_interest(
            self.epoll, self.number, UInt64(self.number), reading, writing)
    }
}
