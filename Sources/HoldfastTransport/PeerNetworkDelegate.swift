package import HoldfastCore
package import HoldfastTrust

/// Receives what a `PeerNetwork` reports, on its event loop.
package protocol PeerNetworkDelegate: AnyObject {
    /// A frame of 1 to `Limits.peerFrameBytes` bytes has come, as the other host sent it.
    func received(_ frame: [UInt8], from host: HostName)
    /// Frames to `host` are sent from now on: it has answered our greeting.
    func peerUp(_ host: HostName)
    /// Frames to `host` are dropped from now on; follows each `peerUp` at most once.
    func peerDown(_ host: HostName)
    /// A connection was closed because of what it sent, or did not send.
    ///
    /// - Parameters:
    ///   - reason: Why it was closed.
    ///   - address: The address of the other end; `nil` if the system does not tell it.
    ///   - count: The number of such connections since the start; strangers can make it rise fast.
    func rejected(_ reason: Rejection, from address: PeerAddress?, count: UInt64)
    /// The host at the address of `host` refused our greeting; it is greeted again with each try.
    func refused(_ verdict: Verdict, by host: HostName)
    /// A host that belongs to no cluster asks something.
    ///
    /// - Parameters:
    ///   - question: 1 to `Inquiry.questionBytes` bytes, as a stranger sent them.
    ///   - address: The address of the other end.
    ///   - key: The key that it has shown.
    ///   - answer: Takes up to `Inquiry.answerBytes` bytes, once, on the event loop.
    func asked(
        _ question: [UInt8], from address: PeerAddress?, key: PresentedKey,
        _ answer: @escaping ([UInt8]) -> Void)
}
