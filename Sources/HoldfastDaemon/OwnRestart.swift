import HoldfastCore
import HoldfastStorage

/// How the agent begins anew, after what its data directory holds was changed for good.
package struct OwnRestart: Sendable {
    /// Where; `nil` only in tests, in which nothing begins anew.
    let directory: String?
    private let restart: @Sendable () -> Void

    /// - Parameters:
    ///   - directory: The data directory.
    ///   - restart: Has the process replaced, once the answer to a user has left.
    package init(directory: String? = nil, _ restart: @escaping @Sendable () -> Void = {}) {
        self.directory = directory
        self.restart = restart
    }

    var keys: OwnKeys? { self.directory.map(OwnKeys.init) }

    /// Begins anew with an empty directory.
    func withNothing() throws {
        if let directory { try DepartedDirectory.abandon(directory) }
        self.restart()
    }
}
