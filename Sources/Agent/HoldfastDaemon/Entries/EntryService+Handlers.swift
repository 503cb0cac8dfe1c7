import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastServer

extension EntryService {
    /// Registers the handlers for the key-value store.
    func register(with router: Router, _ admission: WriteAdmission) {
        self.context.handleListing(.listBuckets, "cannot list the buckets", on: router) {
            self.buckets($0.reply)
        }
        self.context.handleListing(.listEntries, "cannot list the values", on: router) { request in
            request.paginate { range, reply in
                self.list(in: request[.bucket], range) { page in
                    guard case .success(var list) = page else { return reply(page) }
                    list.entries = list.entries.map(request.visible)
                    reply(.success(list))
                }
            }
        }
        router.handle(.getEntry) { request in
            self.readEntry(
                request.arguments.entry, stale: request[.stale],
                within: self.requestTimeout(request.arguments)
            ) { request.reply($0.map(request.visible)) }
        }
        router.handle(.describeEntry) { request in
            self.readEntry(
                request.arguments.entry, stale: request[.stale],
                within: self.requestTimeout(request.arguments)
            ) { request.reply($0.map(\.withoutValue).map(request.visible)) }
        }
        router.handle(.putEntry, checkWith: \.entry.inspectionCommand) { request in
            request.decode {
                (try Self.put(in: $0), try Self.bindingTargets(in: $0))
            } then: { put, targets in
                let (entry, size) = (request.arguments.entry, put.value.count)
                let isBound = targets.processID != nil || targets.host != nil || targets.key != nil
                admission.check(
                    .put(size, to: entry.key, isBound: isBound, over: self.cached(entry)),
                    for: request
                ) { obstacle in
                    self.overcome(obstacle, to: "put", request) {
                        obstacle?.allowsReplacement == true && size <= $0.valueSize
                    } then: {
                        request.restricting(targets) { targets in
                            self.put(
                                entry, put, boundTo: targets, by: request.peer,
                                within: self.requestTimeout(request.arguments),
                                request.replyToWrite("put"))
                        }
                    }
                }
            }
        }
        router.handle(.deleteEntry, checkWith: \.entry.inspectionCommand) { request in
            let (entry, token, fence) = (
                request.arguments.entry, request[.ifToken], request[.fence]
            )
            let deletion = EntryDeletion(
                condition: token.map { .token($0) } ?? .present, fence: fence, at: WallClock.read())
            admission.check(
                .delete(entry.key, isFenced: fence != nil, over: self.cached(entry)), for: request
            ) { obstacle in
                // A deletion that removes a value is never refused.
                self.overcome(obstacle, to: "delete", request) {
                    $0.hasValue && token ?? $0.token == $0.token && fence ?? .max >= $0.fence
                } then: {
                    self.delete(
                        entry, deletion, within: self.requestTimeout(request.arguments),
                        request.replyToWrite("delete"))
                }
            }
        }
        router.handle(.watchBuckets) { self.watch(.all, $0) }
        router.handle(.watchBucket) { self.watch(.prefix($0[.bucket], $0[.prefix] ?? ""), $0) }
        router.handle(.watchEntry) { self.watch(.one($0.arguments.entry), $0) }
    }

    private func cached(_ entry: EntryID) -> EntryRecord? { self.node.cache.entries[entry]?.record }

    /// Calls `body` if there is no obstacle, or if the entry has a record that exempts the request.
    private func overcome<Body>(
        _ obstacle: WriteAdmission.Obstacle?, to verb: String,
        _ request: APIRequest<Body, EntryWriteOutcome>,
        if isExempt: @escaping (EntryRecord) -> Bool, then body: @escaping () -> Void
    ) {
        guard let obstacle else { return body() }
        let entry = request.arguments.entry
        self.node.request(.readEntry(entry, within: nil)) { response in
            guard case .entry(let record?, _) = response, !record.isEmpty, isExempt(record) else {
                return request.fail(obstacle.failure("cannot \(verb) '\(entry)'"))
            }
            if request.isActive { body() }
        }
    }

    private func watch(
        _ selection: EntryWatchFilter,
        _ request: APIRequest<Void, StreamedResponse<EntryEventDocument>>
    ) {
        request.streamEvents {
            self.watchEntries(
                selection, since: request[.sinceID], reportsState: request[.withState], $0)
        }
    }

