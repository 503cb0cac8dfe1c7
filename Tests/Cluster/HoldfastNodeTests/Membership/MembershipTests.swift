import HoldfastCore
import HoldfastPaxos
import HoldfastRecords
import TestSupport
import Testing

@testable import HoldfastNode

/// Tests that no acknowledged write is lost when hosts join, leave or are replaced.
@Suite("Membership changes")
struct MembershipTests {
    private let a = name("a")
    private let b = name("b")
    private let c = name("c")
    private let d = name("d")

    private static let service = JobSpec(
        command: ["/bin/sleep"], restart: RestartPolicy(delay: .zero, maximumDelay: .zero))

    // MARK: Helpers

    private func put(_ text: String, _ cluster: inout TestCluster, at host: HostName) {
        let entry = EntryID(key: key(text))
        let put = EntryPut(value: Array(text.utf8), condition: .any, at: cluster.currentTime.wall)
        let response = cluster.perform(.changeEntry(entry, .put(put), within: nil), at: host)
        guard case .entry(_?, nil) = response else {
            Issue.record("\(text) was not put: \(String(describing: response))")
            return
        }
    }

    private func get(_ text: String, _ cluster: inout TestCluster, at host: HostName) -> String? {
        let entry = EntryID(key: key(text))
        let response = cluster.perform(.readEntry(entry, within: nil), at: host)
        guard case .entry(let record, _) = response else {
            return "\(String(describing: response))"
        }
        return record?.value.map { String(decoding: $0, as: UTF8.self) }
    }

    /// Starts the given hosts and creates a single-host cluster on the first one.
    private func bootstrap(_ names: [HostName]) throws -> TestCluster {
        var cluster = TestCluster(standalone: names)
        cluster.start()
        let first = try #require(names.first)
        let response = cluster.perform(.createCluster(name: "prod"), at: first)
        guard case .membership(.done) = response else {
            Issue.record("\(String(describing: response))")
            return cluster
        }
        let isServing = cluster.run(until: { $0.isServing(first) }, within: .seconds(1))
        #expect(isServing)
        return cluster
    }

    private func join(
        _ host: HostName, _ cluster: inout TestCluster, through member: HostName,
        replacing replaced: HostName? = nil
    ) {
        cluster.join(host, through: member, replacing: replaced)
    }

    private func voters(_ cluster: TestCluster, at host: HostName) -> [HostName] {
        cluster.hosts[host]?.node?.value.configuration?.voters.map(\.host) ?? []
    }

    /// Runs the cluster until every host in `names` is voting and has exactly `names` as its
    /// voters.
    private func expectVoters(
        _ names: [HostName], _ cluster: inout TestCluster, within limit: Duration = .seconds(10),
        _ location: SourceLocation = #_sourceLocation
    ) {
        let didConverge = cluster.run(
            until: { cluster in
                names.allSatisfy { host in
                    self.voters(cluster, at: host) == names
                        && cluster.hosts[host]?.node?.value.mayVote == true
                }
            }, within: limit)
        let found = names.map { "\($0): \(self.voters(cluster, at: $0).map(\.text))" }
        #expect(didConverge, "\(found)", sourceLocation: location)
    }

    /// Returns a cluster of three voters that collects tombstones after more than five deletions.
    private func clusterWithEagerGC(nonVoters others: [HostName] = []) -> TestCluster {
        var cluster = TestCluster(standalone: [self.a, self.b, self.c] + others)
        cluster.tombstoneThreshold = 5
        cluster.start()
        _ = cluster.perform(.createCluster(name: "prod"), at: self.a)
        self.join(self.b, &cluster, through: self.a)
        self.join(self.c, &cluster, through: self.a)
        self.expectVoters([self.a, self.b, self.c], &cluster)
        for host in others { self.join(host, &cluster, through: self.a) }
        return cluster
    }

    // MARK: Tests

    @Test("A new single-host cluster serves immediately, with that host as its only voter")
    func singleHostServesImmediately() throws {
        var cluster = try self.bootstrap([self.a])
        self.put("x", &cluster, at: self.a)
        #expect(self.get("x", &cluster, at: self.a) == "x")
        #expect(self.voters(cluster, at: self.a) == [self.a])
    }

