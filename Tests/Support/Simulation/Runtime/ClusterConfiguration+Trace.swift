import HoldfastCore
package import HoldfastPaxos

/// The default description names a private type by its address, which differs between two runs.
extension ClusterConfiguration: CustomDebugStringConvertible {
    package var debugDescription: String {
        "configuration \(self.version) with voters \(self.voters.map(\.host.text))"
    }
}
