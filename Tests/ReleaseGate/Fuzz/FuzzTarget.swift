import Foundation
import HoldfastAPISupport
import HoldfastAddresses
import HoldfastCalendar
import HoldfastControllers
import HoldfastEngine
import HoldfastGuardCore
import HoldfastImport
import HoldfastJSON
import HoldfastPaxos
import HoldfastRecords
import HoldfastRunCore
import HoldfastSessions
import HoldfastSpec
import HoldfastTrust
import NIOCore

@testable import HoldfastAPI
@testable import HoldfastCore
@testable import HoldfastDaemon
@testable import HoldfastNode
@testable import HoldfastSequences
@testable import HoldfastServer
@testable import HoldfastTransport

/// A decoder of untrusted input.
///
/// The decoder must reject the input or decode it, and must be able to decode its own output.
struct FuzzTarget: Sendable {
    let name: String
    /// Decodes the input and encodes the result again.
    ///
    /// - Returns: The encoded result, or `nil` if the value has no canonical encoding.
    let roundTrip: @Sendable ([UInt8]) throws -> [UInt8]?
    /// Returns valid inputs, in addition to those of `Tests/ReleaseGate/Checks/run-fuzzer`.
    var seeds: @Sendable () throws -> [[UInt8]] = { [] }

    init(name: String, _ roundTrip: @escaping @Sendable ([UInt8]) throws -> [UInt8]?) {
        self.name = name
        self.roundTrip = roundTrip
    }

    /// Returns this target with the samples of golden files as its seeds, which `convert` turns into inputs.
    func seeded(
        by files: String..., convert: @escaping @Sendable ([[UInt8]]) -> [[UInt8]] = { $0 }
    ) -> FuzzTarget {
        var target = self
        target.seeds = {
            let lines = try files.flatMap {
                try String(contentsOfFile: "Tests/Golden/formats/\($0).txt", encoding: .utf8)
                    .split(separator: "\n").dropFirst()
            }
            let samples = lines.map { Self.bytes(of: $0.split(separator: " ").last ?? "") }
            let seeds = convert(samples).filter { seed in
                (try? Result { try self.roundTrip(seed) }.map { _ in true }.get()) == true
            }
            if seeds.isEmpty { fail("no sample of \(files) is valid as \(self.name)") }
            return seeds
        }
        return target
    }

    /// Decodes a hexadecimal sample, and returns any other as text.
    private static func bytes(of sample: Substring) -> [UInt8] {
        let digits = sample.compactMap(\.hexDigitValue)
        guard digits.count == sample.count else { return Array(sample.utf8) }
        return stride(from: 1, to: digits.count, by: 2).map {
            UInt8(digits[$0 - 1] * 16 + digits[$0])
        }
    }

    /// Returns a target that decodes its input without encoding the result again.
    static func decodeOnly(
        _ name: String, _ read: @escaping @Sendable ([UInt8]) throws -> some Any
    ) -> FuzzTarget {
        FuzzTarget(name: name) {
            // Some decoders reject an input by returning `nil`.
            if case Optional<Any>.none = try read($0) as Any { throw WireFormatError.unknown }
            return nil
        }
    }

    /// The targets, grouped by the source of their input.
    ///
    /// The seed inputs in `Tests/ReleaseGate/Checks/run-fuzzer` select a target by its index in a group.
    static let groups: [String: [FuzzTarget]] = [
        "strangers": Self.unauthenticatedPeers, "hosts": Self.hosts, "records": Self.records,
        "requests": Self.requests, "files": Self.files, "guard": Self.guardFrames,
        "connections": Self.connections, "imports": Self.imports,
    ]

    private static func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

    // The targets append valid checksums, because a fuzzer would never guess them.
    private static let unauthenticatedPeers: [FuzzTarget] = [
        .decodeOnly("greeting") { try PeerHello(reading: ChecksumTrailer.append(to: $0)) }
            .seeded(by: "handshake") { $0.map { $0.dropLast(4) } },
        .decodeOnly("answer to a greeting") {
            PeerHelloReply(reading: ChecksumTrailer.append(to: $0))
        }.seeded(by: "handshake") { $0.map { $0.dropLast(4) } },
        .decodeOnly("frames") { bytes in
            var splitter = FrameDecoder()
            var stream = ByteBuffer(bytes: bytes)
            stream.writeFrame(bytes)
            stream.writeFragment(bytes, isLast: false)
            stream.writeFragment(bytes, isLast: true)
            splitter.append(stream)
            _ = try splitter.nextInitialFrame(limit: PeerHello.byteLimit)
            while try splitter.next(limit: Limits.peerFrameBytes) != nil {}
        }.seeded(by: "handshake"),
        FuzzTarget(name: "sealed message") { try AuthenticatedJoinMessage(bytes: $0).bytes }
            .seeded(by: "join-proof"),
        FuzzTarget(name: "question of a stranger") { try PeerJoinRequest(bytes: $0).bytes }
            .seeded(by: "join-request"),
        FuzzTarget(name: "answer to a stranger") { try PeerJoinResponse(bytes: $0).bytes }
            .seeded(by: "join-response"),
        .decodeOnly("invitation") { try Invitation(Self.text($0)) }
            .seeded(by: "invitation-text"),
        .decodeOnly("address") { try PeerAddress(Self.text($0)) },
        .decodeOnly("name in a certificate") { CertificateCommonName.of($0) },
    ]

