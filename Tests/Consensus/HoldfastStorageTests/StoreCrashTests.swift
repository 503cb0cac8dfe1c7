import Foundation
import HoldfastCore
import HoldfastPaxos
import HoldfastStorage
import TestSupport
import Testing

extension StorageTests {
    @Suite("Store crashes and I/O errors")
    struct StoreCrashTests {
        let fixture: StoreFixture

        init() throws { self.fixture = try StoreFixture() }

        /// Checks that acknowledged writes are durable regardless of when the writer is killed.
        ///
        /// The test kills the writer at a random time, reads its acknowledgments, and loads the
        /// store. Each register must contain at least its last acknowledged write. This is repeated
        /// 20 times on the same files.
        @Test("P4: Acknowledged rows survive kill -9")
        func killedWriter() throws {
            var random = SeededRandom(seed: 1)
            for _ in 0..<20 {
                let writer = try StoreWriterProcess([self.fixture.dataDirectory])
                let first = try #require(writer.readLine())
                usleep(.random(in: 0...60_000, using: &random))
                kill(writer.processID, SIGKILL)
                let lines = (first + "\n" + writer.finish().output).split(separator: "\n")
                let acknowledged = try #require(lines.last.flatMap { UInt64($0) })
                let registers = try self.fixture.load().registers
                for (register, accepted) in registers {
                    let counter = accepted.ballot.counter
                    #expect("k\(counter % 50)" == register.key)
                    #expect(accepted.value == Array(repeating: UInt8(counter & 0xFF), count: 200))
                    #expect(counter + 50 > acknowledged, "\(register) is at \(counter)")
                }
                let highest = registers.values.map(\.ballot.counter).max() ?? 0
                #expect(highest >= acknowledged)
            }
        }

        @Test(
            "D2: A full disk stops the writer with a clear error and loses no acknowledged write")
        func fileSizeLimit() throws {
            let writer = try StoreWriterProcess([
                self.fixture.dataDirectory, "--file-limit", "200000",
            ])
            let (output, errors, status) = writer.finish()
            #expect(status == ExitStatusCode.inputOutput.rawValue)
            #expect(errors.contains("cannot read or write the store \(self.fixture.databasePath)"))
            #expect(errors.contains("the disk is full, or a quota or file size limit was reached"))
            let acknowledged = try #require(
                output.split(separator: "\n").last.flatMap { UInt64($0) })
            let highest = try self.fixture.load().registers.values.map(\.ballot.counter).max() ?? 0
            #expect(highest >= acknowledged)
        }

        @Test(
            "D2: A full file system is reported both by a commit and when creating a store",
            .enabled(if: Privileges.canMount, "This test mounts a file system."))
        func fullFileSystem() throws {
            try #require(self.fixture.mountTmpfs(size: "1m"))
            defer { self.fixture.unmountTmpfs() }
            let store = try self.fixture.open()
            // A small disk is no reason to fail here.
            try store.preallocateLog()
            var failure: FatalStoreError?
            for counter in 1...UInt64(40) where failure == nil {
                do throws(FatalStoreError) {
                    try store.commit([
                        .accepted("k\(counter)", counter, Array(repeating: 1, count: 50_000))
                    ])
                } catch {
                    failure = error
                }
            }
            #expect(failure == .diskFull(path: self.fixture.databasePath))
            // D2: A failure is permanent, even for operations that need no disk space.
            #expect(throws: FatalStoreError.diskFull(path: self.fixture.databasePath)) {
                try store.commit([])
            }
            #expect(throws: FatalStoreError.diskFull(path: self.fixture.databasePath)) {
                try store.load()
            }
            let second = #expect(throws: FatalStoreError.self) {
                try AcceptorStore(
                    directory: self.fixture.path + "/second", host: HostName("h1"),
                    freshIdentity: StoreFixture.identity)
            }
            #expect(
                second?.next
                    == "free some space without deleting files in the data directory"
            )
        }

        @Test("The error for an unwritable data directory names the path")
        func readOnlyDirectory() throws {
            _ = try self.fixture.load()
            chmod(self.fixture.path, 0o755)
            chmod(self.fixture.dataDirectory, 0o555)
            let user = Privileges.canChangeUser ? ["--user", "65534"] : []
            defer { chmod(self.fixture.dataDirectory, 0o700) }
            // The lock file is not writable.
            chmod(self.fixture.dataDirectory + "/lock", 0o444)
            var result = try StoreWriterProcess(
                [self.fixture.dataDirectory, "--count", "0"] + user
            ).finish()
            #expect(result.status == ExitStatusCode.notPermitted.rawValue)
            #expect(result.errors.contains("\(self.fixture.dataDirectory)/lock: permission denied"))
            // The lock file is writable, but the database is not.
            chmod(self.fixture.dataDirectory + "/lock", 0o666)
            chmod(self.fixture.databasePath, 0o444)
            result = try StoreWriterProcess([self.fixture.dataDirectory, "--count", "0"] + user)
                .finish()
            #expect(result.status == ExitStatusCode.notPermitted.rawValue)
            #expect(
                result.errors.contains(
                    "write to the store \(self.fixture.databasePath): permission"))
            // The data directory cannot be created.
            result = try StoreWriterProcess(
                [self.fixture.dataDirectory + "/sub", "--count", "0"] + user
            ).finish()
            #expect(result.status == ExitStatusCode.notPermitted.rawValue)
            #expect(
                result.errors.contains(
                    "cannot create the data directory \(self.fixture.dataDirectory)/sub"))
        }

        @Test("A path that cannot be a directory is reported as an error")
        func invalidDirectoryPath() throws {
            for (path, status) in [
                ("/dev/null", ExitStatusCode.system), ("/dev/null/x", .cannotCreate),
                (self.fixture.path + "/a/b", .cannotCreate), ("", .cannotCreate),
                (String(repeating: "x", count: 5000), .cannotCreate),
            ] {
                let failure = #expect(throws: FatalStoreError.self) {
                    try AcceptorStore(
                        directory: path, host: HostName("h1"), freshIdentity: StoreFixture.identity)
                }
                #expect(failure?.exitStatus == status, "\(String(describing: failure))")
            }
        }
    }
}
