import HoldfastCore
import HoldfastStorage

/// The name that a host has from its data directory when its file sets none.
enum StoredName {
    /// Returns the name under which the directory belongs to a cluster.
    ///
    /// The name is withheld on another machine. A clone of a disk image therefore has its own host
    /// name, and is refused instead of acting as the original (M4).
    static func find(in directory: String) -> HostName? {
        if let recorded = NoteFile.machineID.read(in: directory), let own = Self.machineID,
            recorded != own
        {
            return nil
        }
        guard let summary = StoreSummary(directory: directory), !summary.isUnused else {
            return nil
        }
        return try? HostName(summary.host)
    }

    /// Records that the directory is used on this machine.
    static func recordMachine(in directory: String) {
        guard let own = Self.machineID, NoteFile.machineID.read(in: directory) != own else {
            return
        }
        // A disk that cannot be written is reported by the first commit.
        try? NoteFile.machineID.write(own, in: directory)
    }

    /// The content of `/etc/machine-id`; `nil` if the machine has no ID.
    private static var machineID: String? {
        let bytes = (try? ConfigurationFile.read("/etc/machine-id")) ?? []
        return bytes.count >= 32 ? String(decoding: bytes, as: UTF8.self) : nil
    }
}
