import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastNode
import HoldfastRecords
import HoldfastServer

/// The requests that commands with a pattern make for each job (C40).
extension APIServiceContext {
    /// Returns the change that opens a job's maintenance window.
    ///
    /// - Throws: `APIFailure` while a host has a release that would not honor the window.
    func opening(_ change: WindowChange) throws(APIFailure) -> RequestedJobChange {
        let verb = change == .stop ? "stop" : "pause"
        if let failure = self.upgradeFailure(
            "cannot \(verb) '*'", feature: "a maintenance window",
            until: "\(verb) each job with the pattern '?*'")
        {
            throw failure
        }
        return .window(change)
    }

    /// Requests a change, but sends none to an earlier release to close a window that is not open.
    func request(
        _ change: RequestedJobChange, of key: Key, _ completion: @escaping (NodeResponse) -> Void
    ) {
        guard case .window = change, self.node.cache.host(earlierThan: "1.0.0-rc4") != nil else {
            return self.node.request(.change(key, change), completion)
        }
        self.request(change, of: key, skipsIf: { $0.window == nil }, completion)
    }

    /// Requests the pause of a schedule or a queue, as its parameters ask.
    func request<Response>(
        _ pause: SchedulePause, as own: RequestedJobChange, of key: Key,
        for request: APIRequest<Void, Response>, _ completion: @escaping (NodeResponse) -> Void
    ) throws(APIFailure) {
        if request[.inWindow] {
            self.request(try self.opening(.pause(pause)), of: key, completion)
        } else if request[.keepsLongerPause] {
            self.request(
                own, of: key, skipsIf: { $0.ownPause?.outlasts(pause) == true }, completion)
        } else {
            self.request(own, of: key, completion)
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
        var (window, longest) = (StatusDocument.Window(), SchedulePause?.none)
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
