package import HoldfastCore
import HoldfastNode
import HoldfastPaxos
package import HoldfastRecords

/// Where this host's proxy sends the clients of a key (C10).
package struct KeyRoute: Equatable, Sendable {
    /// A ready run on this host.
    package struct LocalRun: Equatable, Sendable {
        package var processID: Int32
        package var spec: JobSpec
    }

    /// The token of the latest run.
    package var token: Token
    /// The host of that run, or `nil` while it accepts no connections.
    package var host: HostName?
    /// The port of the key's job or template, if that is known.
    package var port: PublishedPort?
    package var localRun: LocalRun?
}

extension ClusterCache {
    /// Returns the host of a record's run, if that run is ready and is not known to be ending.
    package func readyHost(of record: KeyRecord) -> HostName? {
        guard let holder = record.holder, holder.isReady, !holder.isStopping, record.shouldRun,
            holder.generation == record.job?.generation, !self.isClosed(holder.session)
        else { return nil }
        return holder.session.host
    }

    /// Returns the port of a key's job, or of the template that would start it.
    package func port(of key: Key) -> PublishedPort? {
        let record = self.keys[key]?.record
        guard record?.isTemplate != true,
            let spec = (record?.job ?? self.template(of: key)?.job)?.spec
        else { return nil }
        return PublishedPort(of: spec) ?? spec.port.map { PublishedPort(port: $0) }
    }

    /// Returns the route to a key, given the one that a voter has last named.
    func route(to key: Key, named: KeyRoute?) -> KeyRoute {
        let record = self.keys[key]?.record ?? KeyRecord()
        var route = KeyRoute(token: record.token, port: self.port(of: key))
        let host = record.job?.spec.port == nil ? nil : self.readyHost(of: record)
        if host == self.host {
            guard let holder = record.holder, let spec = record.job?.spec,
                case .running(let processID) = holder.phase,
                holder.session == self.health.openSession, !self.health.stoppingRuns.contains(key)
            else { return route }
            route.host = host
            route.localRun = KeyRoute.LocalRun(processID: processID, spec: spec)
        } else if self.isVoter {
            route.host = host
            route.port = route.port ?? named?.port
        } else {
            // A non-voter is not told when the record of another host's run changes.
            if let named, named.token >= route.token { return named }
            route.port = named?.port
        }
        return route
    }

    /// Returns the host that answers a question about a key, which is this one if no voter is reachable.
    ///
    /// All hosts pass the new keys of a template to the same voter, which keeps its count exact.
    func voter(for question: KeyQuestion, about key: Key, at now: EventTime) -> HostName {
        let isNew =
            question.mayStart && self.keys[key]?.record.job == nil && self.template(of: key) != nil
        // mutant c38OneVoterCountsKeys: !self.isVoter
        guard !self.isVoter || isNew else { return self.host }
        let name = (key.template ?? key).text
        let reachable = (self.configuration?.voters ?? []).map(\.host).filter {
            !self.isUnreachable($0, at: now)
        }
        return reachable.max { StableHash.of(name, $0.text) < StableHash.of(name, $1.text) }
            ?? self.host
    }
}