    @Test(
        "Going from three voters to one and back delays a write by only a few messages", .gateOnly)
    func reconfigurationPausesWritesBriefly() throws {
        let names = [self.a, self.b, self.c]
        var cluster = try self.bootstrap(names)
        self.join(self.b, &cluster, through: self.a)
        self.join(self.c, &cluster, through: self.a)
        self.expectVoters(names, &cluster)
        for number in 0..<1500 { self.put("old\(number)", &cluster, at: self.a) }
        for voterCount in [1, 3] {
            cluster.run(for: .seconds(10))
            let change = cluster.submit(.setVoters(voterCount, []), at: self.b)
            var longest: Int64 = 0
            for number in 0..<200 {
                let startTime = cluster.nowNanoseconds
                self.put("new\(voterCount).\(number)", &cluster, at: names[number % 3])
                longest = max(longest, cluster.nowNanoseconds - startTime)
            }
            #expect(cluster.responses[change] != nil)
            // Each message and each disk write takes one millisecond.
            #expect(longest < 25_000_000, "\(longest) ns")
        }
    }

    @Test("The third host takes the cluster from one voter to three, never to two")
    func growsFromOneVoterToThree() throws {
        var cluster = try self.bootstrap([self.a, self.b, self.c])
        for number in 0..<20 { self.put("x\(number)", &cluster, at: self.a) }
        self.join(self.b, &cluster, through: self.a)
        cluster.run(for: .seconds(5))
        #expect(self.voters(cluster, at: self.a) == [self.a])
        #expect(self.get("x3", &cluster, at: self.b) == "x3")
        self.join(self.c, &cluster, through: self.b)
        self.expectVoters([self.a, self.b, self.c], &cluster)
        #expect(cluster.hosts[self.a]?.node?.value.configuration?.version == 2)
        // After the first host fails, the other two still have all values.
        cluster.run(for: .seconds(8))
        cluster.crashMachine(self.a)
        for number in 0..<20 {
            #expect(self.get("x\(number)", &cluster, at: self.b) == "x\(number)")
        }
        self.put("y", &cluster, at: self.c)
        #expect(self.get("y", &cluster, at: self.b) == "y")
    }

    @Test("A host with a failed disk is replaced under the same name in one reconfiguration")
    func replacesHostUnderSameName() throws {
        var cluster = try self.bootstrap([self.a, self.b, self.c])
        self.join(self.b, &cluster, through: self.a)
        self.join(self.c, &cluster, through: self.a)
        self.expectVoters([self.a, self.b, self.c], &cluster)
        self.put("x", &cluster, at: self.c)
        cluster.crashMachine(self.c)
        cluster.run(for: .seconds(10))
        let old = try #require(cluster.hosts[self.c])
        cluster.add(self.c)
        cluster.start(self.c)
        self.join(self.c, &cluster, through: self.a, replacing: self.c)
        let fresh = cluster.hosts[self.c]?.disk.acceptor
        let isReplaced = cluster.run(
            until: {
                $0.hosts[self.a]?.node?.value.configuration?.voter(self.c)?.acceptor == fresh
            },
            within: .seconds(20))
        #expect(isReplaced)
        #expect(cluster.hosts[self.a]?.node?.value.configuration?.version == 3)
        self.expectVoters([self.a, self.b, self.c], &cluster)
        cluster.crashMachine(self.a)
        #expect(self.get("x", &cluster, at: self.c) == "x")
        // The old host's state is not used again.
        _ = old
    }

    @Test("A host's new key survives a full restart")
    func rekeySurvivesRestart() throws {
        let names = [self.a, self.b, self.c]
        var cluster = try self.bootstrap(names)
        for host in names.dropFirst() { self.join(host, &cluster, through: self.a) }
        self.expectVoters(names, &cluster)
        let key = Identifier128(high: 9, low: 9)
        guard case .membership(.done) = cluster.perform(.rekey(key), at: self.b) else {
            Issue.record("the key was not changed")
            return
        }
        func keys(_ cluster: TestCluster) -> [Identifier128?] {
            names.map { cluster.hosts[$0]?.node?.value.members.first { $0.host == self.b }?.key }
        }
        let isKnown = cluster.run(until: { keys($0) == [key, key, key] }, within: .seconds(5))
        #expect(isKnown)
        cluster.run(for: .seconds(1))
        for host in names { cluster.crashMachine(host) }
        for host in names { cluster.start(host) }
        // The hosts know the key from their disks, before they exchange any message.
        #expect(keys(cluster) == [key, key, key])
    }

