import Dispatch
import Glibc
import HoldfastEngine

/// One connection to a PostgreSQL server, with one statement at a time.
///
/// It leaves no state in the session, so a pooler may give each transaction to another one. Its
/// methods block. Use it from one thread at a time.
final class PostgreSQLConnection: @unchecked Sendable {
    /// An error of the server, or a failure to get its response.
    struct Failure: Error {
        var error: StoreError
        /// The SQLSTATE, or an empty string if the server sent none.
        var code = ""

        /// Whether the server refused because it is a standby, which is read-only.
        var isStandby: Bool { self.code == PostgreSQLConnection.readOnlyCode }
        var isLockTimeout: Bool { self.code == "55P03" }
        /// Whether the server has authenticated the client, but has no such role or database.
        var isUnknownName: Bool { self.error.reason.hasSuffix("does not exist") }
    }

    enum Parameter {
        case text(String)
        case bytes([UInt8])
        case array([[UInt8]])
    }

    /// The columns of a row in binary format, in which NULL is empty.
    typealias Row = [[UInt8]]

    /// The server's address, for messages.
    let name: String
    private let library: LibPQ
    private let handle: LibPQ.Handle
    private let notices = UnsafeMutablePointer<Notices>.allocate(capacity: 1)

    /// The state of the function that libpq calls for each notice.
    private struct Notices {
        let field: LibPQ.FieldReader
        var warning: String?
        var wasReplicationCanceled = false
    }

    /// Returns the statement that precedes every other one, and changes the settings of its transaction.
    ///
    /// Without the lock timeout, each retry of a blocked call would occupy one more of the server's
    /// connections. The keepalives end the session of a host that dies while it holds a lock.
    private static func prelude(by deadline: DispatchTime) -> String {
        let remaining =
            Int64(deadline.uptimeNanoseconds) - Int64(DispatchTime.now().uptimeNanoseconds)
        return """
            SELECT pg_catalog.set_config('lock_timeout', '\(max(1, remaining / 1_000_000 * 3 / 4))ms', true), \
            pg_catalog.set_config('tcp_keepalives_idle', '1', true), \
            pg_catalog.set_config('tcp_keepalives_interval', '1', true), \
            pg_catalog.set_config('tcp_keepalives_count', '2', true), \
            pg_catalog.set_config('tcp_user_timeout', '3s', true), \
            pg_catalog.set_config('client_min_messages', 'warning', true), \
            CASE pg_catalog.current_setting('synchronous_commit') \
            WHEN 'off' THEN pg_catalog.set_config('synchronous_commit', 'on', true) END
            """
    }

    /// Connects with the given options of libpq.
    ///
    /// This can take any time, because libpq resolves the host's name.
    init(_ options: [String: String], named name: String, _ library: LibPQ) throws(Failure) {
        let keywords = options.keys.map { UnsafePointer(strdup($0)) } + [nil]
        let values = options.values.map { UnsafePointer(strdup($0)) } + [nil]
        defer { for text in keywords + values { free(UnsafeMutablePointer(mutating: text)) } }
        guard let handle = library.connect(keywords, values, 0) else { abort() }
        (self.name, self.library, self.handle) = (name, library, handle)
        self.notices.initialize(to: Notices(field: library.errorField))
        guard library.status(handle) == 0, library.setNonblocking(handle, 1) == 0,
            library.pipeline?.enter(handle) ?? 1 == 1
        else { throw self.connectionFailure }
        let receiver: LibPQ.NoticeReceiver = { context, notice in
            guard let notices = context?.assumingMemoryBound(to: Notices.self) else { return }
            func field(_ code: Unicode.Scalar) -> String {
                LibPQ.line(notices.pointee.field(notice, CInt(code.value)))
            }
            guard field("V") == "WARNING" else { return }
            // The message may be translated, and has no code of its own. Its source file identifies it.
            if field("F") == "syncrep.c" || field("M").contains("synchronous replication") {
                notices.pointee.wasReplicationCanceled = true
            } else {
                notices.pointee.warning = field("M")
            }
        }
        _ = library.setNoticeReceiver(handle, receiver, self.notices)
    }

    deinit {
        self.library.finish(self.handle)
        self.notices.deinitialize(count: 1).deallocate()
    }

    /// Whether the connection is idle, and the server has neither closed it nor announced that.
    var isUsable: Bool {
        var entry = pollfd(fd: self.library.socket(self.handle), events: Int16(POLLIN), revents: 0)
        return entry.fd >= 0 && !self.isInTransaction && poll(&entry, 1, 0) == 0
    }

    private var isInTransaction: Bool { self.library.transactionStatus(self.handle) != 0 }

