internal import HoldfastAPI
import HoldfastAddresses
internal import HoldfastCore
internal import HoldfastLinux

/// The result of one `holdfast doctor` check, with its severity and an optional hint.
package struct DoctorFinding: Codable, Equatable, Sendable {
    package enum State: String, Codable, Sendable {
        case ok = "ok"
        /// Holdfast works, but its guarantees or performance are reduced.
        case warning = "warn"
        /// Holdfast cannot run, or cannot guarantee mutual exclusion.
        case failure = "fail"
    }

    package var subject: String
    package var state: State
    package var found: String
    /// The suggested fix, or `nil` if no action is needed.
    package var next: String?

    init(_ subject: String, _ state: State, _ found: String, next: String? = nil) {
        self.subject = subject
        self.state = state
        self.found = found
        self.next = next
    }

    enum CodingKeys: String, CodingKey {
        case subject, state, found
        case next = "hint"
    }
}

extension DoctorMeasurements {
    /// The median fsync latency that causes a warning.
    ///
    /// A host must get responses from its peers in less than a second.
    private static let fsyncWarningThreshold = Duration.milliseconds(50)
    private static let fsyncFailureThreshold = Duration.seconds(1)
    private static let minOpenFiles = 4096

    package var findings: [DoctorFinding] {
        self.machineFindings + self.leaseFindings + self.configurationFindings
            + self.libraryFindings
            + self.engine.map {
                DoctorFinding(
                    "engine", .init(rawValue: $0.state) ?? .warning, $0.text, next: $0.hint)
            }
            + self.warnings.filter { $0 != self.containmentWarning }.map {
                DoctorFinding("agent", .warning, $0)
            }
            + self.problems.map { DoctorFinding("agent", .failure, $0.text, next: $0.hint) }
    }

    /// Compares the lease term with the shortest one that this network and this disk allow.
    ///
    /// A change of the voters delays a renewal by three round trips and three synced writes. Those
    /// and one heartbeat interval must fit before the soft deadline, which takes 7 of each. The
    /// factor 10 leaves a margin. Below 1 s, an agent has too little time to restart.
    private var leaseFindings: [DoctorFinding] {
        guard let term = self.leaseTermSeconds, let disk else { return [] }
        // A restart of the agent must fit into the term, also on a busy machine.
        let shortest = max(2, (10 * (self.roundTripSeconds + disk.worst.inSeconds)).rounded(.up))
        let advised = DurationFormat.format(.seconds(shortest))
        let found =
            "the term is \(DurationFormat.format(.seconds(term))); the shortest safe term is \(advised), "
            + "for a round trip of \(Self.milliseconds(.seconds(self.roundTripSeconds))) and an "
            + "fsync of \(Self.milliseconds(disk.worst))"
        let next =
            "set 'lease: {term: \(advised)}' on every host, and restart the agents one at a time"
        return [
            term < shortest
                ? DoctorFinding("lease", .warning, found, next: next)
                : DoctorFinding("lease", .ok, found)
        ]
    }

    private var libraryFindings: [DoctorFinding] {
        guard let scan = self.replacedFiles else { return [] }
        let subject = "libraries"
        let findings = scan.files.sorted { $0.key < $1.key }.map { job, file in
            DoctorFinding(
                subject, .warning, "'\(job)' still uses \(file), which was replaced or deleted",
                next: "if it is a service, run 'holdfast restart \(shell: job)'")
        }
        guard scan.isComplete else {
            return findings + [
                DoctorFinding(
                    subject, .warning, "the jobs of other users were not checked",
                    next: "run 'holdfast doctor' as root")
            ]
        }
        return findings.isEmpty
            ? [DoctorFinding(subject, .ok, "no job uses a replaced library")] : findings
    }

    private var configurationFindings: [DoctorFinding] {
        guard let check = self.configuration else { return [] }
        let subject = "configuration"
        guard check.isUsable else {
            let errors = check.lines.filter { !$0.hasPrefix("\(check.file): note: ") }
            let more = errors.count > 1 ? " (and \(errors.count - 1) more)" : ""
            return [
                DoctorFinding(
                    subject, .failure, (errors.first ?? "cannot check \(check.file)") + more,
                    next: "fix the file until 'holdfast check \(shell: check.file)' passes")
            ]
        }
        return [DoctorFinding(subject, .ok, "\(check.file) has no errors")]
    }

