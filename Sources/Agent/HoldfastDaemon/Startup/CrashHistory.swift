import Glibc
package import HoldfastCore
import HoldfastSystem
import SystemPackage

/// Records this host's recent agent crashes, so that `holdfast status` can report a crash loop.
///
/// The file is next to the API socket, because the data directory may be full. It exists while an
/// agent runs, and a clean exit removes it. Each line has a time in milliseconds since 1970, a tab
/// and a reason. The last line is empty until the running agent fails. I/O errors are ignored,
/// because the history is only informational.
package struct CrashHistory: Sendable {
    private struct Crash {
        var time: WallTime
        var reason: String
    }

    private static let maxCrashes = 100
    private static let maxReasonLength = 300

    private let path: String
    private let crashes: [Crash]

    /// Reads the history and marks this agent as running.
    ///
    /// The caller must hold the lock on the data directory.
    package init(socket: String, at now: WallTime) {
        self.path = Self.path(socket)
        let lines = Self.read(self.path)?.split(separator: "\n", omittingEmptySubsequences: false)
        var crashes = (lines ?? []).compactMap { line -> Crash? in
            let fields = line.split(separator: "\t", maxSplits: 1)
            guard fields.count == 2, let time = Int64(fields[0]), time >= 0 else { return nil }
            return Crash(time: WallTime(milliseconds: time), reason: String(fields[1]))
        }
        if lines?.last?.isEmpty == true {
            crashes.append(Crash(time: now, reason: "it was killed, or the machine was reset"))
        }
        self.crashes = crashes.suffix(Self.maxCrashes)
        let text = self.crashes.map { "\($0.time.milliseconds)\t\($0.reason)\n" }.joined()
        unlink(self.path)
        Self.append(text, to: self.path, options: [.create, .exclusiveCreate])
    }

    /// Returns the reasons for the crashes within `HostDiagnosis.reportingPeriod`, oldest first.
    package func recentReasons(at now: WallTime) -> [String] {
        self.crashes.filter {
            (.zero..<HostDiagnosis.reportingPeriod).contains(
                .milliseconds(now.milliseconds - $0.time.milliseconds))
        }.map(\.reason)
    }

    /// Records the error with which the running agent is about to exit.
    package static func recordFailure(_ reason: String, socket: String, at now: WallTime) {
        let line = reason.prefix(Self.maxReasonLength).map { $0.isNewline ? " " : $0 }
        Self.append("\(now.milliseconds)\t\(String(line))", to: Self.path(socket), options: [])
    }

    /// Deletes the crash history when the agent exits cleanly.
    package static func clear(socket: String) { unlink(Self.path(socket)) }

    private static func path(_ socket: String) -> String { socket + ".crashes" }

    private static func read(_ path: String) -> String? {
        let bytes = try? FileDescriptor.withFile(path, .readOnly, [.noFollow, .nonBlocking]) {
            try $0.read(upTo: Self.maxCrashes * Self.maxReasonLength * 4, at: 0)
        }
        return bytes.map { String(decoding: $0, as: UTF8.self) }
    }

    private static func append(_ text: String, to path: String, options: FileDescriptor.OpenOptions)
    {
        _ = try? FileDescriptor.withFile(path, .writeOnly, options.union([.append, .noFollow])) {
            try $0.writeAll(text.utf8)
        }
    }
}
