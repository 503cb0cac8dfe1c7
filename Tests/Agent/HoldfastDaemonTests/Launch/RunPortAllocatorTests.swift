import Glibc
import HoldfastAPISupport
import HoldfastCore
import HoldfastRecords
import Testing

@testable import HoldfastDaemon

@Suite("The ports of runs")
struct RunPortAllocatorTests {
    private let ports = [JobPort.TCP(name: "", listen: 0)]

    /// Returns the declared ports that leave only these free.
    private static func all(except free: some Collection<UInt16>) -> [JobPort.TCP] {
        let free = Set(free)
        return (20_000...32_767).filter { !free.contains($0) }.map {
            JobPort.TCP(name: "", listen: $0)
        }
    }

    @Test(
        "C39: A new agent reserves the ports of earlier runs, until it knows that they have ended")
    func inheritedPorts() throws {
        let directory = try TemporaryTestDirectory.make("ports")
        let (starting, ended, new) = (try Key("c@starting"), try Key("c@ended"), try Key("c@new"))
        var store = PerRunNumberStore(directory: directory + "/.keys", hasUntrustedKeys: true)
        let (kept, freed) = (Array<UInt16>(31_000..<31_150), Array<UInt16>(31_150..<31_300))
        try store.set(kept.map(UInt64.init), for: starting, 5)
        try store.set(freed.map(UInt64.init), for: ended, 6)
        var allocator = RunPortAllocator(directory: directory)
        #expect(throws: LaunchPreparationError.self) {
            try allocator.allocate(
                self.ports, for: new, 7, avoiding: Self.all(except: kept + freed))
        }
        allocator.releaseInherited(except: [(starting, 5)])
        #expect(Array(store.readAll().keys) == [store.path(starting)])
        #expect(allocator.find(self.ports, of: starting, 5) == [kept[0]])
        let numbers = try allocator.allocate(
            self.ports, for: new, 8, avoiding: Self.all(except: kept + freed))
        #expect(numbers.count == 1 && freed.contains(numbers[0]))
        for key in [starting, new] { allocator.release(key, through: .max) }
        #expect(rmdir(store.directory) == 0 && rmdir(directory) == 0)
    }
}
