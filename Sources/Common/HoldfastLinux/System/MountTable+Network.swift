import Glibc

extension MountTable {
    /// The types of the file systems that several hosts can mount at once.
    private static let networkTypes: Set<Substring> = [
        "9p", "afs", "beegfs", "ceph", "cifs", "gfs2", "glusterfs", "gpfs", "lustre", "nfs", "nfs4",
        "ocfs2", "pvfs2", "smb3", "virtiofs", "fuse.ceph-fuse", "fuse.gcsfuse", "fuse.glusterfs",
        "fuse.juicefs", "fuse.mfs", "fuse.rclone", "fuse.s3fs", "fuse.seaweedfs", "fuse.sshfs",
    ]

    /// Returns whether a directory is on a network file system, or would be created on one.
    ///
    /// The lookup can block.
    ///
    /// - Returns: `nil` if this process cannot tell.
    package static func isOnNetwork(_ directory: String) -> Bool? {
        var (names, status) = (directory.split(separator: "/"), stat())
        // The final slash triggers an automount.
        while stat("/" + names.map { $0 + "/" }.joined(), &status) != 0 {
            guard errno == ENOENT, names.popLast() != nil else { return nil }
        }
        guard let table = MountTable(processID: getpid()) else { return nil }
        // See makedev(3).
        let number = UInt64(status.st_dev)
        let major = (number >> 8) & 0xFFF | (number >> 32) & 0xFFFF_F000
        let minor = number & 0xFF | (number >> 12) & 0xFFFF_FF00
        return table.isOnNetwork(device: "\(major):\(minor)")
    }

    private func isOnNetwork(device: Substring) -> Bool {
        self.mounts.contains { $0.device == device && Self.networkTypes.contains($0.type) }
    }
}
