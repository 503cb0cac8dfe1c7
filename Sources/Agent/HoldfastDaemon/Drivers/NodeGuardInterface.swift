package import HoldfastGuardCore

/// The node driver's side of the connection to the guard.
///
/// ``GuardConnectionManager`` implements it and documents the methods. Tests use a guard in their own process.
package protocol NodeGuardInterface: Sendable {
    var privilegeDescription: String? { get }
    var processID: Int32? { get }
    var rehearses: Bool { get }
    func rehearse(_ launches: [LaunchSpec]) -> Rehearsal.Report?
    func send(_ request: GuardRequest)
    func supports(_ spec: LaunchSpec) -> Bool
    func stop()
}
