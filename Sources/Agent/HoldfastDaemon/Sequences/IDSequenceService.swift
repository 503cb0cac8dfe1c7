import HoldfastAPI
import HoldfastControllers
import HoldfastCore
import HoldfastRecords
import HoldfastSequences
import NIOCore

/// Serves the API requests for sequences.
///
/// Free sequences are available in every partition, and agreed sequences need a quorum.
///
/// Each name has one kind, which `IDSequenceKindRegistry` decides (N12).
///
/// Confined to the API loop.
final class IDSequenceService {
    private static let reconcileInterval = TimeAmount.seconds(4)
    /// How long `holdfast status` and watchers report that the free numbers of a name are void.
    private static let conflictWarningMilliseconds: Int64 = 86_400_000

    private let sequences: IDSequenceAllocatorClient
    let kinds: IDSequenceKindRegistry
    private let agreed: AgreedSequenceAllocator
    let context: APIServiceContext
    private var host: HostName { self.context.hostInfo.host }
    private var watchers: [UInt64: RenumberingWatcher] = [:]
    private var lastWatcherID: UInt64 = 0

    init(_ context: APIServiceContext, _ sequences: IDSequenceAllocatorClient) {
        self.context = context
        self.sequences = sequences
        self.agreed = AgreedSequenceAllocator(context)
        self.kinds = IDSequenceKindRegistry(context.node)
        sequences.onRenumbering(on: context.node.loop) { [weak self] name in
            for watcher in self?.watchers.values.filter({ $0.name == name }) ?? [] {
                watcher.fetchNextPage()
            }
        }
    }

    func request(_ request: IDSequenceRequest, _ completion: @escaping (SequenceResult) -> Void) {
        self.sequences.request(request, on: self.context.node.loop, completion)
    }

    /// Starts the periodic check for free sequences that were started without a quorum.
    ///
    /// The event loop retains this object.
    func start() {
        let loop = self.context.node.loop
        let bound = NIOLoopBound(self, eventLoop: loop)
        loop.scheduleHousekeeping(every: Self.reconcileInterval) { bound.value.reconcile() }
    }

    private func reconcile() {
        self.request(.info(nil)) { result in
            guard case .success(.summaries(let summaries)) = result else { return }
            self.kinds.reconcile(summaries)
            let conflicts = summaries.compactMap { summary in
                self.recentConflict(of: summary.name).map { (name: summary.name, conflict: $0) }
            }
            self.context.node.setWarnings(
                .sequences, conflicts.map { $0.conflict.text($0.name) }, about: "kinds of sequences"
            )
            for (name, conflict) in conflicts {
                for watcher in self.watchers.values where watcher.name == name {
                    watcher.fail(conflict.failure("watch", name))
                }
            }
        }
    }

    private func recentConflict(of name: IDSequenceName) -> AgreedSequenceRecord.Conflict? {
        guard self.kinds.kind(of: name) == .agreed,
            let conflict = self.agreed.cachedRecord(name)?.conflict
        else { return nil }
        let now = self.context.node.cache.clusterTime(at: NodeDriver.now())
        return now.milliseconds - conflict.at < Self.conflictWarningMilliseconds ? conflict : nil
    }

    // MARK: Allocation

    func next(
        _ name: IDSequenceName, count: Int, isAgreed: Bool,
        _ completion: @escaping ReplyHandler<AllocatedNumbersDocument>
    ) {
        self.checkKind(name, isAgreed: isAgreed) { refusal in
            if let refusal { return completion(.failure(refusal)) }
            func makeDocument(_ numbers: [ClosedRange<UInt64>]) -> AllocatedNumbersDocument {
                AllocatedNumbersDocument(sequence: name.text, numbers: numbers)
            }
            guard !isAgreed else {
                return self.agreed.submit(.allocate(name, count: count), of: name) {
                    completion($0.map { makeDocument([$0]) })
                }
            }
            self.request(.next(name, count: count)) { result in
                guard case .success(.numbers(let numbers)) = result else {
                    return completion(
                        .failure(Self.failure("get a number from sequence", name, result)))
                }
                completion(.success(makeDocument(numbers)))
            }
        }
    }

