import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// The process `hf-receiver`, which reads the agent's packets that carry descriptors (G12).
///
/// Closing a descriptor can block, and the agent chooses which ones it sends. The guard therefore
/// leaves such a packet in the socket, and asks the receiver to forward it without its descriptor.
/// The receiver also closes the agent's connection last. A blocked receiver delays only the agent
/// that blocked it.
enum AgentRequestReceiverProcess {
    /// The byte that precedes each forwarded packet and describes the packet's descriptor.
    enum Descriptor: UInt8 {
        case absent
        case unauthorized
        /// The descriptor is the connection of a client that authorizes the attachment (G18).
        case authorized
    }

    /// Forks a receiver for a connection.
    ///
    /// It exits when its socket to the guard closes.
    static func start(for agent: UnixSeqpacketSocket) throws(SystemCallFailure) -> HelperProcess {
        let helper = try HelperProcess(keeping: agent.fileDescriptor) { parent in
            HelperProcess.becomeResident(name: "hf-receiver")
            Self.forward(from: agent, to: parent)
            parent.shutDownOutput()
            while !parent.waitForInput(orOn: nil) {}
            agent.shutDown()
        }
        // A renewal may be waiting behind the packet, so a busy guard must not delay the receiver.
        helper.prioritize()
        return helper
    }

    /// Forwards one of the agent's packets for each packet of the guard, until a connection ends.
    private static func forward(from agent: UnixSeqpacketSocket, to parent: UnixSeqpacketSocket) {
        while true {
            _ = parent.waitForInput(orOn: nil)
            switch parent.receive() {
            case .wouldBlock: continue
            case .closed, .failed: return
            case .packet: break
            }
            guard case .packet(let bytes, let attached) = agent.receive() else { return }
            let descriptor = attached.map { Self.inspect($0, sentWith: bytes) } ?? .absent
            // Starting the thread for the close takes longer than everything else.
            defer { attached?.closeInBackground() }
            guard parent.sendBlocking([descriptor.rawValue] + bytes) else { return }
        }
    }

    private static func inspect(_ client: OwnedDescriptor, sentWith frame: [UInt8]) -> Descriptor {
        guard case .attachment(.attach(let spec))? = try? GuardFrame.decodeRequest(frame),
            ProcessAttachmentAuthorization.isAuthorized(for: spec.processID, by: client)
        else { return .unauthorized }
        return .authorized
    }
}
