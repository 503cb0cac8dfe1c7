import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastServer

/// The tasks of a queue that a client can name.
///
/// The IDs of a user with a grant begin with `@USER/`. Such a user can therefore neither reach
/// another user's task nor take its key.
struct TaskScope {
    /// The scope of an operator.
    static let all = TaskScope(user: nil)

    let prefix: String

    init(user: String?) { self.prefix = user.map { "@\($0)/" } ?? "" }

    private var isRestricted: Bool { !self.prefix.isEmpty }

    /// Returns the full form of a task ID, or of the start of one.
    func qualify(_ id: String) -> String {
        id.utf8.starts(with: self.prefix.utf8) ? id : self.prefix + id
    }

    /// Rejects a request that would give a user with a grant more than a choice of arguments.
    func check(_ request: TaskRequest, for queue: Key) throws(APIFailure) {
        guard self.isRestricted else { return }
        // `mismatch` rejects a request with a command, whatever its directory.
        let fields = [
            ("set environment variables", request.env?.isEmpty == false),
            ("set the directory", request.directory != nil && request.command == nil),
            ("create a queue", request.create == true),
            ("use a priority above 0", request.priority ?? 0 > 0),
        ]
        guard let (action, _) = fields.first(where: \.1) else { return }
        throw Self.failure(
            403, queue, "a user with a grant cannot \(action)", "omit it, and pass only arguments")
    }

    /// Returns the error for a task that does not fit the definition of its queue.
    func mismatch(of task: QueuedTask, with spec: JobSpec, _ queue: Key) -> APIFailure? {
        switch (spec.taskProgram, task.arguments) {
        case (nil, _) where self.isRestricted:
            Self.failure(
                403, queue, "the queue runs any program, and a grant allows only arguments",
                "set 'command' for the queue in its jobs file")
        case (nil, _?):
            Self.failure(
                TaskRequest.mismatchStatus, queue, "the queue has no 'command' to take arguments",
                "send a whole command, or set 'command' for the queue in its jobs file")
        case (_?, nil):
            Self.failure(
                TaskRequest.mismatchStatus, queue, "the queue has its own 'command'",
                "send only arguments")
        case (nil, nil), (_?, _?): nil
        }
    }

    private static func failure(_ status: Int, _ queue: Key, _ why: String, _ next: String)
        -> APIFailure
    {
        APIFailure(
            status: status, summary: "cannot add a task to '\(queue)'", why: why,
            next: next + "; nothing was added", exit: status == 403 ? .notPermitted : .badData)
    }
}

extension APIRequest {
    /// Calls `body` with the client's scope in the queue of this request.
    func withTaskScope(_ body: @escaping (TaskScope) -> Void) {
        guard !self.access.mayWrite(self.peer),
            self.access.isGranted(.queue, self[.queue].text, to: self.peer)
        else { return body(.all) }
        self.withUserName { body(TaskScope(user: $0)) }
    }

    /// Calls `body` with the full ID of the task that this request names.
    func withTaskID(_ body: @escaping (Key) -> Void) {
        self.withTaskScope { scope in
            do throws(InvalidName) {
                body(try Key(scope.qualify(self[.task].text)))
            } catch {
                self.fail(.badRequest("invalid task ID", why: error.reason, next: "correct the ID"))
            }
        }
    }
}
