import Foundation
import Glibc
import HoldfastCommand

@testable import ClusterHarness

/// Chaos faults that fill, stall or corrupt a host's disk.
extension ChaosFault {
    static let diskFaults = [Self.fillDisk, .stallDisk, .flipBit, .truncateLog]

    /// Fills the host's disk.
    ///
    /// The agent exits with an error message, and can start again once there is free space (D2).
    private static let fillDisk = ChaosFault(
        "full disk", impact: .disruptsProcesses, requirements: [.disk]
    ) {
        context in
        guard let disk = context.host.disk, !disk.isStalled else { return {} }
        let ballast = disk.path + "/ballast"
        try TestFile.fillDisk(ballast)
        return { unlink(ballast) }
    }

    private static let stallDisk = ChaosFault(
        "stalled disk", impact: .disruptsProcesses, requirements: [.disk]
    ) {
        context in
        try context.host.disk?.stall()
        return { context.host.disk?.resume() }
    }

    private static let flipBit = Self.corruptLog("changed bit") { log, generator in
        // Flip a bit in the second half of the log, because recent writes are the most likely to be
        // read again.
        let used = log.usedLogBytes
        let offset = Int.random(in: used / 2..<used, using: &generator)
        log[offset] ^= 1 << UInt8.random(in: 0..<8, using: &generator)
    }

    private static let truncateLog = Self.corruptLog("lost tail") { log, generator in
        log.count = Int(Double.random(in: 0.7...0.99, using: &generator) * Double(log.usedLogBytes))
    }

    /// Returns a fault that kills a host and corrupts its write-ahead log.
    ///
    /// The agent must then refuse to start, stop voting, or lose no data. The workloads verify this
    /// by reading every acknowledged write.
    private static func corruptLog(
        _ name: String, _ change: @escaping @Sendable (inout Data, inout TestRandom) -> Void
    ) -> ChaosFault {
        ChaosFault(name, impact: .losesVote, isExclusive: true) { context in
            var generator = context.generator
            let host = context.host
            host.kill()
            let files = ["store.db-wal", "store.db"].map {
                URL(filePath: host.dataPath + "/" + $0)
            }
            let originals = try files.map { try Data(contentsOf: $0) }
            var log = originals[0]
            change(&log, &generator)
            try log.overwrite(files[0])
            return {
                try host.start()
                let result = try MonotonicClock.wait(60, for: "\(host.name) to check its disk") {
                    host.diskCheckResult
                }
                guard result == .rejected else { return }
                // The agent refused to start and wrote nothing, so the original files can safely be
                // restored.
                for (file, content) in zip(files, originals) { try content.overwrite(file) }
            }
        }
    }
}

extension Data {
    /// The size of a write-ahead log without its stale frames and its preallocated space.
    ///
    /// The log has a header of 32 bytes. A current frame repeats the salt of that header.
    fileprivate var usedLogBytes: Int {
        let frameBytes = 24 + 4096
        var end = 32
        while end + frameBytes <= self.count, self[end + 8..<end + 16] == self[16..<24] {
            end += frameBytes
        }
        return Swift.min(end, self.count)
    }

    /// Overwrites `file` in place.
    ///
    /// The agent would reject a replacement file as a copy before it checked the contents.
    fileprivate func overwrite(_ file: URL) throws {
        let handle = try FileHandle(forWritingTo: file)
        try handle.truncate(atOffset: 0)
        try handle.write(contentsOf: self)
        try handle.close()
    }
}

extension TestHost {
    fileprivate enum DiskCheckResult { case rejected, rolledBack, trusted }

    /// The agent's assessment of its store after a restart, or `nil` while the check is still in
    /// progress.
    fileprivate var diskCheckResult: DiskCheckResult? {
        guard self.agent?.isAlive == true else { return .rejected }
        let status = try? self.api.send(.status)
        // On etcd, nothing depends on the local rows (V4).
        if status?.engine != nil { return .trusted }
        switch status?.voterState {
        case "rolled-back": return .rolledBack
        case "voting": return .trusted
        default: return nil
        }
    }
}
