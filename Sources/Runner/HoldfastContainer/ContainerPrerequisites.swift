import Glibc

/// The checks that explain what a host lacks, where Podman's own message would not.
enum ContainerPrerequisites {
    /// Throws an error that names the first missing prerequisite and its remedy.
    static func check(_ options: ContainerOptions) throws(ContainerError) {
        guard Processes.cgroup(of: getpid())?.split(separator: "/").dropLast().last == "runs" else {
            throw ContainerError(
                "containers need a guard that keeps jobs in cgroups; see 'holdfast status --verbose'"
            )
        }
        try Self.checkHost(options) { _ in false }
    }

    /// Makes the checks that do not need the run's cgroup.
    static func checkHost(
        _ options: ContainerOptions, skippingVolumes skipsVolume: (String) -> Bool
    ) throws(ContainerError) {
        for program in ["podman", "crun"] + (options.hasPrivateNetwork ? ["slirp4netns"] : []) {
            try Self.require(program, from: program)
        }
        if geteuid() != 0 { try Self.checkRootless(options) }
        for option in options.podmanOptions where option.hasPrefix("--volume=") {
            let source = String(option.dropFirst("--volume=".count).prefix { $0 != ":" })
            // Root in the container may reach a directory that the job's user cannot.
            guard skipsVolume(source) || access(source, F_OK) == 0 || errno != ENOENT else {
                throw ContainerError(missing: "the volume \(source) does not exist")
            }
        }
    }

    /// Throws an error if this version of Podman cannot run the container.
    static func check(version: [Int], _ options: ContainerOptions) throws(ContainerError) {
        let name = "Podman " + version.map(String.init).joined(separator: ".")
        guard !version.lexicographicallyPrecedes([4, 3]) else {
            throw ContainerError("\(name) is too old; install version 4.3 or later")
        }
        guard version.lexicographicallyPrecedes([6]) || !options.hasPrivateNetwork else {
            throw ContainerError(
                "\(name) cannot use slirp4netns, which 'container.ports' needs; install version 5, "
                    + "or remove that field to use the host's network")
        }
    }

    private static func require(_ program: String, from package: String) throws(ContainerError) {
        guard Processes.find(program) == nil else { return }
        throw ContainerError(
            missing: "\(program) is not installed; install the package '\(package)'")
    }

    private static func checkRootless(_ options: ContainerOptions) throws(ContainerError) {
        let user = options.user
        guard access(options.home, W_OK) == 0 else {
            throw ContainerError(
                "user '\(user)' has no writable home directory for images; create a user with "
                    + "'useradd --create-home NAME' and set the job's 'user'")
        }
        let usesNameService = Files.lines("/etc/nsswitch.conf").contains { $0.hasPrefix("subid:") }
        for file in ["/etc/subuid", "/etc/subgid"] where !usesNameService {
            let owners = Files.lines(file).map { String($0.prefix { $0 != ":" }) }
            guard owners.contains(user) || owners.contains("\(geteuid())") else {
                let range = Self.unusedSubordinateIDs()
                throw ContainerError(
                    "user '\(user)' has no subordinate IDs; run 'usermod --add-subuids \(range) "
                        + "--add-subgids \(range) \(shell: user)'")
            }
        }
        try Self.require("newuidmap", from: "uidmap")
        guard !options.hasPrivateNetwork || access("/dev/net/tun", R_OK | W_OK) == 0 else {
            throw ContainerError(
                "user '\(user)' cannot open /dev/net/tun, which 'container.ports' needs; run "
                    + "'chmod 0666 /dev/net/tun'")
        }
    }

    /// Returns a range of 65,536 IDs above all assigned ones, as `FIRST-LAST`.
    private static func unusedSubordinateIDs() -> String {
        let ends = (Files.lines("/etc/subuid") + Files.lines("/etc/subgid")).map { line in
            line.split(separator: ":").dropFirst().reduce(0) { $0 + Int(UInt32($1) ?? 0) }
        }
        let first = max(ends.max() ?? 0, 100_000)
        return "\(first)-\(first + 65_535)"
    }
}
