import Dispatch
import Glibc
import HoldfastAddresses
import HoldfastEngine
import HoldfastStoreSettings
import HoldfastSystem
import Synchronization
import SystemPackage

/// The servers of a connection URI, among which it finds the writable one.
///
/// libpq would try them in turn, and has no timeout for the lookup of a name. Each server therefore
/// gets a thread here, and at most one attempt at a time.
final class PrimaryLocator: Sendable {
    typealias Failure = PostgreSQLConnection.Failure
    typealias Outcome = Result<PostgreSQLConnection, Failure>

    private struct Server {
        let name: String
        let options: [String: String]
        let queue = DispatchQueue(label: "postgresql")

        /// The directory of the Unix socket, which is empty for the default one, or `nil` for TCP.
        var socketDirectory: String? {
            let host = self.options["hostaddr"] ?? self.options["host"] ?? ""
            return host.isEmpty || host.hasPrefix("/") || host.hasPrefix("@") ? host : nil
        }
    }

    private enum Attempt {
        case running
        case finished(Outcome, at: DispatchTime)
    }

    /// How long an attempt's result is kept, so that one that outlasts a call serves the next.
    private static let resultLifetime = DispatchTimeInterval.seconds(2)
    /// How much later than a suspect server another one may respond, and still be preferred.
    private static let suspectDelay = DispatchTimeInterval.milliseconds(300)
    private static let systemCertificates = [
        "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
    ]

    private let library: LibPQ
    private let passwordFile: String?
    private let servers: [Server]
    private let attempts = Mutex<[Int: Attempt]>([:])
    private let progress = DispatchSemaphore(value: 0)

    /// Loads libpq and parses the URI.
    init(_ settings: PostgreSQLSettings) throws(StoreError) {
        self.library = try LibPQ()
        self.passwordFile = settings.passwordFile
        var common = try self.library.options(in: settings.url)
        common.merge(["application_name": "holdfast", "connect_timeout": "2"]) { own, _ in own }
        // `requireWritable` replaces this test.
        common["target_session_attrs"] = "any"
        // The agent's user has no home directory with certificates.
        if common["sslmode"] == "verify-full", common["sslrootcert"] == nil {
            common["sslrootcert"] = Self.systemCertificates.first { access($0, R_OK) == 0 }
        }
        let lists = ["host", "hostaddr", "port"].map { keyword in
            (
                keyword,
                common[keyword]?.split(separator: ",", omittingEmptySubsequences: false) ?? []
            )
        }
        self.servers = (0..<max(1, lists[0].1.count, lists[1].1.count)).map { index in
            var options = common
            for (keyword, list) in lists where list.count > 1 {
                options[keyword] = list.dropFirst(index).first.map(String.init)
            }
            let port = options["port"].flatMap { $0.isEmpty ? nil : ":\($0)" } ?? ""
            let host = options["host"] ?? options["hostaddr"] ?? "its default socket"
            return Server(name: (host.contains(":") ? "[\(host)]" : host) + port, options: options)
        }
    }

    var count: Int { self.servers.count }

    /// The name or address of the server's machine, if the URI lists only one.
    var soleHost: String? {
        guard let server = self.servers.first, self.count == 1 else { return nil }
        return server.socketDirectory == nil
            ? server.options["hostaddr"] ?? server.options["host"] : "localhost"
    }

    /// The first server that is reached by TCP without checking its certificate, if any.
    ///
    /// Loopback is no exception, because any user can take the port while the server restarts.
    var unverifiedServer: String? {
        self.servers.first {
            $0.socketDirectory == nil && $0.options["sslmode"]?.hasPrefix("verify-") != true
        }?.name
    }

    /// The first server on another machine for which the URI does not say whether to verify it, if any.
    var undecidedServer: String? {
        self.servers.first { server in
            let host = server.options["hostaddr"] ?? server.options["host"] ?? ""
            let isLoopback = IPLiteral(host)?.isLoopback ?? (host.lowercased() == "localhost")
            return server.socketDirectory == nil && server.options["sslmode"] == nil && !isLoopback
        }?.name
    }

    /// The first server whose Unix socket any user can create while it is down, if any.
    var replaceableServer: String? {
        self.servers.first { server in
            server.options["requirepeer"] == nil
                && server.socketDirectory.map { $0.hasPrefix("@") || OtherUsers.canWrite(to: $0) }
                    == true
        }?.name
    }

