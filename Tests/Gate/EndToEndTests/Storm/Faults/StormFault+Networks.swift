import Glibc

@testable import ClusterHarness

/// Cables, routes and connections between hosts.
extension StormFault {
    static let ofNetworks = [
        Self.cutOff, .cutAll, .unplug, .mute, .deaf, .cutPair, .flap, .weaken, .reset, .blackHole,
    ]

    private static func ofNetwork(
        _ name: String, costs cost: Cost,
        _ strike: @escaping @Sendable (StormPlace) throws -> Undoing
    ) -> StormFault {
        StormFault(name, costs: cost, needs: [.otherHosts, .network], strike)
    }

    private static let cutOff = Self.ofNetwork("cut off", costs: .quorum) { place in
        try place.change(.both) { $0.isCut = true }
    }

    private static let cutAll = Self.ofNetwork("cut all", costs: .quorum) { place in
        let heals = try place.cluster.hosts.map { host in
            try place.at(host).change(.both) { $0.isCut = true }
        }
        return { for heal in heals { try heal() } }
    }

    /// Whoever sends is told so at once.
    private static let unplug = Self.ofNetwork("unplug", costs: .quorum) { place in
        try place.host.namespace?.plug(false)
        return { try place.host.namespace?.plug(true) }
    }

    private static let mute = Self.ofNetwork("mute", costs: .quorum) { place in
        try place.change(.out) { $0.isCut = true }
    }

    private static let deaf = Self.ofNetwork("deaf", costs: .quorum) { place in
        try place.change(.in) { $0.isCut = true }
    }

    private static let cutPair = Self.ofNetwork("cut one pair", costs: .nothing) { place in
        try place.change(.both, with: Array(place.others.prefix(1))) { $0.isCut = true }
    }

    private static let flap = Self.ofNetwork("flap", costs: .processes) { place in
        var chance = place.chance
        let end = Instant.now() + place.span
        while Instant.now() < end {
            let heal = try place.change(.both) { $0.isCut = true }
            Instant.pause(Double.random(in: 0.05...0.6, using: &chance))
            try heal()
            Instant.pause(Double.random(in: 0.05...0.6, using: &chance))
        }
        return {}
    }

    private static let weaken = Self.ofNetwork("lose and delay", costs: .processes) { place in
        try place.change(.both) { route in
            route.loss = 0.2
            route.delay = 0.05...0.2
        }
    }

    private static let reset = Self.ofNetwork("reset", costs: .processes) { place in
        try place.change(.out) { $0.resets = true }
    }

    /// The machine itself refuses to send, with an error of its own.
    private static let blackHole = Self.ofNetwork("black hole", costs: .quorum) { place in
        // What is on its way is sent again, and only that finds the route.
        let heal = try place.change(.both) { $0.isCut = true }
        // Two of them at once have a route each.
        let metric = String(Int.random(in: 1...1_000_000))
        for other in place.others { try place.route("add", to: other, metric) }
        return {
            for other in place.others { try place.route("delete", to: other, metric) }
            try heal()
        }
    }
}

extension StormPlace {
    fileprivate enum Direction { case `in`, out, both }

    /// Changes what becomes of frames between this host and others, beside what others changed.
    fileprivate func change(
        _ direction: Direction, with others: [TestHost]? = nil,
        _ change: (inout NetworkRoute) -> Void
    ) throws -> StormFault.Undoing {
        let network = try self.cluster.network
        let names = (others ?? self.others).map(\.name)
        for name in names {
            if direction != .in { network.change(from: self.host.name, to: name, change) }
            if direction != .out { network.change(from: name, to: self.host.name, change) }
        }
        return {
            for name in names {
                network.set(from: self.host.name, to: name, .good)
                network.set(from: name, to: self.host.name, .good)
            }
        }
    }

    fileprivate func route(_ verb: String, to other: TestHost, _ metric: String) throws {
        guard let here = self.host.namespace, let there = other.namespace else { return }
        let log = self.host.folder + "/routes.log"
        let command = try ChildProcess(
            here.prefix + [
                "/usr/sbin/ip", "route", verb, "blackhole", there.address, "metric", metric,
            ], output: log)
        guard command.waitForEnd(20) == .exited(0) else {
            throw Trouble("cannot \(verb) a route: \(TestFile.read(log))")
        }
    }
}
