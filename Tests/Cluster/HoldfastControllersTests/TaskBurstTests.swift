import HoldfastCore
import Testing

@testable import HoldfastControllers

@Suite("C22: Bursts of new tasks")
struct TaskBurstTests {
    /// Returns whether the round is delayed at each look, which has a time and the number of unfinished tasks.
    private func delays(_ looks: [(Int64, Int)], mayWait: Bool = true) -> [Bool] {
        var burst = TaskBurst()
        return looks.map { time, count in
            burst.observe(
                unfinishedCount: count, mayWait: mayWait, at: WallTime(milliseconds: time))
            return burst.isCollecting
        }
    }

    @Test("A task that arrives alone, or at an idle queue, does not wait")
    func single() {
        #expect(self.delays([(0, 1), (40, 2), (80, 3)]) == [false, false, false])
        #expect(self.delays([(0, 1), (1, 2)], mayWait: false) == [false, false])
    }

    @Test("A pause ends a burst, and so does a clock that moves backward")
    func pause() {
        #expect(self.delays([(0, 1), (2, 2), (9, 2), (10, 2)]) == [false, true, true, false])
        #expect(self.delays([(50, 1), (52, 2), (10, 2)]) == [false, true, false])
    }

    @Test("Clients that wait for their tasks are delayed three times in two seconds")
    func waitingClients() {
        let round: [(Int64, Int)] = [(0, 1), (1, 2), (9, 2), (20, 0)]
        var looks: [(Int64, Int)] = []
        for start in stride(from: Int64(0), to: 4000, by: 40) {
            for (time, count) in round { looks.append((start + time, count)) }
        }
        #expect(self.delays(looks).count { $0 } == 6)
    }

    @Test("An endless stream gets a round every 30 ms or so")
    func stream() {
        let delays = self.delays((0..<40).map { (Int64($0) * 2, $0 + 1) })
        #expect(delays.indices.filter { !delays[$0] } == [0, 16, 32])
    }
}
