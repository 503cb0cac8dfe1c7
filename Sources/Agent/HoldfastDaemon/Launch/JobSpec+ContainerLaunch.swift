import Glibc
import HoldfastCore
import HoldfastGuardCore
import HoldfastRecords
import HoldfastShell
import HoldfastSpec

extension JobSpec {
    /// Returns the ordinary job that runs this job's container, or this job if it has none.
    ///
    /// The new job's command is `holdfast-run container`, which has only the rights of `account`.
    /// It reports by sd_notify(3) when the container has started.
    ///
    /// - Throws: `LaunchPreparationError` if the host restricts programs, because an image can
    ///   contain any.
    func replacingContainer(
        account: UserAccount, policy: HostJobLaunchPolicy
    ) throws(LaunchPreparationError) -> JobSpec {
        guard let container = self.container else { return self }
        guard !policy.restrictsPrograms else {
            throw LaunchPreparationError(
                reason: "containers are not allowed on this host: its configuration has "
                    + "'allow.directories' or 'allow.shell: false', and an image can contain "
                    + "any program")
        }
        var options = ["--account=\(account.name)", "--home=\(account.home)"]
        options += container.volumes.map { "--volume=\($0.text)" }
        if self.checks.contains(.volumes) {
            let settled = container.volumes.map(\.destination) + container.disposable
            options += ["--check-volumes"] + settled.map { "--settled-volume=\($0)" }
        }
        options += container.entrypoint.map { ["--entrypoint=\($0)"] } ?? []
        options += container.user.map { ["--user=\($0)"] } ?? []
        options += container.directory.map { ["--workdir=\($0)"] } ?? []
        if container.hasInit { options.append("--init") }
        var ready = self.plan.ready ?? ReadinessCheck()
        if ready.waitsForNotification { options.append("--await-notification") }
        if ready.waitsForNotification || self.plan.health?.watchdog != nil {
            options.append("--pass-notifications")
        }
        ready.waitsForNotification = true
        var job = self
        job.container = nil
        job.plan.ready = ready
        job.plan.hasContainerVariables = true
        // A task's command takes the place of the placeholder.
        let command = self.kind == .task ? self.command : container.command
        job.command =
            [try Self.runnerPath(), "container"] + options + self.portOptions(for: container)
            + ["--", container.image] + ShellMainProcess(command).command
        // The other processes on the host are those of the container runtime.
        job.plan.stopsAllProcesses = false
        return job
    }

    /// Returns the options that publish the container's ports and wait for the relevant ones.
    private func portOptions(for container: JobContainer) -> [String] {
        guard !container.ports.isEmpty else { return [] }
        var ports = container.ports
        var awaited: [UInt16] = []
        var options: [String] = []
        if case .tcp(let port?) = self.plan.ready?.probe { awaited.append(port) }
        for port in self.port?.tcpPorts ?? [] {
            guard let target = self.assignedNumber(of: port) else { continue }
            awaited.append(target)
            if port.name.isEmpty, let index = ports.firstIndex(where: { $0.host == nil }) {
                ports[index].address = "127.0.0.1"
                ports[index].host = target
            } else if !ports.contains(where: { $0.host == target && !$0.isUDP }) {
                ports.append(.init(address: "127.0.0.1", host: target, container: target))
            }
            // Inside the container, the variable is the port at which the connections arrive.
            options += ports.filter { $0.host == target && !$0.isUDP }.map {
                "--env=\(port.variable)=\($0.container)"
            }
        }
        for port in ports {
            options.append("--publish=\(port.text)")
            if !port.isUDP, awaited.contains(where: { $0 == port.host }) {
                options.append("--await-port=\(port.container)")
            }
        }
        return options
    }

    /// Returns the path of `holdfast-run`, which is installed beside the agent.
    static func runnerPath() throws(LaunchPreparationError) -> String {
        var buffer = [UInt8](repeating: 0, count: Int(PATH_MAX))
        let count = readlink("/proc/self/exe", &buffer, buffer.count)
        guard count > 0, let slash = buffer[..<count].lastIndex(of: UInt8(ascii: "/")) else {
            throw LaunchPreparationError(
                reason: "cannot find holdfast-run: /proc/self/exe is not readable")
        }
        return String(decoding: buffer[...slash], as: UTF8.self) + "holdfast-run"
    }
}
