import Glibc

/// The locked file that marks one container as being in use.
///
/// A run that is killed cannot remove its container from the image store. The kernel then releases
/// the lock, and the user's next run removes the container.
struct ContainerRegistration {
    /// The container's name, which is never reused.
    let name: String
    private let path: String
    private let descriptor: Int32

    private static let subdirectory = [".local", "share", "holdfast", "containers"]

    /// The directory of Podman's state for this container.
    ///
    /// It holds sockets, so its path must be short.
    var stateDirectory: String { (geteuid() == 0 ? "/run/" : "/tmp/") + self.name }

    /// Registers a new container of the user who has the directory `home`.
    static func create(home: String) throws(ContainerError) -> Self {
        var directory = home
        for name in Self.subdirectory {
            directory += "/" + name
            guard mkdir(directory, 0o700) == 0 || errno == EEXIST else {
                throw ContainerError(cannot: "create \(directory)")
            }
        }
        // Another run can mistake the file for an abandoned one until it is locked.
        for _ in 0..<10 {
            let name = "holdfast-" + String(UInt64.random(in: 1 << 60 ... .max), radix: 16)
            if let locked = Self(locking: name, in: directory, flags: O_CREAT | O_EXCL) {
                return locked
            }
        }
        throw ContainerError(cannot: "create a file in \(directory)")
    }

    /// Calls `body` for each container of the user whose run has ended, while holding its lock.
    static func forEachAbandoned(home: String, _ body: (Self) -> Void) {
        let directory = ([home] + Self.subdirectory).joined(separator: "/")
        for name in Files.names(in: directory) where name.hasPrefix("holdfast-") {
            guard let abandoned = Self(locking: name, in: directory, flags: 0) else { continue }
            body(abandoned)
            close(abandoned.descriptor)
        }
    }

    private init?(locking name: String, in directory: String, flags: Int32) {
        self.name = name
        self.path = directory + "/" + name
        self.descriptor = open(self.path, O_RDWR | O_CLOEXEC | flags, 0o600)
        guard self.descriptor >= 0 else { return nil }
        guard flock(self.descriptor, LOCK_EX | LOCK_NB) == 0, access(self.path, F_OK) == 0 else {
            close(self.descriptor)
            return nil
        }
    }

    /// Removes the state directory and then the registration.
    func remove() {
        let command = ["rm", "-rf", "--one-file-system", "--", self.stateDirectory]
        if let pid = try? Processes.start(command, environment: [], errorFile: "/dev/null") {
            _ = Processes.wait(for: pid)
        }
        unlink(self.path)
    }
}
