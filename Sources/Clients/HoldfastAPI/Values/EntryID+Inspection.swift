package import HoldfastCore

extension EntryID {
    /// The CLI command that prints the current value of this entry.
    package var inspectionCommand: String {
        let bucket = self.bucket == .defaultBucket ? "" : " --bucket \(self.bucket)"
        return "holdfast kv get \(self.key)\(bucket)"
    }
}
