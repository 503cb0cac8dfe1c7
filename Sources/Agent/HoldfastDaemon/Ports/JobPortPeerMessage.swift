import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastSpec

/// A message that hosts exchange about the ports of jobs.
enum JobPortPeerMessage: Equatable {
    /// A non-voter's request for the port list, with the checksum of its current list.
    ///
    /// A non-voter does not learn all keys by itself.
    case listRequest(UInt32)
    /// All jobs that have a port, sent to a host whose list differs.
    case list([Key: PublishedPort])
    /// The error messages for the ports on which the sender cannot listen, and the number of errors
    /// that were omitted.
    case listenErrors([Key: String], omitted: UInt32)
    /// Asks the voter where a job runs, because a read needs the external store (V12).
    case locationRequest(Key)
    /// The run to which the voter routes the job's clients.
    case location(Key, Token, HostName)

    /// The maximum number of jobs with a port in a cluster.
    ///
    /// Concurrent declarations can exceed it, so only the frame size bounds the decoded lists.
    static let maxPorts = Limits.jobPortCount
    /// The maximum size of the encoded port list.
    ///
    /// Job definitions that would exceed it are rejected.
    static let maxListBytes = 896 * 1024
    static let maxListenErrors = 10

    func write(to out: inout ByteWriter) {
        switch self {
        case .listRequest(let checksum):
            out.write(UInt8(1))
            out.write(checksum)
        case .list(let ports):
            out.write(UInt8(2))
            out.write(list: ports.sorted { $0.key < $1.key }) {
                $0.write($1.key.text)
                $0.write($1.value.port)
                $0.write($1.value.user ?? "")
            }
        case .listenErrors(let texts, let omitted):
            out.write(UInt8(3))
            out.write(list: texts.sorted { $0.key < $1.key }) {
                $0.write($1.key.text)
                $0.write($1.value)
            }
            out.write(omitted)
        case .locationRequest(let key):
            out.write(UInt8(4))
            out.write(key.text)
        case .location(let key, let token, let host):
            out.write(UInt8(5))
            out.write(key.text)
            out.write(token)
            out.write(host.text)
        }
    }

    init(reading input: inout ByteReader) throws(WireFormatError) {
        switch try input.byte() {
        case 1: self = .listRequest(try input.integer())
        case 2:
            let pairs = try input.list(limit: .max) { (r) throws(WireFormatError) in
                let (key, port) = (try r.key(), try r.jobPort())
                let user = try r.text(limit: Limits.textBytes)
                return (key, PublishedPort(port: port, user: user.isEmpty ? nil : user))
            }
            self = .list(Dictionary(pairs) { $1 })
        case 3:
            let pairs = try input.list(limit: Self.maxListenErrors) { (r) throws(WireFormatError) in
                (try r.key(), try r.text(limit: Limits.textBytes))
            }
            self = .listenErrors(Dictionary(pairs) { $1 }, omitted: try input.integer())
        case 4: self = .locationRequest(try input.key())
        case 5: self = .location(try input.key(), try input.counter(), try input.hostName())
        default: throw .unknown
        }
    }
}
