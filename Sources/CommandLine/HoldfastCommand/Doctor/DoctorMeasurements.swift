internal import CHoldfastLinux
internal import Glibc
package import HoldfastAPI
internal import HoldfastCore
package import HoldfastLinux
internal import HoldfastSystem
internal import SystemPackage

/// The raw measurements that `holdfast doctor` collects about a machine, from which its findings
/// are derived.
package struct DoctorMeasurements: Equatable, Sendable {
    /// The cgroup v2 features that are available on a machine.
    package struct CgroupSupport: Equatable, Sendable {
        /// The available cgroup controllers, such as `cpu` and `memory`.
        package var controllers: [String]
        /// The error number with which the current user fails to create a cgroup, or 0.
        package var creationError: Int32
        package var canKill: Bool

        package init(controllers: [String], creationError: Int32, canKill: Bool) {
            self.controllers = controllers
            self.creationError = creationError
            self.canKill = canKill
        }
    }

    /// The measured fsync latency of a disk.
    package struct DiskLatency: Equatable, Sendable {
        package var directory: String
        package var median: Duration
        package var worst: Duration
        /// The file system type, such as `nfs`, if it is one that may lose or delay synced writes.
        package var unsafeFileSystem: String?

        package init(
            directory: String, median: Duration, worst: Duration, unsafeFileSystem: String? = nil
        ) {
            self.directory = directory
            self.median = median
            self.worst = worst
            self.unsafeFileSystem = unsafeFileSystem
        }
    }

    package var kernel = ""
    /// The available cgroup features, or `nil` if cgroup v2 is not mounted.
    package var cgroups: CgroupSupport?
    package var missingFeature: MissingKernelFeature?
    package var clockSource: String?
    /// Whether the system clock is synchronized, or `nil` if the kernel does not report it.
    package var isClockSynchronized: Bool?
    package var isVirtual = false
    package var hasVMClock = false
    /// Whether the hypervisor is known to count clones, which only root and the agent can read.
    package var hasVMGenerationCounter = false
    package var hasWatchdog = false
    package var hasJournal = false
    package var openFileLimit: UInt64 = 1_048_576
    package var disk: DiskLatency?
    /// The lease term in effect, in seconds, or `nil` if the host has no lease.
    package var leaseTermSeconds: Double?
    /// The longest round trip to another host, plus that to the external store, in seconds.
    package var roundTripSeconds = 0.0
    /// The containment mechanism that the agent reports, or `nil` if no agent responds.
    package var containment: String?
    /// The problems and warnings that the agent reports.
    package var reported: [FindingDocument] = []
    /// The address that the agent advertises, or `nil` if no agent responds or the agent does not
    /// listen for peers.
    package var address: String?
    /// The results of the agent's checks of its external store.
    package var engine: [FindingDocument] = []
    /// The replaced files that this machine's jobs use, or `nil` if its jobs are unknown.
    package var replacedFiles: ReplacedFileScan?
    /// The result of checking the host configuration, or `nil` if this machine has none.
    var configuration: HostConfigurationCheck?

    package init() {}
}

extension DoctorMeasurements {
    private static let fsyncSampleCount = 25

    /// Probes this machine.
    ///
    /// The disk test writes and deletes one small file in `directory`.
    static func collect(directory: String) -> DoctorMeasurements {
        var probe = DoctorMeasurements()
        var name = utsname()
        uname(&name)
        probe.kernel = withUnsafeBytes(of: name.release) {
            String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
        }
        probe.cgroups = Self.cgroupSupport
        probe.missingFeature = MissingKernelFeature.find()
        probe.clockSource = Self.firstLine(
            "/sys/devices/system/clocksource/clocksource0/current_clocksource")
        let syncStatus = holdfast_clock_is_synchronized()
        if syncStatus >= 0 { probe.isClockSynchronized = syncStatus == 1 }
        probe.isVirtual = access("/sys/hypervisor/type", F_OK) == 0 || Self.hasHypervisorFlag
        probe.hasVMClock = access("/dev/vmclock0", F_OK) == 0
        probe.hasVMGenerationCounter = VMPauseAndCloneDetector()?.last.generation != nil
        probe.hasWatchdog = access("/dev/watchdog0", F_OK) == 0
        probe.hasJournal = access("/run/systemd/journal/socket", F_OK) == 0
        var limit = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        probe.openFileLimit = UInt64(limit.rlim_max)
        probe.disk = Self.measureDisk(directory)
        return probe
    }

    private static var cgroupSupport: CgroupSupport? {
        guard let parent = CgroupPath.directory() else { return nil }
        let controllers = Self.firstLine(parent + "/cgroup.controllers") ?? ""
        let testCgroup = parent + "/holdfast-doctor-\(getpid())"
        let error = mkdir(testCgroup, 0o755) == 0 ? 0 : errno
        defer { if error == 0 { rmdir(testCgroup) } }
        // The root cgroup never has the file, so check a new child cgroup.
        return CgroupSupport(
            controllers: controllers.split(separator: " ").map(String.init), creationError: error,
            canKill: error == 0 && access(testCgroup + "/cgroup.kill", F_OK) == 0)
    }

    private static var hasHypervisorFlag: Bool {
        Self.lines("/proc/cpuinfo").first { $0.hasPrefix("flags") }?.contains(" hypervisor")
            ?? false
    }

    private static func firstLine(_ path: String) -> String? {
        Self.lines(path).first.map(String.init)
    }

    /// Returns the lines in the first 16 KiB of a file, or none if it is empty or unreadable.
    private static func lines(_ path: String) -> [Substring] {
        let bytes = (try? FileDescriptor.withFile(path) { try $0.read(upTo: 16_384) }) ?? []
        let text = String(decoding: bytes, as: UTF8.self)
        return text.isEmpty ? [] : text.split(separator: "\n", omittingEmptySubsequences: false)
    }

    /// Measures the fsync latency of small writes, similar to those that make an acceptor's state
    /// durable.
    private static func measureDisk(_ directory: String) -> DiskLatency? {
        var template = Array("\(directory)/.holdfast-doctor.XXXXXX".utf8CString)
        let file = mkstemp(&template)
        guard file >= 0 else { return nil }
        defer {
            unlink(template)
            close(file)
        }
        var samples: [Duration] = []
        let page = [UInt8](repeating: 7, count: 4096)
        let clock = ContinuousClock()
        for _ in 0..<Self.fsyncSampleCount {
            let start = clock.now
            guard write(file, page, page.count) == page.count, fdatasync(file) == 0 else {
                return nil
            }
            samples.append(start.duration(to: clock.now))
        }
        samples.sort()
        return DiskLatency(
            directory: directory, median: samples[samples.count / 2],
            worst: samples[samples.count - 1],
            unsafeFileSystem: Self.unsafeFileSystems[holdfast_filesystem_type(file)])
    }

    /// The file systems that may lose synced writes, by their statfs(2) magic number.
    private static let unsafeFileSystems: [UInt32: String] = [
        0x0102_1994: "tmpfs", 0x8584_58F6: "ramfs", 0x6969: "nfs", 0xFF53_4D42: "cifs",
        0xFE53_4D42: "smb2", 0x0102_1997: "9p", 0x6573_5546: "fuse",
    ]
}
