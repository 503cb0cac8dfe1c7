import Glibc
import Synchronization

/// A network of one host's own: its loopback, and one card whose frames this process carries.
///
/// It has no name and leaves nothing behind: the kernel removes it once no process is in it and
/// this one has closed its descriptors, however it ended.
final class NetworkNamespace: Sendable {
    /// Of the card.
    var address: String { "10.77.\(self.network.load(ordering: .relaxed)).\(self.number)" }
    private let number: UInt8
    private let network = Atomic<UInt8>(0)
    /// Gives whole frames that the host sent, and takes those that it is to receive.
    let card: Int32
    private let place: Int32
    /// A socket inside, to which the card's settings are told.
    private let control: Int32

    private static let enter = "/usr/bin/nsenter"
    /// CLONE_NEWNET of sched.h, and the requests of netdevice(7) and tun.h.
    private static let newNetwork: Int32 = 0x4000_0000
    private static let setFlags: UInt = 0x8914
    private static let setAddress: UInt = 0x8916
    private static let setMask: UInt = 0x891C
    private static let makeCard: UInt = 0x4004_54CA
    /// Ethernet frames, with no header before them.
    private static let cardKind: UInt16 = 0x1002
    private static let up: UInt16 = 0x41

    /// Makes one, with the card plugged in; `number` is the last part of its address, 1 to 254.
    init(_ number: UInt8) throws {
        // Only the thread that asks moves there, and this one ends at once.
        let made = Crowd(1) { _ in Self.make() }.join()[0]
        (self.place, self.card, self.control) = made
        self.number = number
        guard self.place >= 0, self.card >= 0, self.control >= 0 else {
            throw Trouble("cannot make a network: it needs root and /dev/net/tun")
        }
        try self.set("lo", Self.setFlags, Self.bytes(Self.up))
        try self.move(to: 0)
        try self.plug(true)
    }

    /// Gives the card another address, which differs in its third part.
    func move(to network: UInt8) throws {
        try self.set("eth0", Self.setAddress, [2, 0, 0, 0, 10, 77, network, self.number])
        try self.set("eth0", Self.setMask, [2, 0, 0, 0, 255, 255, 0, 0])
        self.network.store(network, ordering: .relaxed)
    }

    deinit {
        for file in [self.place, self.card, self.control] where file >= 0 { close(file) }
    }

    /// What stands before a command to run it inside.
    var prefix: [String] { [Self.enter, "--net=\(self.path)", "--"] }

    /// The file by which other processes refer to this namespace.
    var path: String { "/proc/\(getpid())/fd/\(self.place)" }

    /// Whether this user can make one here.
    static let isPossible: Bool = {
        guard getuid() == 0, access(NetworkNamespace.enter, X_OK) == 0 else { return false }
        return (try? NetworkNamespace(254)) != nil
    }()

    /// Takes the card down, so that whoever sends is told so at once; or up again.
    func plug(_ isUp: Bool) throws {
        try self.set("eth0", Self.setFlags, Self.bytes(isUp ? Self.up : 0))
    }

    private static func make() -> (place: Int32, card: Int32, control: Int32) {
        // The module map of glibc leaves it out.
        guard let address = dlsym(nil, "unshare"),
            unsafeBitCast(address, to: (@convention(c) (Int32) -> Int32).self)(Self.newNetwork) == 0
        else { return (-1, -1, -1) }
        let place = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC)
        let card = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC)
        let control = socket(
            AF_INET, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        var request = Self.request("eth0", Self.bytes(Self.cardKind))
        guard card >= 0, ioctl(card, Self.makeCard, &request) == 0 else { return (place, -1, -1) }
        return (place, card, control)
    }

    private func set(_ name: String, _ number: UInt, _ value: [UInt8]) throws {
        var request = Self.request(name, value)
        guard ioctl(self.control, number, &request) == 0 else {
            throw Trouble("cannot set up '\(name)': \(String(cString: strerror(errno)))")
        }
    }

    /// `struct ifreq`: a name, and what is to be set.
    private static func request(_ name: String, _ value: [UInt8]) -> [UInt8] {
        let name = Array(name.utf8)
        let bytes = name + [UInt8](repeating: 0, count: 16 - name.count) + value
        return bytes + [UInt8](repeating: 0, count: 40 - bytes.count)
    }

    private static func bytes(_ value: UInt16) -> [UInt8] {
        withUnsafeBytes(of: value) { Array($0) }
    }
}
