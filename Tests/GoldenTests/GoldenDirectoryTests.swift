import Testing

@Suite("Golden files: directory")
struct GoldenDirectoryTests {
    @Test("every file in Tests/Golden belongs to a test")
    func ownership() throws {
        try GoldenSet.checkForUnownedFiles()
    }
}
