import Glibc
import HoldfastAPISupport
import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastDaemon

@Suite("The ports of runs")
struct RunPortReservationsTests {
    @Test(
        "C39: A new agent reserves the ports of earlier runs, until it knows that they have ended")
    func inheritedPorts() throws {
        let directory = try TemporaryTestDirectory.make("ports")
        let (starting, ended, new) = (try Key("c@starting"), try Key("c@ended"), try Key("c@new"))
        var store = PerRunNumberStore(directory: directory + "/.keys", hasUntrustedKeys: true)
        let (kept, freed) = (Array<UInt16>(31_000..<31_150), Array<UInt16>(31_150..<31_300))
        try store.set(kept.map(UInt64.init), for: starting, 5)
        try store.set(freed.map(UInt64.init), for: ended, 6)
        var reservations = RunPortReservations(directory: directory)
        #expect((kept + freed).allSatisfy { !reservations.reserve($0, for: new, 7) })
        reservations.releaseInherited(except: [starting: 5])
        #expect(Array(store.readAll().keys) == [store.path(starting)])
        var spec = JobSpec(command: ["job"])
        spec.port = JobPort(.byKey)
        #expect(reservations.addresses(of: starting, 5, spec).values.map(\.port) == [Int(kept[0])])
        #expect(kept.allSatisfy { !reservations.reserve($0, for: new, 8) })
        #expect(freed.contains { reservations.reserve($0, for: new, 8) })
        reservations.release(starting, 5)
        reservations.release(new, 8)
        #expect(rmdir(store.directory) == 0 && rmdir(directory) == 0)
    }
}
