internal import Holdfast
package import HoldfastAPI
package import HoldfastCore

/// Queues from a command's side.
extension APIClient {
    package func queues() throws(APIFailure) -> QueueList { try self.ask(Request("GET", "queues")) }

    /// Passes the tasks of a queue to `take`, page by page.
    package func eachPage(
        ofTasks queue: Key, in states: [TaskDocument.State] = [],
        _ take: ([TaskDocument]) throws -> Void
    ) throws {
        try KeyPages.each(prefix: "") { range in
            let list: TaskList = try self.ask(
                Request("GET", "queues", queue.text, "tasks").with(range).with(states))
            try take(list.tasks)
            return list.next
        }
    }

    package func add(_ task: TaskRequest, to queue: Key) throws(APIFailure) -> TaskDocument {
        try self.ask(
            Request("POST", "queues", queue.text, "tasks").with(body: Self.encode(task)),
            lookWith: Self.command(listing: queue))
    }

    package func perform(
        _ order: TaskOrder, _ id: String, of queue: Key, in states: [TaskDocument.State] = []
    ) throws(APIFailure) -> TaskDocument {
        let request =
            order == .retry
            ? Request("POST", "queues", queue.text, "tasks", id, "retry")
            : Request(order == .drop ? "DELETE" : "GET", "queues", queue.text, "tasks", id)
        return try self.ask(request.with(states), lookWith: Self.command(listing: queue))
    }

    private static func command(listing queue: Key) -> String {
        "holdfast queue ls \(Printable.shellWord(queue.text))"
    }
}

extension Request {
    fileprivate func with(_ states: [TaskDocument.State]) -> Request {
        self.with("state", states.isEmpty ? nil : states.map(\.rawValue).joined(separator: ","))
    }
}
