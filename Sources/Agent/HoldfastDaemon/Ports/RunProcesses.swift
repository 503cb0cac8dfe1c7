import HoldfastLinux
import HoldfastServer
import HoldfastTransport

/// Looks up the processes of runs in /proc, for the proxy.
struct RunProcesses: RunProcessInspector {
    func listener(of socket: CInt, inRun mainProcessID: Int32) -> Int32? {
        guard let peer = APIClientIdentity.of(socket: socket),
            ProcessAncestry.isListener(peer.processID, userID: peer.userID, inRun: mainProcessID)
        else { return nil }
        return peer.processID
    }

    func isExiting(_ processID: Int32) -> Bool {
        !ProcStat.hasMemory(processID) || ProcStat.isDying(processID)
    }

    /// Returns the last of a chain of only children, which is the server if the main process is a wrapper.
    static func server(below processID: Int32) -> Int32? {
        let chain = sequence(first: processID) {
            let children = CurrentProcess.children(of: $0, upTo: 2)
            return children.count == 1 ? children[0] : nil
        }
        return Array(chain.dropFirst().prefix(8)).last
    }
}
