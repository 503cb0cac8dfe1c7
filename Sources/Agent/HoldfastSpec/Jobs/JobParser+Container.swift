internal import HoldfastCore
internal import HoldfastRecords

extension JobParser {
    /// Reports a container without an image, and the fields that cannot be used with a container.
    func checkContainer(at position: SourcePosition, _ diagnostics: inout DiagnosticCollector) {
        guard let container = self.spec.container, self.isValid else { return }
        func report(_ field: JobField, _ message: String) {
            diagnostics.report(self.fieldPositions[field] ?? position, message)
        }
        if container.image.isEmpty { report(.container, "'container' requires 'image'") }
        if let command = self.commandPosition, !container.command.isEmpty {
            diagnostics.report(
                command, "the job has its own command and 'container.command'; remove one of them")
        }
        let plan = self.spec.plan
        let conflicts: [(JobField, isSet: Bool, advice: String)] = [
            (.pidFile, plan.pidFile != nil, "run the program in the foreground"),
            (.capabilities, plan.capabilities != nil, "a container has a fixed, reduced set"),
            (.protect, !plan.protections.isEmpty, "a container sees only its image and volumes"),
        ]
        for (field, isSet, advice) in conflicts where isSet {
            report(field, "a job with 'container' cannot have '\(field.rawValue)': \(advice)")
        }
        if self.spec.leftovers == .wait, self.spec.schedule == nil, self.spec.queue == nil {
            report(
                .leftovers,
                "a job with 'container' cannot have 'leftovers: wait': a container ends with its "
                    + "first process, so run the program in the foreground")
        }
        if self.spec.port?.endpoint == .privateSocket {
            report(
                .socket,
                "a job with 'container' cannot have a 'socket' without 'path', which the container would not see; use 'port'"
            )
        }
        if self.spec.queue != nil, !container.ports.isEmpty {
            report(
                .container,
                "a queue's container cannot have 'ports': it runs the tasks added "
                    + "with 'holdfast queue add', several at a time")
        }
        if case .tcp? = plan.health?.probe, !container.ports.isEmpty {
            report(
                .health,
                "'health.tcp' cannot test a container that has 'ports', because Podman accepts "
                    + "every connection itself; use 'http' or 'command'")
        }
        for port in self.spec.port?.extraPorts ?? []
        where container.ports.contains(where: { $0.host == port.listen && !$0.isUDP }) {
            report(
                .container,
                "'container.ports' cannot publish \(port.listen), because every agent listens on "
                    + "it; set 'target' for '\(port.name)' in 'extra_ports', and publish that port")
        }
        if case .port(let listen, _)? = self.spec.port?.endpoint {
            guard container.ports.contains(where: { $0.host == listen && !$0.isUDP }) else {
                return
            }
            report(
                .container,
                "'container.ports' cannot publish \(listen), because every agent listens on the "
                    + "job's 'port'; list only the container's port, as in 'ports: [80]'")
        } else if let port = container.ports.first(where: { $0.host == nil }) {
            report(
                .container,
                "'container.ports' has \(port.container) without a port of the host; set the "
                    + "job's 'port', or write \"8080:\(port.container)\"")
        }
    }
}

extension JobSpec {
    /// Makes the job's `command` or `shell` the command of its container, if it has one.
    mutating func moveCommandIntoContainer() {
        guard self.container != nil else { return }
        let command = self.command
        if !command.isEmpty { self.container?.command = command }
        self.command = JobContainer.hostCommand
    }
}
