package import HoldfastAPI
import HoldfastAddresses
internal import HoldfastCore
internal import HoldfastLinux

/// A finding as `holdfast doctor` prints it.
package struct DoctorRow: Codable, Equatable, Sendable {
    /// The name of the check, or "agent" for what `holdfast status` also reports.
    package var subject: String
    package var kind: FindingDocument.Kind
    package var state: FindingDocument.State
    package var found: String
    package var hint: String?

    init(_ finding: FindingDocument, subject: String? = nil) {
        self.subject = subject ?? finding.kind.rawValue.replacing("-", with: " ")
        (self.kind, self.state) = (finding.kind, finding.state)
        (self.found, self.hint) = (finding.text, finding.hint)
    }
}

extension DoctorMeasurements {
    /// The median fsync latency that causes a warning.
    ///
    /// A host must get responses from its peers in less than a second.
    private static let fsyncWarningThreshold = Duration.milliseconds(50)
    private static let fsyncFailureThreshold = Duration.seconds(1)
    private static let minOpenFiles = 4096

    package var findings: [DoctorRow] {
        let own =
            self.machineFindings + self.leaseFindings + self.configurationFindings
            + self.libraryFindings
        return own.map { DoctorRow($0) } + self.engine.map { DoctorRow($0, subject: "engine") }
            + self.reported.filter { $0.kind != .processTrees }.map {
                DoctorRow($0, subject: "agent")
            }
    }