    /// Returns whether a server that has responded lets other users log in without credentials.
    func admitsAnyone(at name: String) -> Bool {
        guard let server = self.servers.first(where: { $0.name == name }) else { return false }
        var options = server.options
        for secret in ["passfile", "sslcert", "sslkey"] { options[secret] = "/nonexistent" }
        // An empty password would make libpq look for one in the environment.
        options["password"] = "none"
        guard (try? PostgreSQLConnection(options, named: name, self.library)) != nil else {
            return false
        }
        guard let directory = server.socketDirectory else { return true }
        let socket = "\(directory)/.s.PGSQL.\(options["port"] ?? "5432")"
        guard !directory.hasPrefix("/") || OtherUsers.canWrite(to: socket) else { return false }
        // The method `peer` needs no password either, but refuses another name before its lookup.
        options["user"] = "holdfast_access_check"
        do {
            _ = try PostgreSQLConnection(options, named: name, self.library)
            return true
        } catch {
            return error.isUnknownName
        }
    }

    /// Returns a connection to the first writable server that responds.
    ///
    /// The server named `suspect` is used only if no other one responds soon. An old primary may
    /// accept connections, although it has old data and cannot commit.
    func connect(by deadline: DispatchTime, avoiding suspect: String?) throws(Failure)
        -> PostgreSQLConnection
    {
        var failures: [Failure] = []
        let outcomes = self.attempt(by: deadline, waitsForAll: false, suspect: suspect)
        let preferred = zip(self.servers, outcomes).first {
            $0.name != suspect && (try? $1.get()) != nil
        }
        for outcome in preferred.map({ [$1] }) ?? outcomes {
            switch outcome {
            case .success(let connection): return connection
            case .failure(let failure): failures.append(failure)
            }
        }
        // A standby's refusal is expected, so the advice is for another server if there is one.
        let errors = failures.map(\.error)
        let advice = failures.first { !$0.isStandby }?.error ?? errors[0]
        throw Failure(
            error: StoreError(errors.map(\.reason).joined(separator: "; "), advice: advice.advice))
    }

    /// Tries all servers at once, and returns the outcome for each.
    ///
    /// With `waitsForAll`, the outcomes describe the servers as they are now, so only attempts that
    /// finish during this call count.
    func attempt(by deadline: DispatchTime, waitsForAll: Bool, suspect: String? = nil) -> [Outcome]
    {
        var outcomes = [Outcome?](repeating: nil, count: self.count)
        var deadline = deadline
        let start = DispatchTime.now()
        repeat {
            self.attempts.withLock { attempts in
                for index in outcomes.indices where outcomes[index] == nil {
                    switch attempts[index] {
                    case .running: break
                    case .finished(let outcome, let time)
                    where waitsForAll ? time >= start : .now() < time + Self.resultLifetime:
                        (outcomes[index], attempts[index]) = (outcome, nil)
                        guard case .success = outcome, !waitsForAll else { break }
                        let isSuspect = self.servers[index].name == suspect
                        deadline = min(
                            deadline, .now() + (isSuspect ? Self.suspectDelay : .seconds(0)))
                    case .finished, nil:
                        attempts[index] = .running
                        self.servers[index].queue.async { self.connect(to: index) }
                    }
                }
            }
        } while outcomes.contains { $0 == nil } && .now() < deadline
            && self.progress.wait(timeout: deadline) == .success
        return zip(outcomes, self.servers).map {
            $0 ?? .failure(PostgreSQLConnection.timeout(at: $1.name))
        }
    }

    private func connect(to index: Int) {
        let outcome = Outcome { () throws(Failure) in
            var options = self.servers[index].options
            options["password"] = try self.readPassword()
            let connection = try PostgreSQLConnection(
                options, named: self.servers[index].name, self.library)
            let seconds = options["connect_timeout"].flatMap { UInt16($0) } ?? 0
            try connection.requireWritable(by: .now() + .seconds(max(2, Int(seconds))))
            return connection
        }
        self.attempts.withLock { $0[index] = .finished(outcome, at: .now()) }
        self.progress.signal()
    }

    /// Reads the password for each connection, so that a new one needs no restart.
    private func readPassword() throws(Failure) -> String? {
        guard let path = self.passwordFile else { return nil }
        do {
            return try PasswordFile.read(path)
        } catch {
            throw Failure(
                error: StoreError(
                    error.reason,
                    advice:
                        "correct 'engine.postgresql.password_file', or let the agent's user read the file"
                ))
        }
    }
}
