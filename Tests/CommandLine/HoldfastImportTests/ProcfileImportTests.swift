import Testing

@testable import HoldfastImport

@Suite("Import of Procfiles")
struct ProcfileImportTests {
    @Test("The web process gets a port, and all processes wait for the release")
    func processes() throws {
        try ImportFixture(
            .procfile, ["Procfile": "web: serve -p $PORT\r\n# c\r\nrelease: a && b\r\n"],
            others: [".env": "TOKEN=hunter2"], owner: "alice"
        ).expectJobs(
            """
            web: {shell: serve -p $PORT, stop: {processes: all}, user: alice, directory: $DIR, env_file: $DIR/.env,
              port: 5000, depends_on: [release]}
            release: {shell: a && b, stop: {processes: all}, user: alice, directory: $DIR, env_file: $DIR/.env,
              restart: never}
            """)
    }

    @Test("Several applications get their own names and ports")
    func severalFiles() throws {
        try ImportFixture(
            .procfile, ["a/Procfile": "web: A=1 a", "b/Procfile": "web: b"], owner: "alice"
        )
        .expectJobs(
            """
            a/web: {shell: A=1 a, stop: {processes: all}, user: alice, directory: $DIR/a, port: 5000}
            b/web: {shell: b, stop: {processes: all}, user: alice, directory: $DIR/b, port: 5100}
            """)
    }

    @Test("A line of .env that is unclear gets a warning without its value")
    func environmentSyntax() throws {
        let fixture = try ImportFixture(
            .procfile, ["Procfile": "worker: b"],
            others: [".env": "export A=1 # comment\nB=hunter2\\x"])
        #expect(fixture.result.warningCount == 1)
        #expect(fixture.text.contains("/.env:2") && !fixture.text.contains("hunter2"))
    }

    @Test("An entry that may be a one-time command neither starts by itself nor repeats")
    func unknownEntry() throws {
        try ImportFixture(.procfile, ["Procfile": "worker: a\npostdeploy: b"]).expectJobs(
            """
            worker: {shell: a, stop: {processes: all}, directory: $DIR}
            postdeploy: {shell: b, stop: {processes: all}, directory: $DIR, start: on-demand, restart: never}
            """, warnings: 1)
    }

    @Test(
        "A variable that nothing sets gets a warning",
        arguments: [("a $HOST", 1), ("a ${HOST}", 1), ("a ${HOST:-b} $PORT $1", 0)])
    func unsetVariable(command: String, warnings: Int) throws {
        #expect(
            try ImportFixture(.procfile, ["Procfile": "web: " + command]).result.warningCount
                == warnings)
    }
}