    /// Compares the lease term with the shortest one that this network and this disk allow.
    ///
    /// A change of the voters delays a renewal by three round trips and three synced writes. Those
    /// and one heartbeat interval must fit before the soft deadline, which takes 7 of each. The
    /// factor 10 leaves a margin. Below 1 s, an agent has too little time to restart.
    private var leaseFindings: [FindingDocument] {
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
                ? FindingDocument(.lease, .warning, found, hint: next)
                : FindingDocument(.lease, .ok, found)
        ]
    }

    private var libraryFindings: [FindingDocument] {
        guard let scan = self.replacedFiles else { return [] }
        let subject: FindingDocument.Kind = .libraries
        let findings = scan.files.sorted { $0.key < $1.key }.map { job, file in
            FindingDocument(
                subject, .warning, "'\(job)' still uses \(file), which was replaced or deleted",
                hint: "if it is a service, run 'holdfast restart \(shell: job)'")
        }
        guard scan.isComplete else {
            return findings + [
                FindingDocument(
                    subject, .warning, "the jobs of other users were not checked",
                    hint: "run 'holdfast doctor' as root")
            ]
        }
        return findings.isEmpty
            ? [FindingDocument(subject, .ok, "no job uses a replaced library")] : findings
    }

    private var configurationFindings: [FindingDocument] {
        guard let check = self.configuration else { return [] }
        let subject: FindingDocument.Kind = .configuration
        guard check.isUsable else {
            let errors = check.lines.filter { !$0.hasPrefix("\(check.file): note: ") }
            let more = errors.count > 1 ? " (and \(errors.count - 1) more)" : ""
            return [
                FindingDocument(
                    subject, .failure, (errors.first ?? "cannot check \(check.file)") + more,
                    hint: "fix the file until 'holdfast check \(shell: check.file)' passes")
            ]
        }
        return [FindingDocument(subject, .ok, "\(check.file) has no errors")]
    }

    private var machineFindings: [FindingDocument] {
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
            || self.reported.contains(where: { $0.kind == .splitBrain })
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

    private var containmentFinding: FindingDocument {
        let subject: FindingDocument.Kind = .processTrees
        func weak(_ why: String, hint: String?) -> FindingDocument {
            FindingDocument(
                subject, .warning,
                "\(why): a process that detaches from its parent may outlive its job", hint: hint)
        }
        if let containment, containment != "cgroup", containment != "no guard" {
            // The agent's finding has the cause that the guard found.
            return self.reported.first { $0.kind == .processTrees }
                ?? weak("containment is '\(containment)'", hint: "see the guard's log")
        }
        let controllers = (self.cgroups?.controllers ?? []).joined(separator: " ")
        let contained = FindingDocument(
            subject, .ok,
            "contained in cgroups"
                + (controllers.isEmpty ? "" : " (\(controllers))"))
        if self.containment == "cgroup" { return contained }
        guard let cgroups else {
            return weak("cgroup v2 is not mounted", hint: CgroupPath.mountAdvice)
        }
        guard cgroups.creationError == 0 else {
            let refusal = CgroupPath.explainRefusal(cgroups.creationError)
            let error = SystemCallFailure.text(of: cgroups.creationError)
            return weak(refusal?.why ?? "cannot create a cgroup (\(error))", hint: refusal?.next)
        }
        return cgroups.canKill
            ? contained : weak("this kernel has no cgroup.kill", hint: "use Linux 5.14 or newer")
    }

    private var kernelFinding: FindingDocument {
        self.missingFeature.map {
            FindingDocument(.kernel, .failure, "Linux \(self.kernel), but \($0.why)", hint: $0.next)
        } ?? FindingDocument(.kernel, .ok, "Linux \(self.kernel), with pidfd")
    }

    private var clockSourceFinding: FindingDocument? {
        guard let source = self.clockSource else { return nil }
        let isReliable = [
            "tsc", "kvm-clock", "arch_sys_counter", "hyperv_clocksource_tsc_page", "xen",
        ]
        .contains(source)
        return isReliable
            ? FindingDocument(.clock, .ok, "the clock source is \(source)")
            : FindingDocument(
                .clock, .warning,
                "the clock source is \(source): the kernel may consider the CPU clock "
                    + "unstable",
                hint: "see 'dmesg | grep -i clocksource'")
    }

    private var timeSyncFinding: FindingDocument? {
        guard let isClockSynchronized else { return nil }
        return isClockSynchronized
            ? FindingDocument(.time, .ok, "the system clock is synchronized")
            : FindingDocument(
                .time, .warning,
                "the system clock is not synchronized (schedules use the median time of all "
                    + "hosts)",
                hint: "install chrony, or run 'timedatectl set-ntp true'")
    }

    private var hypervisorFinding: FindingDocument? {
        guard self.isVirtual else { return nil }
        // No device reports a plain pause. /dev/vmclock0 changes when a saved state is loaded.
        let detected =
            self.hasVMGenerationCounter
            ? " (it reports migrations and clones)"
            : self.hasVMClock ? " (it reports migrations)" : ""
        return FindingDocument(
            .hypervisor, .warning,
            "does not report VM pauses\(detected): after a pause longer than the lease, a job may "
                + "briefly keep running here although it has failed over",
            hint: "do not pause or live-migrate this VM for longer than the lease, or make "
                + "your storage reject stale fencing tokens (HOLDFAST_TOKEN)")
    }

    private var watchdogFinding: FindingDocument {
        self.hasWatchdog
            ? FindingDocument(.watchdog, .ok, "a watchdog device is available")
            : FindingDocument(
                .watchdog, .warning,
                "no watchdog device: this machine is not reset if its kernel hangs",
                hint: "run 'modprobe softdog' and set RuntimeWatchdogSec=30s in "
                    + "/etc/systemd/system.conf")
    }

    private var journalFinding: FindingDocument {
        self.hasJournal
            ? FindingDocument(.journal, .ok, "journald is available")
            : FindingDocument(
                .journal, .warning, "journald is not available: Holdfast logs to standard error")
    }

    private var openFilesFinding: FindingDocument {
        self.openFileLimit >= Self.minOpenFiles
            ? FindingDocument(.openFiles, .ok, "the limit is \(self.openFileLimit)")
            : FindingDocument(
                .openFiles, .warning,
                "the limit is only \(self.openFileLimit), and each running job needs several",
                hint: "raise LimitNOFILE= or the hard 'nofile' limit")
    }

    private var addressFinding: FindingDocument? {
        guard let address = self.address.flatMap({ try? PeerAddress($0) }) else { return nil }
        guard !address.isLoopback else {
            return FindingDocument(
                .address, .warning,
                "advertises the loopback address \(address), which other machines cannot use",
                hint: "to add hosts on other machines, set 'listen: 0.0.0.0:\(address.port)'")
        }
        // If the agent warns about this address, that warning is already a separate finding.
        guard !self.reported.contains(where: { $0.kind == .address }) else { return nil }
        return FindingDocument(.address, .ok, "advertises \(address)")
    }

    private var diskFinding: FindingDocument? {
        guard let disk else { return nil }
        let speed =
            "fsync latency \(Self.milliseconds(disk.median)) median, "
            + "\(Self.milliseconds(disk.worst)) maximum (\(disk.directory))"
        if let kind = disk.unsafeFileSystem {
            return FindingDocument(
                .disk, .warning,
                "\(disk.directory) is on \(kind), which may lose synced writes",
                hint: "move the data directory to a local disk")
        }
        if disk.worst >= Self.fsyncFailureThreshold {
            return FindingDocument(
                .disk, .failure, speed + ": changes time out if writes take seconds",
                hint: "move the data directory to a faster disk, or reduce the load on this disk")
        }
        return disk.median >= Self.fsyncWarningThreshold
            ? FindingDocument(
                .disk, .warning, speed + ": every change waits for an fsync",
                hint: "move the data directory to a faster disk")
            : FindingDocument(.disk, .ok, speed)
    }

    private static func milliseconds(_ duration: Duration) -> String {
        let tenths = duration.wholeNanoseconds / 100_000
        return tenths < 100 ? "\(tenths / 10).\(tenths % 10) ms" : "\(tenths / 10) ms"
    }
}
