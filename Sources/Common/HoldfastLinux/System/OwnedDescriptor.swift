import CHoldfastLinux
import Glibc
import Synchronization

/// A reference-counted file descriptor that is closed on deinitialization, unless ownership was
/// transferred with `take`.
package final class OwnedDescriptor: Sendable {
    private let current: Mutex<Int32?>
    private let retained: (any Sendable)?

    /// Takes ownership of an open descriptor.
    package convenience init(_ fd: Int32) {
        self.init(fd, retaining: nil)
    }

    /// Takes ownership of an open descriptor, and releases `retained` only after closing it.
    package init(_ fd: Int32, retaining retained: (any Sendable)?) {
        self.retained = retained
        self.current = Mutex(fd)
    }

    /// The raw descriptor, which this object still owns, or `nil` after `take`.
    package var rawValue: Int32? { self.current.withLock { $0 } }

    /// Transfers ownership of the descriptor to the caller, who must close it.
    ///
    /// It returns `nil` if the descriptor was already taken.
    package func take() -> Int32? {
        self.current.withLock { fd in
            defer { fd = nil }
            return fd
        }
    }

    /// Closes the descriptor on a new thread.
    ///
    /// Only a helper process may call this, because a blocked thread keeps its process from exiting.
    package func closeInBackground() {
        if let number = self.take() { holdfast_close_in_background(number) }
    }

    deinit {
        if let number = self.take() { Glibc.close(number) }
    }
}
