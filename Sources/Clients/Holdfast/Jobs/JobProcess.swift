internal import HoldfastAPI
internal import HoldfastJSON

/// The process of a job that is ready.
public struct JobProcess: Hashable, Sendable {
    /// An address on the caller's host, from which the agent forwards connections to the job.
    public enum Endpoint: Hashable, Sendable {
        /// The IP address and the number of the job's `port`.
        case tcp(host: String, port: Int)
        /// The path of the job's `socket`.
        case unix(path: String)
    }

    /// The name of the host that runs the process.
    public var host: String
    /// The process ID on that host.
    public var pid: Int32
    /// The fencing token, which is higher for each later process of the key.
    public var token: FencingToken
    /// Where to connect, or `nil` if the job has no `port` or `socket`, or the caller's host is a witness.
    public var endpoint: Endpoint?

    init(_ document: KeyDocument) throws(JSONError) {
        guard let host = document.host, let pid = document.pid, let token = document.token else {
            throw JSONError(reason: "the job has no process")
        }
        (self.host, self.pid, self.token) = (host, pid, FencingToken(rawValue: token))
        self.endpoint = document.endpoint.map { text in
            guard !text.hasPrefix("/"), let colon = text.lastIndex(of: ":"),
                let port = Int(text[colon...].dropFirst())
            else { return .unix(path: text) }
            return .tcp(host: text[..<colon].filter { $0 != "[" && $0 != "]" }, port: port)
        }
    }
}
