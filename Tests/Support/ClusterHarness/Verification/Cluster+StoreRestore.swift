import HoldfastAPI
import Testing

extension Cluster {
    /// Restores a current and then an older copy of the store, under a service and a lock holder.
    ///
    /// - Throws: `HarnessError` if either is interrupted, or if the standby then lacks a change.
    func checkStoreRestore(save: () throws -> Void, restore: () throws -> Void) throws {
        let (standby, path) = (self.hosts[1], self.scratch.path + "/holder")
        var jobs = try RecordedJobs(self, ["web"], on: standby, ["on_quorum_loss: kill"])
        let token = jobs.newest[0].token
        try self.apply("  retired: {command: [sleep, '1000']}")
        try self.expectCommand("for n in $(seq 150); do holdfast kv put k$n $n || exit; done")
        try self.expectCommand(
            "setsid holdfast lock held -- sh -c 'echo $$ >\(path); exec sleep 600' >/dev/null 2>&1 &",
            at: standby)
        try self.retryUntilSuccess("test -s \(path)")
        for changes in [
            "true", "holdfast kv put late 1 && holdfast kv delete k1 && holdfast delete retired",
        ] {
            MonotonicClock.sleep(1)
            try save()
            try self.expectCommand(changes)
            try restore()
            try self.retryUntilSuccess("holdfast kv put after$$ 1")
            // Rows that have arrived during the repair need a second one.
            MonotonicClock.sleep(self.leaseSeconds * 2)
            try self.retryUntilSuccess(
                "holdfast status >\(path).status && ! grep checksum \(path).status")
            try jobs.waitUntilActive(within: 10)
            guard jobs.newest[0].token == token else {
                throw HarnessError("the service was restarted")
            }
            try self.expectCommand(
                "kill -0 $(cat \(path)) && ! holdfast lock --timeout 1s held -- true")
        }
        self.hosts[0].kill()
        try self.retryUntilSuccess("holdfast kv get late && holdfast kv get k150", at: standby)
        try self.expectCommand("holdfast kv get k1 || holdfast get retired", at: standby, status: 4)
        try jobs.checkLogs()
    }
}
