package import HoldfastCore

/// The endpoints for the key-value store.
extension AnyEndpoint {
    static let entries: [AnyEndpoint] = [
        watchBuckets, listBuckets, watchBucket, listEntries, watchEntry, describeEntry, getEntry,
        putEntry, deleteEntry,
    ]

    package static let watchBuckets = Endpoint(
        .get, "/v1/kv", selectedBy: .watch, permission: .readSecrets,
        summary: "Stream the changes to all values.", parameters: [.sinceID, .withState],
        response: .events(EntryEventDocument.self))

    package static let listBuckets = Endpoint(
        .get, "/v1/kv", permission: .readSecrets, summary: "List buckets.",
        parameters: [.stale], response: .json(BucketList.self))

    package static let watchBucket = Endpoint(
        .get, "/v1/kv/{bucket}", selectedBy: .watch, permission: .readSecrets, grant: .readBucket,
        summary: "Stream the changes to the values of a bucket.",
        parameters: [.bucket, .prefix, .sinceID, .withState],
        response: .events(EntryEventDocument.self))

    package static let listEntries = Endpoint(
        .get, "/v1/kv/{bucket}", permission: .readSecrets, grant: .readBucket,
        summary: "List the keys of a bucket, without their values.",
        parameters: [.bucket, .prefix, .after, .limit, .stale], response: .pages(EntryList.self))

    package static let watchEntry = Endpoint(
        .get, "/v1/kv/{bucket}/{key}", selectedBy: .watch, permission: .readSecrets,
        grant: .readBucket,
        summary: "Stream the changes to a value.",
        parameters: [.bucket, .key, .sinceID, .withState],
        response: .events(EntryEventDocument.self))

    package static let describeEntry = Endpoint(
        .get, "/v1/kv/{bucket}/{key}", selectedBy: .omitValue, permission: .readSecrets,
        grant: .readBucket,
        summary: "Read the metadata of a value.",
        parameters: [.bucket, .key, .stale, .quorumWait, .timeout],
        response: .json(EntryDocument.self))

    package static let getEntry = Endpoint(
        .get, "/v1/kv/{bucket}/{key}", permission: .readSecrets, grant: .readBucket,
        summary: "Read a value from a quorum.",
        parameters: [.bucket, .key, .stale, .quorumWait, .timeout],
        response: .json(EntryDocument.self))

    package static let putEntry = Endpoint(
        .put, "/v1/kv/{bucket}/{key}", permission: .write, grant: .writeBucket,
        summary: "Write a value. By default, the first write wins and an existing value is kept.",
        parameters: [.bucket, .key, .quorumWait, .timeout],
        // JSON can expand each byte of a string to six bytes, as in \u0000.
        body: .json(EntryPutRequest.self, maxBytes: 6 * Limits.entryBytes + 4 * 1024),
        response: .conditionalJSON(EntryWriteOutcome.self), checkWith: "holdfast kv get")

    package static let deleteEntry = Endpoint(
        .delete, "/v1/kv/{bucket}/{key}", permission: .write, grant: .writeBucket,
        summary: "Delete a value.",
        parameters: [.bucket, .key, .ifToken, .fence, .quorumWait, .timeout],
        response: .conditionalJSON(EntryWriteOutcome.self), checkWith: "holdfast kv get")
}

extension AnyParameter {
    package static let bucket: Parameter<BucketName> = path(
        "bucket", "The name of the bucket.", noun: "bucket name", BucketName.init(_:))
    package static let watch = flag("watch", "Stream every change.")
    package static let withState = flag(
        "state",
        "Start with the current values unless `since` is given, and send `current` and `stale`.")
    package static let sinceID = text("since", "Resume after the event with this `id`.")
    package static let omitValue = flag("brief", "Omit the value.")
    package static let quorumWait = waitTime(
        "wait", "Maximum time to keep trying, even without a quorum.")
    package static let timeout = waitTime("timeout", "Maximum time to keep trying.")
    package static let ifToken = unsigned("if_token", "Delete only if the value has this token.")
    package static let fence = unsigned(
        "fence", "The writer's fencing token. Refused if a higher one was seen.")
}

extension EntryList: Page {
    package static var empty: Self { Self(entries: []) }
    package var items: [EntryDocument] { self.entries }
}

extension EntryEventDocument: ResumableEvent {}
