import HoldfastAPI
import HoldfastAPISupport
import HoldfastJSON
import HoldfastJSONEncoder
import Testing

/// Checks that the API rejects an unknown or mistyped body field by name and changes nothing.
///
/// The test starts from a valid body for each route and corrupts every field in several ways.
@Suite("Strict request bodies")
struct StrictBodyTests {
    struct ValidRequest: Sendable, CustomTestStringConvertible {
        var method: String
        var target: String
        var body: String
        /// Maps field names that other systems use to the names in this API.
        var aliases: [String: String] = [:]

        var testDescription: String { "\(self.method) \(self.target)" }
    }

    private static let job = #"""
        {"command":["/bin/sleep","60"],"env":{"A":"1"},"user":"0","directory":"/tmp",\#
        "restart":{"policy":"never","delay":"1s"},"stop":{"grace":"5s"},"hosts":{"require":{"a":"b"}}}
        """#

    static let calls = [
        ValidRequest(
            method: "PUT", target: "/v1/jobs", body: #"{"jobs":[{"key":"a","job":\#(job)}]}"#),
        ValidRequest(method: "POST", target: "/v1/keys/a/run", body: job),
        ValidRequest(method: "POST", target: "/v1/delete", body: #"{"keys":["a"]}"#),
        ValidRequest(
            method: "PUT", target: "/v1/kv/default/a",
            body: #"""
                {"text":"a","if_token":1,"fence":3,\#
                "while":{"pid":1,"host":"h1","key":"k"},"until":1.5}
                """#,
            aliases: [
                "fencing_token": "fence", "value": "text", "token": "if_token", "ttl": "until",
            ]),
        ValidRequest(
            method: "PUT", target: "/v1/kv/default/a", body: #"{"base64":"YQ==","replace":true}"#),
        ValidRequest(
            method: "POST", target: "/v1/locks/a",
            body: #"""
                {"pid":1,"scope":"connection","timeout":1,"on_lost":"signal","signal":15,\#
                "permits":1,"contain":"cgroup","id":"0f","nonce":"f0","earlier":["ff"]}
                """#,
            aliases: ["process": "pid", "wait": "timeout", "count": "permits"]),
    ]

    /// A request body with one error, and the strings that the error response must contain.
    private struct CorruptedBody {
        var body: JSON
        var expectedFragments: [String]
    }

    @Test("Each route rejects an unknown, mistyped or duplicate field by name", arguments: calls)
    func rejectsCorruptedBody(call: ValidRequest) throws {
        let server = try TestServer()
        defer { server.stop() }
        let valid = try JSON(parsing: Array(call.body.utf8))
        var bodies = Self.corruptions(of: valid)
        for (alias, name) in call.aliases {
            let field = JSON.Field(alias, .number("1"))
            bodies.append(
                CorruptedBody(
                    body: valid.adding(field),
                    expectedFragments: ["'\(alias)'", "did you mean '\(name)'?"]))
        }
        for corrupted in bodies {
            try Self.expectRejection(
                server, call, corrupted.body.serialized(), corrupted.expectedFragments)
        }
        let text = String(call.body.dropFirst())
        let first = text.dropFirst().prefix { $0 != "\"" }
        let duplicated = #"{"\#(first)":0,\#(text)"#
        try Self.expectRejection(
            server, call, Array(duplicated.utf8), ["'\(first)' is given twice"])
        #expect(
            try server.call(.listKeys).keys.isEmpty && server.call(.listBuckets).buckets.isEmpty)
    }

    private static func expectRejection(
        _ server: TestServer, _ call: ValidRequest, _ body: [UInt8], _ expectedFragments: [String]
    ) throws {
        let failure = try server.failure(of: call.testDescription, body: body)
        let text = String(decoding: body, as: UTF8.self)
        #expect(failure?.status == 400, "\(text)")
        for fragment in expectedFragments {
            #expect(failure?.why.contains(fragment) == true, "\(text): \(failure?.why ?? "")")
        }
    }

    /// The objects whose field names the user chooses.
    private static let freeFormObjects = ["env", "require", "prefer"]

    /// Returns every variant of `value` with one error: an unknown field, a misspelled field name
    /// or a value of the wrong type.
    private static func corruptions(of value: JSON, name: String = "") -> [CorruptedBody] {
        switch value {
        case .array(let items):
            return items.indices.flatMap { index in
                Self.corruptions(of: items[index], name: name).map { corrupted in
                    var items = items
                    items[index] = corrupted.body
                    return CorruptedBody(
                        body: .array(items), expectedFragments: corrupted.expectedFragments)
                }
            }
        case .object(let fields):
            var variants: [CorruptedBody] = []
            for (index, field) in fields.enumerated() {
                func add(_ changed: JSON.Field, _ names: [String]) {
                    var fields = fields
                    fields[index] = changed
                    variants.append(CorruptedBody(body: .object(fields), expectedFragments: names))
                }
                for corrupted in Self.corruptions(of: field.value, name: field.name) {
                    add(.init(field.name, corrupted.body), corrupted.expectedFragments)
                }
                add(.init(field.name, field.value.valueOfDifferentType), [field.name])
                guard !Self.freeFormObjects.contains(name), field.name.count > 3 else { continue }
                let typo = field.name + "s"
                add(.init(typo, field.value), ["'\(typo)'", "did you mean '\(field.name)'?"])
            }
            guard !Self.freeFormObjects.contains(name) else { return variants }
            let unknown = JSON.Field("qqqqqqqq", .bool(true))
            return variants + [
                CorruptedBody(body: value.adding(unknown), expectedFragments: ["'qqqqqqqq'"])
            ]
        case .null, .bool, .number, .string: return []
        }
    }
}

extension JSON {
    fileprivate func adding(_ field: Field) -> JSON {
        guard case .object(let fields) = self else { return self }
        return .object(fields + [field])
    }

    fileprivate var valueOfDifferentType: JSON {
        switch self {
        case .object, .array: .bool(true)
        case .null, .bool, .number, .string: .object([Field("x", .null)])
        }
    }
}
