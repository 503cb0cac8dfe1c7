internal import CHoldfastLinux
internal import Glibc
package import HoldfastAPI
internal import HoldfastCore
internal import HoldfastLinux

/// What was found out about a machine, before anything is concluded.
package struct HostProbe: Equatable, Sendable {
    /// Control groups of version 2.
    package struct Groups: Equatable, Sendable {
        /// Such as "cpu" and "memory".
        package var controllers: [String]
        /// Whether this user may make groups of its own here.
        package var isWritable: Bool
        package var canFreeze: Bool
        package var canKill: Bool

        package init(
            controllers: [String], isWritable: Bool, canFreeze: Bool, canKill: Bool
        ) {
            self.controllers = controllers
            self.isWritable = isWritable
            self.canFreeze = canFreeze
            self.canKill = canKill
        }
    }

    /// How long the disk takes to keep something.
    package struct Disk: Equatable, Sendable {
        package var folder: String
        package var median: Duration
        package var worst: Duration
        /// Such as "nfs", for kinds that may lose or delay what they said they had kept.
        package var doubtfulKind: String?

        package init(
            folder: String, median: Duration, worst: Duration, doubtfulKind: String? = nil
        ) {
            self.folder = folder
            self.median = median
            self.worst = worst
            self.doubtfulKind = doubtfulKind
        }
    }

    package var kernel = ""
    /// `nil`: no such groups are mounted.
    package var groups: Groups?
    package var hasProcessDescriptors = true
    package var clockSource: String?
    /// `nil`: the kernel doesn't say.
    package var isSynchronised: Bool?
    package var isVirtual = false
    package var hasMachineClock = false
    package var hasWatchdog = false
    package var hasJournal = false
    package var openFiles: UInt64 = 1_048_576
    package var disk: Disk?
    /// How this host holds process trees, and what its agent warns of; `nil`: no agent answers.
    package var containment: String?
    package var warnings: [String] = []
    /// The problems that the agent reports.
    package var problems: [ProblemDocument] = []
    /// The address that the agent advertises; `nil` if no agent answers or it does not listen.
    package var address: String?

    package init() {}
}

extension HostProbe {
    private static let syncCount = 25

    /// Looks at this machine; writes and deletes one small file in `folder`.
    static func ofThisMachine(folder: String) -> HostProbe {
        var probe = HostProbe()
        var name = utsname()
        uname(&name)
        probe.kernel = withUnsafeBytes(of: name.release) {
            String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
        }
        probe.groups = Self.groups
        probe.hasProcessDescriptors = holdfast_has_pidfd() == 1
        probe.clockSource = Self.firstLine(
            "/sys/devices/system/clocksource/clocksource0/current_clocksource")
        let isSynchronised = holdfast_clock_is_synchronised()
        if isSynchronised >= 0 { probe.isSynchronised = isSynchronised == 1 }
        probe.isVirtual = access("/sys/hypervisor/type", F_OK) == 0 || Self.hasHypervisorFlag
        probe.hasMachineClock = access("/dev/vmclock0", F_OK) == 0
        probe.hasWatchdog = access("/dev/watchdog0", F_OK) == 0
        probe.hasJournal = access("/run/systemd/journal/socket", F_OK) == 0
        var limit = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        probe.openFiles = UInt64(limit.rlim_max)
        probe.disk = Self.disk(folder)
        return probe
    }

    private static var groups: Groups? {
        guard let place = ControlGroupPlace.find() else { return nil }
        let controllers = Self.firstLine(place + "/cgroup.controllers") ?? ""
        let folder = place + "/holdfast-doctor-\(getpid())"
        let isWritable = mkdir(folder, 0o755) == 0
        defer { if isWritable { rmdir(folder) } }
        // The root group has neither file; what can't be seen counts as there.
        func has(_ file: String) -> Bool {
            !isWritable || access("\(folder)/\(file)", F_OK) == 0
        }
        return Groups(
            controllers: controllers.split(separator: " ").map(String.init),
            isWritable: isWritable, canFreeze: has("cgroup.freeze"), canKill: has("cgroup.kill"))
    }

    private static var hasHypervisorFlag: Bool {
        guard let file = fopen("/proc/cpuinfo", "r") else { return false }
        defer { fclose(file) }
        var line = [CChar](repeating: 0, count: 16_384)
        while fgets(&line, Int32(line.count), file) != nil {
            guard strncmp(line, "flags", 5) == 0 else { continue }
            return strstr(line, " hypervisor") != nil
        }
        return false
    }

    private static func firstLine(_ path: String) -> String? {
        guard let file = fopen(path, "r") else { return nil }
        defer { fclose(file) }
        var line = [CChar](repeating: 0, count: 4096)
        guard fgets(&line, Int32(line.count), file) != nil else { return nil }
        let bytes = line.prefix { $0 != 0 && $0 != 10 }.map(UInt8.init(bitPattern:))
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Keeps some small writes, as each promise of a host is kept.
    private static func disk(_ folder: String) -> Disk? {
        var template = Array("\(folder)/.holdfast-doctor.XXXXXX".utf8CString)
        let file = mkstemp(&template)
        guard file >= 0 else { return nil }
        defer {
            unlink(template)
            close(file)
        }
        var spans: [Duration] = []
        let page = [UInt8](repeating: 7, count: 4096)
        let clock = ContinuousClock()
        for _ in 0..<Self.syncCount {
            let start = clock.now
            guard write(file, page, page.count) == page.count, fdatasync(file) == 0 else {
                return nil
            }
            spans.append(start.duration(to: clock.now))
        }
        spans.sort()
        return Disk(
            folder: folder, median: spans[spans.count / 2], worst: spans[spans.count - 1],
            doubtfulKind: Self.doubtfulKinds[holdfast_filesystem_kind(file)])
    }

    /// By the numbers of statfs(2).
    private static let doubtfulKinds: [UInt32: String] = [
        0x0102_1994: "tmpfs", 0x8584_58F6: "ramfs", 0x6969: "nfs", 0xFF53_4D42: "cifs",
        0xFE53_4D42: "smb2", 0x0102_1997: "9p", 0x6573_5546: "fuse",
    ]
}
