import HoldfastCore
import HoldfastNode
import HoldfastRecords
import NIOCore

/// Carries out what the dispatchers of the queues decide, on the first voter that is up (C11).
///
/// Confined to the loop of the API.
final class QueueDriver {
    /// So often tasks are looked for whose time has come, and steps tried again that have failed.
    private static let interval = TimeAmount.milliseconds(250)

    private let port: HostPort
    private var dispatchers: [Key: Dispatcher] = [:]
    private var isLookDue = false
    /// Whether a look is set for later; one is for as long as any task is not done.
    private var isTimerSet = false
    /// As at the last look; other hosts look by their timer only.
    private var isFirst = true
    /// Queues that have tasks, and of which a quorum has no record.
    private var unknown: Set<Key> = []

    init(port: HostPort) { self.port = port }

    /// Begins; the port keeps this object.
    func start() {
        self.port.onKeyChange.append { _, _, now in if now.isIdleSlot { self.lookSoon() } }
        self.port.onEntryChange.append { entry, before, now in
            guard let name = TaskName(entry) else { return }
            self.lookSoon()
            guard before?.task?.assignment != nil, let trouble = now.task?.trouble(name.id) else {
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
        let queues = view.tasks.filter { !$0.value.isIdle }
        if !queues.isEmpty, !exchange(&self.isTimerSet, with: true) {
            self.port.loop.assumeIsolated().scheduleTask(in: Self.interval) {
                self.isTimerSet = false
                self.lookSoon()
            }
        }
        self.isFirst = self.port.isFirstVoter(at: now)
        self.dispatchers = self.dispatchers.filter { queues[$0.key] != nil }
        guard self.isFirst else { return }
        let hosts = view.candidates(at: now)
        for (name, index) in queues {
            // A host that has just started must not take a queue for deleted.
            guard view.keys[name] != nil || self.unknown.contains(name) else {
                self.port.ask(.read(name)) { if $0 == .chosen(nil) { self.unknown.insert(name) } }
                continue
            }
            let known = Dispatcher.Knowledge(
                queue: view.keys[name]?.record.job, index: index, hosts: hosts,
                entry: { view.entries[$0]?.record }, slot: { view.keys[$0]?.record })
            for step in self.dispatchers[name, default: Dispatcher(name)].steps(
                known, at: view.clusterTime(at: now))
            {
                self.port.ask(Self.request(step)) { self.take($0, for: step) }
            }
        }
    }

    private static func request(_ step: Dispatcher.Step) -> NodeRequest {
        switch step.action {
        case .hand(let slot, let spec): .change(slot, .run(spec))
        case .read: .readEntry(step.task.entry, within: nil)
        case .write(let task, let token, let keep):
            .write(task, step.task, if: .token(token), keep: keep)
        }
    }

    private func take(_ response: NodeResponse, for step: Dispatcher.Step) {
        let end = {
            self.dispatchers[step.task.queue]?.end(step)
            self.lookSoon()
        }
        switch response {
        case .entry(let entry, nil):
            self.dispatchers[step.task.queue]?.found(entry, by: step)
            end()
        case .chosen: end()
        default: self.port.loop.assumeIsolated().scheduleTask(in: Self.interval, end)
        }
    }
}

extension NodeRequest {
    /// Writes a task, or deletes it.
    static func write(
        _ task: QueuedTask?, _ name: TaskName, if condition: EntryCondition, keep: Duration? = nil
    ) -> Self {
        let now = WallClock.read()
        let put = task.map {
            EntryPut(
                value: $0.bytes, bindings: Bindings(until: keep), condition: condition, at: now)
        }
        return .changeEntry(
            name.entry,
            put.map { .put($0) } ?? .delete(EntryDeletion(condition: condition, at: now)),
            within: nil)
    }
}
