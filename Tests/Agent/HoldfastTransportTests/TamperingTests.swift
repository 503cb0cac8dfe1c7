import Foundation
import HoldfastTransport
import Synchronization
import Testing

extension TransportTests {
    @Suite("Man-in-the-middle tampering")
    struct TamperingTests {
        enum Attack: CaseIterable {
            case none, replay, reorder, drop, truncate, modify

            /// Returns the bytes that the attacker forwards in place of three TLS records.
            func apply(_ records: [[UInt8]]) -> [UInt8] {
                let (second, third) = (records[1], records[2])
                let rest: [[UInt8]] =
                    switch self {
                    case .none: [second, third]
                    case .replay: records
                    case .reorder: [third, second]
                    case .drop: [third]
                    case .truncate: [second.dropLast(9), third]
                    case .modify: [second.enumerated().map { $0 == 99 ? ~$1 : $1 }, third]
                    }
                return records[0] + rest.joined()
            }
        }

        /// The size of a test frame.
        ///
        /// It is larger than any handshake record, so the attacker can recognize frames by their
        /// size.
        private static let frameBytes = 5000

        @Test(
            "Replayed, reordered, dropped, truncated or modified records are never delivered",
            arguments: Attack.allCases)
        func tampering(attack: Attack) async throws {
            let b = try await PeerTestHost("b", port: 0, peers: [("a", 1)])
            let port = Mutex<UInt16?>(nil)
            let captured = Mutex<[UInt8]?>(nil)
            Thread.detachNewThread { [target = b.port] in
                guard let listener = try? RawSocket(listeningAt: 0) else { return }
                port.withLock { $0 = listener.port }
                let all = try? Self.forward(
                    from: listener.acceptConnection(), to: RawSocket(to: target), attack)
                captured.withLock { $0 = all }
            }
            try await eventually("the proxy is listening") { port.withLock { $0 != nil } }
            let a = try await PeerTestHost(
                "a", port: 0, peers: [("b", port.withLock { $0 ?? 1 })])
            try await eventually("a is up") { a.recorder.events.contains(.up("b")) }
            let frames = (1...3).map { [UInt8](repeating: $0, count: Self.frameBytes) }
            for frame in frames {
                try await a.send([frame], to: "b")
                try await Task.sleep(for: .milliseconds(20))
            }
            try await eventually("all records were forwarded") { captured.withLock { $0 != nil } }
            try await a.stop()
            // Replay the entire connection from its first byte.
            let replay = try RawSocket(to: b.port)
            replay.send(captured.withLock { $0 ?? [] })
            #expect(replay.isClosedByPeer)
            // The first frame arrives in the same segment as the tampered records, so it may be
            // dropped with them.
            #expect(
                attack == .none
                    ? b.recorder.frames == frames : [[], [frames[0]]].contains(b.recorder.frames))
            try await b.stop()
        }

        /// Forwards TLS records in both directions, and applies `attack` to the first three frames.
        ///
        /// - Returns: All bytes that the sender sent, or `nil` if the receiver did not close the
        ///   connection.
        private static func forward(
            from sender: RawSocket, to receiver: RawSocket, _ attack: Attack
        )
            -> [UInt8]?
        {
            var (captured, held) = ([UInt8](), [[UInt8]]())
            while held.count < 3 {
                var ends = [sender, receiver].map {
                    pollfd(fd: $0.descriptor, events: Int16(POLLIN), revents: 0)
                }
                guard poll(&ends, 2, 30_000) > 0 else { return nil }
                let (from, to) = ends[0].revents != 0 ? (sender, receiver) : (receiver, sender)
                var record = from.read(5)
                guard record.count == 5 else { return nil }
                record += from.read(Int(record[3]) << 8 | Int(record[4]))
                if from === sender { captured += record }
                if record.count > Self.frameBytes { held.append(record) } else { to.send(record) }
            }
            receiver.send(attack.apply(held))
            if attack == .none { shutdown(receiver.descriptor, CInt(SHUT_WR)) }
            return receiver.isClosedByPeer ? captured : nil
        }
    }
}
