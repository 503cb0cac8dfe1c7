import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// The requests that commands with a pattern make for each job (C40).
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

extension ClusterCache {
    /// Describes the maintenance window that is open at `time`, if there is one.
    func maintenanceWindow(at time: WallTime) -> StatusDocument.Window? {
        var window = StatusDocument.Window()
        var longest = SchedulePause?.none
        for (_, cached) in self.keys where cached.record.window != nil {
            if cached.record.isStoppedByWindow { window.stopped += 1 }
            guard let pause = cached.record.window?.pause, pause.lasts(beyond: time) else {
                continue
            }
            window.paused += 1
            if longest.map(pause.outlasts) ?? true { longest = pause }
        }
        window.until = longest?.until.map(Timestamp.format)
        window.note = longest.flatMap { $0.note.isEmpty ? nil : $0.note }
        return window.paused + window.stopped > 0 ? window : nil
    }
}