    func mine(
        _ name: IDSequenceName, isAgreed: Bool,
        _ completion: @escaping ReplyHandler<SequenceNumberDocument>
    ) {
        self.checkKind(name, isAgreed: isAgreed) { refusal in
            if let refusal { return completion(.failure(refusal)) }
            guard !isAgreed else {
                return self.agreed.submit(.hostNumber(name), of: name) {
                    completion($0.map { self.document(name, $0.lowerBound) })
                }
            }
            self.request(.mine(name)) {
                completion(self.number("get a number from sequence", name, $0))
            }
        }
    }

    func resume(
        _ name: IDSequenceName, after number: UInt64,
        _ completion: @escaping ReplyHandler<SequenceNumberDocument>
    ) {
        self.checkKind(name, isAgreed: true) { refusal in
            if let refusal { return completion(.failure(refusal)) }
            self.agreed.refresh(name) {
                // A sequence never moves backward, so this number would exhaust it permanently.
                if let maximum = self.agreed.cachedRecord(name)?.maximum, number > maximum {
                    let failure = APIFailure.badRequest(
                        "cannot resume sequence '\(name)' after \(number)",
                        why: "the sequence ends at \(maximum)",
                        next: "pass the highest number in use; nothing was changed")
                    return completion(.failure(failure))
                }
                self.agreed.submit(.resumeSequence(name, after: number), of: name) {
                    completion($0.map { self.document(name, $0.lowerBound) })
                }
            }
        }
    }

    /// Determines whether a sequence exists and is free.
    func isFree(_ name: IDSequenceName, _ completion: @escaping (Bool) -> Void) {
        if let kind = self.kinds.kind(of: name) { return completion(kind == .free) }
        // A sequence that began without a quorum is not recorded yet.
        self.request(.info(name)) { result in
            if case .success = result { return completion(true) }
            self.agreed.refresh(name) { completion(self.kinds.kind(of: name) == .free) }
        }
    }

    /// Checks that a sequence has the requested kind, and registers it on its first free use.
    ///
    /// `completion` receives the error, if any.
    ///
    /// The first agreed use needs no extra write, because its first number is written only to an
    /// empty entry.
    func checkKind(
        _ name: IDSequenceName, isAgreed: Bool, _ completion: @escaping (APIFailure?) -> Void
    ) {
        // Without a quorum, a name that is used for free numbers counts as free.
        func validate(_ kind: IDSequenceDocument.Kind?) {
            completion(
                (kind == .agreed) == isAgreed
                    ? nil : Self.kindMismatchError(name, isAgreed: isAgreed))
        }
        if self.kinds.kind(of: name) == .agreed, !isAgreed {
            // A non-voter may have missed the deletion of the agreed sequence.
            return self.agreed.refresh(name) {
                guard self.kinds.kind(of: name) == nil else {
                    return validate(self.kinds.kind(of: name))
                }
                self.kinds.registerFree(name, validate)
            }
        }
        if let kind = self.kinds.kind(of: name) { return validate(kind) }
        guard isAgreed else { return self.kinds.registerFree(name, validate) }
        self.request(.info(name)) { result in
            guard case .success = result else { return completion(nil) }
            self.kinds.registerFree(name, validate)
        }
    }

    static func kindMismatchError(_ name: IDSequenceName, isAgreed: Bool) -> APIFailure {
        APIFailure(
            status: 409, summary: "cannot get a number from sequence '\(name)'",
            why: isAgreed
                ? "the sequence is free, so its numbers may be reassigned"
                : "the sequence is an agreed sequence",
            next: isAgreed
                ? "omit --agreed, or choose another name"
                : "omit --free, or choose another name",
            exit: .badData)
    }

    // MARK: Queries

    func sequences(
        _ name: IDSequenceName?, _ completion: @escaping ReplyHandler<IDSequenceList>
    ) {
        if let name { return self.agreed.refresh(name) { self.listSequences(name, completion) } }
        self.context.requireCompleteCache(
            "cannot list the sequences", reading: .all(in: .sequences),
            onFailure: { completion(.failure($0)) }
        ) {
            self.listSequences(nil, completion)
        }
    }

