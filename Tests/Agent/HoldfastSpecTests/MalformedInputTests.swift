import HoldfastSpec
import TestSupport
import Testing

/// Checks that no input crashes the parsers, and that every error has a source position.
///
/// The inputs are random bytes, and a sample file with bytes changed, removed and repeated. A crash
/// prevents a report, so the seed is a test argument and appears in the log.
@Suite("Malformed input")
struct MalformedInputTests {
    private static let sampleFile = """
        version: 1
        defaults: {user: &u app, restart: {policy: on-failure, delay: 1s}}
        jobs:
          w@:
            command: [/bin/echo, "%i", 'x']
            env: {A: "\\u00e9", B: *u}
          w@1: {logs: {size: 10M, count: 3}}
          b:
            shell: |
              a
              b
            stop: {signal: TERM, grace: 1m30s}
            hosts: {require: {zone: eu}}
        """

    private static let sampleConfiguration = """
        name: h1
        listen: 0.0.0.0:7411
        labels: {zone: eu, disk: ssd}
        users: [app, backup]
        lease: {term: 10s}
        data: /var/lib/holdfast
        engine:
          etcd: {endpoints: ["https://db:2379"], ca: /etc/ca.pem}
        """

    @Test(
        "A mutated file is either accepted or rejected with source positions",
        arguments: UInt64(1)...(ReleaseGate.isRunning ? 60 : 10))
    func mutatedFiles(seed: UInt64) throws {
        try #require(parseErrors(Self.sampleFile) == [])
        _ = try HostConfiguration.parse(bytes: Array(Self.sampleConfiguration.utf8), file: "f")
        var random = SplitMix(state: seed)
        for sample in [Self.sampleFile, Self.sampleConfiguration] {
            var acceptedCount = 0
            for _ in 0..<300 {
                var bytes = Array(sample.utf8)
                // Most files with several changes are not even YAML.
                for _ in 0...(random.next(2) * random.next(6)) {
                    let index = random.next(bytes.count)
                    let syntax = Array(":{}[]&*-\"'|\n\t %@".utf8)
                    switch random.next(4) {
                    case 0: bytes[index] = UInt8(random.next(256))
                    case 1: bytes.remove(at: index)
                    case 2: bytes.insert(syntax[random.next(16)], at: index)
                    default: bytes.append(contentsOf: bytes[index...])
                    }
                }
                if Self.check(bytes) { acceptedCount += 1 }
            }
            #expect(acceptedCount > 0)
        }
    }

    @Test("Random bytes are rejected with source positions", arguments: UInt64(1)...20)
    func randomBytes(seed: UInt64) {
        var random = SplitMix(state: seed)
        for _ in 0..<50 {
            Self.check((0..<random.next(200)).map { _ in UInt8(random.next(256)) })
            Self.check((0..<random.next(200)).map { _ in UInt8(random.next(96) + 32) })
        }
    }

    /// Returns whether one of the parsers accepts the input.
    @discardableResult
    private static func check(_ bytes: [UInt8]) -> Bool {
        let lines = parseErrors(bytes: bytes)
        for line in lines { #expect(line.hasPrefix("f:") && !line.contains("\n"), "\(bytes)") }
        do throws(InvalidConfigFileError) {
            _ = try HostConfiguration.parse(bytes: bytes, file: "f")
            return true
        } catch {
            #expect(error.errors.allSatisfy { $0.line > 0 && $0.column > 0 }, "\(bytes)")
            return lines.isEmpty
        }
    }
}

private struct SplitMix {
    var state: UInt64

    mutating func next(_ bound: Int) -> Int {
        self.state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = self.state
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return Int((mixed ^ (mixed >> 31)) >> 33) % bound
    }
}
