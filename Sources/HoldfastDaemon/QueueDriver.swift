import HoldfastCore
import HoldfastNode
import HoldfastRecords
import NIOCore

/// Runs the `QueueScheduler` of this agent, which acts on the first voter that is up (C11).
///
/// Confined to the loop of the API.
final class QueueDriver {
    private static let interval = TimeAmount(QueueScheduler.interval)

    private let port: HostPort
    private var scheduler = QueueScheduler()
    private var isLookDue = false
    /// Whether a look is set for later; one is for as long as any task is not done.
    private var isTimerSet = false
    /// As at the last look; other hosts look by their timer only.
    private var isFirst = true

    init(port: HostPort) { self.port = port }

    /// Begins; the port keeps this object.
    func start() {
        self.port.onKeyChange.append { _, _, now in if now.isIdleSlot { self.lookSoon() } }
        self.port.onEntryChange.append { entry, before, now in
            guard let name = TaskName(entry) else { return }
            self.lookSoon()
            guard before?.task?.assignment != nil, let trouble = now.task?.troubleWithAdvice(name)
            else {
                return
            }
            let event = ObservedEvent(
                kind: trouble.kind == .held ? .held : .gaveUp, key: name.queue, host: trouble.host,
                token: trouble.token, text: trouble.text)
            self.port.observe(event, at: WallClock.read())
        }
    }

    private func lookSoon() {
        guard self.isFirst || !self.isTimerSet, !exchange(&self.isLookDue, with: true) else {
            return
        }
        self.port.look {
            self.isLookDue = false
            self.look()
        }
    }

    private func look() {
        let (view, now) = (self.port.view, HostDriver.now())
        if view.tasks.values.contains(where: { !$0.isIdle }),
            !exchange(&self.isTimerSet, with: true)
        {
            self.port.loop.assumeIsolated().scheduleTask(in: Self.interval) {
                self.isTimerSet = false
                self.lookSoon()
            }
        }
        self.isFirst = self.port.isFirstVoter(at: now)
        guard self.isFirst else { return self.scheduler.standBy() }
        let known = QueueScheduler.Knowledge(
            tasks: view.tasks, hosts: view.candidates(at: now), configuration: view.configuration,
            entry: { view.entries[$0]?.record }, key: { view.keys[$0]?.record })
        for operation in self.scheduler.operations(known, at: view.clusterTime(at: now)) {
            self.port.ask(operation.request) { self.take($0, for: operation) }
        }
    }

    private func take(_ response: NodeResponse, for operation: QueueScheduler.Operation) {
        let finish = {
            self.scheduler.finish(operation)
            self.lookSoon()
        }
        guard !self.scheduler.receive(response, for: operation) else { return finish() }
        self.port.loop.assumeIsolated().scheduleTask(in: Self.interval, finish)
    }
}
