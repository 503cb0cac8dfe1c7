import CCap
import Glibc

/// The privileges that a process acts with, as capabilities(7) has them.
package struct Privileges: Equatable, Sendable {
    /// Their names without "cap_", in the kernel's order.
    package var names: [String]
    /// Whether it has all that the kernel knows.
    package var areAll: Bool

    /// Those of a process; `nil` when there is no such process, or it can't be looked at.
    package init?(of processID: Int32) {
        guard let text = KernelFile.text(of: "/proc/\(processID)/status") else { return nil }
        let line = text.split(separator: "\n").first { $0.hasPrefix("CapEff:") }
        guard let digits = line?.split(whereSeparator: { $0 == "\t" || $0 == " " }).last,
            let bits = UInt64(digits, radix: 16)
        else { return nil }
        let count = Int(cap_max_bits())
        self.areAll = (0..<count).allSatisfy { bits >> UInt64($0) & 1 == 1 }
        self.names = (0..<count).filter { bits >> UInt64($0) & 1 == 1 }.map { number in
            guard let name = cap_to_name(Int32(number)) else { return "\(number)" }
            defer { cap_free(name) }
            return String(cString: name).replacing(prefix: "cap_")
        }
    }

    /// Has this process act with no privileges but those named.
    ///
    /// It stays permitted to take the others again. Where a child gets more by its exec than its parent
    /// is permitted, as a program of root does, the kernel forgets to kill it when the parent dies (G4).
    ///
    /// - Parameter kept: Such as `CAP_KILL`.
    /// - Throws: What the kernel refused.
    package static func act(only kept: [Int32]) throws(SystemCallFailure) {
        guard let own = cap_get_proc() else {
            throw SystemCallFailure(call: "capget", errorNumber: errno)
        }
        defer { cap_free(UnsafeMutableRawPointer(own)) }
        cap_clear_flag(own, CAP_EFFECTIVE)
        for capability in kept {
            var state = CAP_CLEAR
            // One that it never had can't be used.
            guard cap_get_flag(own, capability, CAP_PERMITTED, &state) == 0, state == CAP_SET else {
                continue
            }
            var one = capability
            cap_set_flag(own, CAP_EFFECTIVE, 1, &one, CAP_SET)
        }
        guard cap_set_proc(own) == 0 else {
            throw SystemCallFailure(call: "capset", errorNumber: errno)
        }
    }
}

extension String {
    fileprivate func replacing(prefix: String) -> String {
        self.hasPrefix(prefix) ? String(self.dropFirst(prefix.count)) : self
    }
}
