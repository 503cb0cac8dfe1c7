import HoldfastHistory

/// Linearizability by its definition: every order of every choice of unknown ones is tried.
///
/// It shares nothing with the search but the model; for histories of a handful of operations.
struct BruteForce<Model: SequentialModel> {
    typealias Recorded = RecordedOperation<Model.Operation, Model.Answer>

    var model: Model

    func accepts(_ history: [Recorded]) -> Bool {
        self.accepts(self.model.initial, history)
    }

    private func accepts(_ state: Model.State, _ left: [Recorded]) -> Bool {
        guard left.contains(where: { $0.completion != nil }) else { return true }
        return left.indices.contains { index in
            let first = left[index]
            let isTooLate = left.contains { other in
                other.completion.map { $0.time < first.invoked } ?? false
            }
            guard !isTooLate,
                let next = self.model.step(state, first.operation, first.completion?.answer)
            else { return false }
            var rest = left
            rest.remove(at: index)
            rest.removeAll { $0.lapse.map { $0 < first.invoked } ?? false }
            return self.accepts(next, rest)
        }
    }
}
