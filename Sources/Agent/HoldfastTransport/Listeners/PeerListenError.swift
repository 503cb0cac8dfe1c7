internal import Glibc
package import HoldfastAddresses
package import HoldfastCore
internal import NIOCore
internal import SystemPackage

/// An error that prevents this host from listening for peer connections.
package enum PeerListenError: UserFacingError, Hashable {
    case addressInUse(PeerAddress)
    case notPermitted(PeerAddress)
    /// The address does not belong to this machine.
    case notLocal(PeerAddress)
    case notResolved(PeerAddress)
    case system(PeerAddress, errorNumber: Int32)
    case other(PeerAddress, detail: String)
    /// The peer network was stopped before it had finished starting.
    case stopped(PeerAddress)

    init(_ error: any Error, listeningAt address: PeerAddress) {
        guard let failure = error as? IOError else {
            self = address.isNumeric ? .other(address, detail: "\(error)") : .notResolved(address)
            return
        }
        switch failure.errnoCode {
        case EADDRINUSE: self = .addressInUse(address)
        case EACCES, EPERM: self = .notPermitted(address)
        case EADDRNOTAVAIL: self = .notLocal(address)
        default: self = .system(address, errorNumber: failure.errnoCode)
        }
    }

    private var address: PeerAddress {
        switch self {
        case .addressInUse(let address), .notPermitted(let address), .notLocal(let address),
            .notResolved(let address), .system(let address, _), .other(let address, _),
            .stopped(let address):
            address
        }
    }

    package var summary: String { "cannot listen for peers at \(self.address)" }

    package var why: String {
        switch self {
        case .addressInUse: "the address is in use by another process"
        case .notPermitted: "permission denied"
        case .notLocal: "the address does not belong to this machine"
        case .notResolved(let address): "cannot resolve \(address.host)"
        case .system(_, let errorNumber): Errno(rawValue: errorNumber).description
        case .other(_, let detail): detail
        case .stopped: "the agent is stopping"
        }
    }

    package var next: String {
        switch self {
        case .addressInUse: "stop that process, or set another port in 'listen'"
        case .notPermitted: "set a port above 1023 in 'listen'"
        case .notLocal(let address), .notResolved(let address):
            "set 'listen: 0.0.0.0:\(address.port)'. If other hosts reach this one at "
                + "\(address), for example through NAT, also set 'advertise' to that address"
        case .system, .other: "check the address and the network of this machine"
        case .stopped: "start the agent again"
        }
    }

    package var exitStatus: ExitStatusCode {
        switch self {
        case .addressInUse: .unavailable
        case .stopped: .temporary
        case .notPermitted: .notPermitted
        case .notLocal, .notResolved: .configuration
        case .system, .other: .system
        }
    }
}
