import Glibc
import Synchronization

/// The network namespace of one test host, with a loopback interface and a TAP interface whose
/// frames the test process forwards.
///
/// The namespace has no name and needs no cleanup. The kernel removes it when it contains no
/// process and the test process has closed its descriptors or exited.
final class NetworkNamespace: Sendable {
    /// The IPv4 address of the TAP interface.
    var address: String {
        "10.77.\(self.networkNumber.load(ordering: .relaxed)).\(self.hostNumber)"
    }
    private let hostNumber: UInt8
    private let networkNumber = Atomic<UInt8>(0)
    /// The descriptor of the TAP device.
    ///
    /// A read returns one frame that the host sent, and a write delivers one frame to the host.
    let tapDescriptor: Int32
    private let namespaceDescriptor: Int32
    /// A socket inside the namespace, for the ioctl calls that configure its interfaces.
    private let controlSocket: Int32

    private static let nsenterPath = "/usr/bin/nsenter"
    /// `CLONE_NEWNET` from sched.h.
    ///
    /// The constants that follow are ioctl requests from netdevice(7) and if_tun.h.
    private static let cloneNewNet: Int32 = 0x4000_0000
    private static let setFlagsRequest: UInt = 0x8914
    private static let setAddressRequest: UInt = 0x8916
    private static let setNetmaskRequest: UInt = 0x891C
    private static let createTapRequest: UInt = 0x4004_54CA
    /// `IFF_TAP | IFF_NO_PI`: Ethernet frames without a packet information header.
    private static let tapFlags: UInt16 = 0x1002
    private static let upFlags: UInt16 = 0x41

    /// Creates a namespace with its interface up.
    ///
    /// `hostNumber`, from 1 to 254, is the last octet of the address.
    init(_ number: UInt8) throws {
        // unshare(2) moves only the calling thread, so use a thread that exits immediately.
        let descriptors = ThreadGroup(1) { _ in Self.make() }.join()[0]
        (self.namespaceDescriptor, self.tapDescriptor, self.controlSocket) = descriptors
        self.hostNumber = number
        guard self.namespaceDescriptor >= 0, self.tapDescriptor >= 0, self.controlSocket >= 0 else {
            throw HarnessError("cannot make a network: it needs root and /dev/net/tun")
        }
        try self.configureInterface("lo", Self.setFlagsRequest, Self.bytes(Self.upFlags))
        try self.move(to: 0)
        try self.setLinkUp(true)
    }

    /// Changes the interface's address by setting its third octet to `networkNumber`.
    func move(to network: UInt8) throws {
        try self.configureInterface(
            "eth0", Self.setAddressRequest, [2, 0, 0, 0, 10, 77, network, self.hostNumber])
        try self.configureInterface("eth0", Self.setNetmaskRequest, [2, 0, 0, 0, 255, 255, 0, 0])
        self.networkNumber.store(network, ordering: .relaxed)
    }

    deinit {
        for descriptor in [self.namespaceDescriptor, self.tapDescriptor, self.controlSocket]
        where descriptor >= 0 { close(descriptor) }
    }

    /// The command prefix that runs a command inside this namespace.
    var commandPrefix: [String] { [Self.nsenterPath, "--net=\(self.path)", "--"] }

    /// The file by which other processes refer to this namespace.
    var path: String { "/proc/\(getpid())/fd/\(self.namespaceDescriptor)" }

    /// Whether this process can create a network namespace with a TAP device.
    static let isAvailable: Bool = {
        guard access(NetworkNamespace.nsenterPath, X_OK) == 0 else { return false }
        return (try? NetworkNamespace(254)) != nil
    }()

    /// Brings the interface up or down.
    ///
    /// While it is down, sends fail immediately.
    func setLinkUp(_ isUp: Bool) throws {
        try self.configureInterface(
            "eth0", Self.setFlagsRequest, Self.bytes(isUp ? Self.upFlags : 0))
    }

    private static func make() -> (namespace: Int32, tap: Int32, control: Int32) {
        // The Glibc module does not expose unshare(2).
        guard let address = dlsym(nil, "unshare"),
            unsafeBitCast(address, to: (@convention(c) (Int32) -> Int32).self)(Self.cloneNewNet)
                == 0
        else { return (-1, -1, -1) }
        let namespace = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC)
        let tap = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC)
        let control = socket(
            AF_INET, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        var request = Self.interfaceRequest("eth0", Self.bytes(Self.tapFlags))
        guard tap >= 0, ioctl(tap, Self.createTapRequest, &request) == 0 else {
            return (namespace, -1, -1)
        }
        return (namespace, tap, control)
    }

    private func configureInterface(_ name: String, _ requestCode: UInt, _ value: [UInt8]) throws {
        var request = Self.interfaceRequest(name, value)
        guard ioctl(self.controlSocket, requestCode, &request) == 0 else {
            throw HarnessError("cannot set up '\(name)': \(String(cString: strerror(errno)))")
        }
    }

    /// Returns the bytes of a `struct ifreq` with an interface name and a value.
    private static func interfaceRequest(_ name: String, _ value: [UInt8]) -> [UInt8] {
        let name = Array(name.utf8)
        let bytes = name + [UInt8](repeating: 0, count: 16 - name.count) + value
        return bytes + [UInt8](repeating: 0, count: 40 - bytes.count)
    }

    private static func bytes(_ value: UInt16) -> [UInt8] {
        withUnsafeBytes(of: value) { Array($0) }
    }
}
