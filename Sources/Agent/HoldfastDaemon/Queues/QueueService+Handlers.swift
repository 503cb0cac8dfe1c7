import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastServer

extension QueueService {
    /// Registers the handlers for queues and their tasks.
    func register(with router: Router, _ admission: WriteAdmission, policy: HostJobLaunchPolicy) {
        self.context.handleListing(.listQueues, "cannot list the queues", on: router) {
            self.queues($0.reply)
        }
        self.context.handleListing(.listTasks, "cannot list the tasks", on: router) { request in
            request.withTaskScope { scope in
                let range = request.arguments.range
                let scoped = KeyPageBounds(
                    prefix: scope.qualify(range.prefix), after: range.after, limit: range.limit)
                self.tasks(of: request[.queue], scoped, in: request[.taskStates], request.reply)
            }
        }
        router.handle(.addTask) { request in
            let queue = request[.queue]
            let role = request.role
            let rights = PrivilegeEscalationCheck(for: request, policy)
            // An operator's task runs with the account and the plan of its queue.
            var spec = role == .operator ? self.node.cache.keys[queue]?.record.job?.spec : nil
            spec?.role = role
            let jobs = spec.map { [(queue, $0)] } ?? []
            request.decode(inBackground: !jobs.isEmpty) { body in
                try rights.check(jobs, action: "add a task to queue")
                return body
            } then: { body in
                admission.admit(
                    .task(request.bytes.count, isNew: true), for: request,
                    else: "cannot add a task to '\(queue)'"
                ) {
                    request.withTaskScope {
                        self.add(
                            body, to: queue, as: role, in: $0, auditor: request.auditor,
                            request.reply)
                    }
                }
            }
        }
        router.handle(.getQueue) {
            let reply = CancellableReply<QueueDocument>($0.reply)
            $0.cancelOnDisconnect(reply.cancel)
            self.queue($0[.queue], wait: $0[.wait], reply)
        }
        router.handle(.pauseQueue) { request in
            let queue = request[.queue]
            let pause = try request.pause(of: queue, at: self.now)
            let reply = request.audited(request.pauseAction, key: queue)
            self.context.request(
                pause, as: .pauseQueue(pause), of: queue, for: request,
                self.responder(to: "pause", queue, reply))
        }
        router.handle(.resumeQueue) { request in
            let queue = request[.queue]
            let isWindow = request[.inWindow]
            let reply = request.audited(isWindow ? "resume '*'" : "resume", key: queue)
            self.node.request(
                .change(queue, isWindow ? .window(.resume) : .pauseQueue(nil)),
                self.responder(to: "resume", queue, reply))
        }
        router.handle(.getTask) { request in
            request.withTaskID { id in
                let reply = CancellableReply<TaskDocument>(request.reply)
                request.cancelOnDisconnect(reply.cancel)
                self.task(
                    id, of: request[.queue], in: request[.taskStates], wait: request[.wait], reply)
            }
        }
        router.handle(.retryTask) { request in
            request.withTaskID { id in
                let entry = QueuedTaskID(id, in: request[.queue])?.entry
                let size = entry.flatMap { self.node.cache.entries[$0]?.record.valueSize }
                admission.admit(
                    .task(size ?? QueuedTask.byteLimit / 8, isNew: false), for: request,
                    else: "cannot retry the task '\(id)'"
                ) { self.change(request, .retry) }
            }
        }
        router.handle(.deleteTask) { self.change($0, .delete) }
    }

    private func change(_ request: APIRequest<Void, TaskDocument>, _ action: Action) {
        request.withTaskID { id in
            let command = "queue \(action) \(TerminalSanitizer.shellQuote(id.text))"
            self.perform(
                action, id, of: request[.queue], in: request[.taskStates],
                request.audited(command, key: request[.queue], category: .task))
        }
    }
}
