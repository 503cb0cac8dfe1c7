@testable import ClusterHarness

/// Wall clocks that are set. Of the others a majority stays right: ticks go by the median.
extension StormFault {
    static let ofClocks = [Self.hourAhead, .hourBehind, .momentAhead]

    private static func step(
        _ name: String, bySeconds seconds: Int64, needs: Set<Need>
    ) -> StormFault {
        StormFault(name, costs: .nothing, needs: needs.union([.clock])) { place in
            let clock = place.host.clock
            try clock?.step(toSeconds: seconds)
            return { try clock?.step(toSeconds: 0) }
        }
    }

    private static let hourAhead = Self.step(
        "clock an hour ahead", bySeconds: 3600, needs: [.otherHosts])
    private static let hourBehind = Self.step(
        "clock an hour behind", bySeconds: -3600, needs: [.otherHosts])
    /// Also where no other clock knows better: ticks then pause for as long, once it is set back.
    private static let momentAhead = Self.step("clock a second ahead", bySeconds: 1, needs: [])
}
