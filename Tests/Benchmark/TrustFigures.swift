import HoldfastAPI
import HoldfastCore

/// What TLS between hosts costs: two clusters, one of them without it, are asked in turns.
enum TrustFigures {
    private static let body = Array(#"{"text":"some twenty bytes here","replace":true}"#.utf8)

    static func measure(_ plain: Cluster, _ secure: Cluster, _ report: inout Report) throws {
        func compare(_ name: String, rounds: Int, _ once: (Cluster) throws -> Double) throws {
            var samples = (plain: Sample(), secure: Sample())
            for _ in 0..<rounds {
                samples.plain.add(try once(plain))
                samples.secure.add(try once(secure))
            }
            let floor = samples.plain.median
            report.add("\(name), TLS over plain", samples.secure, floor: floor, target: 1.1 * floor)
        }
        try compare("put", rounds: 50) { cluster in
            let connection = try Connection(unixSocket: cluster.hosts[0].folder + "/holdfast.sock")
            return try Sample.of(50) {
                try connection.ask("PUT", "/v1/kv/default/value", Self.body)
            }.median
        }
        let key = try Key("claimed")
        for cluster in [plain, secure] {
            try cluster.declare([key.text], try cluster.job(host: "h2", more: "start: on-demand"))
        }
        try compare("claim", rounds: 300) { cluster in
            cluster.signposts.clear()
            let api = cluster.hosts[0].api
            let claim = try Sample.of(1) { _ = try api.start(key, wait: .seconds(10)) }
            _ = try api.stop(key, wait: .seconds(10))
            return claim.median
        }
        try compare("failover", rounds: 7) { try LossFigures.failovers($0, rounds: 1).median }
    }
}