    @Test("A removed host's voter slot and jobs move to other hosts")
    func removedHostLosesVoteAndJobs() throws {
        let names = [self.a, self.b, self.c, self.d]
        var cluster = try self.bootstrap(names)
        for host in names.dropFirst() { self.join(host, &cluster, through: self.a) }
        self.expectVoters([self.a, self.b, self.c], &cluster)
        _ = cluster.perform(.change(key("job"), .run(Self.service)), at: self.a)
        let runs = cluster.run(
            until: { !$0.runners(of: key("job")).isEmpty }, within: .seconds(5))
        #expect(runs)
        let runner = try #require(cluster.runners(of: key("job")).first)
        cluster.crashMachine(runner)
        let remaining = names.filter { $0 != runner }
        cluster.run(for: .seconds(2))
        let response = cluster.perform(.remove(runner), at: try #require(remaining.first))
        guard case .membership(.done) = response else {
            Issue.record("\(String(describing: response))")
            return
        }
        self.expectVoters(remaining, &cluster)
        let runsAgain = cluster.run(
            until: { $0.runners(of: key("job")).contains { remaining.contains($0) } },
            within: .seconds(20))
        #expect(runsAgain)
    }

    @Test("M11: A removed voter is released even if every report of the activation is lost")
    func removedVoterIsReleasedWithoutReports() throws {
        let remaining = [self.b, self.c]
        var cluster = try self.bootstrap([self.a] + remaining)
        for host in remaining { self.join(host, &cluster, through: self.a) }
        self.expectVoters([self.a] + remaining, &cluster)
        cluster.run(for: .seconds(4))
        // No record changes after the reconfiguration, because the session is already closed.
        cluster.terminateGuard(self.a)
        cluster.run(for: .seconds(1))
        cluster.shouldDeliver = { envelope, _, _ in
            if case .activated = envelope.messages[0] { false } else { true }
        }
        _ = cluster.perform(.remove(self.a), at: self.b)
        cluster.run(for: .seconds(10))
        for host in remaining {
            #expect(self.voters(cluster, at: host) == [self.b])
            #expect(cluster.hosts[host]?.node?.value.hosts == remaining)
        }
    }

    @Test("M4: A configuration from a permanently removed host is ignored")
    func ignoresConfigurationFromRemovedHost() throws {
        let names = [self.a, self.b, self.c, self.d]
        var cluster = try self.bootstrap(names)
        for host in names.dropFirst() { self.join(host, &cluster, through: self.a) }
        self.expectVoters([self.a, self.b, self.c], &cluster)
        guard case .membership(.done) = cluster.perform(.remove(self.d), at: self.a) else {
            Issue.record("it was not removed")
            return
        }
        cluster.run(for: .seconds(1))
        let current = try unwrap(cluster.hosts[self.a]?.node?.value.configuration)
        let acceptor = try #require(cluster.hosts[self.d]?.disk.acceptor)
        let removedVoter = ClusterConfiguration.Voter(host: self.d, acceptor: acceptor)
        // Send a newer configuration with d as the only voter, and a conflicting one with the
        // current version.
        var other = current
        other.voters = [removedVoter]
        for configuration in [current.next(voters: [removedVoter], desiredVoterCount: 1), other] {
            cluster.inject(.configuration(configuration), from: self.d, to: self.a)
            cluster.run(for: .seconds(1))
            #expect(cluster.hosts[self.a]?.node?.value.configuration == current)
        }
        self.put("value", &cluster, at: self.a)
    }

    @Test("A host that is needed for a majority cannot be removed")
    func cannotRemoveHostNeededForQuorum() throws {
        var cluster = try self.bootstrap([self.a, self.b, self.c])
        self.join(self.b, &cluster, through: self.a)
        self.join(self.c, &cluster, through: self.a)
        self.expectVoters([self.a, self.b, self.c], &cluster)
        cluster.crashMachine(self.c)
        cluster.run(for: .seconds(4))
        let refusal = MembershipRefusal.losesMajority(self.b, down: [self.c], reachable: 1, of: 3)
        #expect(cluster.perform(.remove(self.b), at: self.a) == .membership(.refused(refusal)))
        #expect(self.voters(cluster, at: self.a) == [self.a, self.b, self.c])
    }

    @Test("M12: A new host cannot take the name of the only voter until its slot has moved")
    func soleVoterNameIsReserved() throws {
        var cluster = try self.bootstrap([self.a, self.b, self.c])
        self.join(self.b, &cluster, through: self.a)
        cluster.run(for: .seconds(4))
        _ = cluster.perform(.remove(self.a), at: self.b)
        let acceptor = try #require(cluster.hosts[self.c]?.disk.acceptor)
        let admission = AdmissionRequest(
            host: self.a, acceptor: acceptor, address: "c:1", replaces: nil)
        let refusal = MembershipRefusal.losesMajority(self.a, down: [], reachable: 0, of: 1)
        #expect(cluster.perform(.admit(admission), at: self.b) == .membership(.refused(refusal)))
        self.expectVoters([self.b], &cluster)
        guard case .membership(.admitted) = cluster.perform(.admit(admission), at: self.b) else {
            Issue.record("the name is still refused")
            return
        }
    }

    @Test("No value is lost while the cluster goes from three voters to one and back")
    func repeatedReconfigurationLosesNoValue() throws {
        var cluster = try self.bootstrap([self.a, self.b, self.c])
        self.join(self.b, &cluster, through: self.a)
        self.join(self.c, &cluster, through: self.a)
        self.expectVoters([self.a, self.b, self.c], &cluster)
        for round in 0..<3 {
            self.put("r\(round)", &cluster, at: self.b)
            let one = cluster.perform(.setVoters(1, [self.b]), at: self.c)
            guard case .membership(.done) = one else {
                Issue.record("\(String(describing: one))")
                return
            }
            self.put("s\(round)", &cluster, at: self.a)
            let three = cluster.perform(.setVoters(3, []), at: self.a)
            guard case .membership(.done) = three else {
                Issue.record("\(String(describing: three))")
                return
            }
        }
        self.expectVoters([self.a, self.b, self.c], &cluster)
        for host in [self.a, self.b, self.c] {
            for round in 0..<3 {
                #expect(self.get("r\(round)", &cluster, at: host) == "r\(round)")
                #expect(self.get("s\(round)", &cluster, at: host) == "s\(round)")
            }
        }
    }

    @Test("X1: Thousands of tombstones are collected at once, including any remainder", .gateOnly)
    func collectsRemainingTombstones() throws {
        var cluster = try self.bootstrap([self.a])
        cluster.tombstoneGCInterval = .seconds(3600)
        cluster.crashAgent(self.a)
        cluster.start(self.a)
        cluster.run(for: .seconds(10))
        for _ in 0..<2 { self.expectCollection(&cluster) }
    }

    private func expectCollection(_ cluster: inout TestCluster) {
        for batch in 0..<42 {
            let entries = (0..<100).map { EntryID(key: key("x\(batch)-\($0)")) }
            let put = EntryPut(value: [1], condition: .any, at: cluster.currentTime.wall)
            for change in [
                RequestedEntryChange.put(put), .delete(EntryDeletion(at: cluster.currentTime.wall)),
            ] {
                for entry in entries {
                    _ = cluster.submit(.changeEntry(entry, change, within: nil), at: self.a)
                }
                cluster.run(for: .milliseconds(8))
            }
        }
        #expect(cluster.hosts[self.a]?.node?.value.cache.entries.count == 4200)
        cluster.run(for: .seconds(30))
        #expect(cluster.hosts[self.a]?.node?.value.cache.entries.count == 0)
        #expect(cluster.hosts[self.a]?.disk.registers.keys.count(where: \.isEntry) == 0)
    }

    @Test("X1: All hosts drop tombstones from memory and disk, and tokens keep increasing")
    func collectsTombstonesEverywhere() throws {
        var cluster = self.clusterWithEagerGC()
        for number in 0..<40 { self.put("x\(number)", &cluster, at: self.a) }
        // There are few enough deletions that a collection leaves some tombstones.
        var newest: Token = 0
        for number in 0..<39 {
            let entry = EntryID(key: key("x\(number)"))
            let deletion = EntryDeletion(at: cluster.currentTime.wall)
            let response = cluster.perform(
                .changeEntry(entry, .delete(deletion), within: nil), at: self.b)
            guard case .entry(let record?, nil) = response else {
                Issue.record("\(String(describing: response))")
                return
            }
            newest = max(newest, record.token)
        }
        let isCollected = cluster.run(
            until: { cluster in
                cluster.hosts.values.allSatisfy { host in
                    host.disk.registers.keys.count(where: \.isEntry) <= 6
                        && host.node?.value.cache.entries.count ?? 0 <= 6
                }
            }, within: .seconds(20))
        #expect(isCollected)
        #expect(
            cluster.hosts[self.b]?.node?.value.proposals.states.keys.count(where: \.isEntry) ?? 0
                <= 6)
        #expect(self.get("x39", &cluster, at: self.c) == "x39")
        #expect(self.get("x3", &cluster, at: self.c) == nil)
        let put = EntryPut(value: [1], condition: .absent, at: cluster.currentTime.wall)
        let recreation = cluster.perform(
            .changeEntry(EntryID(key: key("x3")), .put(put), within: nil), at: self.b)
        guard case .entry(let record?, nil) = recreation else {
            Issue.record("\(String(describing: recreation))")
            return
        }
        #expect(record.token > newest)
    }

