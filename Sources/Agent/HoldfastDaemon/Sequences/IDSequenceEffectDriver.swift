package import HoldfastCore
import HoldfastSequences
import HoldfastStorage
package import Logging
package import NIOCore

/// Executes the effects of a `IDSequenceStateMachine`: disk writes, peer messages and responses.
///
/// Confined to the sequence loop, so that it neither delays nor waits for the lease loop and the
/// API loop.
package final class IDSequenceEffectDriver {
    private let loop: any EventLoop
    private let path: String
    private let client: IDSequenceAllocatorClient
    private let send: ([UInt8], HostName) -> Void
    private let logger: Logger
    private var node: IDSequenceStateMachine?
    private var committer: IDSequenceDiskWriter?
    /// The error that requests receive while the state machine is unavailable.
    private var unavailableError = IDSequenceRequestError.failure(.unavailable)
    private var responseHandlers: [UInt64: @Sendable (SequenceResult) -> Void] = [:]
    private var lastRequestID: UInt64 = 0
    private lazy var wakeUp = WakeUpTimer(loop: self.loop) { [weak self] in self?.step(.timerFired)
    }
    private var isDiskFull = false

    /// Opens the sequence database and creates the state machine.
    ///
    /// - Parameters:
    ///   - host: The name of this host.
    ///   - path: The path of the database, which is created if it does not exist.
    ///   - client: The client through which other loops reach this driver.
    ///   - logger: The logger for storage failures.
    ///   - loop: The caller's event loop, which must not be the lease loop or the API loop.
    ///   - send: Sends a message to the sequence state machine of another host. Delivery is not
    ///     guaranteed.
    package init(
        host: HostName, path: String, client: IDSequenceAllocatorClient, logger: Logger,
        loop: any EventLoop,
        send: @escaping ([UInt8], HostName) -> Void
    ) {
        self.loop = loop
        self.path = path
        self.client = client
        self.send = send
        self.logger = logger
        do {
            let store = try KeyValueTable(path: path)
            let rows = try store.load().map { IDSequenceStoreWrite(key: $0.key, value: $0.value) }
            self.node = IDSequenceStateMachine(
                host: host, stored: try StoredIDSequenceState(rows: rows),
                randomness: SystemRandomness.seed(), now: NodeDriver.now())
            self.committer = IDSequenceDiskWriter(store, loop: loop) { [weak self] in
                self?.handle($0)
            }
        } catch let failure as FatalStoreError {
            self.fail(failure)
        } catch {
            self.fail(.corrupt(path: path, detail: "\(error)"))
        }
    }

    package func handle(_ command: IDSequenceLoopCommand) {
        switch command {
        case .event(let event): self.step(event)
        case .request(let request, let completion):
            guard self.node != nil else { return completion(.failure(self.unavailableError)) }
            self.lastRequestID += 1
            self.responseHandlers[self.lastRequestID] = completion
            self.step(.requested(self.lastRequestID, request))
        }
    }

    private func step(_ event: IDSequenceEvent) {
        let now = NodeDriver.now()
        guard let effects = self.node?.receive(event, at: now) else { return }
        for effect in effects { self.perform(effect) }
        self.wakeUp.set(after: self.node?.nextWakeUp(after: now), from: now)
    }

    private func perform(_ effect: IDSequenceEffect) {
        switch effect {
        case .write(let rows, let number): self.committer?.write(rows, number: number)
        case .send(let bytes, let host): self.send(bytes, host)
        case .respond(let id, let result):
            self.responseHandlers.removeValue(forKey: id)?(result.mapError { .failure($0) })
        case .renumbered(let name): self.client.notifyRenumbered(name)
        }
    }

    private func handle(_ report: IDSequenceDiskWriter.Report) {
        switch report {
        case .wrote(let number):
            self.isDiskFull = false
            self.step(.wrote(through: number))
        case .full(let number):
            if !self.isDiskFull {
                self.logger.error(
                    "the disk is full, so this host cannot issue sequence numbers",
                    metadata: ["hint": "free up disk space"])
            }
            self.isDiskFull = true
            self.step(.writeFailed(through: number))
        case .failed(let failure): self.fail(failure)
        }
    }

    /// Disables sequences until the agent restarts.
    ///
    /// The rest of the agent does not depend on them.
    private func fail(_ failure: FatalStoreError) {
        let why = failure.why
        self.client.storageFailure.withLock { $0 = failure }
        self.logger.error(
            "cannot use the sequence database on this host",
            metadata: [
                "file": "\(self.path)", "cause": "\(why)",
                "hint": "run 'holdfast status'",
            ])
        self.unavailableError = .storageFailed(why: why)
        self.node = nil
        self.wakeUp.cancel()
        let handlers = self.responseHandlers
        self.responseHandlers = [:]
        for completion in handlers.values { completion(.failure(self.unavailableError)) }
    }

    /// Stops the commit thread and closes the database.
    ///
    /// Later requests fail.
    package func stop() throws {
        self.node = nil
        self.wakeUp.cancel()
        try self.committer?.stop()
        self.committer = nil
    }
}
