import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastGuard
import HoldfastLinux
import Testing

@Suite("VM clock")
struct VMPauseAndCloneDetectorTests {
    /// Returns a vmclock page as a hypervisor would write it.
    ///
    /// The magic number is at offset 0 and the size at offset 4. The sequence at offset 12 is odd
    /// during an update. The disruption marker is at offset 16. The generation at offset 104 is
    /// valid if the flag at offset 25 is set.
    static func page(
        marker: UInt64, magic: UInt32 = 0x4B4C_4356, sequence: UInt8 = 0,
        generation: UInt64? = nil
    ) -> Data {
        var page = Data(count: 4096)
        withUnsafeBytes(of: magic.littleEndian) { bytes in
            page.replaceSubrange(0..<4, with: bytes)
        }
        page[5] = 16
        page[12] = sequence
        withUnsafeBytes(of: marker.littleEndian) { bytes in
            page.replaceSubrange(16..<24, with: bytes)
        }
        if let generation {
            page[25] = 1
            withUnsafeBytes(of: generation.littleEndian) { bytes in
                page.replaceSubrange(104..<112, with: bytes)
            }
        }
        return page
    }

    @Test("S8: A changed disruption marker is reported once")
    func changedMarkerIsReportedOnce() throws {
        let directory = try GuardHarness.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let path = "\(directory)/vmclock0"
        try Self.page(marker: 1).write(to: URL(fileURLWithPath: path))
        let clock = try #require(VMPauseAndCloneDetector(path: path))
        let before = clock.pollChange()
        #expect(before == .none)
        let file = try FileHandle(forWritingTo: URL(fileURLWithPath: path))
        try file.write(contentsOf: Self.page(marker: 2))
        let noticed = [clock.pollChange(), clock.pollChange()]
        #expect(noticed == [.disrupted, .none])
    }

    @Test("M4: A changed generation is reported once as a clone, and peeking does not consume it")
    func changedGenerationIsReportedAsClone() throws {
        let fake = try FakeVMClockDevice(marker: 1, generation: 7)
        defer { fake.remove() }
        let clock = try #require(VMPauseAndCloneDetector(path: fake.path))
        #expect(clock.last == VMPauseAndCloneDetector.Reading(disruptionMarker: 1, generation: 7))
        #expect(!clock.isCloned)
        try fake.write(marker: 2, sequence: 2, generation: 7)
        #expect(!clock.isCloned)
        let moved = clock.pollChange()
        #expect(moved == .disrupted)
        try fake.write(marker: 3, sequence: 4, generation: 8)
        #expect(clock.isCloned)
        #expect(clock.isCloned)
        let copied = [clock.pollChange(), clock.pollChange()]
        #expect(copied == [.cloned, .none])
        // The VM moves to a hypervisor that provides no generation counter.
        try fake.write(marker: 4, sequence: 6)
        #expect(!clock.isCloned)
        let other = clock.pollChange()
        #expect(other == .disrupted)
    }

    @Test("A page that is too short for the generation has none, regardless of its flags")
    func shortPageHasNoGeneration() throws {
        let fake = try FakeVMClockDevice(marker: 1, generation: 7, size: 104)
        defer { fake.remove() }
        let clock = try #require(VMPauseAndCloneDetector(path: fake.path))
        #expect(clock.last == VMPauseAndCloneDetector.Reading(disruptionMarker: 1))
    }

    @Test("M4: A re-executed guard detects a clone by comparing with the previous reading")
    func cloneIsDetectedAcrossReexec() throws {
        let fake = try FakeVMClockDevice(marker: 2, generation: 8)
        defer { fake.remove() }
        let last = VMPauseAndCloneDetector.Reading(disruptionMarker: 1, generation: 7)
        let clock = try #require(VMPauseAndCloneDetector(path: fake.path, since: last))
        let change = clock.pollChange()
        #expect(change == .cloned)
    }

    @Test("S8: A partially written page counts as a disruption until the update completes")
    func partiallyWrittenPageIsDisruption() throws {
        let fake = try FakeVMClockDevice(marker: 1)
        defer { fake.remove() }
        let clock = try #require(VMPauseAndCloneDetector(path: fake.path))
        try fake.write(marker: 1, sequence: 1)
        let meanwhile = [clock.pollChange(), clock.pollChange()]
        #expect(meanwhile == [.disrupted, .disrupted])
        #expect(clock.isDisrupted)
        try fake.write(marker: 2, sequence: 2)
        #expect(clock.isDisrupted)
        let afterwards = [clock.pollChange(), clock.pollChange()]
        #expect(afterwards == [.disrupted, .none])
        #expect(!clock.isDisrupted)
    }

    @Test(
        "S8: A disruption between the last poll and the exec stops the child before its command",
        arguments: [(marker: 2, sequence: 2), (marker: 1, sequence: 3)] as [(UInt64, UInt8)])
    func disruptionBeforeExecAbortsLaunch(marker: UInt64, sequence: UInt8) throws {
        let fake = try FakeVMClockDevice(marker: 1)
        defer { fake.remove() }
        let clock = try #require(VMPauseAndCloneDetector(path: fake.path))
        let launcher = try ChildLauncher(openFileLimits: .init(soft: 256, hard: 4096))
        let output = try LogPipe.make().writing
        let spec = LaunchSpecs.shell("a", "touch \(fake.directory)/ran")
        func launch() throws -> ChildLauncher.LaunchedChild {
            try launcher.launch(
                spec, in: .inherited, output: output,
                before: Clocks.read().advanced(by: .seconds(10)), watching: clock)
        }
        try fake.write(marker: marker, sequence: sequence)
        #expect(throws: ChildLauncher.Failure.deadlinePassed) { try launch() }
        #expect(!FileManager.default.fileExists(atPath: "\(fake.directory)/ran"))

        try fake.write(marker: marker, sequence: 4)
        _ = clock.pollChange()
        let child = try launch()
        #expect(ChildReaper.waitAndReap(child.pidfd) == .exited(code: 0))
        #expect(FileManager.default.fileExists(atPath: "\(fake.directory)/ran"))
    }

    @Test("A missing file or a wrong magic number is not accepted as a VM clock")
    func invalidDeviceIsIgnored() throws {
        let directory = try GuardHarness.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let path = "\(directory)/vmclock0"
        try Self.page(marker: 1, magic: 7).write(to: URL(fileURLWithPath: path))
        #expect(VMPauseAndCloneDetector(path: path) == nil)
        #expect(VMPauseAndCloneDetector(path: "\(directory)/none") == nil)
    }
}

/// A regular file that simulates the vmclock device, in its own temporary directory.
private struct FakeVMClockDevice {
    let directory: String

    var path: String { "\(self.directory)/vmclock0" }

    init(marker: UInt64, generation: UInt64? = nil, size: UInt8? = nil) throws {
        self.directory = try GuardHarness.makeDirectory()
        var page = VMPauseAndCloneDetectorTests.page(marker: marker, generation: generation)
        if let size { (page[4], page[5]) = (size, 0) }
        try page.write(to: URL(fileURLWithPath: self.path))
    }

    /// Overwrites the page in place, so that existing mappings of the file see the change.
    func write(marker: UInt64, sequence: UInt8, generation: UInt64? = nil) throws {
        let file = try FileHandle(forWritingTo: URL(fileURLWithPath: self.path))
        try file.write(
            contentsOf: VMPauseAndCloneDetectorTests.page(
                marker: marker, sequence: sequence, generation: generation))
        try file.close()
    }

    func remove() { try? FileManager.default.removeItem(atPath: self.directory) }
}
