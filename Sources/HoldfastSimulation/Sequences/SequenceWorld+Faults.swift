import HoldfastCore

extension SequenceWorld {
    private func meanTime(of fault: Fault) -> Duration? {
        switch fault {
        case .split: self.settings.splits
        case .oneWayCut: self.settings.oneWayCuts
        case .restart: self.settings.restarts
        case .fullDisk: self.settings.fullDisks
        case .slowDisk: self.settings.slowDisks
        case .lostDisk: self.settings.lostDisks
        }
    }

    mutating func planNext(_ fault: Fault) {
        guard let mean = self.meanTime(of: fault) else { return }
        self.queue.add(.fault(fault), at: self.now + self.random.upTo(mean * 2))
    }

    mutating func strike(_ fault: Fault) {
        guard !self.isOver else { return }
        let host = self.random.below(self.hosts.count)
        switch fault {
        case .split:
            // One side: all meet again.
            let sides = 1 + self.random.below(min(4, self.hosts.count))
            self.count(\.splits)
            var places: [Int] = []
            for _ in self.hosts { places.append(self.random.below(sides)) }
            self.split(places)
        case .oneWayCut:
            let other = self.random.below(self.hosts.count)
            guard other != host else { return }
            self.count(\.oneWayCuts)
            let name = self.hosts[other].name
            self.note(host, "net", "no longer reaches \(name)")
            self.cut(from: host, to: other)
        case .restart: self.kill(host)
        case .fullDisk:
            self.note(host, "disk", "is full")
            self.hosts[host].disk.isFull = true
            self.planMending(of: host)
        case .slowDisk:
            let latency = self.random.pick([
                Duration.milliseconds(20), .milliseconds(300), .seconds(3),
            ])
            self.hosts[host].disk.latency = latency
            self.note(host, "disk", "is slow: \(latency)")
            self.planMending(of: host)
        case .lostDisk:
            self.kill(host)
            self.note(host, "disk", "is lost")
            self.count(\.lostDisks)
            self.users.forget(host, self.hosts[host].disk)
            self.hosts[host].disk = SimulatedSequenceDisk()
        }
    }

    private mutating func planMending(of host: Int) {
        let end = self.now + self.random.upTo(.seconds(4))
        self.queue.add(.mend(host), at: end)
        // Until the last slow write is done, or the host has tried its disk again.
        let recovery = end + .seconds(17)
        self.hosts[host].disk.troubledUntil = max(self.hosts[host].disk.troubledUntil, recovery)
        self.queue.add(.recovered(host), at: recovery)
        self.disturb()
    }

    mutating func mend(_ host: Int) {
        self.hosts[host].disk.isFull = false
        self.hosts[host].disk.latency = SimulatedSequenceDisk.quick
        self.note(host, "disk", "is well")
        self.disturb()
    }
}
