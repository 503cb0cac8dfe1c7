import HoldfastAPI
import HoldfastCore
import Testing

/// Checks the parsing of the routes that query and change schedules.
@Suite("Schedule routes")
struct ScheduleRouteTests {
    @Test("Each request is routed to its endpoint with its arguments")
    func parsesRoutes() throws {
        let path = "/v1/keys/a%20b"
        try route("GET /v1/timers", to: .listTimers)
        #expect(try route("GET /v1/audit", to: .auditSchedules)[.auditSince] == nil)
        #expect(try route("GET /v1/audit?since=2h", to: .auditSchedules)[.auditSince] == "2h")
        #expect(try route("GET \(path)/next", to: .nextTicks)[.key].text == "a b")
        #expect(try route("GET \(path)/next?count=3", to: .nextTicks)[.tickCount] == 3)
        #expect(try route("GET \(path)/why?at=02:30", to: .explainTick)[.tickTime] == "02:30")
        try route("GET \(path)/history", to: .tickHistory)
        try route("POST \(path)/run-now", to: .runNow)
        #expect(try route("POST \(path)/pause", to: .pauseSchedule)[.pauseDuration] == nil)
        let pause = try route("POST \(path)/pause?for=1.5&note=x%20y", to: .pauseSchedule)
        #expect(pause[.pauseDuration] == .milliseconds(1500) && pause[.note] == "x y")
        try route("POST \(path)/resume", to: .resumeSchedule)
        #expect(try !route("POST \(path)/acknowledge", to: .acknowledgeTick)[.again])
        #expect(try route("POST \(path)/acknowledge?again=1", to: .acknowledgeTick)[.again])
    }

    @Test("An invalid method or parameter is rejected with a cause and a hint")
    func rejectsInvalidRequest() throws {
        try expectRejections([
            ("POST", "/v1/timers", 405), ("GET", "/v1/keys/a/run-now", 405),
            ("POST", "/v1/keys/a/history", 405), ("GET", "/v1/keys/a/why", 400),
            ("GET", "/v1/keys/a/next?count=0", 400), ("GET", "/v1/keys/a/next?count=1001", 400),
            ("POST", "/v1/keys/a/pause?for=-1", 400), ("POST", "/v1/keys/a/pause?for=inf", 400),
            ("POST", "/v1/keys/a/resume?now=1", 400),
            ("POST", "/v1/keys/a/pause?note=" + String(repeating: "x", count: 501), 400),
        ])
    }
}