    private static let hosts: [FuzzTarget] = [
        FuzzTarget(name: "message of a host") { try Envelope(bytes: $0).bytes }
            .seeded(by: "envelope", "peer-messages") { samples in
                // Each message replaces that of the first envelope, which has a length and one byte.
                samples
                    + samples.map { content in
                        var out = ByteWriter()
                        out.write(raw: Array(samples[0][..<44]))
                        out.writeDelimited { $0.write(raw: content) }
                        return out.bytes + samples[0][49...]
                    }
            },
        FuzzTarget(name: "message about numbers") { try IDSequencePeerMessage(bytes: $0).bytes }
            .seeded(by: "sequence-messages"),
        FuzzTarget(name: "relay message") { try OpaquePeerMessage(bytes: $0).bytes }
            .seeded(by: "relay-messages"),
        .decodeOnly("streams") { bytes in
            var reader = ProxyStreamFrameDecoder()
            for piece in bytes.split(separator: 0xFE) {
                reader.append(ByteBuffer(bytes: piece))
                while try reader.next() != nil {}
            }
        }.seeded(by: "proxy-frames"),
    ]

    private static let records: [FuzzTarget] = [
        FuzzTarget(name: "record of a key") { try KeyRecord(bytes: $0).bytes }
            .seeded(by: "key", "job", "schedule"),
        FuzzTarget(name: "record of a session") { try SessionRecord(bytes: $0).bytes }
            .seeded(by: "session"),
        FuzzTarget(name: "record of an entry") { try EntryRecord(bytes: $0).bytes }
            .seeded(by: "entry"),
        FuzzTarget(name: "record of a host") { try HostRecord(bytes: $0).bytes }
            .seeded(by: "host"),
        FuzzTarget(name: "record of an invitation") { try InvitationRecord(bytes: $0).bytes }
            .seeded(by: "invitation"),
        FuzzTarget(name: "past runs") { try RunHistoryRecord(bytes: $0).bytes }
            .seeded(by: "past-runs"),
        FuzzTarget(name: "task") { try QueuedTask(bytes: $0).bytes }
            .seeded(by: "task"),
        FuzzTarget(name: "members") { Member.bytes(of: try Member.list(bytes: $0)) }
            .seeded(by: "members"),
        FuzzTarget(name: "configuration") { try ClusterConfiguration(bytes: $0).bytes }
            .seeded(by: "configuration"),
        .decodeOnly("backup", Self.backup).seeded(by: "backup") { sections in
            let bodies =
                [Array(sections[0].dropFirst(BackupFile.magic.count + 8))] + sections[1...2]
            return [bodies.flatMap { $0.prefix(2) + $0.dropFirst(5).dropLast(4) }]
        },
        .decodeOnly("rows of numbers") { bytes in
            try StoredIDSequenceState(
                rows: bytes.split(separator: 0xFE).map { row in
                    let key = row.prefix { $0 != 0xFD }
                    return IDSequenceStoreWrite(
                        key: Array(key), value: Array(row.dropFirst(key.count + 1)))
                })
        }.seeded(by: "sequence-ledger") { parts in
            let rows = stride(from: 1, to: parts.count, by: 2).map {
                parts[$0 - 1] + [0xFD] + parts[$0]
            }
            return rows + [Array(rows.joined(separator: [0xFE]))]
        },
        FuzzTarget(name: "permit log") { try PermitLog(bytes: $0).bytes }
            .seeded(by: "permit-log"),
        FuzzTarget(name: "head of a store") { try StoreHead(bytes: $0).bytes }
            .seeded(by: "store-head"),
        FuzzTarget(name: "row of a store") {
            try RegisterRow(StoreRow(key: Array(".keys/a".utf8), value: $0)).storeRow.value
        }.seeded(by: "store-row"),
    ]

    /// Builds a backup file from `bytes` and decodes it.
    ///
    /// Each section of `bytes` consists of a kind, a one-byte length and a payload.
    private static func backup(_ bytes: [UInt8]) throws {
        var opening = ByteWriter()
        opening.write(BackupFile.formatVersion)
        var reader = BackupReader()
        _ = try reader.append(ChecksumTrailer.append(to: BackupFile.magic + opening.bytes))
        var rest = bytes[...]
        while let kind = rest.popFirst(), kind > 0, let length = rest.popFirst() {
            _ = try reader.append(
                ChecksumTrailer.append(to: [kind, length, 0, 0, 0] + rest.prefix(Int(length))))
            rest = rest.dropFirst(Int(length))
        }
        _ = try reader.append(rest)
        try reader.finish()
    }

