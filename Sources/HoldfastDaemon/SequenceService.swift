package import HoldfastAPI
package import HoldfastCore
import HoldfastRecords
import HoldfastSequences

/// Sequences of numbers behind the API: those that every partition gives, and those on which a
/// majority agrees.
///
/// A name is of one kind, as far as this host knows. Two partitions may have begun both; then both
/// go on.
///
/// Confined to the loop of the API.
package final class SequenceService: SequenceBackend {
    private let sequences: SequencePort
    private let agreed: AgreedSequences
    private let answers: HostAnswers
    private var host: HostName { self.answers.facts.host }
    private var watchers: [UInt64: RenumberingWatch] = [:]
    private var lastWatcher: UInt64 = 0

    init(_ answers: HostAnswers, _ sequences: SequencePort) {
        self.answers = answers
        self.sequences = sequences
        self.agreed = AgreedSequences(answers)
        sequences.listen(on: answers.port.loop) { [weak self] name in
            for watcher in self?.watchers.values.filter({ $0.name == name }) ?? [] {
                watcher.goOn()
            }
        }
    }

    func ask(_ request: SequenceRequest, _ answer: @escaping (SequenceResult) -> Void) {
        self.sequences.ask(request, on: self.answers.port.loop, answer)
    }

    // MARK: Taking

    package func next(
        _ name: SequenceName, count: Int, isAgreed: Bool,
        _ answer: @escaping Answer<NumbersDocument>
    ) {
        self.check(name, isAgreed: isAgreed) { refusal in
            if let refusal { return answer(.failure(refusal)) }
            func give(_ numbers: [ClosedRange<UInt64>]) -> NumbersDocument {
                NumbersDocument(sequence: name.text, numbers: numbers)
            }
            guard !isAgreed else {
                return self.agreed.take(.next(count: count) { answer($0.map(give)) }, of: name)
            }
            self.ask(.next(name, count: count)) { result in
                guard case .success(.numbers(let numbers)) = result else {
                    return answer(.failure(Self.failure("take a number of", name, result)))
                }
                answer(.success(give(numbers)))
            }
        }
    }

    package func mine(
        _ name: SequenceName, isAgreed: Bool, _ answer: @escaping Answer<NumberDocument>
    ) {
        self.check(name, isAgreed: isAgreed) { refusal in
            if let refusal { return answer(.failure(refusal)) }
            guard !isAgreed else {
                return self.agreed.take(
                    .own { answer($0.map { self.document(name, $0) }) }, of: name)
            }
            self.ask(.mine(name)) { answer(self.number("take a number of", name, $0)) }
        }
    }

    package func resume(
        _ name: SequenceName, after number: UInt64, _ answer: @escaping Answer<NumberDocument>
    ) {
        self.check(name, isAgreed: true) { refusal in
            if let refusal { return answer(.failure(refusal)) }
            self.agreed.take(
                .resume(after: number) { answer($0.map { self.document(name, $0) }) }, of: name)
        }
    }

    /// Finds out whether a name is of the other kind only; `answer` gets why it is refused.
    private func check(
        _ name: SequenceName, isAgreed: Bool, _ answer: @escaping (APIFailure?) -> Void
    ) {
        self.agreed.learn(name) { self.checkKind(name, isAgreed: isAgreed, answer) }
    }

    private func checkKind(
        _ name: SequenceName, isAgreed: Bool, _ answer: @escaping (APIFailure?) -> Void
    ) {
        let isKnownAsAgreed = self.agreed.known(name) != nil
        guard isAgreed != isKnownAsAgreed else { return answer(nil) }
        self.ask(.info(name)) { result in
            let isKnownAsFree = if case .success = result { true } else { false }
            guard isAgreed ? isKnownAsFree : !isKnownAsFree else { return answer(nil) }
            answer(Self.otherKind(name, isAgreed: isAgreed))
        }
    }

    private static func otherKind(_ name: SequenceName, isAgreed: Bool) -> APIFailure {
        APIFailure(
            status: 409, what: "cannot take a number of '\(name)'",
            why: isAgreed
                ? "each partition gives numbers of this sequence, so they may be renumbered"
                : "a majority agrees on each number of this sequence",
            next: isAgreed
                ? "leave out --agreed, or choose another name"
                : "ask with --agreed, or choose another name",
            exit: .badData)
    }

    // MARK: Looking

    package func sequences(
        _ name: SequenceName?, _ answer: @escaping Answer<SequenceList>
    ) {
        self.agreed.learn(name) { self.knownSequences(name, answer) }
    }

    private func knownSequences(
        _ name: SequenceName?, _ answer: @escaping Answer<SequenceList>
    ) {
        let agreed = name.map { name in self.agreed.known(name).map { [(name, $0)] } ?? [] }
        self.ask(.info(name)) { result in
            var found = (agreed ?? self.agreed.all).map { name, numbers in
                var document = SequenceDocument(name, numbers)
                if self.agreed.isHeld(name) { document.held = true }
                return document
            }
            switch result {
            case .success(.summaries(let summaries)):
                found += summaries.map(SequenceDocument.init)
            case .success, .failure:
                guard !found.isEmpty else {
                    return answer(.failure(Self.failure("show", name, result)))
                }
            }
            found.sort { ($0.sequence, $0.kind.rawValue) < ($1.sequence, $1.kind.rawValue) }
            answer(.success(SequenceList(sequences: found)))
        }
    }

    package func map(
        _ name: SequenceName, _ number: UInt64, _ answer: @escaping Answer<NumberDocument>
    ) {
        self.agreed.learn(name) {
            if let agreed = self.agreed.known(name), 1...max(1, agreed.last) ~= number {
                return answer(.success(self.document(name, number)))
            }
            self.ask(.map(name, number)) {
                answer(self.number("say what \(number) is in", name, $0))
            }
        }
    }

    private func number(
        _ verb: String, _ name: SequenceName, _ result: SequenceResult
    ) -> Result<NumberDocument, APIFailure> {
        guard case .success(.number(let number)) = result else {
            return .failure(Self.failure(verb, name, result))
        }
        return .success(self.document(name, number))
    }

    private func document(_ name: SequenceName, _ number: UInt64) -> NumberDocument {
        NumberDocument(sequence: name.text, host: self.host.text, number: number)
    }

    // MARK: Renumberings

    package func renumberings(
        _ name: SequenceName, reader: String,
        _ subscriber: @escaping Subscriber<RenumberingDocument>
    ) -> Cancellation {
        guard self.agreed.known(name) == nil else {
            // Nothing ever happens to it.
            subscriber(.opened)
            return {}
        }
        self.lastWatcher += 1
        let id = self.lastWatcher
        let watch = RenumberingWatch(
            of: name, by: SequenceReader(reader), on: self.host, subscriber
        ) { [weak self] request, answer in self?.ask(request, answer) }
        self.watchers[id] = watch
        watch.goOn()
        return { [weak self] in self?.watchers.removeValue(forKey: id)?.end() }
    }

    package func acknowledge(
        _ name: SequenceName, reader: String, through index: UInt64,
        _ answer: @escaping Answer<AcknowledgedDocument>
    ) {
        self.ask(.acknowledge(name, reader: SequenceReader(reader), through: index)) { result in
            guard case .success = result else {
                return answer(.failure(Self.failure("acknowledge a change of", name, result)))
            }
            answer(.success(AcknowledgedDocument(sequence: name.text, through: index)))
        }
    }
}
