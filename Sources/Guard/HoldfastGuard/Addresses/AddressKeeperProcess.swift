import CCap
import HoldfastCore
import HoldfastGuardCore
import HoldfastLinux

/// The process `hf-address`, which gives this host the floating addresses of its runs (G30).
///
/// It makes the system calls for `AddressKeeper`, which the guard's thread must not wait for.
struct AddressKeeperProcess {
    private let mark: UInt32
    private var neighbors = NeighborSockets()

    /// Forks the process, which exits when its socket to the guard closes.
    static func start(tag: RunEnvironmentTag) throws(SystemCallFailure) -> HelperProcess {
        let guardID = CurrentProcess.processID
        let helper = try HelperProcess { parent in
            HelperProcess.becomeResident(name: "hf-address")
            // With the tag, no proof of the guard's death succeeds while this process can add an address (S10).
            tag.markCurrentProcess()
            guard CurrentProcess.parentID == guardID else { return }
            guard (try? Capabilities.dropPermanently(keeping: [CAP_NET_ADMIN, CAP_NET_RAW])) != nil
            else { return }
            var process = Self(mark: InterfaceAddress.mark(of: tag))
            process.serve(parent)
        }
        helper.favor()
        return helper
    }

    private mutating func serve(_ parent: UnixSeqpacketSocket) {
        var (keeper, order) = (AddressKeeper(), AddressOrder?.none)
        while true {
            parent.waitForInput(milliseconds: keeper.intervalMilliseconds)
            // Only the newest order counts.
            reading: while true {
                switch parent.receive() {
                case .packet(let bytes, _): order = try? AddressOrder(bytes: bytes)
                case .wouldBlock: break reading
                case .closed, .failed: return
                }
            }
            guard let order else { continue }
            let network = self.readNetwork(for: order)
            let report = keeper.apply(order, to: network, at: Clocks.read()) { action, address in
                let failure = self.perform(
                    action,
                    InterfaceAddress(address.prefix, interface: address.interface, mark: self.mark))
                return (Clocks.read(), failure)
            }
            _ = parent.send(report.bytes)
        }
    }

    private func readNetwork(for order: AddressOrder) -> AddressKeeper.Network? {
        guard let present = try? InterfaceAddress.all() else { return nil }
        let subnets = Set(order.entries.flatMap(\.addresses).map(\.subnet))
        var (network, seen) = (AddressKeeper.Network(), Set<UInt32>())
        for each in present {
            let address = AddressKeeper.Address(each.prefix, interface: each.interface)
            guard each.mark != self.mark else {
                network.floating.append(address)
                if each.prefix.bytes.count == 4, !seen.contains(each.interface) {
                    network.leading.insert(address)
                }
                continue
            }
            network.taken.append(address)
            if each.prefix.bytes.count == 4 { seen.insert(each.interface) }
            guard !each.isFloating, !each.isTentative, subnets.contains(each.prefix.subnet) else {
                continue
            }
            network.own.append(address)
            if each.isLinkUp { network.upLinks.insert(each.interface) }
        }
        network.answers = self.neighbors.receiveAnswers()
        return network
    }

    private mutating func perform(_ action: AddressKeeper.Action, _ address: InterfaceAddress)
        -> AddressReport.State?
    {
        do throws(SystemCallFailure) {
            switch action {
            case .checkGateways:
                if try address.isGateway() { return .refused("it is the address of a gateway") }
            case .probe: try self.neighbors.probe(address)
            case .add(let seconds): try address.add(seconds: seconds)
            case .announce: try self.neighbors.announce(address)
            case .remove: if !address.remove() { return .pending }
            }
            return nil
        } catch {
            // A firewall also causes EPERM, when it drops a packet.
            guard error.errorNumber == 1, "\(error.call)" != "sendto" else {
                return .failing(error.why)
            }
            return .refused("the guard must run as root, with CAP_NET_ADMIN and CAP_NET_RAW")
        }
    }
}
