import HoldfastAPI
import HoldfastCore
import HoldfastJSON
import HoldfastJSONEncoder
import HoldfastRecords
import HoldfastSpec
import Testing

@Suite("API documents")
struct APIDocumentTests {
    @Test("A key document is encoded in snake case, without nil fields")
    func keyDocumentEncoding() throws {
        let document = KeyDocument(
            key: "a", state: .pending, reason: "no host fits", leaseRemainingSeconds: 2.4,
            basis: .consistent,
            desiredState: .running, restarts: 2,
            last: RunDocument(
                token: 7, host: "h1", exitReason: .failedToStart, message: "enter its directory",
                at: "2026-07-01T12:00:00.000Z", durationSeconds: 0.25),
            nextAttemptSeconds: 1.5)
        let text = """
            {"basis":"consistent","desired_state":"running","key":"a",\
            "last":{"at":"2026-07-01T12:00:00.000Z","duration_seconds":0.25,"failed":false,\
            "host":"h1","message":"enter its directory","reason":"failed-to-start","token":7},\
            "lease_remaining_seconds":2.4,"next_attempt_seconds":1.5,"phase":"pending",\
            "reason":"no host fits","restarts":2,"state":"pending"}
            """
        try Self.expectEncoding(document, text)
    }

    @Test("A state that a later version added is decoded as unknown")
    func laterState() throws {
        let bytes = Array(#"["running", "hibernating"]"#.utf8)
        #expect(try JSON.decode([KeyDocument.State].self, from: bytes) == [.running, .unknown])
    }

    @Test("Host, status, event and error documents are encoded in snake case")
    func otherDocumentEncodings() throws {
        let host = HostDocument(
            host: "h1", state: .neverSeen, epoch: 1, labels: ["b": "2", "a": "1"],
            address: "127.0.0.1:1", isSelf: true, lastSeenSeconds: 0.5, running: 3)
        try Self.expectEncoding(
            host,
            """
            {"address":"127.0.0.1:1","host":"h1","is_self":true,"labels":{"a":"1","b":"2"},\
            "last_seen_seconds":0.5,"lease_number":1,"running":3,"state":"never-seen",\
            "voter":false}
            """)
        let status = StatusDocument(
            cluster: "dev", clusterID: "00", host: "h1", version: "0.1",
            quorum: .init(have: 1, need: 2, of: 3, ok: false, lostSeconds: 1.5),
            missing: [
                .init(
                    host: "h2", lastSeenSeconds: 12, lastResponseSeconds: 13, downSeconds: 5,
                    takenOver: 1,
                    text: "h2 not heard for 12 s")
            ], voterState: "rolled-back",
            session: .init(epoch: 4, state: "suspect", leaseRemainingSeconds: 0),
            containment: "cgroup",
            users: "any", jobs: .init(frozen: 2),
            summary: "no quorum: 1 of 3; 2 jobs frozen")
        try Self.expectEncoding(
            status,
            """
            {"cluster":"dev","cluster_id":"00","containment":"cgroup","host":"h1",\
            "jobs":{"backoff":0,"failed":0,"frozen":2,"locked":0,"pending":0,"running":0,\
            "scheduled":0,"stopped":0},\
            "loop":{"longest_wait_seconds":0},"missing":[{"down_seconds":5,\
            "host":"h2","last_response_seconds":13,"last_seen_seconds":12,"taken_over":1,\
            "text":"h2 not heard for 12 s"}],"problems":[],"quorum":{"have":1,"lost_seconds":1.5,\
            "need":2,"of":3,"ok":false},\
            "session":{"epoch":4,"lease_remaining_seconds":0,"state":"suspect"},\
            "summary":"no quorum: 1 of 3; 2 jobs frozen",\
            "users":"any","version":"0.1","voter_state":"rolled-back","warnings":[]}
            """)
        let event = EventDocument(
            index: 9, at: "2026-07-01T12:00:00.000Z", kind: "started", key: "a/b", host: "h1",
            token: 18_446_744_073_709_551_615, text: "it's up")
        try Self.expectEncoding(
            event,
            """
            {"at":"2026-07-01T12:00:00.000Z","host":"h1","index":9,"key":"a/b","kind":"started",\
            "text":"it's up","token":18446744073709551615}
            """)
        try Self.expectEncoding(
            ErrorDocument(code: .noQuorum, message: "a", cause: "b", hint: "c", exit: 69),
            #"{"cause":"b","code":"no_quorum","error":"a","exit":69,"hint":"c"}"#)
    }

    @Test("A field from a later version is ignored")
    func ignoresUnknownField() throws {
        let text = #"{"exit":1,"hint":"c","error":"a","cause":"b","since_version_9":{"x":[1]}}"#
        let error = try JSON.decode(ErrorDocument.self, from: text.utf8)
        #expect(error == ErrorDocument(message: "a", cause: "b", hint: "c", exit: 1))
    }

    @Test("A missing or mistyped field is reported with its path")
    func decodingErrorPath() {
        let missing = #expect(throws: JSONError.self) {
            try JSON.decode(KeyList.self, from: #"{"keys":[{"key":"a"}]}"#.utf8)
        }
        #expect(missing?.description == "keys[0]: 'state' is missing")
        let mistyped = #expect(throws: JSONError.self) {
            try JSON.decode(ErrorDocument.self, from: #"{"error":1}"#.utf8)
        }
        #expect(mistyped?.location == "error")
    }

    @Test(
        "Invalid JSON is reported with its line and column",
        arguments: [
            ("", "line 1, column 1"), ("{", "line 1, column 2"),
            ("{\n \"a\": tru}", "line 2, column 10"),
            ("{\"a\":1,}", "line 1, column 8"), ("{} x", "line 1, column 4"),
            ("[1 2]", "line 1, column 4"), ("[\"\\x\"]", "line 1, column 4"),
            ("[\"\u{1}\"]", "line 1, column 3"), ("[01]", "line 1, column 3"),
            ("[1.]", "line 1, column 4"), ("[-]", "line 1, column 3"),
            ("[\"\\u12g4\"]", "line 1, column 7"),
            (String(repeating: "[", count: 100_000), "line 1, column 513"),
        ])
    func syntaxErrorLocation(text: String, location: String) {
        let failure = #expect(throws: JSONError.self) {
            try JSON.decode(KeyList.self, from: text.utf8)
        }
        #expect(failure?.description == "\(location): invalid JSON")
    }

    @Test("The no-quorum error says so if the quorum has since been restored")
    func quorumRestoredMessage() {
        let lost = APIFailure.noQuorum("cannot start 'web'", reachable: 2, of: 4).document
        #expect(lost.cause == "no quorum: 2 of 4 voters reachable")
        #expect(
            lost.hint == "bring the unreachable voters back, or wait for them; nothing was changed")
        let restored = APIFailure.noQuorum("cannot start 'web'", reachable: 3, of: 4).document
        #expect(restored.cause == "no quorum before the timeout; 3 of 4 voters reachable now")
        #expect(restored.hint == "try again; nothing was changed")
    }

