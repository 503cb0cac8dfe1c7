import HoldfastCore
import HoldfastPaxos
import Testing

@Suite("Proposer")
struct ProposerTests {
    private static let ballot = Ballot(counter: 9, incarnation: 1)
    private static let voters = ["a", "b", "c", "d", "e"].map { text in
        do { return try HostName(text) } catch { preconditionFailure("\(error)") }
    }

    private static func accepted(_ counter: UInt64, _ value: UInt8 = 0) -> Accepted {
        Accepted(ballot: Ballot(counter: counter, incarnation: 2), value: [value])
    }

    private static func preparing(_ count: Int = 3) -> Proposer {
        Proposer(ballot: Self.ballot, voterCount: count)
    }

    @Test(
        "P1: The proposer selects the record with the highest ballot among a majority",
        arguments: [3, 5])
    func selectsHighestBallot(count: Int) {
        var proposer = Self.preparing(count)
        var step: Proposer.Step?
        let majority = count / 2 + 1
        for (index, voter) in Self.voters.prefix(majority).enumerated() {
            #expect(step == nil)
            let record = Self.accepted(UInt64(majority - index), UInt8(index))
            step = proposer.promised(by: voter, accepted: record)
        }
        #expect(
            step == .decide(highest: Self.accepted(UInt64(majority), 0), isChosen: false))
    }

    @Test("P8: A record is known to be chosen if a majority reports it at the same ballot")
    func matchingPromisesProveChosen() {
        var proposer = Self.preparing()
        _ = proposer.promised(by: Self.voters[0], accepted: Self.accepted(4))
        let step = proposer.promised(by: Self.voters[1], accepted: Self.accepted(4))
        #expect(step == .decide(highest: Self.accepted(4), isChosen: true))
    }

    @Test("P8: Empty promises from a majority prove that no record is chosen")
    func emptyPromisesProveNothingChosen() {
        var proposer = Self.preparing()
        _ = proposer.promised(by: Self.voters[0], accepted: nil)
        let step = proposer.promised(by: Self.voters[1], accepted: nil)
        #expect(step == .decide(highest: nil, isChosen: true))
    }

    @Test("P1: A record that only one voter reports is adopted, but not considered chosen")
    func minorityRecordIsAdopted() {
        var proposer = Self.preparing()
        _ = proposer.promised(by: Self.voters[0], accepted: nil)
        let step = proposer.promised(by: Self.voters[1], accepted: Self.accepted(4))
        #expect(step == .decide(highest: Self.accepted(4), isChosen: false))
    }

    @Test("P3: A voter counts once, regardless of how often it responds")
    func countsEachVoterOnce() {
        var proposer = Self.preparing()
        #expect(proposer.promised(by: Self.voters[0], accepted: nil) == nil)
        #expect(proposer.promised(by: Self.voters[0], accepted: nil) == nil)
        #expect(proposer.promised(by: Self.voters[1], accepted: nil) != nil)
        _ = proposer.propose([1])
        #expect(proposer.accepted(by: Self.voters[0]) == nil)
        #expect(proposer.accepted(by: Self.voters[0]) == nil)
        #expect(
            proposer.accepted(by: Self.voters[2])
                == .chosen(Accepted(ballot: Self.ballot, value: [1])))
    }

    @Test("P3: A rejection never counts toward a quorum, nor does a later promise of that voter")
    func ignoresPromiseAfterRejection() {
        var proposer = Self.preparing()
        #expect(proposer.rejected(by: Self.voters[0], promised: nil) == nil)
        #expect(proposer.promised(by: Self.voters[0], accepted: nil) == nil)
        #expect(proposer.promised(by: Self.voters[1], accepted: nil) == nil)
        #expect(proposer.promised(by: Self.voters[2], accepted: nil) != nil)
    }

    @Test("An acceptance before the proposal and a promise after it are ignored")
    func ignoresResponsesInWrongPhase() {
        var proposer = Self.preparing()
        #expect(proposer.accepted(by: Self.voters[0]) == nil)
        #expect(proposer.accepted(by: Self.voters[1]) == nil)
        _ = proposer.promised(by: Self.voters[0], accepted: nil)
        _ = proposer.promised(by: Self.voters[1], accepted: nil)
        #expect(proposer.accepted(by: Self.voters[2]) == nil)
        #expect(proposer.rejected(by: Self.voters[2], promised: nil) == nil)
        _ = proposer.propose([1])
        #expect(proposer.promised(by: Self.voters[2], accepted: Self.accepted(8)) == nil)
        #expect(proposer.accepted(by: Self.voters[2]) == nil)
    }

    @Test("P7: When a majority becomes impossible, the highest competing ballot is reported")
    func preemptionReportsHighestBallot() {
        var proposer = Self.preparing(5)
        let lower = Ballot(counter: 10, incarnation: 1)
        let higher = Ballot(counter: 12, incarnation: 0)
        #expect(proposer.rejected(by: Self.voters[0], promised: higher) == nil)
        #expect(proposer.rejected(by: Self.voters[0], promised: higher) == nil)
        #expect(proposer.rejected(by: Self.voters[1], promised: nil) == nil)
        #expect(
            proposer.rejected(by: Self.voters[2], promised: lower) == .preempted(highest: higher))
        #expect(proposer.promised(by: Self.voters[3], accepted: nil) == nil)
        #expect(proposer.rejected(by: Self.voters[4], promised: higher) == nil)
    }

    @Test("S2: Rejections without a ballot preempt the proposer and report no competing ballot")
    func preemptionWithoutBallot() {
        var proposer = Proposer(preparedBallot: Self.ballot, voterCount: 3)
        _ = proposer.propose([1])
        _ = proposer.rejected(by: Self.voters[0], promised: nil)
        #expect(proposer.rejected(by: Self.voters[1], promised: nil) == .preempted(highest: nil))
    }

    @Test("P6: A prepared ballot skips the prepare phase, but still needs a majority")
    func preparedBallotSkipsPrepare() {
        var proposer = Proposer(preparedBallot: Self.ballot, voterCount: 3)
        #expect(proposer.promised(by: Self.voters[0], accepted: nil) == nil)
        #expect(proposer.propose([7]) == Accepted(ballot: Self.ballot, value: [7]))
        #expect(proposer.accepted(by: Self.voters[0]) == nil)
        #expect(!proposer.wasRejected)
        #expect(proposer.rejected(by: Self.voters[1], promised: Self.ballot.next) == nil)
        #expect(
            proposer.accepted(by: Self.voters[2])
                == .chosen(Accepted(ballot: Self.ballot, value: [7])))
        #expect(proposer.wasRejected, "P2: the next ballot is revoked")
    }
}
