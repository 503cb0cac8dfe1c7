package import HoldfastEngine
import HoldfastJSON
import HoldfastJSONEncoder
package import HoldfastStoreSettings
import HoldfastSystem
package import NIOCore

/// A client of etcd's JSON gateway, for etcd 3.4 and later.
///
/// It uses only transactions and ranges. The head is the key `PREFIX/head`, and the rows are below
/// `PREFIX/.rows/`. After any failure, the next call goes to the next endpoint. A request whose
/// response is late is also sent to the next endpoint, because a member may hang or lose its leader.
///
/// Source: <https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/>.
package final class EtcdClient: StoreClient {
    /// An error message of etcd, or a failure to get any response.
    struct Failure: Error {
        var error: StoreError
        var message = ""
    }

    /// How long a rejected password is not tried again.
    ///
    /// Each attempt costs etcd about 0.1 s.
    private static let loginPause = TimeAmount.seconds(2)
    /// How long a healthy member may take before the next one is asked too.
    private static let hedgeDelay = TimeAmount.milliseconds(500)

    let settings: EtcdSettings
    let loop: any EventLoop
    private var index = 0
    private var connection: EtcdConnection?
    private var token: String?
    /// How long recent responses took, so that a slow etcd gets each request only once.
    private var latency = TimeAmount.zero
    /// The start of the keys that were last used, for error messages.
    var prefix = ""
    private var loginFailure: (failure: Failure, until: NIODeadline)?

    /// Creates a client whose connections run on `loop`.
    ///
    /// It connects at the first call.
    package init(_ settings: EtcdSettings, on loop: any EventLoop) {
        self.settings = settings
        self.loop = loop
    }

    var endpoint: EtcdSettings.Endpoint { self.settings.endpoints[self.index] }

    package func perform(_ call: StoreCall, cluster: String, timeout: Duration) throws(StoreError)
        -> StoreResponse
    {
        self.prefix = self.settings.prefix(of: cluster)
        do {
            return try self.perform(
                call, under: self.prefix, by: .now() + TimeAmount(timeout))
        } catch {
            self.useNextEndpoint()
            throw error.error
        }
    }

    package func disconnect() {
        self.token = nil
        self.useNextEndpoint()
    }

    func useNextEndpoint() {
        self.connection = nil
        self.index = (self.index + 1) % self.settings.endpoints.count
    }

    // MARK: Transactions

    func perform(_ call: StoreCall, under prefix: String, by deadline: NIODeadline) throws(Failure)
        -> StoreResponse
    {
        let head = Self.quote(Array("\(prefix)head".utf8))
        let rows = Array("\(prefix).rows/".utf8)
        let rowsEnd = Self.quote(Array("\(prefix).rows0".utf8))
        let readHead = #"{"request_range":{"key":\#(head)}}"#
        let body: String
        switch call {
        case .readHead: body = #"{"success":[\#(readHead)]}"#
        case .trialWrite:
            // No head has this value, but a transaction that could write always goes through the log.
            return try self.perform(
                .commit(StoreCommit(expected: [0], head: [1])), under: prefix, by: deadline)
        case .list(let last, let limit):
            let range = #""key":\#(Self.quote(rows + last + [0])),"range_end":\#(rowsEnd)"#
            body = #"{"success":[\#(readHead),{"request_range":{\#(range),"limit":\#(limit)}}]}"#
        case .commit(let commit):
            let test =
                commit.expected.map { #""target":"VALUE","value":\#(Self.quote($0))"# }
                ?? #""target":"CREATE","create_revision":0"#
            var changes = [
                commit.head.isEmpty
                    ? #"{"request_delete_range":{"key":\#(head)}}"#
                    : #"{"request_put":{"key":\#(head),"value":\#(Self.quote(commit.head))}}"#
            ]
            for row in commit.puts {
                let (key, value) = (Self.quote(rows + row.key), Self.quote(row.value))
                changes.append(#"{"request_put":{"key":\#(key),"value":\#(value)}}"#)
            }
            for key in commit.deletes {
                changes.append(#"{"request_delete_range":{"key":\#(Self.quote(rows + key))}}"#)
            }
            if commit.deletesAllRows {
                let range = #""key":\#(Self.quote(rows)),"range_end":\#(rowsEnd)"#
                changes.append(#"{"request_delete_range":{\#(range)}}"#)
            }
            body =
                #"{"compare":[{"key":\#(head),"result":"EQUAL",\#(test)}],"#
                + #""success":[\#(changes.joined(separator: ","))],"failure":[\#(readHead)]}"#
        }
        let response = try self.post("/v3/kv/txn", body, by: deadline)
        if case .commit(let commit) = call, response["succeeded"] == .bool(true) {
            return StoreResponse(head: commit.head.isEmpty ? nil : commit.head)
        }
        var result = StoreResponse(head: try self.range(0, of: response).first?.value)
        guard case .list = call else { return result }
        result.rows = try self.range(1, of: response).map {
            StoreRow(key: Array($0.key.dropFirst(rows.count)), value: $0.value)
        }
        return result
    }

    static func quote(_ bytes: [UInt8]) -> String { "\"\(Base64.encode(bytes))\"" }

    /// Returns the keys and values of one range in the response to a transaction.
    private func range(_ index: Int, of response: JSON) throws(Failure) -> [StoreRow] {
        // The gateway omits empty fields, but a missing range must not pass for an empty one.
        guard case .array(let responses)? = response["responses"], index < responses.count,
            let range = responses[index]["response_range"]
        else { throw self.malformedResponse }
        guard case .array(let pairs)? = range["kvs"] else { return [] }
        return try pairs.map { pair throws(Failure) in
            guard let key = pair["key"]?.text.flatMap(Base64.decode),
                let value = Base64.decode(pair["value"]?.text ?? "")
            else { throw self.malformedResponse }
            return StoreRow(key: key, value: value)
        }
    }

    // MARK: Requests

    /// Sends a request to the current endpoint, and logs in first if necessary.
    func post(_ path: String, _ body: String, by deadline: NIODeadline) throws(Failure) -> JSON {
        guard self.settings.user != nil else { return try self.exchange(path, body, by: deadline) }
        if self.token != nil {
            do {
                return try self.exchange(path, body, by: deadline)
            } catch {
                // A token expires when it is unused, when etcd restarts, and when a role changes.
                let signs = ["invalid auth token", "auth store is old", "user name is empty"]
                guard signs.contains(where: error.message.contains) else {
                    // A restored etcd never answers a token that is newer than its snapshot.
                    self.token = nil
                    throw error
                }
            }
        }
        try self.logIn(by: deadline)
        return try self.exchange(path, body, by: deadline)
    }

    private func logIn(by deadline: NIODeadline) throws(Failure) {
        self.token = nil
        guard let user = self.settings.user, let path = self.settings.passwordFile else { return }
        if let last = self.loginFailure, last.until > .now() { throw last.failure }
        let password: String
        do {
            password = try PasswordFile.read(path)
        } catch {
            throw Failure(
                error: StoreError(
                    error.reason,
                    advice:
                        "correct 'engine.etcd.password_file', or let the agent's user read the file"
                ))
        }
        let login = JSON.object(omittingNil: [
            "name": .string(user), "password": .string(password),
        ])
        do {
            let body = String(decoding: login.serialized(), as: UTF8.self)
            self.token = try self.exchange("/v3/auth/authenticate", body, by: deadline)["token"]?
                .text
        } catch {
            if error.message.contains("authentication failed") {
                self.loginFailure = (error, .now() + Self.loginPause)
            }
            // The credentials may be distributed before an operator turns authentication on.
            guard error.message.contains("authentication is not enabled") else { throw error }
            self.token = ""
        }
    }

    private func exchange(_ path: String, _ body: String, by deadline: NIODeadline) throws(Failure)
        -> JSON
    {
        let response = try self.send(path, body, by: deadline)
        let document = try? JSON(parsing: response.body)
        guard response.status != 200 else {
            guard let document, document["header"] != nil else { throw self.malformedResponse }
            return document
        }
        // Only etcd's own messages are shown. A proxy's error page could quote the request.
        let text = String(decoding: response.body.prefix(200), as: UTF8.self)
        let message = document?["message"]?.text ?? document?["error"]?.text ?? text
        // gRPC's code 14 means "unavailable". Without etcd's prefix, it comes from the gateway.
        if document?["code"]?.text == "14", !message.hasPrefix("etcdserver: ") {
            throw Failure(error: self.gatewayFailure(message), message: message)
        }
        throw Failure(error: self.explain(message, status: response.status), message: message)
    }

    func send(_ path: String, _ body: String?, by deadline: NIODeadline) throws(Failure)
        -> EtcdConnection.Response
    {
        let token = self.token?.isEmpty == false ? self.token : nil
        let (count, now) = (self.settings.endpoints.count, NIODeadline.now())
        let delay = max(
            min(Self.hedgeDelay, .nanoseconds((deadline - now).nanoseconds / 3)), self.latency * 2)
        var attempts: [Int: (connection: EtcdConnection, start: NIODeadline)] = [:]
        let race = ResponseRace()
        var failure: (any Error)?
        for offset in 0..<count {
            let (index, start) = ((self.index + offset) % count, NIODeadline.now())
            let next = offset == count - 1 ? deadline : min(deadline, start + delay)
            do {
                let connection =
                    try self.connection.take().flatMap { $0.isOpen ? $0 : nil }
                    ?? EtcdConnection(
                        to: self.settings.endpoints[index], self.settings,
                        by: next, on: self.loop)
                attempts[index] = (connection, start)
                race.add(connection.send(path, body: body, token: token, by: deadline), as: index)
            } catch {
                failure = failure ?? error
            }
            guard let (winner, response) = race.wait(until: next), let attempt = attempts[winner]
            else {
                guard .now() < deadline else { break }
                continue
            }
            (self.index, self.connection) = (winner, attempt.connection)
            self.latency = max(
                .now() - attempt.start, .nanoseconds(self.latency.nanoseconds * 7 / 8))
            return response
        }
        throw Failure(
            error: (race.failure ?? failure) as? StoreError
                ?? EtcdConnection.timeout(at: self.endpoint))
    }

    // MARK: Errors

    private var malformedResponse: Failure {
        Failure(
            error: StoreError(
                "the server at \(self.endpoint) does not respond like etcd",
                advice: "set 'engine.etcd.endpoints' to the client URLs of etcd 3.4 or later"))
    }

    /// Explains that the JSON gateway cannot connect to its own server, although `etcdctl` may work.
    private func gatewayFailure(_ message: String) -> StoreError {
        let cause = String(decoding: message.utf8.prefix { $0 >= 0x20 }.prefix(200), as: UTF8.self)
        let certificate =
            ". If etcd requires client certificates, the gateway presents etcd's own, so issue that "
            + "with 'extendedKeyUsage=serverAuth,clientAuth'"
        return StoreError(
            "the JSON gateway of etcd at \(self.endpoint) cannot reach its own server: \(cause)",
            advice: "check the log of etcd" + (self.endpoint.usesTLS ? certificate : ""))
    }

    private func explain(_ message: String, status: UInt) -> StoreError {
        let name = "etcd at \(self.endpoint)"
        switch message {
        case _ where status == 404:
            return StoreError(
                "\(name) does not serve the JSON gateway",
                advice: "use its client port, and start it with --enable-grpc-gateway")
        case _ where message.contains("authentication failed"):
            return StoreError(
                "\(name) rejected the user name or the password",
                advice: "correct 'engine.etcd.user', or the password in 'password_file'")
        case _ where message.contains("user name is empty"),
            _ where message.contains("permission denied") && self.settings.user == nil:
            return StoreError(
                "\(name) requires a login", advice: "set 'engine.etcd.user' and 'password_file'")
        case _ where message.contains("permission denied"):
            return StoreError(
                "\(name) does not permit this host to read and write the cluster's keys",
                advice: "run 'etcdctl role grant-permission ROLE readwrite \(self.prefix) --prefix'"
            )
        case _ where message.contains("CommonName"):
            return StoreError(
                "\(name) has users, so its gateway rejects a client certificate with a common name",
                advice: "issue a certificate without a common name, and log in with a password")
        case _ where message.contains("database space exceeded"):
            return StoreError("\(name) has used up its space quota", advice: Self.quotaAdvice)
        case _ where message.contains("too many operations") || message.contains("too large"):
            return StoreError(
                "\(name) limits the size of transactions below its defaults",
                advice: "remove --max-txn-ops and --max-request-bytes from its options")
        case _ where message.contains("HTTPS server"):
            return StoreError(
                "\(name) requires TLS", advice: "use 'https://' in 'engine.etcd.endpoints'")
        default:
            let isOwn = message.hasPrefix("etcdserver: ") && message.utf8.allSatisfy { $0 >= 0x20 }
            return StoreError(
                "\(name) failed: \(isOwn ? message.dropFirst(12).prefix(200) : "HTTP status \(status)")",
                advice: "check 'etcdctl endpoint health --cluster' and the log of etcd")
        }
    }

    static let quotaAdvice =
        "run 'etcdctl compact REVISION', 'etcdctl defrag --cluster' and 'etcdctl alarm disarm', "
        + "and start etcd with --auto-compaction-retention=1h"
}

extension JSON {
    /// The text of a string, or the digits of a number.
    ///
    /// The gateway writes 64-bit numbers as strings.
    var text: String? {
        switch self {
        case .string(let text), .number(let text): text
        case .null, .bool, .array, .object: nil
        }
    }
}