    private var machineFindings: [DoctorFinding] {
        [
            self.containmentFinding, self.kernelFinding, self.clockSourceFinding,
            self.timeSyncFinding,
            self.hypervisorFinding, self.watchdogFinding, self.journalFinding,
            self.openFilesFinding, self.diskFinding,
            self.addressFinding,
        ].compactMap(\.self)
    }

    /// A statement of the mutual-exclusion guarantee that holds on this machine, with its
    /// exceptions and assumptions.
    package var guarantee: String {
        if self.machineFindings.contains(where: { $0.state == .failure })
            || self.problems.contains(where: { $0.kind == .splitBrain })
        {
            return "No guarantee holds on this host until the failed checks are fixed."
        }
        let usesCgroups =
            self.containmentFinding.state == .ok
        let exceptions =
            (usesCgroups ? [] : ["when a process detaches from its parent"])
            + (self.hypervisorFinding?.state == .warning
                ? ["after a VM pause longer than the lease"] : [])
        return "Two runs of the same job never execute at the same time"
            + (exceptions.isEmpty ? "." : ", except \(exceptions.joined(separator: ", or ")).")
            + " This assumes that the other hosts pass these checks, that clock drift stays within "
            + "'clock_rate_bound', that the kernel stops processes in time, that no VM pause goes "
            + "undetected, and that disks keep synced writes. Work that a job hands to a daemon, "
            + "such as Docker, is not covered."
    }

    /// The agent's warning about a guard without cgroups, which has the cause that the guard found.
    private var containmentWarning: String? {
        let start = StatusDocument.warning(containment: self.containment ?? "")
        return self.warnings.first { $0.hasPrefix(start) }
    }

    private var containmentFinding: DoctorFinding {
        let subject = "process trees"
        func weak(_ why: String, next: String?) -> DoctorFinding {
            DoctorFinding(
                subject, .warning,
                "\(why): a process that detaches from its parent may outlive its job", next: next)
        }
        if let containment, containment != "cgroup", containment != "no guard" {
            guard let text = self.containmentWarning, let end = text.lastIndex(of: ";") else {
                return weak("containment is '\(containment)'", next: "see the guard's log")
            }
            return DoctorFinding(
                subject, .warning, String(text[..<end]), next: String(text[end...].dropFirst(2)))
        }
        let controllers = (self.cgroups?.controllers ?? []).joined(separator: " ")
        let contained = DoctorFinding(
            subject, .ok,
            "contained in cgroups"
                + (controllers.isEmpty ? "" : " (\(controllers))"))
        if self.containment == "cgroup" { return contained }
        guard let cgroups else {
            return weak("cgroup v2 is not mounted", next: CgroupPath.mountAdvice)
        }
        guard cgroups.creationError == 0 else {
            let refusal = CgroupPath.explainRefusal(cgroups.creationError)
            let error = SystemCallFailure.text(of: cgroups.creationError)
            return weak(refusal?.why ?? "cannot create a cgroup (\(error))", next: refusal?.next)
        }
        return cgroups.canKill
            ? contained : weak("this kernel has no cgroup.kill", next: "use Linux 5.14 or newer")
    }

    private var kernelFinding: DoctorFinding {
        self.missingFeature.map {
            DoctorFinding("kernel", .failure, "Linux \(self.kernel), but \($0.why)", next: $0.next)
        } ?? DoctorFinding("kernel", .ok, "Linux \(self.kernel), with pidfd")
    }

    private var clockSourceFinding: DoctorFinding? {
        guard let source = self.clockSource else { return nil }
        let isReliable = [
            "tsc", "kvm-clock", "arch_sys_counter", "hyperv_clocksource_tsc_page", "xen",
        ]
        .contains(source)
        return isReliable
            ? DoctorFinding("clock", .ok, "the clock source is \(source)")
            : DoctorFinding(
                "clock", .warning,
                "the clock source is \(source): the kernel may consider the CPU clock "
                    + "unstable",
                next: "see 'dmesg | grep -i clocksource'")
    }

