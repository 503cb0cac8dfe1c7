import HoldfastAPI
import HoldfastLinux
import NIOCore

extension APILoopNodeClient {
    /// The maximum number of holders per lock whose command lines are shown.
    private static let commandsPerLock = 8

    /// Adds the command lines of this host's lock holders to the documents.
    ///
    /// A command line that cannot be read within one second is omitted.
    func addHolderCommands(
        to documents: [KeyDocument], _ completion: @escaping ([KeyDocument]) -> Void
    ) {
        var holders: [UInt32: [(document: Int, holder: Int, processID: Int32)]] = [:]
        for (index, document) in documents.enumerated() {
            let shown = (document.lock?.holders ?? []).prefix(Self.commandsPerLock)
            for (position, holder) in shown.enumerated() where holder.host == self.host.text {
                guard let user = holder.uid else { continue }
                holders[user, default: []].append((index, position, holder.pid))
            }
        }
        guard !holders.isEmpty else { return completion(documents) }
        var (documents, pending) = (documents, holders.count)
        for (user, positions) in holders {
            let processes = Set(positions.map(\.processID))
            self.blocking.run(in: .commands(user: user), timeout: .seconds(1)) {
                var commands: [Int32: String] = [:]
                // The process may now belong to another user, whose command line the lock's owner
                // must not see.
                for process in processes
                where user == 0 || ProcStat.of(process)?.userID == user {
                    commands[process] = ProcStat.command(of: process)
                }
                return commands
            } then: { (commands: [Int32: String]?) in
                for location in positions {
                    documents[location.document].lock?.holders[location.holder].command =
                        commands?[location.processID]
                }
                pending -= 1
                if pending == 0 { completion(documents) }
            }
        }
    }
}
