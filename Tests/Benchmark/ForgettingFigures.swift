/// What is left of 200,000 values that were put and deleted.
enum ForgettingFigures {
    private static let clients = 64
    private static let body = Array(#"{"text":"some twenty bytes here"}"#.utf8)

    static func measure(_ cluster: Cluster, _ report: inout Report) throws {
        let host = cluster.hosts[0]
        let sockets = cluster.hosts.map { $0.folder + "/holdfast.sock" }
        func tell(_ when: String, store: Double? = nil) throws {
            report.add("\(when): agent, RSS", try host.agentSize(), "MB")
            let own = try ProcessFacts.memory(host.agent?.processID ?? 0, "Anonymous")
            report.add("\(when): without its program", own / 1000, "MB")
            report.add(
                "\(when): store", try Programs.megabytes(host.folder + "/data/store.db"), "MB",
                target: store)
        }
        func restart(_ when: String) throws {
            let other = cluster.hosts[2]
            other.stop()
            let start = Clock.now()
            try other.start()
            try cluster.waitUntilServing(other)
            report.add("\(when): start", (Clock.now() - start) * 1000, "ms")
        }
        try tell("before")
        try restart("before")
        for method in ["PUT", "DELETE"] {
            try Threads.run(Self.clients) { number in
                let connection = try Connection(unixSocket: sockets[number % sockets.count])
                for value in stride(from: number, to: 200_000, by: Self.clients) {
                    try connection.ask(
                        method, "/v1/kv/default/value-\(value)", method == "PUT" ? Self.body : [])
                }
            }
            try tell("after \(method)")
        }
        // Some four hundred are forgotten in a second; memory is given back once a minute.
        Clock.pause(600)
        try tell("ten minutes later", store: 2)
        try restart("ten minutes later")
    }
}
