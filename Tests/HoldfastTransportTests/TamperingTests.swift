import Foundation
import HoldfastTransport
import Synchronization
import Testing

extension TransportTests {
    @Suite("Somebody on the line between two hosts")
    struct TamperingTests {
        enum Trick: CaseIterable {
            case none, replay, reorder, drop, cut, change

            /// What goes on of three records of TLS.
            func apply(_ records: [[UInt8]]) -> [UInt8] {
                let (second, third) = (records[1], records[2])
                let rest: [[UInt8]] =
                    switch self {
                    case .none: [second, third]
                    case .replay: records
                    case .reorder: [third, second]
                    case .drop: [third]
                    case .cut: [second.dropLast(9), third]
                    case .change: [second.enumerated().map { $0 == 99 ? ~$1 : $1 }, third]
                    }
                return records[0] + rest.joined()
            }
        }

        /// Longer than anything in a handshake.
        private static let frameBytes = 5000

        @Test(
            "nothing that is replayed, reordered, cut or changed is heard",
            arguments: Trick.allCases)
        func tricks(trick: Trick) async throws {
            let b = try await TestHost("b", port: 0, peers: [("a", 1)])
            let port = Mutex<UInt16?>(nil)
            let said = Mutex<[UInt8]?>(nil)
            Thread.detachNewThread { [target = b.port] in
                guard let listener = try? RawSocket(listeningAt: 0) else { return }
                port.withLock { $0 = listener.port }
                let all = try? Self.carry(
                    from: listener.takeConnection(), to: RawSocket(to: target), trick)
                said.withLock { $0 = all }
            }
            try await eventually("the line is there") { port.withLock { $0 != nil } }
            let a = try await TestHost(
                "a", port: 0, peers: [("b", port.withLock { $0 ?? 1 })])
            try await eventually("a is up") { a.recorder.events.contains(.up("b")) }
            let frames = (1...3).map { [UInt8](repeating: $0, count: Self.frameBytes) }
            for frame in frames {
                try await a.send([frame], to: "b")
                try await Task.sleep(for: .milliseconds(20))
            }
            try await eventually("all was carried") { said.withLock { $0 != nil } }
            try await a.stop()
            // The whole connection once more, from its first byte.
            let again = try RawSocket(to: b.port)
            again.send(said.withLock { $0 ?? [] })
            #expect(again.isClosedByPeer)
            // What came in one piece with the trick may be dropped with it.
            #expect(
                trick == .none
                    ? b.recorder.frames == frames : [[], [frames[0]]].contains(b.recorder.frames))
            try await b.stop()
        }

        /// - Returns: All that the sender said, once the receiver has closed the connection.
        private static func carry(from sender: RawSocket, to receiver: RawSocket, _ trick: Trick)
            -> [UInt8]?
        {
            var (said, held) = ([UInt8](), [[UInt8]]())
            while held.count < 3 {
                var ends = [sender, receiver].map {
                    pollfd(fd: $0.descriptor, events: Int16(POLLIN), revents: 0)
                }
                guard poll(&ends, 2, 30_000) > 0 else { return nil }
                let (from, to) = ends[0].revents != 0 ? (sender, receiver) : (receiver, sender)
                var record = from.read(5)
                guard record.count == 5 else { return nil }
                record += from.read(Int(record[3]) << 8 | Int(record[4]))
                if from === sender { said += record }
                if record.count > Self.frameBytes { held.append(record) } else { to.send(record) }
            }
            receiver.send(trick.apply(held))
            if trick == .none { shutdown(receiver.descriptor, CInt(SHUT_WR)) }
            return receiver.isClosedByPeer ? said : nil
        }
    }
}
