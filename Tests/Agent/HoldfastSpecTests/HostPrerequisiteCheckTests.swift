import FoundationEssentials
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Checking jobs against the local host")
struct HostPrerequisiteCheckTests {
    @Test("Every missing prerequisite is reported with its position")
    func missingPrerequisites() throws {
        let root = FileManager.default.temporaryDirectory
            .appending(path: "holdfast-spec-\(UUID().uuidString)").path
        try FileManager.default.createDirectory(
            atPath: root, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: root) }
        try Data("x".utf8).write(to: URL(filePath: root + "/plain"))
        let text = """
            version: 1
            defaults: {user: nobody-such}
            jobs:
              a: {command: [\(root)/plain]}
              b: {command: [\(root)/none], directory: \(root)/none, user: root}
              c: {command: [\(root)], directory: \(root)/plain, group: no-such, user: 4711}
              d: {command: [no-such-program-anywhere], user: root}
              e: {shell: true, user: root, group: root, directory: /}
              f: {shell: true, user: +0}
            """
        let file = try JobsFile.parse(text: text, file: "f")
        let lines = HostPrerequisiteCheck.checkOnThisHost(file)
            .map { String($0.description.replacing(root, with: "DIR").dropFirst(2)) }
        func column(_ text: String) -> Int { text.replacing("DIR", with: root).count + 1 }
        let (inB, inC) = (
            column("  b: {command: [DIR/none], directory: "),
            column("  c: {command: [DIR], directory: ")
        )
        let group = column("  c: {command: [DIR], directory: DIR/plain, group: ")
        let expected = [
            "2:18: user 'nobody-such' does not exist on this host",
            "4:17: command 'DIR/plain' is not executable",
            "5:17: command 'DIR/none' does not exist on this host",
            "5:\(inB): directory 'DIR/none' does not exist on this host",
            "6:17: command 'DIR' is not a file",
            "6:\(inC): directory 'DIR/plain' is not a directory",
            "6:\(group): group 'no-such' does not exist on this host",
            "7:17: command 'no-such-program-anywhere' was not found in "
                + "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "9:26: user '+0' does not exist on this host",
        ]
        #expect(lines == expected)
    }

    @Test("A program is looked up in the job's PATH, with relative entries in its directory")
    func customPath() throws {
        let root = FileManager.default.temporaryDirectory
            .appending(path: "holdfast-spec-\(UUID().uuidString)").path
        try FileManager.default.createDirectory(
            atPath: root + "/bin", withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: root) }
        try FileManager.default.createSymbolicLink(
            atPath: root + "/bin/appx", withDestinationPath: "/bin/sh")
        let text = """
            version: 1
            defaults: {directory: \(root)}
            jobs:
              a: {command: [appx], env: {PATH: "/nowhere:\(root)/bin:/usr/bin:/bin"}}
              b: {command: [appx], env: {PATH: bin}}
              c: {command: [appx]}
              d: {command: [sh], env: {PATH: \(root)/bin}}
            """
        let problems = HostPrerequisiteCheck.checkOnThisHost(
            try JobsFile.parse(text: text, file: "f"))
        #expect(problems.map(\.line) == [6, 7])
        #expect(problems.last?.description.hasSuffix("was not found in \(root)/bin") == true)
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
