import Foundation
import HoldfastAPISupport
import Testing

@testable import HoldfastCommand

@Suite("Atomic file writer")
struct AtomicFileWriterTests {
    @Test("A writer removes the temporary file of a killed one, and leaves that of a living one")
    func temporaryFiles() throws {
        let directory = try TemporaryTestDirectory.make("writer")
        defer { TemporaryTestDirectory.remove(directory) }
        let kept = ["b.0123456789abcdef.part", "b.mine.part", "b.part"]
        for name in kept + ["b.fedcba9876543210.part"] {
            try Data([1]).write(to: URL(filePath: "\(directory)/\(name)"))
        }
        let living = open("\(directory)/\(kept[0])", O_RDWR | O_CLOEXEC)
        defer { close(living) }
        try #require(flock(living, LOCK_EX) == 0)
        let writer = try AtomicFileWriter(directory + "/b")
        try writer.write([2])
        try writer.commit()
        let names = try FileManager.default.contentsOfDirectory(atPath: directory)
        #expect(names.sorted() == ["b"] + kept)
        #expect(FileManager.default.contents(atPath: directory + "/b") == Data([2]))
    }
}
