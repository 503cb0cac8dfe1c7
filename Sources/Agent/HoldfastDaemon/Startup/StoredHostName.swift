import HoldfastCore
import HoldfastStorage

/// The host name recorded in the data directory, which applies if the host configuration sets no
/// name.
enum StoredHostName {
    /// Returns the host name under which the data directory belongs to a cluster.
    ///
    /// Returns `nil` on a different machine. A clone of a disk image therefore uses its own host
    /// name, and is rejected instead of acting as the original (M4).
    static func find(in directory: String) -> HostName? {
        if let recorded = HintFile.machineID.read(in: directory), let current = Self.machineID,
            recorded != current
        {
            return nil
        }
        guard let summary = StoreSummary(directory: directory), !summary.isUnused else {
            return nil
        }
        return try? HostName(summary.host)
    }

    /// Records this machine's ID in the data directory.
    static func recordMachine(in directory: String) {
        guard let current = Self.machineID, HintFile.machineID.read(in: directory) != current else {
            return
        }
        // Ignore errors, because the first commit reports a disk that cannot be written.
        try? HintFile.machineID.write(current, in: directory)
    }

    /// The contents of `/etc/machine-id`, or `nil` if the machine has no ID.
    private static var machineID: String? {
        let bytes = (try? ConfigurationFile.read("/etc/machine-id")) ?? []
        return bytes.count >= 32 ? String(decoding: bytes, as: UTF8.self) : nil
    }
}