    @Test(
        "X3: A host that was partitioned during a collection also drops the deleted values",
        arguments: [true, false])
    func partitionedHostDropsCollectedValues(hasVote: Bool) throws {
        let partitioned = hasVote ? self.c : self.d
        var cluster = self.clusterWithEagerGC(nonVoters: hasVote ? [] : [self.d])
        for number in 0..<11 { self.put("x\(number)", &cluster, at: self.a) }
        // Subscribe as a watcher would, so that a non-voter caches all records.
        #expect(cluster.perform(.syncAll, at: partitioned) == .synced)
        func cachedCount(_ cluster: TestCluster, _ host: HostName) -> Int? {
            cluster.hosts[host]?.node?.value.cache.entries.count
        }
        let isKnown = cluster.run(
            until: { cachedCount($0, partitioned) == 11 }, within: .seconds(5))
        let before = cluster.shouldDeliver
        cluster.shouldDeliver = { _, from, to in from != partitioned && to != partitioned }
        for number in 0..<10 {
            let deletion = EntryDeletion(at: cluster.currentTime.wall)
            _ = cluster.perform(
                .changeEntry(EntryID(key: key("x\(number)")), .delete(deletion), within: nil),
                at: self.a)
        }
        let isCollected = cluster.run(
            until: { cachedCount($0, self.a) == 1 && cachedCount($0, self.b) == 1 },
            within: .seconds(20))
        #expect(isKnown && isCollected)
        cluster.shouldDeliver = before
        for _ in 0..<(hasVote ? 1 : 12) {
            cluster.run(for: .seconds(10))
            #expect(cluster.perform(.syncAll, at: partitioned) == .synced)
        }
        #expect(cachedCount(cluster, partitioned) == 1)
        #expect(self.get("x10", &cluster, at: partitioned) == "x10")
    }

