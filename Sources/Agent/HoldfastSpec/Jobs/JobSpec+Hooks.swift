internal import HoldfastCore
package import HoldfastRecords

extension JobSpec {
    /// The commands that run inside a run besides the job's own, each with its field.
    package var hookCommands: [(field: JobField, command: [String])] {
        let plan = self.plan
        var commands = plan.preStart.map { (field: JobField.preStart, command: $0.command) }
        if case .command(let command) = plan.ready?.probe { commands.append((.ready, command)) }
        if case .command(let command) = plan.health?.probe { commands.append((.health, command)) }
        if case .command(let command) = self.reload { commands.append((.reload, command)) }
        if !plan.stopCommand.isEmpty { commands.append((.stop, plan.stopCommand)) }
        return commands
    }
}
