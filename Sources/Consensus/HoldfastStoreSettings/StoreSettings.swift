/// How a host reaches an external store, from `engine` in the host configuration.
package enum StoreSettings: Equatable, Sendable {
    case etcd(EtcdSettings)
    case postgresql(PostgreSQLSettings)

    /// The paths of the files that the agent reads, by the full name of their field.
    package var files: [(field: String, path: String?)] {
        switch self {
        case .etcd(let etcd):
            [
                ("engine.etcd.ca", etcd.ca), ("engine.etcd.certificate", etcd.certificate),
                ("engine.etcd.key", etcd.key), ("engine.etcd.password_file", etcd.passwordFile),
            ]
        case .postgresql(let database): [("engine.postgresql.password_file", database.passwordFile)]
        }
    }
}

/// How a host reaches PostgreSQL, from `engine.postgresql` in the host configuration.
package struct PostgreSQLSettings: Equatable, Sendable {
    /// A connection URI of libpq, without a password.
    package var url: String
    package var passwordFile: String?
    /// Whether the server's storage keeps whole commits in a crash, even without `fsync`.
    package var hasDurableStorage = false

    package init(url: String, passwordFile: String? = nil) {
        (self.url, self.passwordFile) = (url, passwordFile)
    }
}