    /// Whether the last statement has committed without waiting for the synchronous standbys.
    var wasReplicationCanceled: Bool { self.notices.pointee.wasReplicationCanceled }

    /// Any other warning that the server sent during the last statement.
    var warning: String? {
        self.notices.pointee.warning.map { "PostgreSQL at \(self.name) warns: \($0)" }
    }

    /// Runs a statement and returns its rows, once its transaction has ended.
    ///
    /// The prelude precedes it, unless `keepsSettings` is set. The parameters are never part of the
    /// text, because the server writes the text of a failed statement to its log.
    @discardableResult
    func run(
        _ statement: String, _ parameters: [Parameter] = [], keepsSettings: Bool = false,
        by deadline: DispatchTime
    ) throws(Failure) -> [Row] {
        self.notices.pointee = Notices(field: self.library.errorField)
        let prelude = keepsSettings ? nil : Self.prelude(by: deadline)
        guard let pipeline = self.library.pipeline else {
            return try self.runInSteps(statement, parameters, after: prelude, by: deadline)
        }
        return try self.receiveRows(by: deadline) {
            prelude.map { self.send($0, []) } != false && self.send(statement, parameters)
                && pipeline.sync(self.handle) == 1
        }
    }

    /// Starts a transaction, which lasts until the statement `COMMIT`.
    func begin(by deadline: DispatchTime) throws(Failure) {
        try self.run("BEGIN", keepsSettings: true, by: deadline)
    }

    /// Fails unless the server accepts writes.
    ///
    /// libpq would judge that by the parameters of the login, which a pooler repeats from an earlier one.
    func requireWritable(by deadline: DispatchTime) throws(Failure) {
        let rows = try self.run(
            "SELECT pg_catalog.current_setting('transaction_read_only')", keepsSettings: true,
            by: deadline)
        guard rows != [[Array("off".utf8)]] else { return }
        throw Failure(
            error: StoreError(
                "PostgreSQL at \(self.name) is read-only", advice: Self.primaryAdvice),
            code: Self.readOnlyCode)
    }

    /// Runs a statement in three round trips, for a libpq that has no pipelines.
    private func runInSteps(
        _ statement: String, _ parameters: [Parameter], after prelude: String?,
        by deadline: DispatchTime
    ) throws(Failure) -> [Row] {
        func execute(_ text: String) throws(Failure) {
            _ = try self.receiveRows(by: deadline) {
                self.library.sendSimpleQuery(self.handle, text) == 1
            }
        }
        let ownsTransaction = prelude != nil && !self.isInTransaction
        do {
            if let prelude { try execute((ownsTransaction ? "BEGIN; " : "") + prelude) }
            let rows = try self.receiveRows(by: deadline) { self.send(statement, parameters) }
            if ownsTransaction { try execute("COMMIT") }
            return rows
        } catch {
            if ownsTransaction, !error.code.isEmpty, self.isInTransaction {
                try? execute("ROLLBACK")
            }
            throw error
        }
    }

    /// Calls `send`, waits for all of its results, and returns the rows of the last.
    private func receiveRows(by deadline: DispatchTime, after send: () -> Bool) throws(Failure)
        -> [Row]
    {
        guard send() else { throw self.connectionFailure }
        let (commandOK, tuplesOK, sync): (CInt, CInt, CInt) = (1, 2, 10)
        var (rows, failure) = ([Row](), Failure?.none)
        // The commit can still fail after the rows have arrived.
        while true {
            try self.waitForResult(by: deadline)
            guard let result = self.library.nextResult(self.handle) else {
                guard self.library.status(self.handle) == 0, .now() < deadline else {
                    throw failure ?? Self.timeout(at: self.name)
                }
                // Only a pipeline has results after the end of a statement.
                if self.library.pipeline == nil { break } else { continue }
            }
            defer { self.library.clear(result) }
            let status = self.library.resultStatus(result)
            guard status != sync else { break }
            guard status == commandOK || status == tuplesOK else {
                failure = failure ?? self.failure(of: result)
                continue
            }
            rows = (0..<self.library.rowCount(result)).map { row in
                (0..<self.library.columnCount(result)).map { column in
                    Array(
                        UnsafeBufferPointer(
                            start: self.library.value(result, row, column),
                            count: Int(self.library.length(result, row, column))))
                }
            }
        }
        if let failure { throw failure }
        return rows
    }

    private func send(_ statement: String, _ parameters: [Parameter]) -> Bool {
        let encoded = parameters.map(\.encoded)
        // The extra byte gives an empty value an address, without which it would be NULL.
        let bytes = Array(encoded.lazy.map(\.bytes).joined()) + [0]
        return bytes.withUnsafeBytes { buffer in
            var next = buffer.baseAddress
            let values = encoded.map { parameter in
                defer { next = next?.advanced(by: parameter.bytes.count) }
                return next?.assumingMemoryBound(to: CChar.self)
            }
            return self.library.sendQuery(
                self.handle, statement, CInt(encoded.count), encoded.map(\.type), values,
                encoded.map { CInt($0.bytes.count) }, encoded.map { _ in 1 }, 1) == 1
        }
    }