    private var timeSyncFinding: DoctorFinding? {
        guard let isClockSynchronized else { return nil }
        return isClockSynchronized
            ? DoctorFinding("time", .ok, "the system clock is synchronized")
            : DoctorFinding(
                "time", .warning,
                "the system clock is not synchronized (schedules use the median time of all "
                    + "hosts)",
                next: "install chrony, or run 'timedatectl set-ntp true'")
    }

    private var hypervisorFinding: DoctorFinding? {
        guard self.isVirtual else { return nil }
        // No device reports a plain pause. /dev/vmclock0 changes when a saved state is loaded.
        let detected =
            self.hasVMGenerationCounter
            ? " (it reports migrations and clones)"
            : self.hasVMClock ? " (it reports migrations)" : ""
        return DoctorFinding(
            "hypervisor", .warning,
            "does not report VM pauses\(detected): after a pause longer than the lease, a job may "
                + "briefly keep running here although it has failed over",
            next: "do not pause or live-migrate this VM for longer than the lease, or make "
                + "your storage reject stale fencing tokens (HOLDFAST_TOKEN)")
    }

    private var watchdogFinding: DoctorFinding {
        self.hasWatchdog
            ? DoctorFinding("watchdog", .ok, "a watchdog device is available")
            : DoctorFinding(
                "watchdog", .warning,
                "no watchdog device: this machine is not reset if its kernel hangs",
                next: "run 'modprobe softdog' and set RuntimeWatchdogSec=30s in "
                    + "/etc/systemd/system.conf")
    }

    private var journalFinding: DoctorFinding {
        self.hasJournal
            ? DoctorFinding("journal", .ok, "journald is available")
            : DoctorFinding(
                "journal", .warning, "journald is not available: Holdfast logs to standard error")
    }

    private var openFilesFinding: DoctorFinding {
        self.openFileLimit >= Self.minOpenFiles
            ? DoctorFinding("open files", .ok, "the limit is \(self.openFileLimit)")
            : DoctorFinding(
                "open files", .warning,
                "the limit is only \(self.openFileLimit), and each running job needs several",
                next: "raise LimitNOFILE= or the hard 'nofile' limit")
    }

    private var addressFinding: DoctorFinding? {
        guard let address = self.address.flatMap({ try? PeerAddress($0) }) else { return nil }
        guard !address.isLoopback else {
            return DoctorFinding(
                "address", .warning,
                "advertises the loopback address \(address), which other machines cannot use",
                next: "to add hosts on other machines, set 'listen: 0.0.0.0:\(address.port)'")
        }
        // If the agent warns about this address, that warning is already a separate finding.
        guard !self.warnings.contains(where: { $0.contains("\(address)") }) else { return nil }
        return DoctorFinding("address", .ok, "advertises \(address)")
    }

    private var diskFinding: DoctorFinding? {
        guard let disk else { return nil }
        let speed =
            "fsync latency \(Self.milliseconds(disk.median)) median, "
            + "\(Self.milliseconds(disk.worst)) maximum (\(disk.directory))"
        if let kind = disk.unsafeFileSystem {
            return DoctorFinding(
                "disk", .warning,
                "\(disk.directory) is on \(kind), which may lose synced writes",
                next: "move the data directory to a local disk")
        }
        if disk.worst >= Self.fsyncFailureThreshold {
            return DoctorFinding(
                "disk", .failure, speed + ": changes time out if writes take seconds",
                next: "move the data directory to a faster disk, or reduce the load on this disk")
        }
        return disk.median >= Self.fsyncWarningThreshold
            ? DoctorFinding(
                "disk", .warning, speed + ": every change waits for an fsync",
                next: "move the data directory to a faster disk")
            : DoctorFinding("disk", .ok, speed)
    }

    private static func milliseconds(_ duration: Duration) -> String {
        let tenths = duration.wholeNanoseconds / 100_000
        return tenths < 100 ? "\(tenths / 10).\(tenths % 10) ms" : "\(tenths / 10) ms"
    }
}
