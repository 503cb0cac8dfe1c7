import HoldfastCore

/// Fault injection, which runs four times per virtual second until the fault phase ends.
extension Simulation {
    mutating func tick() {
        self.queue.add(.tick, at: self.now + Self.tickInterval)
        self.messagesBeforeTick = self.statistics.messages
        self.checker.checkStaleExecutions()
        self.stepRecovery()
        self.stepMembership()
        self.stepQueues()
        self.stepControllers()
        self.stepTemplates()
        self.stepSupervision()
        self.stepDrains()
        self.stepOperators()
        self.checkMissedTicks()
        self.stepDeployments()
        self.stepSets()
        self.stepBusiness()
        self.stepAddresses()
        if self.haveFaultsEnded {
            if !self.hasConverged { self.lastUnconvergedAt = self.now }
            return
        }
        self.stepDistance()
        self.stepWrongClock()
        self.drawLeaseChange()
        self.drawReleaseChanges()
        self.drawRequests()
        self.drawLockRequests()
        self.drawSubscriptions()
        self.writeToResource()
        for host in self.hosts.indices where !self.hosts[host].isStopped {
            self.drawFaults(of: host)
            self.drawClockFaults(of: host)
            self.drawSuspensionOrPause(of: host)
            self.drawClone(of: host)
        }
    }

    /// Returns whether an event with the given rate per minute occurs in the current tick.
    mutating func occurs(_ perMinute: Double) -> Bool {
        perMinute > 0 && self.random.chance(perMinute / 240)
    }

    /// Returns how many times an event with the given rate per second occurs in the current tick.
    mutating func drawCount(_ perSecond: Double) -> Int {
        let perTick = perSecond / 4
        let whole = perTick.rounded(.down)
        return Int(whole) + (self.random.chance(perTick - whole) ? 1 : 0)
    }

    func restartDelayLimit() -> Duration {
        self.haveFaultsEnded ? .milliseconds(100) : self.plan.restartDelay
    }

    mutating func restartDelay() -> Duration {
        .milliseconds(1) + self.random.duration(upTo: self.restartDelayLimit())
    }

    private mutating func drawFaults(of host: Int) {
        self.drawCuts(of: host)
        self.drawStoreFaults(of: host)
        if self.occurs(self.plan.agentCrashes), self.hosts[host].node != nil {
            self.statistics.agentCrashes += 1
            self.killAgent(host)
            self.restartAgent(host, after: self.restartDelay())
        }
        if self.occurs(self.plan.agentHangs), self.hosts[host].node != nil {
            self.statistics.agentHangs += 1
            self.hangAgent(host, for: self.random.duration(upTo: self.plan.maximumHangDuration))
        }
        if self.occurs(self.plan.guardDisconnections), self.hosts[host].connection != nil {
            self.statistics.guardDisconnections += 1
            self.disconnectGuard(host)
        }
        if self.occurs(self.plan.guardKills), self.hosts[host].guardProcess != nil {
            self.statistics.guardKills += 1
            self.killGuard(host)
            if !self.random.chance(self.plan.guardsStayDown) {
                self.restartGuard(host, after: self.restartDelay())
            }
        }
        if self.occurs(self.plan.guardStops), self.hosts[host].guardProcess != nil {
            self.statistics.guardStops += 1
            self.stopGuard(host, for: self.random.duration(upTo: self.plan.maximumHangDuration))
        }
        if self.occurs(self.plan.powerCuts), !self.hosts[host].isClone {
            self.statistics.powerCuts += 1
            self.cutPower(host)
            self.restartAll(host)
        }
        if self.occurs(self.plan.shutdowns), self.hosts[host].guardProcess != nil {
            self.statistics.shutdowns += 1
            self.terminateGuard(host)
        }
        if self.occurs(self.plan.diskStalls) {
            self.statistics.diskStalls += 1
            let duration = self.random.duration(upTo: self.plan.maximumStallDuration)
            // Some stalls last until the host gives up its work (D6).
            switch self.statistics.diskStalls % 4 {
            case 2: self.stallDirectory(host, for: duration * 3)
            case 3: self.stallDisk(host, for: duration * 3)
            default: self.stallDisk(host, for: duration)
            }
        }
        // A clone whose disk changes would be a copied directory instead of a cloned machine (M4).
        if !self.hosts[host].isClone { self.drawDiskFaults(of: host) }
    }

