import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastServer

extension QueueService {
    /// Registers the handlers for queues and their tasks.
    func register(with router: Router, policy: HostJobLaunchPolicy) {
        router.handle(.listQueues) { self.queues($0.reply) }
        router.handle(.listTasks) {
            self.tasks(of: $0[.queue], $0.arguments.range, in: $0[.taskStates], $0.reply)
        }
        router.handle(.addTask) { request in
            let (queue, role) = (request[.queue], request.role)
            let rights = PrivilegeEscalationCheck(for: request, policy)
            // An operator's task runs with the account and the plan of its queue.
            var spec = role == .operator ? self.node.cache.keys[queue]?.record.job?.spec : nil
            spec?.role = role
            let jobs = spec.map { [(queue, $0)] } ?? []
            request.decode(inBackground: !jobs.isEmpty) { body in
                try rights.check(jobs, action: "add a task to queue")
                return body
            } then: {
                self.add($0, to: queue, as: role, auditor: request.auditor, request.reply)
            }
        }
        router.handle(.getQueue) {
            let reply = CancellableReply<QueueDocument>($0.reply)
            $0.cancelOnDisconnect(reply.cancel)
            self.queue($0[.queue], wait: $0[.wait], reply)
        }
        router.handle(.pauseQueue) { request in
            let (queue, duration) = (request[.queue], request[.pauseDuration])
            let note = try ScheduleService.pauseNote(request[.note], for: queue)
            let option = duration.map { " --for \(DurationFormat.format($0))" } ?? ""
            self.setPause(
                self.pause(for: duration, note: note), of: queue,
                request.audited("pause" + option, key: queue))
        }
        router.handle(.resumeQueue) {
            self.setPause(nil, of: $0[.queue], $0.audited("resume", key: $0[.queue]))
        }
        router.handle(.getTask) {
            let reply = CancellableReply<TaskDocument>($0.reply)
            $0.cancelOnDisconnect(reply.cancel)
            self.task($0[.task], of: $0[.queue], in: $0[.taskStates], wait: $0[.wait], reply)
        }
        router.handle(.retryTask) { self.change($0, .retry) }
        router.handle(.deleteTask) { self.change($0, .delete) }
    }

    private func change(_ request: APIRequest<Void, TaskDocument>, _ action: Action) {
        let (id, queue) = (request[.task], request[.queue])
        let command = "queue \(action) \(TerminalSanitizer.shellQuote(id.text))"
        self.perform(
            action, id, of: queue, in: request[.taskStates],
            request.audited(command, key: queue, category: .task))
    }
}
