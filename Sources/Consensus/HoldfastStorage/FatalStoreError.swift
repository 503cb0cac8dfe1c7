internal import Glibc
package import HoldfastCore
internal import HoldfastSystem
internal import SystemPackage

/// An error that prevents a store from being opened or from being used any further.
///
/// The caller must exit the process (D2). After a failed write, the contents of the disk are
/// unknown, and the state in memory may be ahead of them.
package enum FatalStoreError: UserFacingError, Hashable {
    /// The storage operation that a failed system call belongs to.
    ///
    /// The raw value completes "cannot …" in the error message.
    package enum Operation: String, Hashable, Sendable {
        case createDirectory = "create the data directory"
        case openDirectory = "open the data directory"
        case lockDirectory = "lock the data directory"
        case syncDirectory = "sync the data directory"
        case openStore = "open the store"
        case writeStore = "write to the store"
        case readKey = "read the host key"
        case writeKey = "write the host key"
        case writeFile = "write"
        case moveFile = "move"
        case startThread = "start the writer thread for"
    }

    case systemCallFailed(Operation, path: String, errorNumber: Int32)
    /// Another process has locked the directory.
    ///
    /// `process` is its PID, if the lock file contains one.
    case inUse(directory: String, process: Int32?)
    case hostMismatch(directory: String, recorded: String, configured: HostName)
    /// The store is a copy of the file that was originally formatted (M4).
    case copied(directory: String)
    /// The write-ahead log is missing, so the latest writes are lost.
    case logMissing(directory: String)
    case unknownFormat(path: String, found: Int64)
    case notAStore(path: String)
    case corrupt(path: String, detail: String)
    case diskFull(path: String)
    case inputOutput(path: String, detail: String)
    /// SQLite ignored a setting that durability depends on (D1).
    case settingIgnored(path: String, setting: String, found: String)

    package var summary: String {
        switch self {
        case .systemCallFailed(let step, let path, _): "cannot \(step.rawValue) \(path)"
        case .inUse(let directory, _), .hostMismatch(let directory, _, _), .copied(let directory),
            .logMissing(let directory):
            "cannot use the data directory \(directory)"
        case .unknownFormat(let path, _), .notAStore(let path), .settingIgnored(let path, _, _):
            "cannot use the store \(path)"
        case .corrupt(let path, _): "\(path) is damaged"
        case .diskFull(let path), .inputOutput(let path, _):
            "cannot read or write the store \(path)"
        }
    }

    package var why: String {
        switch self {
        case .systemCallFailed(_, _, let errorNumber): Self.text(of: errorNumber)
        case .inUse(_, let process?): "it is in use by process \(process)"
        case .inUse(_, nil): "it is in use by another process"
        case .hostMismatch(_, let recorded, let configured):
            "it belongs to host \(recorded), but this host is \(configured)"
        case .copied: "it was copied, moved or restored"
        case .logMissing: "store.db-wal, which holds the latest writes, is missing or empty"
        case .unknownFormat(_, let found):
            "it has format version \(found), but this holdfastd supports version "
                + "\(AcceptorStore.formatVersion)"
        case .notAStore: "the file is not a Holdfast store"
        case .corrupt(_, let detail), .inputOutput(_, let detail): detail
        case .diskFull: "the disk is full, or a quota or file size limit was reached"
        case .settingIgnored(_, let setting, let found):
            "SQLite ignored \(setting) and reports \(found)"
        }
    }

    package var next: String {
        switch self {
        case .systemCallFailed(let step, _, _) where step == .startThread:
            "raise the process limit of the agent's user, then start the agent"
        case .systemCallFailed(_, _, let errorNumber) where Self.isOutOfSpace(errorNumber):
            Self.freeSpaceHint
        case .systemCallFailed(_, _, EIO): "check the disk and the kernel log, then start the agent"
        case .systemCallFailed:
            "give the agent's user write access to that path, then start the agent"
        case .inUse: "stop that process. To run a second host, set a different 'data' directory"
        case .hostMismatch(_, let recorded, _): "set 'name: \(recorded)' in the host configuration"
        case .copied, .logMissing, .corrupt, .notAStore:
            "keep the data directory, and see DATA DIRECTORY in holdfastd(8)"
        case .unknownFormat(_, found: 3):
            "it is from before 1.0.0-rc2. Run the version of holdfastd that wrote it, or set the data aside "
                + "with --reset-data and create a new cluster"
        case .unknownFormat: "run the version of holdfastd that wrote it"
        case .diskFull: Self.freeSpaceHint
        case .inputOutput: "check the disk and the kernel log, then start the agent"
        case .settingIgnored: "install the SQLite library of your distribution"
        }
    }

    package var exitStatus: ExitStatusCode {
        switch self {
        case .systemCallFailed(let step, _, let errorNumber):
            switch errorNumber {
            case EACCES, EPERM, EROFS: .notPermitted
            case EIO: .inputOutput
            case _ where Self.isOutOfSpace(errorNumber): .inputOutput
            case _ where step == .createDirectory: .cannotCreate
            default: .system
            }
        case .inUse: .temporary
        case .hostMismatch, .copied: .configuration
        case .unknownFormat, .notAStore: .badData
        case .logMissing, .corrupt, .diskFull, .inputOutput: .inputOutput
        case .settingIgnored: .software
        }
    }

    private static let freeSpaceHint =
        "free some space without deleting files in the data directory"

    /// Whether free space would cure the failure.
    package var isOutOfSpace: Bool {
        switch self {
        case .diskFull: true
        case .systemCallFailed(_, _, let errorNumber): Self.isOutOfSpace(errorNumber)
        default: false
        }
    }

    static func isOutOfSpace(_ errorNumber: Int32) -> Bool {
        [ENOSPC, EDQUOT, EFBIG].contains(errorNumber)
    }

    private static func text(of errorNumber: Int32) -> String {
        Errno(rawValue: errorNumber).fragment
    }
}

extension FatalStoreError {
    /// Creates the failure for an `Errno` that a system call has thrown.
    init(_ operation: Operation, _ path: String, _ error: any Error) {
        let error = error as? Errno ?? .ioError
        self = .systemCallFailed(operation, path: path, errorNumber: error.rawValue)
    }

    /// Runs system calls, and reports their error as a failure of `operation` on `path`.
    static func attempt<Value>(
        _ operation: Operation, _ path: String, _ calls: () throws -> Value
    ) throws(FatalStoreError) -> Value {
        do { return try calls() } catch { throw FatalStoreError(operation, path, error) }
    }
}
