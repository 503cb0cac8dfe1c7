import HoldfastAPI
import HoldfastCore
import HoldfastRecords
import Testing

@Suite("Key-value store routes")
struct EntryRouteTests {
    @Test("Each request is routed to its endpoint with its arguments")
    func parsesRoutes() throws {
        let path = "/v1/kv/b%20%C3%BC"
        try route("GET /v1/kv", to: .listBuckets)
        let all = try route("GET \(path)", to: .listEntries)
        #expect(all[.bucket].text == "b ü" && all.range == KeyPageBounds(limit: .max))
        let page = try route("GET \(path)?prefix=x%2F&after=x%2F1&limit=7", to: .listEntries)
        #expect(try page.range == KeyPageBounds(prefix: "x/", after: Key("x/1"), limit: 7))
        #expect(try route("GET /v1/kv?watch", to: .watchBuckets)[.sinceID] == nil)
        #expect(try route("GET \(path)?watch=1&since=h1:5", to: .watchBucket)[.sinceID] == "h1:5")
        #expect(try route("GET \(path)/a%2Fb?watch=1", to: .watchEntry)[.key].text == "a/b")
        #expect(try route("GET \(path)/a%2Fb?stale=1&watch=0", to: .getEntry)[.stale])
        #expect(try !route("GET \(path)/a%2Fb?brief", to: .describeEntry)[.stale])
        let put = try route("PUT \(path)/a%2Fb?wait=2&timeout=1", to: .putEntry)
        #expect(put[.quorumWait] == .seconds(2) && put[.timeout] == .seconds(1))
        #expect(put.wait == .seconds(2))
        let delete = try route("DELETE \(path)/a%2Fb?if_token=4&fence=5", to: .deleteEntry)
        #expect(delete[.ifToken] == 4 && delete[.fence] == 5)
    }

    @Test("An invalid method, path or parameter is rejected with the matching status")
    func rejectsInvalidRequest() throws {
        try expectRejections([
            ("POST", "/v1/kv", 405), ("PUT", "/v1/kv/b", 405), ("POST", "/v1/kv/b/k", 405),
            ("GET", "/v1/kv/.keys/k", 400), ("GET", "/v1/kv/a%2Fb/k", 400),
            ("GET", "/v1/kv/b/", 400), ("GET", "/v1/kv//k", 400), ("GET", "/v1/kv/b/%zz", 400),
            ("GET", "/v1/kv/b/k?fence=3", 400), ("DELETE", "/v1/kv/b/k?if_token=-1", 400),
            ("GET", "/v1/kv/b/k/more", 404), ("GET", "/v1/kv/b/k?watch&brief", 400),
            ("GET", "/v1/kv/b/k?brief=maybe", 400),
        ])
    }

}
