internal import HoldfastAPI
internal import HoldfastJSON

/// The process of a job that is ready.
public struct JobProcess: Hashable, Sendable {
    /// The name of the host that runs the process.
    public var host: String
    /// The process ID on that host.
    public var pid: Int32
    /// The fencing token, which is higher for each later process of the key.
    public var token: FencingToken

    init(_ document: KeyDocument) throws(JSONError) {
        guard let host = document.host, let pid = document.pid, let token = document.token else {
            throw JSONError(reason: "the job has no process")
        }
        (self.host, self.pid, self.token) = (host, pid, FencingToken(rawValue: token))
    }
}
