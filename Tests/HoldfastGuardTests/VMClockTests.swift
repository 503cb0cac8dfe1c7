import Foundation
import GuardTestSupport
import HoldfastCore
import HoldfastLinux
import Testing

@Suite("The virtual machine's clock")
struct VMClockTests {
    /// A page as the host would write it: magic, size, …, and at 16 the disruption marker.
    ///
    /// At 12 is the sequence, odd while the host writes; at 104 the generation, if a flag at 25
    /// says so.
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

    @Test("S8: a changed marker is noticed once")
    func marker() throws {
        let directory = try GuardHarness.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let path = "\(directory)/vmclock0"
        try Self.page(marker: 1).write(to: URL(fileURLWithPath: path))
        let clock = try #require(VMClock(path: path))
        let before = clock.change()
        #expect(before == .none)
        let file = try FileHandle(forWritingTo: URL(fileURLWithPath: path))
        try file.write(contentsOf: Self.page(marker: 2))
        let noticed = [clock.change(), clock.change()]
        #expect(noticed == [.disrupted, .none])
    }

    @Test("M4: a changed generation is a copy, and is told once; a look takes nothing in")
    func generation() throws {
        let fake = try FakeClock(marker: 1, generation: 7)
        defer { fake.remove() }
        let clock = try #require(VMClock(path: fake.path))
        #expect(clock.last == VMClock.Reading(marker: 1, generation: 7))
        #expect(!clock.isCopied)
        try fake.write(marker: 2, sequence: 2, generation: 7)
        #expect(!clock.isCopied)
        let moved = clock.change()
        #expect(moved == .disrupted)
        try fake.write(marker: 3, sequence: 4, generation: 8)
        #expect(clock.isCopied)
        #expect(clock.isCopied)
        let copied = [clock.change(), clock.change()]
        #expect(copied == [.copied, .none])
        // Another hypervisor, which counts nothing.
        try fake.write(marker: 4, sequence: 6)
        #expect(!clock.isCopied)
        let other = clock.change()
        #expect(other == .disrupted)
    }

    @Test("a page that ends before the generation has none, whatever its flags say")
    func shortPage() throws {
        let fake = try FakeClock(marker: 1, generation: 7, size: 104)
        defer { fake.remove() }
        let clock = try #require(VMClock(path: fake.path))
        #expect(clock.last == VMClock.Reading(marker: 1))
    }

    @Test("M4: an image of the program that comes after the copying knows what was before")
    func laterImage() throws {
        let fake = try FakeClock(marker: 2, generation: 8)
        defer { fake.remove() }
        let last = VMClock.Reading(marker: 1, generation: 7)
        let clock = try #require(VMClock(path: fake.path, since: last))
        let change = clock.change()
        #expect(change == .copied)
    }

    @Test("S8: a page that the host keeps half-written counts as disrupted until it can be read")
    func halfWritten() throws {
        let fake = try FakeClock(marker: 1)
        defer { fake.remove() }
        let clock = try #require(VMClock(path: fake.path))
        try fake.write(marker: 1, sequence: 1)
        let meanwhile = [clock.change(), clock.change()]
        #expect(meanwhile == [.disrupted, .disrupted])
        #expect(clock.isDisrupted)
        try fake.write(marker: 2, sequence: 2)
        #expect(clock.isDisrupted)
        let afterwards = [clock.change(), clock.change()]
        #expect(afterwards == [.disrupted, .none])
        #expect(!clock.isDisrupted)
    }

    @Test(
        "S8: a disruption between the last look and the exec stops the child before its command",
        arguments: [(marker: 2, sequence: 2), (marker: 1, sequence: 3)] as [(UInt64, UInt8)])
    func disruptedLaunch(marker: UInt64, sequence: UInt8) throws {
        let fake = try FakeClock(marker: 1)
        defer { fake.remove() }
        let clock = try #require(VMClock(path: fake.path))
        let launcher = try ChildLauncher(openFiles: .init(soft: 256, hard: 4096))
        let output = try LogPipe.make().writing
        let order = Orders.shell("a", "touch \(fake.directory)/ran")
        func launch() throws -> ChildLauncher.Launched {
            try launcher.launch(
                order, in: .here, output: output,
                before: Clocks.read().advanced(by: .seconds(10)), watching: clock)
        }
        try fake.write(marker: marker, sequence: sequence)
        #expect(throws: ChildLauncher.Failure.tooLate) { try launch() }
        #expect(!FileManager.default.fileExists(atPath: "\(fake.directory)/ran"))

        try fake.write(marker: marker, sequence: 4)
        _ = clock.change()
        let child = try launch()
        #expect(ChildReaper.reapWaiting(child.process) == .exited(code: 0))
        #expect(FileManager.default.fileExists(atPath: "\(fake.directory)/ran"))
    }

    @Test("what is not such a clock is not taken for one")
    func noClock() throws {
        let directory = try GuardHarness.makeDirectory()
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let path = "\(directory)/vmclock0"
        try Self.page(marker: 1, magic: 7).write(to: URL(fileURLWithPath: path))
        #expect(VMClock(path: path) == nil)
        #expect(VMClock(path: "\(directory)/none") == nil)
    }
}

/// A file that stands for the device, in a directory of its own.
private struct FakeClock {
    let directory: String

    var path: String { "\(self.directory)/vmclock0" }

    init(marker: UInt64, generation: UInt64? = nil, size: UInt8? = nil) throws {
        self.directory = try GuardHarness.makeDirectory()
        var page = VMClockTests.page(marker: marker, generation: generation)
        if let size { (page[4], page[5]) = (size, 0) }
        try page.write(to: URL(fileURLWithPath: self.path))
    }

    /// In place: who has mapped the file sees it.
    func write(marker: UInt64, sequence: UInt8, generation: UInt64? = nil) throws {
        let file = try FileHandle(forWritingTo: URL(fileURLWithPath: self.path))
        try file.write(
            contentsOf: VMClockTests.page(
                marker: marker, sequence: sequence, generation: generation))
        try file.close()
    }

    func remove() { try? FileManager.default.removeItem(atPath: self.directory) }
}