    private func waitForResult(by deadline: DispatchTime) throws(Failure) {
        while true {
            let unsent = self.library.flush(self.handle)
            guard unsent >= 0 else { throw self.connectionFailure }
            guard unsent > 0 || self.library.isBusy(self.handle) == 1 else { return }
            let now = DispatchTime.now()
            guard now < deadline else { throw Self.timeout(at: self.name) }
            var entry = pollfd(
                fd: self.library.socket(self.handle),
                events: Int16(unsent > 0 ? POLLIN | POLLOUT : POLLIN), revents: 0)
            let nanoseconds = deadline.uptimeNanoseconds - now.uptimeNanoseconds
            poll(&entry, 1, CInt(clamping: nanoseconds / 1_000_000 + 1))
            guard self.library.consumeInput(self.handle) == 1 else { throw self.connectionFailure }
        }
    }

    // MARK: Errors

    static func timeout(at name: String) -> Failure {
        Failure(
            error: StoreError(
                "PostgreSQL at \(name) does not respond in time",
                advice: "check the network, the server's disk, and its synchronous standbys"))
    }

    private var connectionFailure: Failure {
        // libpq begins with the address, which `name` already has.
        let line = LibPQ.line(self.library.errorMessage(self.handle))
        let message = line.split(separator: "failed: ", maxSplits: 1).last ?? ""
        let tls =
            "check the server's certificate and 'sslrootcert' in 'url', and this host's client "
            + "certificate in 'sslcert' and 'sslkey'"
        let causes = [
            ("password", "correct the user in 'url', or the password in 'password_file'"),
            ("pg_hba.conf", "allow this host and user in pg_hba.conf"),
            ("does not support SSL", "turn on 'ssl' in the server, or correct 'sslmode' in 'url'"),
            ("certificate", tls), ("private key", tls), ("SSL", tls),
            ("does not exist", "create it, or correct 'engine.postgresql.url'"),
        ]
        return Failure(
            error: StoreError(
                "cannot reach PostgreSQL at \(self.name): \(message)",
                advice: causes.first { message.contains($0.0) }?.1
                    ?? "check that the server runs, and that this host can connect to it"))
    }

    private static let readOnlyCode = "25006"
    private static let primaryAdvice = "list the writable primary in 'engine.postgresql.url'"

    private func failure(of result: LibPQ.Handle) -> Failure {
        let code = LibPQ.line(self.library.errorField(result, CInt(UInt8(ascii: "C"))))
        let message = LibPQ.line(self.library.errorField(result, CInt(UInt8(ascii: "M"))))
        guard !code.isEmpty else { return self.connectionFailure }
        // https://www.postgresql.org/docs/current/errcodes-appendix.html
        let advice =
            switch code {
            case "42501", "3F000":
                "give the user a schema with 'CREATE SCHEMA AUTHORIZATION USER', or let it read "
                    + "and write the tables holdfast_heads and holdfast_rows"
            case "42P01", "42P10":
                "if a dump is being restored, let it finish. Otherwise, restore both holdfast_heads "
                    + "and holdfast_rows with their primary keys, or use another schema"
            case "42703", "42883", "42804":
                "other tables are named holdfast_heads or holdfast_rows; use another schema"
            case Self.readOnlyCode: Self.primaryAdvice
            case "53100": "free space on the server's disk"
            case "55P03": "check the server's disk and its synchronous standbys"
            default: "check the log of PostgreSQL"
            }
        return Failure(
            error: StoreError("PostgreSQL at \(self.name) failed: \(message)", advice: advice),
            code: code)
    }
}

extension PostgreSQLConnection.Parameter {
    /// The OID of the type, and the value in binary format.
    fileprivate var encoded: (type: CInt, bytes: [UInt8]) {
        let (bytea, text, byteaArray): (CInt, CInt, CInt) = (17, 25, 1001)
        func word(_ number: Int) -> [UInt8] {
            withUnsafeBytes(of: Int32(number).bigEndian, Array.init)
        }
        switch self {
        case .text(let value): return (text, Array(value.utf8))
        case .bytes(let value): return (bytea, value)
        case .array(let elements):
            // One dimension, no nulls, the element type, the length and the first index.
            var bytes = [1, 0, Int(bytea), elements.count, 1].flatMap(word)
            for element in elements { bytes += word(element.count) + element }
            return (byteaArray, bytes)
        }
    }
}
