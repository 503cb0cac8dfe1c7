internal import HoldfastAPI
internal import HoldfastCore

/// Operations on values, numbers and hosts.
extension APIRoute {
    private static let since = Parameter(
        name: "since", kind: .text, summary: "Only what came behind this: `id` of the last event.")
    private static let watch = Parameter(
        name: "watch", kind: .flag, summary: "Answer with every change, as a stream.")
    private static let timeouts = [
        Parameter(
            name: "wait", kind: .seconds, summary: "How long to try, even without a quorum."),
        Parameter(name: "timeout", kind: .seconds, summary: "How long to try at most."),
    ]
    private static let entry = "/v1/kv/{bucket}/{key}"

    static let values = [
        Self(
            method: "GET", path: "/v1/kv", summary: "The buckets.",
            parameters: [Self.watch, Self.since], answer: .json(BucketList.self),
            stream: .events(EntryEventDocument.self), read: Self.entries("GET")),
        Self(
            method: "GET", path: "/v1/kv/{bucket}",
            summary: "The keys of a bucket, without values.",
            parameters: APIRoute.Parameter.range + [Self.watch, Self.since],
            answer: .json(EntryList.self), stream: .events(EntryEventDocument.self),
            read: Self.entries("GET")),
        Self(
            method: "GET", path: Self.entry, summary: "A value, asked of a quorum.",
            parameters: [
                .init(name: "stale", kind: .flag, summary: "Say what this host last heard."),
                .init(name: "brief", kind: .flag, summary: "Leave out the value."),
                Self.watch, Self.since,
            ] + Self.timeouts, answer: .json(EntryDocument.self),
            stream: .events(EntryEventDocument.self), read: Self.entries("GET")),
        Self(
            method: "PUT", path: Self.entry,
            summary: "Put a value; the first one wins, unless the body says otherwise.",
            parameters: Self.timeouts, body: .json(EntryPutRequest.self),
            answer: .json(EntryOutcome.self), read: Self.entries("PUT")),
        Self(
            method: "DELETE", path: Self.entry, summary: "Delete a value.",
            parameters: [
                .init(name: "if_token", kind: .number(nil), summary: "Only if this is its token."),
                .init(
                    name: "fence", kind: .number(nil),
                    summary: "The writer's own token: refused if a greater one was seen."),
            ] + Self.timeouts, answer: .json(EntryOutcome.self), read: Self.entries("DELETE")),
    ]

    private static func entries(_ method: String) -> Reader {
        { values, query throws(APIFailure) in
            .entries(try EntryCall.read(values, method, &query))
        }
    }

    private static let agreed = Parameter(
        name: "agreed", kind: .flag, summary: "By a majority, so that it never changes.")
    private static let reader = Parameter(
        name: "reader", kind: .text, summary: "Whose place in the changes is meant.")

    static let sequences = [
        Self.sequence("GET", nil, "The sequences of short numbers.", [], SequenceList.self),
        Self.sequence("GET", "", "One sequence.", [], SequenceList.self),
        Self.sequence(
            "POST", "next", "The least numbers that nobody was given.",
            [
                .init(
                    name: "count", kind: .number(1...Limits.numbersPerCall),
                    summary: "How many; one without it."), Self.agreed,
            ], NumbersDocument.self),
        Self.sequence(
            "POST", "mine", "This host's own number, always the same.", [Self.agreed],
            NumberDocument.self),
        Self.sequence(
            "POST", "resume", "Continue an agreed sequence after a recovery.",
            [
                .init(
                    name: "after", kind: .number(SequenceCall.resumeRange),
                    summary: "The highest number in use.", isRequired: true)
            ], NumberDocument.self),
        Self.sequence(
            "GET", "map", "What has become of a number.",
            [
                .init(
                    name: "number", kind: .number(nil), summary: "As it was given.",
                    isRequired: true)
            ],
            NumberDocument.self),
        Self.sequence(
            "GET", "changes", "Numbers of this host that became others, as a stream.",
            [Self.reader], nil),
        Self.sequence(
            "POST", "acknowledge", "Say which changes were dealt with.",
            [
                .init(
                    name: "through", kind: .number(nil), summary: "The index of the last one.",
                    isRequired: true), Self.reader,
            ], AcknowledgedDocument.self),
    ]

    private static func sequence(
        _ method: String, _ verb: String?, _ summary: String, _ parameters: [Parameter],
        _ answer: (Document)?
    ) -> Self {
        let rest = verb.map { $0.isEmpty ? "/{sequence}" : "/{sequence}/\($0)" } ?? ""
        return Self(
            method: method, path: "/v1/sequences" + rest, summary: summary, parameters: parameters,
            answer: answer.map { .json($0) } ?? .events(RenumberingDocument.self),
            read: { values, query throws(APIFailure) in
                .sequences(try SequenceCall.read(verb ?? "", values.first, &query))
            })
    }

    private static let lost = Parameter(
        name: "lost", kind: .text, summary: "The hosts whose disks are gone, with commas between.",
        isRequired: true)

