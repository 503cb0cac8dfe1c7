import Glibc
import HoldfastCore
import HoldfastPaxos
import HoldfastStorage

/// A test program that writes to an acceptor store until it is killed, and prints the ballot
/// counters that are durable.
///
///     holdfast-store-writer DIRECTORY [--count N] [--user UID] [--file-limit BYTES]
///
/// It commits consecutive ballots to 50 registers in turn, starting above the highest ballot on
/// disk. With `--count 0` it opens the store, prints "ready" and waits for the end of standard
/// input.
@main
struct StoreWriter {
    static func main() {
        do throws(FatalStoreError) {
            try Self.run(Array(CommandLine.arguments.dropFirst()))
        } catch {
            Self.print("\(error)\n", to: STDERR_FILENO)
            exit(error.exitStatus.rawValue)
        }
    }

    private static func run(_ arguments: [String]) throws(FatalStoreError) {
        guard let directory = arguments.first, let host = try? HostName("h1") else { exit(64) }
        var count = UInt64.max
        for (option, value) in zip(arguments.dropFirst(), arguments.dropFirst(2)) {
            guard let number = UInt64(value) else { continue }
            switch option {
            case "--count": count = number
            case "--user": setuid(uid_t(number))
            case "--file-limit":
                // Fail the write instead of terminating, as the agent does.
                signal(SIGXFSZ, SIG_IGN)
                var limit = rlimit(rlim_cur: rlim_t(number), rlim_max: rlim_t(number))
                setrlimit(__rlimit_resource_t(RLIMIT_FSIZE.rawValue), &limit)
            default: exit(64)
            }
        }
        let identity = AcceptorID(high: 0, low: UInt64(getpid()))
        let store = try AcceptorStore(directory: directory, host: host, freshIdentity: identity)
        try store.preallocateLog()
        let state = try store.load()
        if count == 0 { Self.waitForEndOfInput() }
        let first = 1 + (state.registers.values.map(\.ballot.counter).max() ?? 0)
        try Self.write(from: first, count: count, to: store)
    }

    private static func write(
        from first: UInt64, count: UInt64, to store: sending AcceptorStore
    ) throws(FatalStoreError) {
        let committer = try GroupCommitter(
            store: store,
            didCommit: { Self.print("\($0.upperBound)\n", to: STDOUT_FILENO) },
            onFailure: { failure in
                Self.print("\(failure)\n", to: STDERR_FILENO)
                exit(failure.exitStatus.rawValue)
            })
        var counter = first
        while counter - first < count {
            while committer.pendingCount > 8 { usleep(50) }
            let value = [UInt8](repeating: UInt8(truncatingIfNeeded: counter), count: 200)
            let accepted = Accepted(
                ballot: Ballot(counter: counter, incarnation: .max), value: value)
            let register = RegisterID(bucket: ".keys", key: "k\(counter % 50)")
            committer.submit([.accepted(register, accepted)], ticket: counter)
            counter += 1
        }
        committer.stop()
    }

    private static func waitForEndOfInput() -> Never {
        Self.print("ready\n", to: STDOUT_FILENO)
        var byte: UInt8 = 0
        while read(STDIN_FILENO, &byte, 1) > 0 {}
        exit(0)
    }

    private static func print(_ text: String, to descriptor: CInt) {
        let bytes = Array(text.utf8)
        _ = Glibc.write(descriptor, bytes, bytes.count)
    }
}
