import Foundation
import Glibc

/// What tests left behind that were killed: processes, control groups, disks and folders.
///
/// A folder of a test names the process that made it; only what belongs to processes that are
/// gone is touched, since other tests may run at the same time.
enum LeftOvers {
    /// Looked for once in the life of a process, when it is first asked for.
    static let areGone: Void = Self.sweep()

    private static let folder = "/tmp"

    /// Tells later runs whose `scratch` is.
    static func mark(_ scratch: String) throws {
        try TestFile.write("\(getpid())\n", to: scratch + "/maker")
    }

    private static func sweep() {
        // Whoever waits for a disk could not be killed.
        StallingDisk.sweep()
        let names = (try? FileManager.default.contentsOfDirectory(atPath: Self.folder)) ?? []
        for name in names where name.hasPrefix("hf-e2e.") {
            let path = Self.folder + "/" + name
            let maker = Int32(TestFile.read(path + "/maker").dropLast())
            guard let maker, !ProcessTable.isAlive(maker) else { continue }
            Self.clear(path, name)
        }
    }

    private static func clear(_ path: String, _ name: String) {
        for number in ProcessTable.find(path + "/") { kill(number, SIGKILL) }
        let hosts = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
        for host in hosts { ControlGroups(of: "\(name)-\(host)")?.clear() }
        try? FileManager.default.removeItem(atPath: path)
    }
}
