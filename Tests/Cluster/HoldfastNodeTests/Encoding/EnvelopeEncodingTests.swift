import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import HoldfastSessions
import TestSupport
import Testing

@testable import HoldfastNode

@Suite("Binary encoding of peer messages")
struct EnvelopeEncodingTests {
    private static func decode(_ bytes: [UInt8]) -> Result<Envelope, WireFormatError> {
        do throws(WireFormatError) {
            return .success(try Envelope(bytes: bytes))
        } catch {
            return .failure(error)
        }
    }

    @Test(
        "Every message is unchanged after encoding and decoding",
        arguments: EncodingSamples.envelopes)
    func roundTrip(envelope: Envelope) throws {
        #expect(try Envelope(bytes: envelope.bytes) == envelope)
    }

    @Test(
        "A frame that is truncated at any offset is rejected", arguments: EncodingSamples.envelopes)
    func rejectsTruncatedFrame(envelope: Envelope) {
        let bytes = envelope.bytes
        for count in bytes.indices {
            guard case .failure = Self.decode(Array(bytes.prefix(count))) else {
                Issue.record("\(count) of \(bytes.count) bytes were enough")
                return
            }
        }
    }

    @Test(
        "The unknown fields of an envelope and of its message are skipped",
        arguments: EncodingSamples.envelopes)
    func skipsUnknownFields(envelope: Envelope) {
        #expect(Self.decode(envelope.bytes + LaterFields.ignorable) == .success(envelope))
        #expect(Self.decode(envelope.bytes + LaterFields.required) == .failure(.unknown))
        let content = Self.content(of: envelope.messages[0])
        #expect(
            (try? Self.decode(message: content + LaterFields.ignorable).get())?.messages
                == envelope.messages)
        #expect(Self.decode(message: content + LaterFields.required) == .failure(.unknown))
    }

    @Test("Every kind of message has a sample, whose encoding is unchanged")
    func goldenBytes() throws {
        let kinds = (0...UInt8.max).filter { Self.decode(message: [$0]) != .failure(.unknown) }
        #expect(
            Set(kinds).subtracting(EncodingSamples.messages.map { Self.content(of: $0)[0] }) == [])
        let version = Self.frame(of: .amnesic)[0]
        try GoldenBytes.check(
            "peer-messages", version: version, EncodingSamples.messages, Self.content)
        var full = try #require(EncodingSamples.envelopes.first { $0.store != nil })
        (full.version, full.commitNumber, full.cluster, full.receiver) = (
            3, 4, EncodingSamples.nonce, Nonce(high: 1, low: 2)
        )
        (full.timing.sentNanoseconds, full.timing.echoNanoseconds) = (5, 6)
        full.timing.quorumMicroseconds = 7
        try GoldenBytes.check(
            "envelope", version: version,
            lines: [
                GoldenBytes.line("minimal", Self.frame(of: .amnesic)),
                GoldenBytes.line("full", full.bytes),
            ])
    }

    /// The bytes of a minimal envelope before the length of its message, and after the message.
    private static let (headerBytes, trailerBytes) = (44, 21)

    private static func frame(of message: PeerMessage) -> [UInt8] {
        Envelope(cluster: nil, version: 1, acceptor: EncodingSamples.nonce, messages: [message])
            .bytes
    }

    private static func content(of message: PeerMessage) -> [UInt8] {
        Array(Self.frame(of: message).dropFirst(Self.headerBytes + 4).dropLast(Self.trailerBytes))
    }

    private static func decode(message content: [UInt8]) -> Result<Envelope, WireFormatError> {
        var (out, frame) = (ByteWriter(), Self.frame(of: .amnesic))
        out.writeDelimited { $0.write(raw: content) }
        frame.replaceSubrange(Self.headerBytes..<frame.count - Self.trailerBytes, with: out.bytes)
        return Self.decode(frame)
    }

    @Test("A frame with a trailing byte is rejected", arguments: EncodingSamples.envelopes)
    func rejectsTrailingByte(envelope: Envelope) {
        for byte in [UInt8(0), 1, 255] {
            #expect(Self.decode(envelope.bytes + [byte]) == .failure(.trailing))
        }
    }

    /// Checks that a corrupted frame is either rejected or decodes to a valid message.
    ///
    /// Each byte is replaced with several other values. Every frame that still decodes must survive
    /// a round trip.
    @Test(
        "A corrupted byte never traps, and any frame that still decodes is valid",
        arguments: EncodingSamples.envelopes)
    func corruptedByteNeverTraps(envelope: Envelope) throws {
        let bytes = envelope.bytes
        for index in bytes.indices {
            for flip in [UInt8(1), 2, 0x80, 0xFF] {
                var damaged = bytes
                damaged[index] ^= flip
                guard case .success(let other) = Self.decode(damaged) else { continue }
                #expect(try Envelope(bytes: other.bytes) == other)
            }
        }
    }

    @Test("Decoding random bytes never traps", arguments: 0..<20)
    func randomBytesNeverTrap(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var decodedKinds = Set<UInt8>()
        for _ in 0..<500 {
            // The frame and the start of its message are real, so that the noise reaches the fields.
            var content = Self.content(of: random.choose(EncodingSamples.messages))
            let start = Int.random(in: 1...content.count, using: &random)
            let end = random.choose([content.count, start + Int(random.next() % 200)])
            content[start...] = ArraySlice(
                (start..<end).map { _ in UInt8(truncatingIfNeeded: random.next()) })
            guard case .success(let envelope) = Self.decode(message: content) else { continue }
            #expect(try Envelope(bytes: envelope.bytes) == envelope)
            if start < end { decodedKinds.insert(content[0]) }
        }
        #expect(decodedKinds.count >= 3)
    }

    @Test("An unknown format version or message kind is rejected")
    func rejectsUnknownVersionOrKind() {
        var bytes = EncodingSamples.envelopes[1].bytes
        bytes[0] = 1
        #expect(Self.decode(bytes) == .failure(.unknown))
        // The message kind follows the format version, the absent cluster ID, the configuration
        // version, the acceptor ID, two commit numbers, the absent receiver, the count and the length.
        for kind in [UInt8(0), 28, 255] {
            bytes = EncodingSamples.envelopes[1].bytes
            bytes[48] = kind
            #expect(Self.decode(bytes) == .failure(.unknown))
        }
    }

    @Test("D4: A commit number above the limit is rejected")
    func rejectsOversizedCommitNumber() {
        for (operation, seen) in [((1 << 62) + 1, 0), (0, UInt64.max)] as [(UInt64, UInt64)] {
            let envelope = Envelope(
                cluster: nil, version: 1, acceptor: EncodingSamples.nonce, commitNumber: operation,
                receiverWatermark: seen, messages: [.probe(sequence: 1)])
            #expect(Self.decode(envelope.bytes) == .failure(.tooLarge))
        }
    }

    @Test("An oversized frame is rejected before it is parsed")
    func rejectsOversizedFrame() {
        let bytes = [UInt8](repeating: 1, count: Limits.peerFrameBytes + 1)
        #expect(Self.decode(bytes) == .failure(.tooLarge))
    }

    private static func isRejected(_ message: PeerMessage) -> Bool {
        let envelope = Envelope(
            cluster: nil, version: 1, acceptor: EncodingSamples.nonce, messages: [message])
        guard case .failure = Self.decode(envelope.bytes) else { return false }
        return true
    }

    @Test("P5: A ballot whose counter exceeds the limit is rejected")
    func rejectsOversizedBallotCounter() {
        let beyond = Ballot(counter: Limits.counter + 1, incarnation: 0)
        #expect(Self.isRejected(.prepare(attempt: 1, EncodingSamples.register, beyond)))
        #expect(Self.isRejected(.nack(attempt: 1, promised: beyond)))
        let last = Ballot(counter: Limits.counter, incarnation: 0)
        #expect(!Self.isRejected(.nack(attempt: 1, promised: last)))
    }

    @Test(
        "S4: A heartbeat with an out-of-range lease duration is rejected",
        arguments: [
            Duration.seconds(3601), .seconds(-1), .seconds(9_000_000_000), .zero,
            .milliseconds(999),
        ])
    func rejectsInvalidLease(leaseDuration: Duration) {
        var heartbeat = EncodingSamples.heartbeat
        heartbeat.leaseDuration = leaseDuration
        #expect(Self.isRejected(.heartbeat(heartbeat)))
    }

    @Test("An oversized record is rejected")
    func rejectsOversizedRecord() {
        func accept(_ count: Int) -> PeerMessage {
            .accept(
                attempt: 1, EncodingSamples.register,
                Accepted(
                    ballot: EncodingSamples.ballot, value: [UInt8](repeating: 0, count: count)),
                promiseNext: false)
        }
        #expect(!Self.isRejected(accept(Limits.recordBytes)))
        #expect(Self.isRejected(accept(Limits.recordBytes + 1)))
    }

    @Test("A message with too many voters, registers or digests is rejected")
    func rejectsOversizedLists() {
        var configuration = EncodingSamples.configuration
        configuration.voters.append(
            .init(host: EncodingSamples.name("z"), acceptor: EncodingSamples.nonce))
        #expect(Self.isRejected(.configuration(configuration)))
        #expect(Self.isRejected(.digest([UInt64](repeating: 0, count: 257))))
        let entry = RegisterBallot(
            register: EncodingSamples.register, ballot: EncodingSamples.ballot)
        let many = [RegisterBallot](repeating: entry, count: Limits.inventoryCount + 1)
        #expect(Self.isRejected(.inventory(buckets: [1], many, isResponse: false)))
        #expect(!Self.isRejected(.inventory(buckets: [1], many.dropLast(), isResponse: false)))
    }

    /// Each of these values once crashed the process in later arithmetic.
    @Test(
        "The decoder rejects numbers that would cause an overflow later",
        arguments: [
            KeyRecordChange.claim(
                session: EncodingSamples.session, nonce: EncodingSamples.nonce,
                at: WallTime(milliseconds: .min)),
            .claim(
                session: SessionID(host: EncodingSamples.host, epoch: .max),
                nonce: EncodingSamples.nonce,
                at: EncodingSamples.time),
            .reap(at: WallTime(milliseconds: .max)),
            .started(nonce: EncodingSamples.nonce, processID: 1, at: WallTime(milliseconds: .min)),
            .free(
                nonce: EncodingSamples.nonce,
                KeyRecordChange.ExitReport(
                    termination: .lost, cause: .spontaneous, endedAt: WallTime(milliseconds: .min),
                    duration: .zero)),
            .free(
                nonce: EncodingSamples.nonce,
                KeyRecordChange.ExitReport(
                    termination: .lost, cause: .spontaneous, endedAt: EncodingSamples.time,
                    duration: .seconds(-1))),
            .run(Self.spec { $0.restart.delay = .seconds(-100) }, request: EncodingSamples.nonce),
            .run(
                Self.spec { $0.restart.maximumDelay = .nanoseconds(Int64.max) },
                request: EncodingSamples.nonce),
            .run(
                Self.spec { $0.restart.limit = .init(count: 101, within: .seconds(1)) },
                request: EncodingSamples.nonce),
            .run(
                Self.spec { $0.restart.limit = .init(count: 0, within: .seconds(1)) },
                request: EncodingSamples.nonce),
            .run(Self.spec { $0.stop.signal = 65 }, request: EncodingSamples.nonce),
            .run(Self.spec { $0.stop.signal = 0 }, request: EncodingSamples.nonce),
            .run(
                Self.spec { $0.stop.grace = .nanoseconds(Int64.max) },
                request: EncodingSamples.nonce),
            .run(
                Self.spec { $0.freezeLimit = .nanoseconds(Int64.max) },
                request: EncodingSamples.nonce),
            .run(Self.spec { $0.logs.fileCount = 0 }, request: EncodingSamples.nonce),
            .run(Self.spec { $0.logs.fileCount = 101 }, request: EncodingSamples.nonce),
            .run(Self.spec { $0.command = [] }, request: EncodingSamples.nonce),
        ])
    func rejectsValuesThatWouldOverflow(change: KeyRecordChange) {
        #expect(
            Self.isRejected(
                .forward(
                    attempt: 1, EncodingSamples.key, change, ForwardLimits(above: 1, through: 2)))
        )
    }

    private static func spec(_ change: (inout JobSpec) -> Void) -> JobSpec {
        var spec = EncodingSamples.plain
        change(&spec)
        return spec
    }
}