    private func listSequences(
        _ name: IDSequenceName?, _ completion: @escaping ReplyHandler<IDSequenceList>
    ) {
        if let entry = name.flatMap({ EntryID(sequence: $0) }),
            let failure = self.context.unreadableError("cannot list the sequence", entry.register)
        {
            return completion(.failure(failure))
        }
        let agreed = name.map { name in self.agreed.cachedRecord(name).map { [(name, $0)] } ?? [] }
        self.request(.info(name)) { result in
            var found = (agreed ?? self.agreed.all).map { name, numbers in
                var document = IDSequenceDocument(name, numbers)
                if self.agreed.isHeld(name) { document.held = true }
                return document
            }
            switch result {
            case .success(.summaries(let summaries)):
                found += summaries.filter { self.kinds.kind(of: $0.name) != .agreed }
                    .map(IDSequenceDocument.init)
            case .success, .failure:
                guard name != nil, !found.isEmpty else {
                    return completion(.failure(Self.failure("show", name, result)))
                }
            }
            found.sort { ($0.sequence, $0.kind.rawValue) < ($1.sequence, $1.kind.rawValue) }
            completion(.success(IDSequenceList(sequences: found)))
        }
    }

    func map(
        _ name: IDSequenceName, _ number: UInt64,
        _ completion: @escaping ReplyHandler<SequenceNumberDocument>
    ) {
        self.agreed.refresh(name) {
            if let conflict = self.agreed.cachedRecord(name)?.conflict, number <= conflict.through {
                return completion(
                    .failure(conflict.failure("look up number \(number) in sequence", name)))
            }
            if let agreed = self.agreed.cachedRecord(name) {
                guard number >= agreed.start ?? 1, number <= agreed.last else {
                    let failure = APIFailure(
                        status: 404,
                        summary: "cannot look up number \(number) in sequence '\(name)'",
                        why: "that number was never issued",
                        next: "see 'holdfast seq list \(shell: name)'", exit: .badData)
                    return completion(.failure(failure))
                }
                return completion(.success(self.document(name, number)))
            }
            self.request(.map(name, number)) {
                completion(self.number("look up number \(number) in sequence", name, $0))
            }
        }
    }

    private func number(
        _ verb: String, _ name: IDSequenceName, _ result: SequenceResult
    ) -> Result<SequenceNumberDocument, APIFailure> {
        guard case .success(.number(let number)) = result else {
            return .failure(Self.failure(verb, name, result))
        }
        return .success(self.document(name, number))
    }

    private func document(_ name: IDSequenceName, _ number: UInt64) -> SequenceNumberDocument {
        SequenceNumberDocument(sequence: name.text, host: self.host.text, number: number)
    }

    // MARK: Renumberings

    func renumberings(
        _ name: IDSequenceName, reader: String,
        _ subscriber: @escaping Subscriber<RenumberingDocument>
    ) -> Cancellation {
        self.lastWatcherID += 1
        let id = self.lastWatcherID
        let watch = RenumberingWatcher(
            of: name, by: RenumberingConsumerName(reader), on: self.host, subscriber
        ) { [weak self] request, completion in self?.request(request, completion) }
        self.watchers[id] = watch
        if let conflict = self.recentConflict(of: name) {
            watch.fail(conflict.failure("watch", name))
        } else if self.kinds.kind(of: name) == .agreed {
            // Agreed numbers are never renumbered.
            watch.open()
        } else {
            watch.fetchNextPage()
        }
        return { [weak self] in self?.watchers.removeValue(forKey: id)?.cancel() }
    }

    func acknowledge(
        _ name: IDSequenceName, reader: String, through index: UInt64,
        _ completion: @escaping ReplyHandler<RenumberingAckDocument>
    ) {
        self.request(.acknowledge(name, reader: RenumberingConsumerName(reader), through: index)) {
            result in
            guard case .success = result else {
                return completion(.failure(Self.failure("acknowledge a change of", name, result)))
            }
            completion(.success(RenumberingAckDocument(sequence: name.text, through: index)))
        }
    }
}
