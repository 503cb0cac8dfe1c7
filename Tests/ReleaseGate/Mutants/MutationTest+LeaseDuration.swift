import HoldfastCore
import HoldfastModelChecking
import HoldfastSimulation

/// Mutation tests for changes of the lease duration (M19).
extension MutationTest {
    static var leaseDurationTests: [MutationTest] {
        let mutants: [Mutant] = [
            .m19BoundCoversBothDurations, .m19LongerLeasesHaveEnded, .m19LeaseKeepsItsDuration,
            .m19TimerNeverShortens,
        ]
        return mutants.map { mutant in
            Self.unit(mutant, "the model of changing durations", .noExecutionAfterClose) {
                LeaseDurationModel.Bounds.small.allSatisfy {
                    var checker = ModelChecker(LeaseDurationModel($1))
                    return checker.search(stateLimit: 1_000_000).violation == nil
                }
            }
        }
    }
}
