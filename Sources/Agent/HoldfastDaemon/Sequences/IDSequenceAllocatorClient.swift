package import HoldfastCore
package import HoldfastSequences
import HoldfastStorage
package import NIOCore
import Synchronization

/// The error for a failed sequence request.
package enum IDSequenceRequestError: Error, Hashable, Sendable {
    case failure(IDSequenceFailure)
    /// This host's sequence database is unusable, for the given reason.
    case storageFailed(why: String)
}

package typealias SequenceResult = Result<IDSequenceResponse, IDSequenceRequestError>

/// A command that another event loop sends to the sequence loop.
package enum IDSequenceLoopCommand: Sendable {
    case event(IDSequenceEvent)
    case request(IDSequenceRequest, @Sendable (SequenceResult) -> Void)
}

/// The thread-safe interface through which other event loops use this host's sequence state
/// machine.
package final class IDSequenceAllocatorClient: Sendable {
    private let commands: Mailbox<IDSequenceLoopCommand>
    private let listeners = Mutex<[@Sendable (IDSequenceName) -> Void]>([])
    /// The reason why the sequence database cannot be used, if there is one.
    let storageFailure = Mutex<FatalStoreError?>(nil)

    package init(commands: Mailbox<IDSequenceLoopCommand>) { self.commands = commands }

    /// Sends a request to the sequence loop.
    ///
    /// `completion` is called once on `loop`, never before this method returns.
    package func request(
        _ request: IDSequenceRequest, on loop: any EventLoop,
        _ completion: @escaping (SequenceResult) -> Void
    ) {
        let bound = NIOLoopBound(completion, eventLoop: loop)
        self.commands.post(.request(request) { result in loop.execute { bound.value(result) } })
    }

    /// Sends the current member list.
    ///
    /// `hasJoined` is true if the cluster existed before this host became a member.
    func update(members: [HostName], hasJoined: Bool) {
        self.commands.post(.event(.members(members, hasJoined: hasJoined)))
    }

    /// Forwards a message from the sequence state machine of another host.
    func receive(_ content: [UInt8], from host: HostName) {
        self.commands.post(.event(.received(content, from: host)))
    }

    /// Registers `listener` to be called on `loop` whenever one of this host's numbers is
    /// renumbered.
    package func onRenumbering(
        on loop: any EventLoop, _ listener: @escaping (IDSequenceName) -> Void
    ) {
        let bound = NIOLoopBound(listener, eventLoop: loop)
        self.listeners.withLock { listeners in
            listeners.append { name in loop.execute { bound.value(name) } }
        }
    }

    func notifyRenumbered(_ name: IDSequenceName) {
        for listener in self.listeners.withLock(\.self) { listener(name) }
    }
}