    static let hosts = [
        Self(
            method: "GET", path: "/v1/hosts", summary: "The hosts of the cluster.",
            answer: .json(HostList.self), read: { _, _ in .hosts }),
        Self.membership(
            "POST", "/v1/hosts/{host}/remove", "Remove a host that is gone, for good."),
        Self.membership(
            "POST", "/v1/hosts/{host}/drain", "Have a host take no jobs for a while.",
            [.init(name: "for", kind: .seconds, summary: "How long; without it, until `undrain`.")]),
        Self.membership("POST", "/v1/hosts/{host}/undrain", "Have a drained host take jobs again."),
        Self.membership(
            "POST", "/v1/cluster/init", "Make a cluster of this host.",
            [.init(name: "name", kind: .text, summary: "Of the cluster.", isRequired: true)]),
        Self.membership(
            "POST", "/v1/cluster/invite", "Make what lets another host in.",
            [
                .init(
                    name: "uses", kind: .number(1...Invitation.useLimit),
                    summary: "How many hosts; one without it."),
                .init(name: "for", kind: .seconds, summary: "How long; without it, an hour."),
                .init(name: "host", kind: .text, summary: "The only one that may use it."),
                .init(name: "replace", kind: .text, summary: "A host whose place it gives away."),
                .init(name: "accept", kind: .text, summary: "One that was made beforehand."),
            ], InvitationDocument.self),
        Self.membership(
            "POST", "/v1/cluster/join", "Have this host enter a cluster, or find it again.",
            [
                .init(name: "invitation", kind: .text, summary: "From a host of the cluster."),
                .init(name: "address", kind: .text, summary: "Where one of them listens."),
                .init(
                    name: "replace", kind: .text, summary: "The host whose place this one takes."),
            ]),
        Self.membership("POST", "/v1/cluster/rekey", "Give this host another key."),
        Self.membership(
            "POST", "/v1/cluster/leave", "Take this host out of its cluster.",
            [
                .init(
                    name: "destroy", kind: .text,
                    summary: "For the last host: the name of the cluster.")
            ]),
        Self.membership("GET", "/v1/cluster/voters", "Who votes."),
        Self.membership(
            "POST", "/v1/cluster/voters", "Have so many hosts vote.",
            [.init(name: "count", kind: .number(1...7), summary: "1, 3, 5 or 7.", isRequired: true)]
        ),
        Self.membership(
            "POST", "/v1/cluster/voter-replacement",
            "Set when a spare host takes the vote of a voter that is down.",
            [
                .init(name: "after", kind: .seconds, summary: "How long the voter may be down."),
                .init(name: "off", kind: .flag, summary: "Never replace a voter automatically."),
            ]),
        Self.membership(
            "GET", "/v1/cluster/balance", "Which services would move.", [], BalanceDocument.self),
        Self.membership(
            "POST", "/v1/cluster/balance", "Move services until every host has its share.", [],
            BalanceDocument.self),
        Self.recovery(
            "GET", "recover", "What is lost if the cluster goes on without these hosts.",
            [Self.lost, Self.above], .json(LossDocument.self)),
        Self.recovery(
            "POST", "recover", "Go on without them.",
            [
                Self.lost, Self.above,
                .init(
                    name: "name", kind: .text, summary: "Of the cluster, to be sure.",
                    isRequired: true),
            ], .json(MembershipDocument.self)),
        Self.recovery("GET", "backup", "All that the cluster knows, as a file.", [], .bytes),
        Self.recovery(
            "POST", "restore",
            "Bring a piece of a backup, or at last make a cluster of it; see 'holdfast init --from'.",
            [
                .init(
                    name: "offset", kind: .number(nil),
                    summary: "Where in the file the piece begins."),
                .init(name: "name", kind: .text, summary: "Of the new cluster, at the end."),
                Self.above,
            ], .json(RestoredDocument.self), body: .bytes),
    ]

    private static func membership(
        _ method: String, _ path: String, _ summary: String, _ parameters: [Parameter] = [],
        _ answer: Document = MembershipDocument.self
    ) -> Self {
        let verb = path.dropFirst().split(separator: "/").last ?? ""
        return Self(
            method: method, path: path, summary: summary, parameters: parameters,
            answer: .json(answer),
            read: { values, query throws(APIFailure) in
                .membership(
                    try MembershipCall.read(
                        verb, host: values.first, isChange: method == "POST", &query))
            })
    }

    private static let above = Parameter(
        name: "above", kind: .number(RecoveryCall.aboveRange),
        summary: "The highest fencing token ever issued, if the host's clock may be behind it.")

    private static func recovery(
        _ method: String, _ verb: Substring, _ summary: String, _ parameters: [Parameter],
        _ answer: Content, body: Content? = nil
    ) -> Self {
        Self(
            method: method, path: "/v1/cluster/\(verb)", summary: summary, parameters: parameters,
            body: body, answer: answer,
            read: { _, query throws(APIFailure) in
                .recovery(try RecoveryCall.read(verb, isChange: method == "POST", &query))
            })
    }
}
