import Glibc
import Holdfast
import HoldfastAPISupport
import Testing

@Suite("Socket lookup")
struct AgentSocketLocatorTests {
    @Test("An explicit path is used without probing and overrides the environment")
    func explicitPath() throws {
        let both = AgentSocketLocator(explicitPath: "/a", environmentPath: "/b", devClusters: [])
        #expect(try both.find() == "/a")
        let environment = AgentSocketLocator(
            explicitPath: nil, environmentPath: "/b", devClusters: [])
        #expect(try environment.find() == "/b")
    }

    @Test("The fallback is the first live socket: the standard path, then each dev host")
    func firstLiveSocket() throws {
        let server = try TestServer()
        defer { server.stop() }
        let standard = AgentSocketLocator(
            explicitPath: nil, environmentPath: "", systemPath: server.socket,
            devClusters: [["/nobody"]])
        #expect(try standard.find() == server.socket)
        let development = AgentSocketLocator(
            explicitPath: nil, environmentPath: nil, systemPath: "/nobody",
            devClusters: [["/gone/h1"], ["/nobody/h1", server.socket, "/nobody/h3"]])
        #expect(try development.find() == server.socket)
    }

    @Test("With two dev clusters running, the lookup fails and lists both")
    func ambiguousDevClusters() throws {
        let (one, other) = (try TestServer(), try TestServer())
        defer {
            one.stop()
            other.stop()
        }
        let locator = AgentSocketLocator(
            explicitPath: nil, environmentPath: nil, systemPath: "/nobody",
            devClusters: [["/nobody", one.socket], [other.socket]])
        let failure = #expect(throws: HoldfastError.self) { try locator.find() }
        #expect(failure?.code == .invalidRequest)
        #expect(failure?.cause.contains(one.socket) == true)
        #expect(failure?.cause.contains(other.socket) == true)
    }

    @Test("If no agent is found, the error suggests 'holdfast dev'")
    func noAgent() {
        let locator = AgentSocketLocator(
            explicitPath: nil, environmentPath: nil, systemPath: "/nobody",
            devClusters: [[String(repeating: "x", count: 200)]])
        let failure = #expect(throws: HoldfastError.self) { try locator.find() }
        #expect(failure?.code == .unreachable)
        #expect(failure?.hint.contains("holdfast dev") == true)
    }

    @Test("A dev cluster is found only through a directory that other users cannot write")
    func devClusterRegistry() throws {
        var template = Array("/tmp/holdfast-pointer-XXXXXX".utf8CString)
        try #require(mkdtemp(&template) != nil)
        let directory = String(
            decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
        let pointer = directory + "/current"
        defer {
            unlink(pointer)
            rmdir(directory)
        }
        #expect(DevClusterDiscovery.clusters(pointers: [pointer]).isEmpty)
        for (text, first) in [
            ("/tmp/x\n", "/tmp/x/h1/holdfast.sock"), ("tmp\n", nil), ("", nil), ("/cut", nil),
        ] as [(String, String?)] {
            let file = open(pointer, O_WRONLY | O_CREAT | O_TRUNC, 0o600)
            _ = write(file, text, text.utf8.count)
            close(file)
            #expect(
                DevClusterDiscovery.clusters(pointers: ["/nobody/current", pointer]).first?.first
                    == first)
        }
        let file = open(pointer, O_WRONLY | O_CREAT | O_TRUNC, 0o600)
        _ = write(file, "/tmp/x\n", 7)
        close(file)
        chmod(directory, 0o777)
        #expect(DevClusterDiscovery.clusters(pointers: [pointer]).isEmpty)
    }
}
