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
    /// A question about a key, which the voter answers with the same ID (C39).
    case question(UInt64, Key, KeyQuestion)
    case answer(UInt64, KeyAnswer)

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
            out.write(list: ports.sorted { $0.key < $1.key }) { $0.write($1.value, of: $1.key) }
        case .listenErrors(let texts, let omitted):
            out.write(UInt8(3))
            out.write(list: texts.sorted { $0.key < $1.key }) {
                $0.write($1.key.text)
                $0.write($1.value)
            }
            out.write(omitted)
        case .question(let id, let key, let question):
            out.write(UInt8(6))
            out.write(id)
            out.write(key.text)
            out.write(question.mayStart)
            out.write(question.after) { $0.write($1) }
        case .answer(let id, let answer):
            out.write(UInt8(7))
            out.write(id)
            out.write(answer)
        }
    }

    init(reading input: inout ByteReader) throws(WireFormatError) {
        switch try input.byte() {
        case 1: self = .listRequest(try input.integer())
        case 2:
            let pairs = try input.list(limit: .max) { (r) throws(WireFormatError) in
                (try r.key(), try r.publishedPort())
            }
            self = .list(Dictionary(pairs) { $1 })
        case 3:
            let pairs = try input.list(limit: Self.maxListenErrors) { (r) throws(WireFormatError) in
                (try r.key(), try r.text(limit: Limits.textBytes))
            }
            self = .listenErrors(Dictionary(pairs) { $1 }, omitted: try input.integer())
        case 6:
            self = .question(
                try input.integer(), try input.key(),
                .init(
                    mayStart: try input.bool(), after: try input.bool() ? try input.counter() : nil)
            )
        case 7: self = .answer(try input.integer(), try input.answer())
        default: throw .unknown
        }
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ answer: KeyAnswer) {
        self.write(answer.port) {
            $0.write($1.port); $0.write($1.user ?? "")
        }
        switch answer.state {
        case .ready(let token, let host):
            self.write(UInt8(1))
            self.write(token)
            self.write(host.text)
        case .pending(let after, let refusal):
            self.write(UInt8(2))
            self.write(after) { $0.write($1) }
            self.write(refusal)
        case .refused(let refusal):
            self.write(UInt8(3))
            self.write(refusal)
        }
    }

    private mutating func write(_ refusal: KeyRefusal) {
        self.write(refusal.status)
        for text in [refusal.code, refusal.summary, refusal.why, refusal.next] { self.write(text) }
        self.write(refusal.exit)
    }
}

extension ByteReader {
    fileprivate mutating func answer() throws(WireFormatError) -> KeyAnswer {
        let port = try self.bool() ? try self.publishedPort() : nil
        let state: KeyAnswer.State
        switch try self.byte() {
        case 1: state = .ready(try self.counter(), try self.hostName())
        case 2:
            state = .pending(after: try self.bool() ? try self.counter() : nil, try self.refusal())
        case 3: state = .refused(try self.refusal())
        default: throw .unknown
        }
        return KeyAnswer(port: port, state: state)
    }

    fileprivate mutating func publishedPort() throws(WireFormatError) -> PublishedPort {
        let (port, user) = (try self.jobPort(), try self.text(limit: Limits.textBytes))
        return PublishedPort(port: port, user: user.isEmpty ? nil : user)
    }

    private mutating func refusal() throws(WireFormatError) -> KeyRefusal {
        let limit = 4 * Limits.textBytes
        return KeyRefusal(
            status: try self.integer(), code: try self.text(limit: limit),
            summary: try self.text(limit: limit),
            why: try self.text(limit: limit), next: try self.text(limit: limit),
            exit: try self.integer())
    }
}