    @Test("A timestamp has millisecond precision and survives a round trip")
    func timestampRoundTrip() {
        let time = WallTime(milliseconds: 1_782_907_200_042)
        #expect(Timestamp.format(time) == "2026-07-01T12:00:00.042Z")
        #expect(Timestamp.format(WallTime(milliseconds: -1)) == "1969-12-31T23:59:59.999Z")
        let leapDay = WallTime(milliseconds: 951_782_400_000)
        #expect(Timestamp.format(leapDay) == "2000-02-29T00:00:00.000Z")
        let samples: [Int64] = [0, 1, 999, 1_782_907_200_042, 4_102_444_799_999]
        for milliseconds in samples {
            let time = WallTime(milliseconds: milliseconds)
            #expect(Timestamp.parse(Timestamp.format(time)) == time)
        }
        #expect(Timestamp.parse("2026-07-01T12:00:00Z")?.milliseconds == 1_782_907_200_000)
        for offset in ["+0200", "+02:00"] {
            let time = Timestamp.parse("2026-07-01T14:00:00.042\(offset)")
            #expect(time?.milliseconds == 1_782_907_200_042)
        }
        for invalid in ["yesterday", "2026-07-01", "2026-07-01T12:00:00", "2026-07-01T12:00:00.5"] {
            #expect(Timestamp.parse(invalid) == nil, "\(invalid)")
        }
    }

    @Test(
        "A timestamp with an impossible date or time is rejected",
        arguments: [
            "2027-02-30T00:00:00", "2027-02-29T00:00:00", "2027-04-31T00:00:00",
            "2100-02-29T00:00:00", "2027-13-01T00:00:00", "2027-00-01T00:00:00",
            "2027-01-00T00:00:00", "2027-01-01T24:00:00", "2027-01-01T00:60:00",
            "2027-01-01T00:00:60",
        ])
    func rejectsImpossibleDate(text: String) {
        #expect(Timestamp.parse(text + "Z") == nil)
        #expect(Timestamp.parse(text + ".000Z") == nil)
        #expect(Timestamp.parse("2028-02-29T23:59:59Z") != nil)
    }

    @Test(
        "A decoding error describes the problem without Swift type names",
        arguments: [
            (#"{"pid":"x","scope":"command","timeout":1}"#, "pid: expected a whole number"),
            (#"{"pid":1,"scope":"foo"}"#, "scope: unknown value 'foo'"),
            (
                #"{"pid":99999999999,"scope":"command"}"#,
                "pid: the number is too large or not an integer"
            ),
            (#"{"pid":1,"scope":7}"#, "scope: expected a string"),
            ("[]", "expected an object"),
        ])
    func decodingErrorMessage(text: String, message: String) {
        let failure = #expect(throws: JSONError.self) {
            try JSON.decode(AcquireLockRequest.self, from: text.utf8)
        }
        #expect(failure?.description == message)
    }

    /// Checks that `document` encodes as `text`, and that decoding and re-encoding `text` does not
    /// change it.
    private static func expectEncoding<Document: Codable>(_ document: Document, _ text: String)
        throws
    {
        #expect(String(decoding: try JSON.encode(document), as: UTF8.self) == text)
        let decoded = try JSON.decode(Document.self, from: text.utf8)
        #expect(String(decoding: try JSON.encode(decoded), as: UTF8.self) == text)
    }
}
