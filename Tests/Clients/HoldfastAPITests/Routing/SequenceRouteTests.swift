import HoldfastAPI
import HoldfastCore
import Testing

@Suite("Sequence routes")
struct SequenceRouteTests {
    @Test("Each request is routed to its endpoint with its arguments")
    func parsesRoutes() throws {
        let path = "/v1/sequences/a%2Fb"
        try route("GET /v1/sequences", to: .listSequences)
        #expect(try route("GET \(path)", to: .getSequence)[.sequence].text == "a/b")
        #expect(try route("POST \(path)/next", to: .nextNumbers)[.agreed] == nil)
        let next = try route("POST \(path)/next?count=9&agreed", to: .nextNumbers)
        #expect(next[.numberCount] == 9 && next[.agreed] == true)
        #expect(try route("POST \(path)/mine?agreed=0", to: .hostNumber)[.agreed] == false)
        #expect(try route("POST \(path)/mine?agreed=1", to: .hostNumber)[.agreed] == true)
        #expect(try route("GET \(path)/map?number=7", to: .mapNumber)[.issuedNumber] == 7)
        #expect(try route("GET \(path)/changes", to: .watchRenumberings)[.reader] == nil)
        #expect(try route("GET \(path)/changes?reader=x", to: .watchRenumberings)[.reader] == "x")
        let done = try route(
            "POST \(path)/acknowledge?through=3&reader=x", to: .acknowledgeRenumberings)
        #expect(done[.throughIndex] == 3 && done[.reader] == "x")
    }

    @Test("An invalid method, path or parameter is rejected with the matching status")
    func rejectsInvalidRequest() throws {
        try expectRejections([
            ("POST", "/v1/sequences", 405), ("POST", "/v1/sequences/a", 405),
            ("GET", "/v1/sequences/a/next", 405), ("POST", "/v1/sequences/a/map?number=1", 405),
            ("GET", "/v1/sequences/a/last", 404), ("GET", "/v1/sequences/a/map/1", 404),
            ("POST", "/v1/sequences/a/next?count=0", 400),
            ("POST", "/v1/sequences/a/next?count=4097", 400),
            ("POST", "/v1/sequences/a/next?number=1", 400),
            ("POST", "/v1/sequences/%2Fa/next", 400), ("POST", "/v1/sequences/a%20b/next", 400),
            ("GET", "/v1/sequences/a/map", 400), ("GET", "/v1/sequences/a/map?number=-1", 400),
            ("POST", "/v1/sequences/a/acknowledge", 400),
        ])
    }
}
