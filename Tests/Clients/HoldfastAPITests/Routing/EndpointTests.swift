import HoldfastAPI
import HoldfastCore
import Testing

@Suite("Endpoint definitions")
struct EndpointTests {
    @Test("The path parameters of each endpoint match its path, and no name is used twice")
    func parameters() {
        for endpoint in AnyEndpoint.all {
            let expected = endpoint.path.split(separator: "/").filter { $0.hasPrefix("{") }
            let inPath = endpoint.parameters.filter { $0.kind == .path }
            #expect(inPath.map { "{\($0.name)}"[...] } == expected, "\(endpoint.path)")
            let names = endpoint.parameters.map(\.name)
            #expect(Set(names).count == names.count, "\(endpoint.path)")
        }
    }

    @Test("Of the endpoints with the same method and path, exactly the last has no selector")
    func selectors() {
        for group in Dictionary(grouping: AnyEndpoint.all, by: { "\($0.method) \($0.path)" }) {
            let index = group.value.firstIndex { $0.selector == nil }
            #expect(index == group.value.count - 1, "\(group.key)")
        }
    }

    @Test("The server parses the values that a client puts in a request")
    func roundTrip() throws {
        let time = WallTime(milliseconds: 1_782_907_200_500)
        let logs = EndpointRequest(.logParts, "a/b ü?").with(.lines, 7).with(.followLogs, true)
            .with(.timestamps, false).with(.logsFrom, time).with(.run, nil)
        let arguments = try route("GET " + logs.target, to: .logParts)
        #expect(arguments[.key].text == "a/b ü?" && arguments[.lines] == 7)
        #expect(arguments[.followLogs] && !arguments[.timestamps])
        #expect(arguments[.logsFrom] == time && arguments[.run] == nil)

        let keys = EndpointRequest(.listKeys).with(.keyStates, [.failed, .running])
            .with(.prefix, "a&b=c")
        let list = try route("GET " + keys.target, to: .listKeys)
        #expect(list[.keyStates] == [.failed, .running] && list[.prefix] == "a&b=c")

        let stop = EndpointRequest(.stopJob, "a").with(.wait, .milliseconds(1500))
        #expect(try route("POST " + stop.target, to: .stopJob).wait == .milliseconds(1500))
    }
}
