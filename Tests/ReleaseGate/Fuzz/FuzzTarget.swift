import HoldfastAPI
import HoldfastAddresses
import HoldfastCalendar
import HoldfastControllers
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
@testable import HoldfastNode
@testable import HoldfastSequences
@testable import HoldfastServer

/// A decoder of untrusted input.
///
/// The decoder must reject the input or decode it, and must be able to decode its own output.
///
/// The files in `Borrowed` are symbolic links, because importing their modules would add the whole
/// TLS stack to this build.
struct FuzzTarget: Sendable {
    let name: String
    /// Decodes the input and encodes the result again.
    ///
    /// - Returns: The encoded result, or `nil` if the value has no canonical encoding.
    let roundTrip: @Sendable ([UInt8]) throws -> [UInt8]?

    /// Returns a target that decodes its input without encoding the result again.
    static func decodeOnly(
        _ name: String, _ read: @escaping @Sendable ([UInt8]) throws -> some Any
    ) -> FuzzTarget {
        FuzzTarget(name: name) {
            _ = try read($0)
            return nil
        }
    }

    /// The targets, grouped by the source of their input.
    ///
    /// The seed inputs in `Tests/Scripts/run-fuzzer` select a target by its index in a group.
    static let groups: [String: [FuzzTarget]] = [
        "strangers": Self.unauthenticatedPeers, "hosts": Self.hosts, "records": Self.records,
        "requests": Self.requests, "files": Self.files, "guard": Self.guardFrames,
        "connections": Self.connections, "imports": Self.imports,
    ]

    private static func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

    // The targets append valid checksums, because a fuzzer would never guess them.
    private static let unauthenticatedPeers: [FuzzTarget] = [
        .decodeOnly("greeting") { try PeerHello(reading: ChecksumTrailer.append(to: $0)) },
        .decodeOnly("answer to a greeting") {
            PeerHelloReply(reading: ChecksumTrailer.append(to: $0))
        },
        .decodeOnly("frames") { bytes in
            var splitter = FrameDecoder()
            var stream = ByteBuffer(bytes: bytes)
            stream.writeFrame(bytes)
            splitter.append(stream)
            _ = try splitter.nextInitialFrame(limit: PeerHello.byteLimit)
            while try splitter.next(limit: Limits.peerFrameBytes) != nil {}
        },
        FuzzTarget(name: "sealed message") { try AuthenticatedJoinMessage(bytes: $0).bytes },
        FuzzTarget(name: "question of a stranger") { try PeerJoinRequest(bytes: $0).bytes },
        FuzzTarget(name: "answer to a stranger") { try PeerJoinResponse(bytes: $0).bytes },
        .decodeOnly("invitation") { try Invitation(Self.text($0)) },
        .decodeOnly("address") { try PeerAddress(Self.text($0)) },
        .decodeOnly("name in a certificate") { CertificateCommonName.of($0) },
    ]

    private static let hosts: [FuzzTarget] = [
        FuzzTarget(name: "message of a host") { try Envelope(bytes: $0).bytes },
        FuzzTarget(name: "message about numbers") { try IDSequencePeerMessage(bytes: $0).bytes },
        FuzzTarget(name: "relay message") { try OpaquePeerMessage(bytes: $0).bytes },
        .decodeOnly("streams") { bytes in
            var reader = ProxyStreamFrameDecoder()
            for piece in bytes.split(separator: 0xFE) {
                reader.append(ByteBuffer(bytes: piece))
                while try reader.next() != nil {}
            }
        },
    ]

    private static let records: [FuzzTarget] = [
        FuzzTarget(name: "record of a key") { try KeyRecord(bytes: $0).bytes },
        FuzzTarget(name: "record of a session") { try SessionRecord(bytes: $0).bytes },
        FuzzTarget(name: "record of an entry") { try EntryRecord(bytes: $0).bytes },
        FuzzTarget(name: "record of a host") { try HostRecord(bytes: $0).bytes },
        FuzzTarget(name: "record of an invitation") { try InvitationRecord(bytes: $0).bytes },
        FuzzTarget(name: "past runs") { try RunHistoryRecord(bytes: $0).bytes },
        FuzzTarget(name: "task") { try QueuedTask(bytes: $0).bytes },
        FuzzTarget(name: "members") { Member.bytes(of: try Member.list(bytes: $0)) },
        FuzzTarget(name: "configuration") { try ClusterConfiguration(bytes: $0).bytes },
        .decodeOnly("backup", Self.backup),
        .decodeOnly("rows of numbers") { bytes in
            try StoredIDSequenceState(
                rows: bytes.split(separator: 0xFE).map { row in
                    let key = row.prefix { $0 != 0xFD }
                    return IDSequenceStoreWrite(
                        key: Array(key), value: Array(row.dropFirst(key.count + 1)))
                })
        },
        FuzzTarget(name: "permit log") { try PermitLog(bytes: $0).bytes },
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
                try ConnectionFuzzer.run(script)
            } catch {
                preconditionFailure("\(error)")
            }
        }
    ]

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
        FuzzTarget(name: "request") { try GuardFrame.encode(GuardFrame.decodeRequest($0)) },
        .decodeOnly("reports") { bytes in
            var decoder = GuardReportDecoder()
            for frame in bytes.split(separator: 0xFE) { _ = try decoder.receive(Array(frame)) }
        },
        .decodeOnly("state of the guard before") { try GuardStateMachine(decoding: $0) },
        FuzzTarget(name: "plan of a runner") { try RunnerPlan(bytes: $0).bytes },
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
    ]
}
