import HoldfastAPI
import HoldfastCore
import HoldfastServer

extension QueueService {
    /// Registers the handlers for queues and their tasks.
    func register(with router: Router) {
        router.handle(.listQueues) { self.queues($0.reply) }
        router.handle(.listTasks) {
            self.tasks(of: $0[.queue], $0.arguments.range, in: $0[.taskStates], $0.reply)
        }
        router.handle(.addTask) { request in
            request.decode {
                self.add($0, to: request[.queue], auditor: request.auditor, request.reply)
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
        router.handle(.dropTask) { self.change($0, .drop) }
    }

    private func change(_ request: APIRequest<Void, TaskDocument>, _ action: Action) {
        let (id, queue) = (request[.task], request[.queue])
        let command = "queue \(action) \(TerminalSanitizer.shellQuote(id.text))"
        self.perform(
            action, id, of: queue, in: request[.taskStates],
            request.audited(command, key: queue, category: .task))
    }
}