    /// Validates the value and the precondition of a write.
    private static func put(in body: EntryPutRequest) throws(APIFailure) -> EntryPut {
        let value = try Self.value(body)
        guard value.count <= Limits.entryBytes else {
            throw .invalidBody(
                body.text == nil ? "base64" : "text",
                "the value is \(value.count) bytes, and the limit is \(Limits.entryBytes)")
        }
        if body.replace == true, body.ifToken != nil {
            throw .invalidBody("if_token", "cannot be combined with 'replace'")
        }
        return EntryPut(
            value: value,
            condition: body.ifToken.map { .token($0) } ?? (body.replace == true ? .any : .absent),
            fence: body.fence, resetsFence: body.resetFence == true, at: WallTime(milliseconds: 0))
    }

    private static func bindingTargets(in body: EntryPutRequest) throws(APIFailure)
        -> BindingTargets
    {
        var targets = BindingTargets(processID: body.binding?.pid)
        guard targets.processID ?? 1 > 0 else {
            throw .invalidBody("while.pid", "must be greater than 0")
        }
        do throws(InvalidName) {
            if let host = body.binding?.host { targets.host = try HostName(host) }
        } catch { throw .invalidBody("while.host", error.reason) }
        do throws(InvalidName) {
            if let key = body.binding?.key { targets.key = try Key(key) }
        } catch { throw .invalidBody("while.key", error.reason) }
        targets.ttl = try Self.timeToLive(body.until)
        return targets
    }

    private static func timeToLive(_ seconds: Double?) throws(APIFailure) -> Duration? {
        guard let seconds else { return nil }
        let longest = DurationFormat.maximum.inSeconds
        guard seconds > 0, seconds <= longest else {
            throw .invalidBody(
                "until", "must be a number of seconds, greater than 0 and at most ten years")
        }
        return .milliseconds(Int64((seconds * 1000).rounded(.up)))
    }

    private static func value(_ request: EntryPutRequest) throws(APIFailure) -> [UInt8] {
        switch (request.text, request.base64) {
        case (let text?, nil): return Array(text.utf8)
        case (nil, let base64?):
            guard let bytes = EntryValueEncoding.bytes(base64) else {
                throw .invalidBody("base64", "not valid base64 (RFC 4648, section 4)")
            }
            return bytes
        case (nil, nil): throw .invalidBody("", "the value is missing: set 'text' or 'base64'")
        case (_?, _?): throw .invalidBody("base64", "cannot be combined with 'text'")
        }
    }

}

extension Arguments {
    fileprivate var entry: EntryID { EntryID(bucket: self[.bucket], key: self[.key]) }
}

extension APIRequest {
    /// Removes the name of the job or lock that a value is bound to, if the client may not see it.
    fileprivate func visible(_ document: EntryDocument) -> EntryDocument {
        guard let key = document.bindings?.key?.key, !self.access.maySee(key: key, self.peer) else {
            return document
        }
        var document = document
        document.bindings?.key = nil
        return document
    }

    /// Limits a binding to the client's own jobs, if the client may not see the job or lock.
    fileprivate func restricting(
        _ targets: EntryService.BindingTargets,
        _ body: @escaping (EntryService.BindingTargets) -> Void
    ) {
        guard let key = targets.key, !self.access.maySee(key: key.text, self.peer) else {
            return body(targets)
        }
        self.withRedactionPolicy {
            var targets = targets
            targets.jobOwner = $0
            body(targets)
        }
    }
}

extension APIRequest where Response == EntryWriteOutcome {
    /// Returns a reply handler that audits a write and sends its result.
    ///
    /// A failed precondition is sent with status 412.
    fileprivate func replyToWrite(_ verb: String) -> ReplyHandler<EntryWriteOutcome> {
        self.audited(
            "kv \(verb) \(TerminalSanitizer.shellQuote("\(self.arguments.entry)"))",
            category: .value
        ) {
            $0.won
        } completion: { result in
            guard case .success(var outcome) = result else { return self.reply(result) }
            outcome.entry = outcome.entry.map(self.visible)
            self.reply(
                .success(outcome), status: outcome.won ? 200 : APIFailure.preconditionFailedStatus)
        }
    }
}
