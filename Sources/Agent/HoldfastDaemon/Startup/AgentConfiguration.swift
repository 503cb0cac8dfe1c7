import Glibc
import HoldfastCore
import HoldfastServer
import HoldfastSpec
import HoldfastTransport
import SystemPackage

/// The settings with which the agent starts: the configuration file, or its last good copy.
struct AgentConfiguration: Sendable {
    /// The path of the configuration file.
    let file: String
    let lastGood: LastGoodConfiguration
    private(set) var settings: HostConfiguration
    /// The reason why the file is not used, or `nil` if `settings` come from the file.
    private(set) var rejection: String?
    /// The last good settings, if the file has changed since they were saved.
    private(set) var previous: HostConfiguration?
    private var bytes: [UInt8] = []

    /// Reads the configuration file, or the last good copy if the file is unusable.
    ///
    /// - Parameters:
    ///   - file: The path of the configuration file.
    ///   - lastGood: The agent's copy.
    ///   - startFailure: The error with which this process has already failed to start from `file`.
    ///   - report: Receives the error in the file if the copy is used instead.
    /// - Returns: The settings to start with.
    /// - Throws: The error in the file, if there is no usable copy.
    static func load(
        _ file: String, lastGood: LastGoodConfiguration, startFailure: String? = nil,
        report: (any Error) -> Void = { _ in }
    ) throws -> Self {
        func parse(_ bytes: [UInt8]) throws -> HostConfiguration {
            try HostConfiguration.parse(
                bytes: bytes, file: file, machineName: LocalAddresses.hostName,
                storedName: StoredHostName.find)
        }
        let bytes = Result { try ConfigurationFile.read(file) }
        let saved = lastGood.read()?.bytes
        var previous = saved == (try? bytes.get()) ? nil : saved.flatMap { try? parse($0) }
        // If the data has moved, the copy would start an empty host in its former place.
        if previous?.hasStore == false { previous = nil }
        let fallback = previous?.withAccess(ofUnusable: try? bytes.get(), file: file)
        if let startFailure, let fallback {
            return Self(file: file, lastGood: lastGood, settings: fallback, rejection: startFailure)
        }
        do {
            let settings = try parse(bytes.get())
            if let previous {
                let change = ConfigurationChange(from: previous, to: settings, isRunning: false)
                if let hazard = change.silentHazards.first { throw hazard }
            }
            return Self(
                file: file, lastGood: lastGood, settings: settings, previous: previous,
                bytes: try bytes.get())
        } catch {
            guard let fallback else { throw error }
            report(error)
            return Self(
                file: file, lastGood: lastGood, settings: fallback,
                rejection: ConfigurationFile.describe(error))
        }
    }

    /// Returns whether a failure to start concerns a setting that differs from the last good copy.
    ///
    /// Other failures must not bring back old settings, because the file is not their cause.
    func isCausedByChange(_ error: any Error) -> Bool {
        guard let old = self.previous else { return false }
        let new = self.settings
        return switch error {
        case is PeerListenError: new.listen != old.listen
        case is APIListenFailure: new.socket != old.socket
        case is LogDirectoryFailure: new.logsDirectory != old.logsDirectory
        case is DataDirectoryAdvice.Failure:
            new.dataDirectory != old.dataDirectory || new.name != old.name
        default: false
        }
    }

    /// Whether `guard_socket` has changed, so that only a guard can prove the file good.
    var hasNewGuardSocket: Bool {
        self.previous.map { $0.guardSocket != self.settings.guardSocket } ?? false
    }

    /// Saves the file as the last good copy, if the agent runs with it.
    func saveAsLastGood() throws(Errno) {
        guard self.rejection == nil else { return }
        try self.lastGood.save(.init(bytes: self.bytes, host: self.settings.name))
    }
}

extension HostConfiguration {
    /// Whether the data directory contains a store.
    var hasStore: Bool { Glibc.access(self.dataDirectory + "/store.db", F_OK) == 0 }
}
