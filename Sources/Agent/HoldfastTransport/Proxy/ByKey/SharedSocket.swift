internal import HoldfastCore
internal import HoldfastListeners
internal import NIOCore

extension KeyAdmission {
    /// How long a client may take to name its key.
    static let greetingTimeout = TimeAmount.seconds(10)

    /// Listens on the socket that all jobs share, whose protocol `JobSocketDirectory` describes.
    package func listenOnSharedSocket(at path: String) throws {
        try self.listen(at: path, descriptors: 1, encode: \.line) { channel, socket in
            let client = ProxySocketEndpoint(budget: self.listeners.proxy.budget)
            try client.attach(to: channel, isUnixClient: true)
            client.onVerdict = { [weak input = client.unreadByte] refusal, _ in
                if refusal != nil { input?.discardInput() }
                channel.writeAndFlush(ByteBuffer(bytes: refusal?.line ?? [0x0A]), promise: nil)
            }
            self.readLine(from: client, on: channel.eventLoop) { line in
                client.isFramed = !line.hasSuffix("\traw")
                guard let key = try? Key(String(line.dropLast(client.isFramed ? 0 : 4))) else {
                    return client.refuse(self.policy.explain(.invalidKey))
                }
                self.admit(client, to: key, as: socket)
            }
        }
    }

    /// Reads the line with the key, after which the client waits for the reply.
    ///
    /// An invalid line is empty.
    private func readLine(
        from client: ProxySocketEndpoint, on loop: any EventLoop,
        _ completion: @escaping (String) -> Void
    ) {
        let limit = Limits.keyBytes + "\traw\n".utf8.count
        let timer = loop.assumeIsolated().scheduleTask(in: Self.greetingTimeout) { client.reset() }
        client.onClose = { timer.cancel() }
        var line: [UInt8] = []
        client.unreadByte?.notify {
            guard let bytes = client.unreadByte?.read(upTo: limit + 1) else {
                return client.reset()
            }
            line += bytes.readableBytesView
            guard line.contains(0x0A) || line.count >= limit else { return }
            client.onClose.take()?()
            client.unreadByte?.notify(client.resumeReading)
            // Bytes that are not UTF-8 must not lead to the key that has their replacement character.
            let text = line.last == 0x0A ? String(validating: line.dropLast(), as: UTF8.self) : nil
            completion(text ?? "")
        }
    }
}
