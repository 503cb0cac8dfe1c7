import Glibc
import TestSupport

/// A loop-mounted ext4 file system for one host's data, which a test can stall.
///
/// While it is stalled with `FIFREEZE`, every write blocks in the kernel.
final class StallingDisk {
    let path: String
    private let image: String
    private(set) var isStalled = false

    private static let freezeRequest: UInt = 0xC004_5877
    private static let thawRequest: UInt = 0xC004_5878
    private static let mkfsPath = "/sbin/mkfs.ext4"
    private static let mountPath = "/bin/mount"
    private static let umountPath = "/bin/umount"

    static var isAvailable: Bool {
        Privileges.canMount && access("/dev/loop-control", R_OK | W_OK) == 0
            && [Self.mkfsPath, Self.mountPath, Self.umountPath].allSatisfy(TestFile.exists)
    }

    init(_ name: String, megabytes: Int = 32, in scratch: ScratchDirectory) throws {
        let image = scratch.path + "/" + name + ".image"
        self.image = image
        self.path = scratch.path + "/disk-\(getpid())-\(name)"
        try TestFile.write("", to: image)
        guard truncate(image, megabytes << 20) == 0, mkdir(self.path, 0o755) == 0 else {
            throw HarnessError("cannot make \(image)")
        }
        try Self.run([Self.mkfsPath, "-q", "-F", image], scratch.path + "/disks.log")
        try Self.run([Self.mountPath, "-o", "loop", image, self.path], scratch.path + "/disks.log")
    }

    deinit { self.remove() }

    func stall() throws {
        guard Self.sendIoctl(Self.freezeRequest, self.path) else {
            throw HarnessError("cannot freeze \(self.path): \(String(cString: strerror(errno)))")
        }
        self.isStalled = true
    }

    func resume() {
        guard self.isStalled else { return }
        self.isStalled = !Self.sendIoctl(Self.thawRequest, self.path)
    }

    /// Shuts the file system down, so that every access fails with EIO until `remount`.
    func fail() throws {
        let directory = open(self.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { close(directory) }
        // EXT4_IOC_SHUTDOWN; the default flag writes all data first.
        var flags: UInt32 = 0
        guard ioctl(directory, 0x8004_587D, &flags) == 0 else {
            throw HarnessError("cannot shut down \(self.path): \(String(cString: strerror(errno)))")
        }
    }

    /// Unmounts the file system and mounts it again.
    ///
    /// No process may be using it.
    func remount() throws {
        try Self.run([Self.umountPath, self.path], self.image + ".log")
        // A mount namespace that was created meanwhile keeps the failed file system alive, and
        // mounting the same file would return it.
        try Self.run(["/bin/cp", self.image, self.image + ".new"], self.image + ".log")
        rename(self.image + ".new", self.image)
        try Self.run([Self.mountPath, "-o", "loop", self.image, self.path], self.image + ".log")
    }

    /// Resumes and unmounts the file system.
    ///
    /// Call this after all processes that use it have exited.
    func remove() {
        self.resume()
        Self.unmount(self.path)
    }

    /// Resumes and unmounts the disks of test processes that exited without removing them.
    static func removeStaleDisks() {
        for line in TestFile.read("/proc/self/mountinfo").split(separator: "\n") {
            let fields = line.split(separator: " ")
            guard fields.count > 4, fields[4].hasPrefix("/tmp/hf-e2e."),
                let nameParts = fields[4].split(separator: "/").last?.split(separator: "-"),
                nameParts.count > 2, nameParts[0] == "disk", let owner = Int32(nameParts[1]),
                !ProcessTable.isAlive(owner)
            else { continue }
            _ = Self.sendIoctl(Self.thawRequest, String(fields[4]))
            Self.unmount(String(fields[4]))
        }
    }

    private static func unmount(_ path: String) {
        guard TestFile.exists(path) else { return }
        try? Self.run([Self.umountPath, "-l", path], "/dev/null")
        rmdir(path)
    }

    private static func sendIoctl(_ request: UInt, _ path: String) -> Bool {
        let directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { return false }
        defer { close(directory) }
        return ioctl(directory, request, 0) == 0
    }

    private static func run(_ command: [String], _ output: String) throws {
        guard try ChildProcess(command, output: output).waitForExit(60) == .exited(0) else {
            throw HarnessError("\(command) failed: \(TestFile.read(output))")
        }
    }
}
