package import HoldfastCore
package import HoldfastRecords

/// Lets the checks apply the rules of dependencies to the chosen records.
extension Simulation: JobLookup {
    package func knownRecord(of key: Key) -> KeyRecord? { self.chosen(key) }

    package func calendar(of key: Key) -> TickCalendar? {
        self.chosen(key)?.job?.spec.schedule.flatMap { try? TickCalendar($0, key: key, zone: .utc) }
    }

    package func candidate(_ host: HostName) -> PlacementOrder.Candidate? {
        self.indices(of: host).first.map { .init(host: host, labels: self.labels(of: $0)) }
    }

    package func hasOpenSession(_ host: HostName) -> Bool {
        self.indices(of: host).first.flatMap(self.chosenSession)?.isOpen == true
    }

    package func hasEnded(_ session: SessionID) -> Bool {
        self.indices(of: session.host).first.flatMap(self.chosenSession)?
            .proves(closed: session.epoch) == true
    }
}
