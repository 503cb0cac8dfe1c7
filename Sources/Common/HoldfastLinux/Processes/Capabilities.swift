import CCap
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
        guard let current = cap_get_proc() else {
            throw SystemCallFailure(call: "capget", errorNumber: errno)
        }
        defer { cap_free(UnsafeMutableRawPointer(current)) }
        cap_clear_flag(current, CAP_EFFECTIVE)
        for capability in kept {
            var state = CAP_CLEAR
            // A capability that is not permitted cannot be made effective.
            guard cap_get_flag(current, capability, CAP_PERMITTED, &state) == 0, state == CAP_SET
            else {
                continue
            }
            var value = capability
            cap_set_flag(current, CAP_EFFECTIVE, 1, &value, CAP_SET)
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