    private mutating func drawCuts(of host: Int) {
        guard self.names.count > 1 else { return }
        let other = (host + 1 + self.random.below(self.names.count - 1)) % self.names.count
        let name = self.names[other]
        let duration = self.random.duration(upTo: self.plan.maximumCutDuration)
        self.drawLinkFaults(of: host, other)
        if self.occurs(self.plan.oneWayCuts) {
            self.statistics.oneWayCuts += 1
            self.drawBuffering(host, other)
            self.log(host, "net", "no longer reaches \(name), for \(duration)")
            self.cut(host, other, for: duration)
        }
        if self.occurs(self.plan.partialCuts) {
            self.statistics.partialCuts += 1
            self.drawBuffering(host, other)
            self.drawBuffering(other, host)
            self.log(host, "net", "is partitioned from \(name) for \(duration)")
            self.cut(host, other, for: duration)
            self.cut(other, host, for: duration)
        }
        if self.occurs(self.plan.isolations) {
            self.statistics.isolations += 1
            self.isolate(host, for: duration)
            if self.hasExternalStore, self.random.chance(0.5) {
                self.cutFromStore(host, for: duration)
            }
        }
    }

    private mutating func drawLeaseChange() {
        guard self.occurs(self.settings.leaseChanges) else { return }
        let duration = self.settings.lease.leaseDuration * (1 + self.random.below(3))
        for host in self.hosts.indices { self.configureLeaseDuration(duration, on: host) }
    }

    /// Changes the lease duration in a host's configuration, and restarts its agent.
    package mutating func configureLeaseDuration(_ duration: Duration, on host: Int) {
        self.log(host, "host", "is configured with a lease of \(duration)")
        self.leaseDurations[host] = duration
        guard self.hosts[host].node != nil else { return }
        self.killAgent(host)
        self.restartAgent(host, after: .milliseconds(20))
    }

    /// Returns the cluster's lease duration and its quarantine, as a host knows them.
    package func leaseAndQuarantine(on host: Int) -> [Duration] {
        let now = self.hosts[host].clock.read(at: self.now)
        let configuration = self.hosts[host].node?.value.status(at: now).configuration
        return configuration.map { [$0.leaseDuration, $0.longestLeaseDuration] } ?? []
    }

    package mutating func restartAll(_ host: Int) {
        self.restartGuard(host, after: self.restartDelay())
        self.restartAgent(host, after: self.restartDelay())
    }

    /// Cuts a host's power, which stops all its processes at the same instant.
    package mutating func cutPower(_ host: Int) {
        self.log(host, "host", "loses power")
        self.abandonConnections(of: host)
        for name in self.hosts[host].children.keys.sorted() { self.removeChild(host, name) }
        self.killGuard(host)
        self.killAgent(host)
    }

    /// Ends the fault phase.
    ///
    /// All links and disks recover, and all agents and guards start and stay up.
    package mutating func endFaults() {
        self.log(nil, "sim", "faults end")
        self.haveFaultsEnded = true
        self.faultsEndedAt = self.now
        self.lastUnconvergedAt = self.now
        self.healNetwork()
        self.resumeAllHosts()
        self.endReleaseChanges()
        for host in self.hosts.indices {
            self.hosts[host].disk.stalledUntil = self.now
            self.hosts[host].diskFaults.failsNextSync = false
            if self.hosts[host].isHung {
                self.hosts[host].hungUntil = self.now
                self.resumeAgent(host, self.hosts[host].agentIncarnation)
            }
            if self.hosts[host].isGuardStopped {
                self.continueGuard(host, self.hosts[host].guardIncarnation)
            }
            for name in self.hosts[host].children.keys.sorted() { self.shortenLifetime(host, name) }
            self.restartAll(host)
        }
    }
}
