import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Extra ports of a job")
struct ExtraPortTests {
    @Test("Extra ports round-trip through every encoding", arguments: ["port: 80", "socket: /a"])
    func roundTrip(main: String) throws {
        let job = try parseJob(
            "command: [a]\n\(main)\nextra_ports: {on: 90, a_2: {listen: 91, target: 92, proxy: true}}"
        )
        let port = try #require(job.port)
        #expect(
            port.extraPorts == [
                .init(name: "a_2", listen: 91, target: 92, hasProxyHeader: true),
                .init(name: "on", listen: 90),
            ])
        #expect(port.extraPorts.map(\.variable) == ["PORT_A_2", "PORT_ON"])
        let file = JobsFile.serialize([(try Key("k"), job)])
        #expect(try JobsFile.parse(text: file, file: "f").jobs.map(\.spec) == [job])
        #expect(try JobDocument(job).spec() == job)
        var writer = ByteWriter()
        writer.write(port)
        var reader = ByteReader(writer.bytes)
        #expect(try reader.jobPort() == port)
    }

    @Test("A job inherits the extra ports of its template, or replaces them")
    func template() throws {
        let text = """
            version: 1
            jobs:
              a@: {command: [a], port: "80%i", extra_ports: {metrics: "90%i"}}
              a@1: {port: 7000}
              a@2: {extra_ports: {admin: 7002}}
              a@3: {extra_ports: {}}
            """
        let names = try JobsFile.parse(text: text, file: "f").jobs.map(\.spec.port?.reservedNames)
        #expect(names == [["7000", "901"], ["802", "7002"], ["803"]])
    }

    @Test(
        "Each invalid field has one error",
        arguments: [
            ("extra_ports: {m: 90}", "must have 'port' or 'socket'"),
            ("port: [80, 90]", "'extra_ports: {NAME: 9090}'"),
            ("ports: [80, 90]", "'extra_ports: {NAME: 9090}'"),
            ("port: 80\nextra_ports: {m: 80}", "uses port 80 twice"),
            ("port: 80\nextra_ports: {m: 90, n: {listen: 91, target: 90}}", "uses port 90 twice"),
            ("port: 80\nextra_ports: {m: {listen: 90, target: 90}}", "must differ"),
            ("port: 80\nextra_ports: {M: 90}", "not a valid port name"),
            ("port: 80\nextra_ports: {m: }", "requires 'listen'"),
            ("port: 80\nextra_ports: {m: {listen: 90, timeout: 1s}}", "applies to all ports"),
            ("port: 80\nextra_ports: {m: 90}\nhealth: {tcp: 90}", "would test the agent"),
            (
                "port: 80\nextra_ports: {a: 1, b: 2, c: 3, d: 4, e: 5, f: 6, g: 7, h: 8, i: 9}",
                "the limit is 8"
            ),
            (
                "port: 80\nextra_ports: {m: 90}\ncontainer: {image: a, ports: ['90:90']}",
                "cannot publish 90"
            ),
        ])
    func invalidFields(fields: String, message: String) {
        let found = parseErrors(jobsFile("command: [a]\n" + fields))
        #expect(found.count == 1 && found[0].contains(message), "\(found)")
    }

    @Test("A conflict with another job is reported at 'extra_ports'")
    func conflict() {
        let found = parseErrors(
            """
            version: 1
            jobs:
              a: {command: [a], port: 90}
              b:
                command: [a]
                port: 80
                extra_ports: {m: 90}
            """)
        #expect(found.count == 1 && found[0].hasPrefix("f:7:"), "\(found)")
        #expect(found.first?.contains("90 is already used by the job 'a'") == true)
    }
}
