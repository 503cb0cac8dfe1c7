import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// The requests that change one job's copy of the maintenance window (C40).
extension APIServiceContext {
    /// Requests the pause of a schedule or a queue, as its parameters ask.
    func request<Response>(
        _ pause: SchedulePause, as own: RequestedJobChange, of key: Key,
        for request: APIRequest<Void, Response>, _ completion: @escaping (NodeResponse) -> Void
    ) {
        if request[.inWindow] {
            self.node.request(.change(key, .window(.pause(pause))), completion)
        } else if request[.keepsLongerPause] {
            self.request(
                own, of: key, skipsIf: { $0.ownPause?.outlasts(pause) == true }, completion)
        } else {
            self.node.request(.change(key, own), completion)
        }
    }

    /// Creates a queue for its first task, with a copy of the maintenance window.
    ///
    /// A command that changes the window meanwhile may not list the queue, so the window is read again.
    func create(queue: Key, _ spec: JobSpec, _ completion: @escaping (NodeResponse) -> Void) {
        self.readWindow(onFailure: completion) { window in
            self.node.request(.change(queue, .run(spec))) { response in
                guard case .changed = response else { return completion(response) }
                self.confirm(window, of: queue) { completion($0 ?? response) }
            }
        }
    }

    private func confirm(
        _ copied: WindowEntry, of queue: Key,
        _ completion: @escaping (_ failure: NodeResponse?) -> Void
    ) {
        self.readWindow(onFailure: completion) { window in
            guard window != copied else { return completion(nil) }
            let pause = window.pause.map(WindowChange.pause) ?? .resume
            self.node.request(.change(queue, .window(pause))) { _ in
                self.node.request(.change(queue, .window(window.stops ? .stop : .start))) { _ in
                    self.confirm(window, of: queue, completion)
                }
            }
        }
    }

    private func readWindow(
        onFailure: @escaping (NodeResponse) -> Void, _ body: @escaping (WindowEntry) -> Void
    ) {
        self.node.request(.readEntry(WindowEntry.id, within: nil)) { response in
            guard case .entry(let record, _) = response else { return onFailure(response) }
            body(WindowEntry(in: record))
        }
    }

    private func request(
        _ change: RequestedJobChange, of key: Key, skipsIf isDone: @escaping (KeyRecord) -> Bool,
        _ completion: @escaping (NodeResponse) -> Void
    ) {
        self.node.request(.read(key)) { response in
            guard case .chosen(let record) = response else {
                return completion(response.asReadFailure)
            }
            guard let record, record.job != nil else {
                return completion(.refused(.unknownKey, record))
            }
            guard !isDone(record) else { return completion(.refused(.already, record)) }
            self.node.request(.change(key, change), completion)
        }
    }
}
