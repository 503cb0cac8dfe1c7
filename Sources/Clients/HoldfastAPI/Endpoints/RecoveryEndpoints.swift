package import HoldfastCore

/// The endpoints for recovery from quorum loss, and for backups.
extension AnyEndpoint {
    static let recovery: [AnyEndpoint] = [previewRecovery, recover, backup, uploadBackup, restore]

    package static let previewRecovery = Endpoint(
        .get, "/v1/cluster/recover", permission: .read,
        summary: "Preview what a recovery without the lost hosts would lose.",
        parameters: [.lostHosts, .highestToken], response: .json(RecoveryPreviewDocument.self),
        extraTime: reconfigurationTime)

    package static let recover = Endpoint(
        .post, "/v1/cluster/recover", permission: .administer,
        summary: "Recover the cluster without the lost hosts.",
        parameters: [.lostHosts, .highestToken, .confirmedClusterName],
        response: .json(MembershipDocument.self), extraTime: reconfigurationTime,
        clientTimeout: .seconds(120),
        checkWith: "holdfast status")

    package static let backup = Endpoint(
        .get, "/v1/cluster/backup", permission: .administer,
        summary: "Download a backup of the cluster.", response: .byteStream)

    package static let uploadBackup = Endpoint(
        .post, "/v1/cluster/restore", selectedBy: .offset, permission: .administer,
        summary: "Upload a chunk of a backup.", body: .bytes(maxBytes: 1024 * 1024),
        response: .json(RestoreProgressDocument.self), extraTime: reconfigurationTime,
        checkWith: "holdfast status")

    /// The time to read a large store, and to watch it for a fifth of the longest possible lease.
    private static let restoreTime = Duration.seconds(300)

    package static let restore = Endpoint(
        .post, "/v1/cluster/restore", permission: .administer,
        summary:
            "Create a cluster from the uploaded backup or the external store. See 'holdfast init --from'.",
        parameters: [.newClusterName, .highestToken, .fromStore, .checkStoreOnly],
        response: .json(MembershipDocument.self), extraTime: restoreTime,
        clientTimeout: restoreTime + .seconds(60), checkWith: "holdfast status")
}

extension AnyParameter {
    package static let lostHosts = optional(
        "lost", .text, "Comma-separated names of the permanently lost hosts.",
        format: { $0.map(\.text).joined(separator: ",") }
    ) { text throws(APIFailure) -> [HostName] in
        var hosts: [HostName] = []
        for name in text.split(separator: ",", omittingEmptySubsequences: text.isEmpty) {
            let host = try AnyParameter.hostName(String(name))
            if !hosts.contains(host) { hosts.append(host) }
        }
        return hosts
    }
    package static let highestToken = number(
        "above", in: 0...Int(Limits.tokenOverride),
        "The highest fencing token ever issued. Set it if tokens derived from this host's clock "
            + "could be lower.")
    package static let confirmedClusterName = text("name", "Name of the cluster, as confirmation.")
        .required()
    package static let fromStore = flag("from_store", "Restore the data in the external store.")
    package static let checkStoreOnly = flag(
        "check_store", "Only check the data in the external store, and list the work to be held.")
    package static let offset = number(
        "offset", in: 0...(1 << 50), "Byte offset of this chunk in the file.")
}
