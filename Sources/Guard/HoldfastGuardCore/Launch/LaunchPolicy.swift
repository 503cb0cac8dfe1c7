package import HoldfastCore

/// The restrictions that the host configuration places on the launches of one user (G16).
///
/// `holdfastd --print-policy` writes the policy for the guard, which cannot parse YAML or look up
/// users.
package struct LaunchPolicy: Hashable, Sendable {
    /// The groups that the user belongs to, including the primary group.
    package var groups: Set<UInt32>
    /// Whether a child may also have groups that its user does not belong to.
    package var allowsOtherGroups: Bool
    package var programRules: ExecRestrictions
    /// Whether the host would let the job run as root.
    package var allowsRoot: Bool
    /// The ranges from which a job may have a floating address (G30).
    package var addressRanges: [IPPrefix]

    /// The maximum size of an encoded policy, in bytes.
    package static let byteLimit = Limits.guardFrameBytes

    package init(
        groups: Set<UInt32>, allowsOtherGroups: Bool, programRules: ExecRestrictions,
        allowsRoot: Bool = false, addressRanges: [IPPrefix] = []
    ) {
        self.addressRanges = addressRanges
        self.allowsRoot = allowsRoot
        self.groups = groups
        self.allowsOtherGroups = allowsOtherGroups
        self.programRules = programRules
    }

    /// Applies the policy to a launch for the policy's user.
    ///
    /// - Returns: The launch with the policy's `programRules`, and with `allowsRoot` only if both
    ///   have it, or `nil` if its groups, its environment or its address are not allowed.
    package func apply(to spec: LaunchSpec) -> LaunchSpec? {
        let groups = spec.supplementaryGroups + [spec.groupID]
        guard self.allowsOtherGroups || groups.allSatisfy(self.groups.contains),
            spec.environment.allSatisfy(self.programRules.permits),
            spec.addresses.allSatisfy({ address in
                self.addressRanges.contains { $0.contains(address) }
            })
        else { return nil }
        var restricted = spec
        restricted.programRules = self.programRules
        // mutant g16RootIsReplaced: spec.allowsRoot
        restricted.allowsRoot = spec.allowsRoot && self.allowsRoot
        return restricted
    }

    private static let opcode = UInt8(ascii: "P")

    /// Encodes the policy as one frame.
    ///
    /// - Throws: `GuardFrameError` if a list is too long.
    package func encoded() throws(GuardFrameError) -> [UInt8] {
        var writer = GuardFrame.makeWriter(Self.opcode)
        writer.write(list: self.groups.sorted()) { $0.write($1) }
        writer.write(self.allowsOtherGroups)
        ByteCodec.programRules.write(&writer, self.programRules)
        writer.write(self.allowsRoot)
        writer.write(list: self.addressRanges, ByteCodec.prefix.write)
        // The decoder defines which policies are valid.
        _ = try Self(decoding: writer.bytes)
        return writer.bytes
    }

    /// Decodes a policy.
    ///
    /// - Throws: `GuardFrameError` unless `bytes` is exactly one complete policy.
    package init(decoding bytes: [UInt8]) throws(GuardFrameError) {
        self = try GuardFrame.decodeFrame(bytes) { opcode, reader in
            guard opcode == Self.opcode else { throw GuardFrameError.unknownOpcode(opcode) }
            return Self(
                groups: Set(try reader.groups()), allowsOtherGroups: try reader.bool(),
                programRules: try ByteCodec.programRules.read(&reader),
                allowsRoot: try reader.bool(),
                addressRanges: try reader.list(
                    limit: Limits.addressRangeCount, ByteCodec.prefix.read))
        }
    }
}
