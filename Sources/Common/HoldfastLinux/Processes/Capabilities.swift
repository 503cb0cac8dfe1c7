import CCap
import CHoldfastLinux
import Glibc

/// The effective capability set of a process (capabilities(7)).
package struct Capabilities: Equatable, Sendable {
    /// The names of the capabilities without the `cap_` prefix, in the kernel's order.
    package var names: [String]
    /// Whether the set contains every capability that the kernel supports.
    package var isFullSet: Bool

    /// Reads the effective capabilities of a process, or returns `nil` if it does not exist or
    /// cannot be inspected.
    package init?(of processID: Int32) {
        guard let text = ProcFile.text(of: "/proc/\(processID)/status") else { return nil }
        let line = text.split(separator: "\n").first { $0.hasPrefix("CapEff:") }
        guard let digits = line?.split(whereSeparator: { $0 == "\t" || $0 == " " }).last,
            let bits = UInt64(digits, radix: 16)
        else { return nil }
        let count = Int(cap_max_bits())
        self.isFullSet = (0..<count).allSatisfy { bits >> UInt64($0) & 1 == 1 }
        self.names = (0..<count).filter { bits >> UInt64($0) & 1 == 1 }.map { number in
            guard let name = cap_to_name(Int32(number)) else { return "\(number)" }
            defer { cap_free(name) }
            return String(cString: name).removing(prefix: "cap_")
        }
    }

    /// Restricts the effective capabilities of this process to the given ones.
    ///
    /// The permitted set is unchanged, so the process can raise the others again. This is
    /// deliberate: the kernel clears the parent-death signal of a child whose exec grants more than
    /// its parent's permitted set, as an exec by root would (G4).
    ///
    /// - Parameter kept: The capabilities to keep effective, such as `CAP_KILL`.
    /// - Throws: `SystemCallFailure` if capget(2) or capset(2) fails.
    package static func setEffective(only kept: [Int32]) throws(SystemCallFailure) {
        try Self.restrict([CAP_EFFECTIVE], to: kept)
    }

    /// Gives up all capabilities but the given ones, so that neither this process nor a program that it executes regains any.
    ///
    /// - Throws: `SystemCallFailure` if capget(2), capset(2) or prctl(2) fails.
    package static func dropPermanently(keeping kept: [Int32]) throws(SystemCallFailure) {
        // Without CAP_SETPCAP the bounding set stays, and PR_SET_NO_NEW_PRIVS alone prevents a gain.
        try Self.setEffective(only: [CAP_SETPCAP])
        for capability in 0..<Int32(cap_max_bits()) where !kept.contains(capability) {
            cap_drop_bound(capability)
        }
        try SystemCallFailure.check("prctl", holdfast_forbid_new_privileges())
        try Self.restrict([CAP_EFFECTIVE, CAP_PERMITTED], to: kept)
    }

    private static func restrict(_ sets: [cap_flag_t], to kept: [Int32]) throws(SystemCallFailure) {
        guard let current = cap_get_proc() else {
            throw SystemCallFailure(call: "capget", errorNumber: errno)
        }
        defer { cap_free(UnsafeMutableRawPointer(current)) }
        // A capability that is not permitted cannot be made effective.
        let permitted = kept.filter { capability in
            var state = CAP_CLEAR
            return cap_get_flag(current, capability, CAP_PERMITTED, &state) == 0 && state == CAP_SET
        }
        if sets.contains(CAP_PERMITTED) { cap_clear(current) }
        for set in sets {
            cap_clear_flag(current, set)
            cap_set_flag(current, set, Int32(permitted.count), permitted, CAP_SET)
        }
        guard cap_set_proc(current) == 0 else {
            throw SystemCallFailure(call: "capset", errorNumber: errno)
        }
    }

    /// Runs `body` with only the given effective capability in the calling thread, if that is permitted.
    static func with<Value>(_ capability: Int32, _ body: () -> Value) -> Value {
        // The packaged agent is unprivileged, and may not call capset(2).
        guard geteuid() == 0, let before = cap_get_proc() else { return body() }
        try? Self.setEffective(only: [capability])
        defer {
            cap_set_proc(before)
            cap_free(UnsafeMutableRawPointer(before))
        }
        return body()
    }
}

extension String {
    fileprivate func removing(prefix: String) -> String {
        self.hasPrefix(prefix) ? String(self.dropFirst(prefix.count)) : self
    }
}
