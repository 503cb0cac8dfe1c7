import Glibc
import HoldfastLinux
import Testing

@testable import ClusterHarness

private enum CPUController {
    static let version1 = "/sys/fs/cgroup/cpu"
    static let hasVersion1 = access(Self.version1 + "/cpu.cfs_quota_us", W_OK) == 0

    static var isAvailable: Bool {
        guard !Self.hasVersion1, let parent = CgroupPath.directory() else {
            return Self.hasVersion1
        }
        let names = TestFile.read(parent + "/cgroup.subtree_control")
        return names.split(whereSeparator: \.isWhitespace).contains("cpu")
    }
}

extension EndToEndTests {
    @Suite(
        "A burst of launches on a busy host (G12)", .timeLimit(.minutes(10)),
        .enabled(if: CPUController.isAvailable, "needs the cpu controller of cgroups"))
    struct BusyHostTests {
        enum Work: CaseIterable { case ticks, tasks, services }

        private static let count = 1000

        /// Leaves the processes that the guard starts a twentieth of a core for 12 s, during `body`.
        private static func whileBusy(_ cluster: Cluster, _ body: () throws -> Void) throws {
            let host = cluster.hosts[0]
            let group = CPUController.version1 + "/" + host.guardName
            let quota =
                CPUController.hasVersion1
                ? group + "/cpu.cfs_quota_us" : try #require(host.cgroups).path + "/cpu.max"
            if CPUController.hasVersion1 {
                // The guard keeps its real-time priority, which the quota does not limit.
                try cluster.expectCommand(
                    """
                    set -e; mkdir \(group); cd \(group)
                    [ ! -e cpu.rt_runtime_us ] || echo 400000 > cpu.rt_runtime_us
                    echo \(host.guardProcess?.processID ?? -1) > cgroup.procs
                    """)
            }
            try cluster.expectCommand(
                "echo 5000 > \(quota); "
                    + "(sleep 12; echo \(CPUController.hasVersion1 ? "-1" : "max") > \(quota)) >/dev/null 2>&1 &"
            )
            try body()
        }

        @Test("Each of 1,000 runs starts once", arguments: Work.allCases)
        func burst(work: Work) throws {
            var group = ""
            defer { rmdir(group) }
            try Cluster.runFormed(.init(size: 1, leaseSeconds: 6)) { cluster in
                group = CPUController.version1 + "/" + cluster.hosts[0].guardName
                let record = "echo $HOLDFAST_KEY >> \(cluster.scratch.path)/ran"
                func jobs(_ fields: String) -> String {
                    (1...Self.count).map { "  j\($0): {\(fields)}\n" }.joined()
                }
                switch work {
                case .ticks:
                    let due = time(nil) + 60
                    let cron = "\(due % 60) \(due / 60 % 60) \(due / 3600 % 24) * * *"
                    try cluster.apply(
                        jobs("shell: '\(record)', schedule: {cron: '\(cron)', timezone: UTC}"))
                    try #require(time(nil) < due - 1)
                    MonotonicClock.sleep(Double(due - 1 - time(nil)))
                    try Self.whileBusy(cluster) {}
                case .tasks:
                    try cluster.apply("  q: {queue: {concurrency: 256}}")
                    try cluster.expectCommand(
                        "holdfast pause q && for n in $(seq \(Self.count)); do holdfast queue add q "
                            + "-- sh -c \"echo $n >> \(cluster.scratch.path)/ran\" || exit; done")
                    try Self.whileBusy(cluster) { try cluster.expectCommand("holdfast resume q") }
                case .services:
                    try TestFile.write(
                        "version: 1\njobs:\n" + jobs("shell: '\(record); exec sleep 900'"),
                        to: cluster.scratch.path + "/many.yaml")
                    try Self.whileBusy(cluster) {
                        try cluster.expectCommand("holdfast apply many.yaml > /dev/null")
                    }
                }
                try cluster.retryUntilSuccess(
                    "test $(sort -u ran | wc -l) = \(Self.count)", within: 180)
                try cluster.expectCommand("test $(wc -l < ran) = \(Self.count)")
            }
        }
    }
}
