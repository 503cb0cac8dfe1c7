import HoldfastCore
import HoldfastSpec
import Testing

@Suite("Reading a user's file")
struct BoundedFileReaderTests {
    @Test("Reading an endless file stops one byte after the size limit")
    func endless() throws {
        #expect(try BoundedFileReader.read("/dev/zero").count == Limits.specFileBytes + 1)
        #expect(try BoundedFileReader.read("/dev/null").isEmpty)
    }

    @Test("An unreadable file is reported with the system's error message")
    func unreadable() {
        let missing = #expect(throws: UnreadableFile.self) {
            try BoundedFileReader.read("/no/such")
        }
        #expect(
            missing?.description
                == "cannot read '/no/such': no such file or directory; check the path and "
                + "its permissions")
        #expect(missing?.exitStatus == .inputOutput)
        let directory = #expect(throws: UnreadableFile.self) { try BoundedFileReader.read("/") }
        #expect(directory?.why == "is a directory")
    }
}
