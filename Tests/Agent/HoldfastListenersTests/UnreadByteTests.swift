import Glibc
import NIOCore
import NIOPosix
import Testing

@testable import HoldfastListeners

@Suite("The unread byte of a Unix client")
struct UnreadByteTests {
    private final class NoReads: ChannelOutboundHandler, Sendable {
        typealias OutboundIn = ByteBuffer

        func read(context: ChannelHandlerContext) {}
    }

    @Test("Input that arrives before the channel is active is reported once it can be read")
    func earlyInput() throws {
        var ends: [CInt] = [-1, -1]
        try #require(socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue), 0, &ends) == 0)
        defer { Glibc.close(ends[0]) }
        send(ends[0], "key", 3, 0)
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let received = loop.makePromise(of: String?.self)
        let channel = try ClientBootstrap(group: loop).channelInitializer { channel in
            loop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHandler(NoReads())
                let input = try UnreadByte(of: channel)
                input.notify { received.succeed(input.read(upTo: 9).map(String.init(buffer:))) }
            }.flatMap { loop.scheduleTask(in: .milliseconds(50)) {}.futureResult }
        }
        .withConnectedSocket(ends[1]).wait()
        #expect(try received.futureResult.wait() == "key")
        try channel.close().wait()
    }

    /// The keeper closes the sockets on kernels before 6.16.
    @Test(
        "C43: Every byte is read once, and a close is a reset unless the input was discarded",
        arguments: [false, true], [false, true])
    func close(isOrderly: Bool, hasKeeper: Bool) throws {
        var ends: [CInt] = [-1, -1]
        try #require(socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue), 0, &ends) == 0)
        let (client, server) = (ends[0], ends[1])
        defer { Glibc.close(client) }
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let channel = try ClientBootstrap(group: loop).channelInitializer {
            $0.pipeline.addHandler(NoReads())
        }
        .withConnectedSocket(server).wait()
        var reference =
            hasKeeper ? DescriptorDisposalClient.shared.keep(connection: server, on: loop) : nil
        let received = try loop.submit {
            let input = try UnreadByte(of: channel)
            var received: [String?] = []
            for text in ["a", "bc", "", "defg", ""] {
                send(client, text, text.utf8.count, 0)
                received.append(input.read(upTo: 3).map(String.init(buffer:)))
            }
            let late = [UInt8](repeating: 1, count: 8192)
            send(client, late, late.count, 0)
            channel.writeAndFlush(ByteBuffer(string: "half"), promise: nil)
            if isOrderly { input.discardInput() }
            channel.close(promise: nil)
            return received
        }.wait()
        #expect(received == ["a", "bc", "", "def", "g"])
        try channel.closeFuture.wait()
        _ = reference.take()
        var bytes = [UInt8](repeating: 0, count: 16)
        #expect(recv(client, &bytes, bytes.count, 0) == 4)
        let outcome = recv(client, &bytes, bytes.count, 0) < 0 ? errno : 0
        #expect(outcome == (isOrderly ? 0 : ECONNRESET))
    }
}
