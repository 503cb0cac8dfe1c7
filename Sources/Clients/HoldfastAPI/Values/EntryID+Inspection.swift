package import HoldfastCore

extension EntryID {
    /// The CLI command that prints the current value of this entry.
    package var inspectionCommand: String {
        let bucket = self.bucket == .defaultBucket ? [] : ["--bucket", self.bucket.text]
        let key = [self.key.text]
        let words = self.key.text.hasPrefix("-") ? bucket + ["--"] + key : key + bucket
        return "holdfast kv get \(shell: words)"
    }
}
