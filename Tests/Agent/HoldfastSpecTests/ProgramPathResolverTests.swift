import FoundationEssentials
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Finding a program")
struct ProgramPathResolverTests {
    @Test("A program is looked up in the job's PATH, with relative entries in its directory")
    func customPath() throws {
        let root = FileManager.default.temporaryDirectory
            .appending(path: "holdfast-spec-\(UUID().uuidString)").path
        try FileManager.default.createDirectory(
            atPath: root + "/bin", withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: root) }
        try FileManager.default.createSymbolicLink(
            atPath: root + "/bin/appx", withDestinationPath: "/bin/sh")
        func find(_ program: String, _ path: String? = nil) -> String? {
            let environment = path.map { [EnvironmentVariable(name: "PATH", value: $0)] } ?? []
            return ProgramPathResolver(
                JobSpec(command: [program], environment: environment, directory: root)
            ).find(program)
        }
        #expect(find("/bin/sh") == "/bin/sh")
        #expect(find("sh")?.hasSuffix("/sh") == true)
        #expect(find("appx", "/nowhere:\(root)/bin") == "\(root)/bin/appx")
        #expect(find("appx", "bin") == "bin/appx")
        #expect(find("") == nil)
        #expect(find("..", "/bin") == nil)
        #expect(find("bin", root) == nil)
        // The message omits the PATH, because all users can read errors but not the environment.
        let absence = ProgramPathResolver(
            JobSpec(command: ["x"], environment: [EnvironmentVariable(name: "PATH", value: "/own")])
        ).notFoundReason
        #expect(absence == "was not found in the PATH set in the job's 'env'")
        #expect(ProgramPathResolver(JobSpec(command: ["x"])).notFoundReason.contains("/usr/bin:"))
    }
}
