internal import ArgumentParser
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastRecords

/// Shell completions that query the agent for job names, keys and host names.
extension CompletionKind {
    /// The maximum number of candidates to fetch.
    ///
    /// A shell asks for confirmation before it shows more.
    private static let limit = 100

    static var keys: Self { .keys { _ in [] } }

    static var keysOrHosts: Self {
        .keys { client in try client.send(.listHosts).hosts.map(\.host) }
    }

    static var keysOrSignals: Self { .keys { _ in SignalName.names } }

    private static func keys(or others: @escaping @Sendable (HoldfastClient) throws -> [String])
        -> Self
    {
        .fromAgent { client, prefix in
            try client.send(
                EndpointRequest(.listKeys).with(.prefix, prefix).with(.limit, Self.limit)
                    .with(.omitDefinitions, true).with(.stale, true)
            ).keys.map(\.key) + others(client).filter { $0.hasPrefix(prefix) }
        }
    }

    /// Completes the keys of the key-value store, in the default bucket.
    static var entries: Self {
        .fromAgent { client, prefix in
            try client.send(
                EndpointRequest(.listEntries, HoldfastClient.defaultBucket).with(.prefix, prefix)
                    .with(.limit, Self.limit).with(.stale, true)
            ).entries.map(\.key)
        }
    }

    static var hosts: Self {
        .fromAgent { client, _ in try client.send(.listHosts).hosts.map(\.host) }
    }

    /// Returns a completion that gets its candidates from the agent.
    ///
    /// If the agent is unreachable, the completion is silently empty, and running the command
    /// reports the error.
    private static func fromAgent(
        _ query: @escaping @Sendable (HoldfastClient, String) throws -> [String]
    ) -> Self {
        .custom { _, _, prefix in
            let names = (try? query(HoldfastClient(), prefix)) ?? []
            // Any user can choose a name. Bash expands the candidates, and one that begins with a
            // dash would become an option.
            let plain = names.filter { ShellWord.isPlain($0) && $0.utf8.first != UInt8(ascii: "-") }
            // In zsh, a colon would begin the description of a candidate.
            guard CompletionShell.requesting == .zsh else { return plain }
            return plain.map {
                $0.split(separator: ":", omittingEmptySubsequences: false).joined(separator: "\\:")
            }
        }
    }
}
