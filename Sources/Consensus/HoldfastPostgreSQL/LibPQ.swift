import Glibc
import HoldfastEngine

/// The functions of libpq, which is loaded at run time so that other engines do not need it.
///
/// Source: <https://www.postgresql.org/docs/current/libpq.html>.
struct LibPQ: @unchecked Sendable {
    typealias Handle = OpaquePointer
    typealias Text = UnsafePointer<CChar>?
    typealias Texts = UnsafePointer<Text>?
    typealias Numbers = UnsafePointer<CInt>?
    typealias FieldReader = @convention(c) (Handle, CInt) -> Text
    typealias NoticeReceiver = @convention(c) (UnsafeMutableRawPointer?, Handle) -> Void

    let parseOptions: @convention(c) (Text, UnsafeMutablePointer<Text>) -> Texts
    let freeOptions: @convention(c) (Texts) -> Void
    let connect: @convention(c) (Texts, Texts, CInt) -> Handle?
    let finish: @convention(c) (Handle) -> Void
    let status: @convention(c) (Handle) -> CInt
    let errorMessage: @convention(c) (Handle) -> Text
    let socket: @convention(c) (Handle) -> CInt
    let setNonblocking: @convention(c) (Handle, CInt) -> CInt
    let setNoticeReceiver:
        @convention(c) (Handle, NoticeReceiver, UnsafeMutableRawPointer?) -> UnsafeRawPointer?
    let sendQuery:
        @convention(c) (Handle, Text, CInt, Numbers, Texts, Numbers, Numbers, CInt) -> CInt
    let sendSimpleQuery: @convention(c) (Handle, Text) -> CInt
    let transactionStatus: @convention(c) (Handle) -> CInt
    /// The functions for pipelines, which libpq has from version 14.
    let pipeline: (enter: @convention(c) (Handle) -> CInt, sync: @convention(c) (Handle) -> CInt)?
    let flush: @convention(c) (Handle) -> CInt
    let consumeInput: @convention(c) (Handle) -> CInt
    let isBusy: @convention(c) (Handle) -> CInt
    let nextResult: @convention(c) (Handle) -> Handle?
    let resultStatus: @convention(c) (Handle) -> CInt
    let errorField: FieldReader
    let rowCount: @convention(c) (Handle) -> CInt
    let columnCount: @convention(c) (Handle) -> CInt
    let value: @convention(c) (Handle, CInt, CInt) -> UnsafePointer<UInt8>?
    let length: @convention(c) (Handle, CInt, CInt) -> CInt
    let clear: @convention(c) (Handle) -> Void

    /// Loads the library, which stays loaded.
    init() throws(StoreError) {
        var failure: StoreError {
            StoreError(
                "cannot load libpq: \(dlerror().map { String(cString: $0) } ?? "unknown error")",
                advice: "install it with 'apt install libpq5' or 'dnf install libpq'")
        }
        guard let library = dlopen("libpq.so.5", RTLD_NOW | RTLD_LOCAL) else { throw failure }
        func find<Function>(_ name: String) throws(StoreError) -> Function {
            guard let address = dlsym(library, name) else { throw failure }
            return unsafeBitCast(address, to: Function.self)
        }
        self.parseOptions = try find("PQconninfoParse")
        self.freeOptions = try find("PQconninfoFree")
        self.connect = try find("PQconnectdbParams")
        self.finish = try find("PQfinish")
        self.status = try find("PQstatus")
        self.errorMessage = try find("PQerrorMessage")
        self.socket = try find("PQsocket")
        self.setNonblocking = try find("PQsetnonblocking")
        self.setNoticeReceiver = try find("PQsetNoticeReceiver")
        self.sendQuery = try find("PQsendQueryParams")
        self.sendSimpleQuery = try find("PQsendQuery")
        self.transactionStatus = try find("PQtransactionStatus")
        self.pipeline = try? (find("PQenterPipelineMode"), find("PQpipelineSync"))
        self.flush = try find("PQflush")
        self.consumeInput = try find("PQconsumeInput")
        self.isBusy = try find("PQisBusy")
        self.nextResult = try find("PQgetResult")
        self.resultStatus = try find("PQresultStatus")
        self.errorField = try find("PQresultErrorField")
        self.rowCount = try find("PQntuples")
        self.columnCount = try find("PQnfields")
        self.value = try find("PQgetvalue")
        self.length = try find("PQgetlength")
        self.clear = try find("PQclear")
    }

    /// Returns the options that a connection URI sets, by keyword.
    func options(in url: String) throws(StoreError) -> [String: String] {
        var message: Text = nil
        guard let first = self.parseOptions(url, &message) else {
            defer { free(UnsafeMutablePointer(mutating: message)) }
            throw StoreError(
                "libpq cannot parse the URL: \(Self.line(message))",
                advice: "correct 'engine.postgresql.url'")
        }
        defer { self.freeOptions(first) }
        // A `PQconninfoOption` has seven words, of which the first is the keyword and the fourth
        // the value.
        var (options, option) = ([String: String](), first)
        while let keyword = option[0] {
            options[String(cString: keyword)] = option[3].map { String(cString: $0) }
            option += 7
        }
        return options
    }

    /// Returns the first line of a message, without control characters.
    static func line(_ text: Text) -> String {
        let line = text.map { String(cString: $0) }?.utf8.prefix { $0 >= 0x20 }.prefix(300)
        return line.map { String(decoding: $0, as: UTF8.self) } ?? ""
    }
}
