import CHoldfastRun
import Glibc
import HoldfastCore
import HoldfastRunCore

/// A `tcp` or `http` probe in progress, which never blocks.
final class SocketProbe {
    enum Progress {
        case awaitingWritable
        case awaitingReadable
        /// The probe has ended, with `nil` if it has passed.
        case finished(RunStepFailure?)
    }

    static let loopback: [UInt8] = [127, 0, 0, 1]

    let task: RunTask
    /// The socket, or -errno if the connection failed at once.
    let descriptor: Int32
    private let target: RunnerPlan.Listener
    /// The floating address that replaces 127.0.0.1, as it is written in a URL.
    private let host: String?
    private var http: HTTPProbe?
    private var unsent: [UInt8] = []
    private var isConnected = false

    /// Starts to connect.
    ///
    /// - Parameters:
    ///   - task: The task that the probe performs.
    ///   - target: The address to connect to.
    ///   - address: The floating address of a port, or `nil` for 127.0.0.1.
    ///   - http: The HTTP request, or `nil` if the connection is enough.
    ///   - hasProxyHeader: Whether the listener expects the PROXY protocol.
    init(
        _ task: RunTask, to target: RunnerPlan.Listener, at address: IPPrefix?, http: HTTPProbe?,
        hasProxyHeader: Bool
    ) {
        self.task = task
        self.target = target
        self.host = address.map { $0.bytes.count == 4 ? $0.host : "[\($0.host)]" }
        var port: UInt16?
        switch target {
        case .port(let number):
            port = number
            let bytes = address?.bytes ?? Self.loopback
            self.descriptor = holdfast_run_connect_port(bytes, bytes.count, number)
        case .socket(let path): self.descriptor = holdfast_run_connect_path(path)
        }
        if hasProxyHeader { self.unsent = HTTPProbe.proxyHeader }
        self.unsent += http?.request(host: self.host, port: port) ?? []
        self.http = http
    }

    deinit {
        if self.descriptor >= 0 { close(self.descriptor) }
    }

    /// Does everything that is possible without waiting.
    func advance() -> Progress {
        if !self.isConnected {
            let state =
                self.descriptor < 0
                ? self.descriptor : holdfast_run_connection_state(self.descriptor)
            guard state >= 0 else { return .finished(self.connectionFailure(-state)) }
            guard state > 0 else { return .awaitingWritable }
            self.isConnected = true
        }
        while !self.unsent.isEmpty {
            let count = send(self.descriptor, self.unsent, self.unsent.count, Int32(MSG_NOSIGNAL))
            if count < 0, errno == EAGAIN { return .awaitingWritable }
            // After an error, a response may still be waiting.
            self.unsent.removeFirst(count < 0 ? self.unsent.count : count)
        }
        guard self.http != nil else { return .finished(nil) }
        // Read a short body too, because closing a socket with unread data resets the connection.
        for _ in 0..<64 {
            guard let chunk = System.read(self.descriptor) else {
                if errno == EAGAIN, self.http?.isDecided == false { return .awaitingReadable }
                break
            }
            guard !chunk.isEmpty else { break }
            self.http?.receive(chunk)
        }
        return .finished(self.http?.failure)
    }

    private func connectionFailure(_ errorNumber: Int32) -> RunStepFailure {
        let address =
            switch self.target {
            case .port(let port): "\(self.host ?? "127.0.0.1"):\(port)"
            case .socket(let path): path
            }
        return RunStepFailure("cannot connect to \(address): \(System.text(errorNumber))")
    }
}
