import Glibc
import HoldfastCore

/// The processes that one guard launched, as the sentinel and the agent find them after its death.
package struct GuardedProcesses: Sendable {
    /// The directory of the control group that contains all runs; `nil` without control groups.
    package let runsPath: String?
    private let mark: RunMark

    /// How long a search waits for a process that is in the middle of an exec.
    private static let execTimeout = Duration.seconds(1)

    package init(runsPath: String?, mark: RunMark) {
        self.runsPath = runsPath
        self.mark = mark
    }

    /// Kills the processes, as far as this user may, and waits up to `limit` for them to end.
    ///
    /// - Returns: Whether it is proven that none is left (S10). That needs a control group, and a
    ///   /proc that shows the processes of all users.
    func killAndVerify(within limit: Duration) -> Bool {
        guard let table = try? ProcessTable() else { return false }
        let start = Clocks.read()
        while true {
            let isEmpty = self.killControlGroup()
            let isLast = Clocks.read().holderElapsed(since: start) >= limit
            // The search comes second: a process can leave the group until the group is empty.
            if isEmpty != false || isLast, !self.killMarked(in: table).isAnyLeft {
                let seesAll = table.isComplete && table.index(of: 1) != nil
                return isEmpty == true && seesAll
            }
            if isLast { return false }
            usleep(2000)
        }
    }

    /// Kills the control group of the runs, with all groups below it.
    ///
    /// - Returns: Whether it was empty; `nil` if there is none, or its state cannot be read.
    private func killControlGroup() -> Bool? {
        guard let path = self.runsPath else { return nil }
        let runs: ControlGroup
        do {
            runs = try ControlGroup.open(path)
        } catch {
            // systemd or another guard has removed the group. Only an empty group can be removed.
            return error.isOfRemovedGroup ? true : nil
        }
        guard let state = runs.state else { return nil }
        guard state.contains(.populated) else { return true }
        // A new guard holds this lock. It empties the group itself, and then launches into it.
        if let home = try? runs.open(".."), (try? home.lock()) != nil {
            withExtendedLifetime(home) { try? runs.kill() }
        }
        return false
    }

    /// Searches all processes once, and kills those that have a mark of the guard.
    ///
    /// - Returns: Whether any was alive, and whether any was killed that was not dying already.
    func killMarked(in table: ProcessTable) -> (isAnyLeft: Bool, isAnyNew: Bool) {
        table.refresh()
        var result = (isAnyLeft: false, isAnyNew: false)
        func kill(where isMarked: (Int) -> Bool) {
            for index in 0..<table.count where !table[index].isDead && isMarked(index) {
                result.isAnyLeft = true
                if table.kill(index), !table[index].isDying { result.isAnyNew = true }
            }
        }
        // Reading an environment can block, so the processes with the limit are killed first.
        kill { table.hasLimit($0, of: self.mark) }
        if !result.isAnyNew { kill { table.isMarked($0, self.mark, within: Self.execTimeout) } }
        return result
    }
}
