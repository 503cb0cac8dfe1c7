import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("Mode and group of a socket")
struct SocketModeTests {
    @Test(
        "A socket is private by default, and its permissions round-trip through every encoding",
        arguments: [
            ("a.sock", 0o600), ("{path: a.sock, group: web}", 0o660),
            ("{path: a.sock, mode: 0666}", 0o666),
            ("{path: a.sock, mode: '0600', group: 33}", 0o600),
        ] as [(String, UInt16)])
    func roundTrip(text: String, mode: UInt16) throws {
        let job = try parseJob("command: [a]\nsocket: \(text)")
        let port = try #require(job.port)
        #expect(port.mode == mode)
        let file = JobsFile.serialize([(try Key("k"), job)])
        #expect(try JobsFile.parse(text: file, file: "f").jobs.map(\.spec) == [job])
        #expect(try JobDocument(job).spec() == job)
        var writer = ByteWriter()
        writer.write(port)
        var reader = ByteReader(writer.bytes)
        #expect(try reader.jobPort() == port)
    }

    @Test(
        "An ambiguous mode is rejected, and so is a mode for a TCP port",
        arguments: [
            "socket: {path: a, mode: 432}", "socket: {path: a, mode: 04755}",
            "socket: {path: a, mode: 0680}", "port: {listen: 8080, mode: 0600}",
        ])
    func invalidModes(field: String) {
        let found = parseErrors(jobsFile("command: [a]\n" + field))
        #expect(found.count == 1 && found[0].contains("mode"), "\(found)")
    }
}