    @Test("R1, R2: One voter of three recovers after all leases of the lost hosts have expired")
    func recoversFromQuorumLoss() throws {
        var cluster = try self.bootstrap([self.a, self.b, self.c, self.d])
        for host in [self.b, self.c, self.d] { self.join(host, &cluster, through: self.a) }
        self.expectVoters([self.a, self.b, self.c], &cluster)
        self.put("x", &cluster, at: self.a)
        _ = cluster.perform(.change(key("job"), .run(Self.service)), at: self.a)
        cluster.run(for: .seconds(2))
        let token = cluster.cachedRecord(key("job"), on: self.a)?.token ?? 0
        #expect(token > 0)
        cluster.crashMachine(self.b)
        cluster.run(for: .seconds(5))
        // One of the hosts that are named as lost still responds.
        #expect(
            cluster.perform(.recover(lost: [self.b, self.c]), at: self.a)
                == .membership(.refused(.hostIsAlive(self.c))))
        cluster.crashMachine(self.c)
        cluster.run(for: .seconds(5))
        #expect(
            cluster.perform(.recover(lost: [self.b]), at: self.a)
                == .membership(.refused(.unreachableMembers([self.c]))))
        let startTime = cluster.nowNanoseconds
        let response = cluster.perform(.recover(lost: [self.b, self.c]), at: self.a)
        guard case .membership(.done) = response else {
            Issue.record("\(String(describing: response))")
            return
        }
        let isVoting = cluster.run(
            until: { $0.hosts[self.a]?.node?.value.mayVote == true }, within: .seconds(20))
        #expect(isVoting)
        #expect(cluster.nowNanoseconds - startTime >= 6_000_000_000)
        #expect(self.get("x", &cluster, at: self.a) == "x")
        // The other survivor joins automatically, and the job runs on one of the two.
        let runs = cluster.run(
            until: { cluster in
                ((cluster.cachedRecord(key("job"), on: self.a)?.token ?? 0) > token + (1 << 40)
                    && cluster.runners(of: key("job")).contains { $0 == self.a || $0 == self.d })
                    || cluster.runners(of: key("job")) == [self.a]
            }, within: .seconds(30))
        #expect(runs)
        #expect(self.get("x", &cluster, at: self.d) == "x")
        self.put("y", &cluster, at: self.d)

        // A lost host falsely claims to have recovered the cluster without the others (R3).
        let current = try unwrap(cluster.hosts[self.a]?.node?.value.configuration)
        let forged = current.recovered(
            by: try #require(current.origin?.lost.first), without: current.voters,
            nonce: Nonce(high: 1, low: 1), base: 1, time: cluster.currentTime.wall)
        cluster.inject(.configuration(forged), from: self.b, to: self.a, cluster: forged.cluster)
        cluster.run(for: .seconds(1))
        #expect(cluster.hosts[self.a]?.node?.value.configuration?.cluster == current.cluster)
    }

    @Test("R4: A backup contains every value, and a new cluster starts with them")
    func restoresBackupIntoNewCluster() throws {
        var cluster = try self.bootstrap([self.a, self.b, self.c, self.d])
        for host in [self.b, self.c] { self.join(host, &cluster, through: self.a) }
        self.expectVoters([self.a, self.b, self.c], &cluster)
        for number in 0..<30 { self.put("x\(number)", &cluster, at: self.a) }
        var rows: [RegisterRow] = []
        var last: RegisterID?
        var longestLease = Duration.zero
        repeat {
            let response = cluster.perform(.backup(1, after: last), at: self.b)
            guard case .backup(let page, let lease)? = response else {
                Issue.record("\(String(describing: response))")
                return
            }
            rows += page.rows
            last = page.last
            longestLease = lease
        } while last != nil
        for host in [self.a, self.b, self.c] { cluster.crashMachine(host) }
        // Rows left by an earlier restore attempt must not appear in the new cluster.
        var stray = rows[0]
        stray.register.key = "stray"
        var options = RestoreOptions(longestLease: longestLease, takenAt: cluster.currentTime.wall)
        options.targetVoterCount = 5
        options.replacementDelay = nil
        // Another request has cleared the rows.
        options.rowCount = rows.count
        _ = cluster.perform(.restore([], options), at: self.d)
        #expect(
            cluster.perform(.createCluster(name: "a"), at: self.d) == .membership(.refused(.busy)))
        let parts: [([RegisterRow], RestoreOptions?)] = [
            ([], nil), ([stray], nil), ([], nil), (rows, nil), ([], options),
        ]
        for (part, options) in parts {
            let restored = cluster.perform(.restore(part, options), at: self.d)
            #expect(restored == .membership(.restored))
        }
        #expect(cluster.hosts[self.d]?.disk.registers[stray.register] == nil)
        let creation = cluster.perform(.createCluster(name: "again"), at: self.d)
        guard case .membership(.done(let configuration)) = creation else {
            Issue.record("\(String(describing: creation))")
            return
        }
        #expect(configuration.desiredVoterCount == 5 && configuration.replacementDelay == nil)
        let isVoting = cluster.run(
            until: { $0.hosts[self.d]?.node?.value.mayVote == true }, within: .seconds(20))
        #expect(isVoting)
        for number in 0..<30 {
            #expect(self.get("x\(number)", &cluster, at: self.d) == "x\(number)")
        }
    }

    @Test("M3: An activation of another version gets no response")
    func staleActivationIsIgnored() throws {
        var cluster = try TestCluster.serving()
        let current = try unwrap(cluster.hosts[self.a]?.node?.value.configuration)
        let acceptor = try #require(cluster.hosts[self.b]?.disk.acceptor)
        let old = current.version - 1
        let cases: [(PeerMessage, Bool)] = [
            (.activated(version: old, base: 0), false), (.probe(sequence: 1), true),
        ]
        for (message, isAnswered) in cases {
            let recorder = MessageRecorder()
            cluster.shouldDeliver = recorder.deliveringAll
            let envelope = Envelope(
                cluster: current.cluster, version: old, acceptor: acceptor,
                receiverWatermark: 0, messages: [message])
            cluster.deliver(.received(envelope, from: self.b), to: self.a, after: .zero)
            cluster.run(for: .seconds(1))
            #expect(
                recorder.messages.contains { $0.message == .configuration(current) } == isAnswered)
        }
    }

    @Test("M12: A replaced voter that returns is addressed only while it is needed")
    func replacedVoterIsAddressedIfNeeded() throws {
        var cluster = try TestCluster.serving()
        let old = try #require(cluster.hosts[self.c]?.disk.acceptor)
        let fresh = Identifier128(high: 9, low: 9)
        cluster.crashMachine(self.c)
        cluster.run(for: .seconds(10))
        let admission = AdmissionRequest(
            host: self.c, acceptor: fresh, address: "c:1", replaces: self.c)
        _ = cluster.perform(.admit(admission), at: self.a)
        func addressee() -> AcceptorID? {
            cluster.inject(.probe(sequence: 1), from: self.c, to: self.a, seen: 0)
            cluster.run(for: .milliseconds(10))
            return cluster.hosts[self.a]?.node?.value.directory(of: self.c)
        }
        #expect(addressee() == fresh)
        cluster.crashMachine(self.b)
        cluster.run(for: .seconds(8))
        #expect(addressee() == old)

        // Without b, only the old c completes a majority of the previous voters.
        let isAsked = SharedFlag()
        cluster.shouldDeliver = { envelope, _, _ in
            if case .transferRequest = envelope.message, envelope.receiver == old {
                isAsked.isSet = true
            }
            return true
        }
        let current = try unwrap(cluster.hosts[self.a]?.node?.value.configuration)
        let next = current.next(
            voters: current.voters.filter { $0.host == self.a }, desiredVoterCount: 1)
        cluster.inject(.configuration(next), from: self.b, to: self.a)
        cluster.run(for: .seconds(2))
        #expect(isAsked.isSet)
    }

    @Test("M5: A removed sole voter that restarts still transfers its rows")
    func removedSoleVoterRestarts() throws {
        var cluster = try self.bootstrap([self.a, self.b])
        self.join(self.b, &cluster, through: self.a)
        self.put("x", &cluster, at: self.a)
        cluster.run(for: .seconds(4))
        let version = try unwrap(cluster.hosts[self.a]?.node?.value.configuration).version
        cluster.shouldDeliver = { envelope, _, _ in
            if case .transferPage = envelope.message { envelope.version == version } else { true }
        }
        try cluster.changeMembership(.remove(self.a), at: self.b)
        let isSealed = cluster.run(
            until: { $0.voterNames(at: self.a) == "b" && $0.voterNames(at: self.b) == "b" },
            within: .seconds(10))
        try #require(isSealed)
        cluster.crashAgent(self.a)
        cluster.start(self.a)
        cluster.heal()
        self.expectVoters([self.b], &cluster)
        #expect(self.get("x", &cluster, at: self.b) == "x")
    }
}
