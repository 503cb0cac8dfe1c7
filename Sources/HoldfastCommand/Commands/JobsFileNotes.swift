internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastSpec

extension JobsFile {
    /// Notes on schedules whose runs usually overlap their next tick, by what the hosts know of
    /// them.
    func overlaps(_ client: APIClient) throws -> [Problem] {
        guard self.jobs.contains(where: { $0.spec.schedule != nil }) else { return [] }
        var usual: [Key: Duration] = [:]
        for timer in try client.timers().timers {
            guard let seconds = timer.usual, let key = try? Key(timer.key) else { continue }
            usual[key] = .milliseconds(Int64(seconds * 1000))
        }
        return self.overlaps(usual)
    }
}

extension Output {
    /// Prints notes on what is allowed, but perhaps not meant.
    static func notes(_ notes: [Problem]) {
        for note in notes.sorted() { Self.error(Words.spoken("\(note) (a note, not a mistake)")) }
    }
}