    private static let requests: [FuzzTarget] = [
        .decodeOnly("target of a request") { bytes in
            let router = Router(AnyEndpoint.all)
            return ["GET", "PUT", "POST", "DELETE"].map {
                try? router.match(method: $0, target: Self.text(bytes))
            }
        },
        .decodeOnly("job") {
            try JSON.decode(JobDocument.self, from: $0, isStrict: true).spec(of: Key("key"))
        },
        .decodeOnly("body of a request") { bytes in
            _ = try JSON(parsing: bytes)
            for case .json(let type) in AnyEndpoint.all.map(\.body) {
                _ = try? JSON.decode(type, from: bytes, isStrict: true)
            }
        },
        .decodeOnly("instant") { Timestamp.parse(Self.text($0)) },
    ]

    private static let connections: [FuzzTarget] = [
        .decodeOnly("script of HTTP connections") { script in
            do {
                // One step can send 600 requests, so longer scripts would take most of the time.
                try ConnectionFuzzer.run(Array(script.prefix(160)))
            } catch {
                fail("\(error)")
            }
        },
        Self.handlers,
    ]

    private static var handlers: FuzzTarget {
        var target = Self.decodeOnly("requests to the handlers") { input in
            HandlerFuzzer.shared.withLock { $0.run(input) }
        }
        target.seeds = { HandlerFuzzer.seeds }
        return target
    }

    private static let files: [FuzzTarget] = [
        .decodeOnly("jobs file") { try JobsFile.parse(bytes: $0, file: "jobs.yaml") },
        .decodeOnly("host's file") {
            try HostConfiguration.parse(bytes: $0, file: "holdfast.yaml")
        },
        .decodeOnly("time zone") {
            try TimeZoneFileParser.parse($0, name: TimeZoneName("Europe/Berlin"))
        },
        .decodeOnly("rule of cron") { try CronParser.parse(Self.text($0), key: Key("key")) },
        .decodeOnly("rule of systemd") { try CalendarSpecParser.parse(Self.text($0)) },
    ]

    /// An import must print a valid jobs file for every input.
    private static let imports: [FuzzTarget] = JobImporter.Format.allCases.map { format in
        .decodeOnly("import of \(format)") { bytes in
            let text = JobImporter(format, host: .empty)
                .convert([JobImporter.Input(path: nil, bytes: bytes)]).text
            precondition((try? JobsFile.parse(text: text, file: "")) != nil, "invalid: \(text)")
            precondition(TerminalSanitizer.sanitizeMultiline(text) == text, "unescaped control")
        }
    }

    private static let guardFrames: [FuzzTarget] = [
        FuzzTarget(name: "request") { try GuardFrame.encode(GuardFrame.decodeRequest($0)) }
            .seeded(by: "guard-requests", "run-control"),
        .decodeOnly("reports") { bytes in
            var decoder = GuardReportDecoder()
            for frame in bytes.split(separator: 0xFE) { _ = try decoder.receive(Array(frame)) }
        }.seeded(by: "guard-reports", "run-control"),
        // The state machine is the end of the saved state.
        .decodeOnly("state of the guard before") { try GuardStateMachine(decoding: $0) }
            .seeded(by: "saved-guard") {
                $0.flatMap { state in state.indices.map { Array(state[$0...]) } }
            },
        FuzzTarget(name: "plan of a runner") { try RunnerPlan(bytes: $0).bytes }
            .seeded(by: "runner-plan"),
        .decodeOnly("notification") { SdNotifyMessage($0) },
        .decodeOnly("environment file") { bytes in
            var environment = RunEnvironment([], defaultCount: 0)
            environment.files = [.init(try EnvironmentFileContents(bytes), isTrusted: false)]
            _ = environment.masked(Array(bytes.prefix(1024)), isCut: true)
        },
        .decodeOnly("response to a probe") { bytes in
            var probe = HTTPProbe(path: "/")
            for piece in bytes.split(separator: 0xFE) { probe.receive(Array(piece)) }
            _ = probe.failure
        },
        FuzzTarget(name: "request to a runner") { try RunnerRequest(bytes: $0).bytes }
            .seeded(by: "runner-requests"),
        FuzzTarget(name: "report of a runner") { try RunnerReport(bytes: $0).bytes }
            .seeded(by: "run-control"),
        .decodeOnly("launch policy") { try LaunchPolicy(decoding: $0) }.seeded(by: "launch-policy"),
        .decodeOnly("frames of an attached client") { bytes in
            var decoder = AttachFrameDecoder()
            decoder.append(bytes)
            while try decoder.next() != nil {}
        }.seeded(by: "attach-frames"),
    ]
}
