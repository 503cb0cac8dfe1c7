internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastJSON
internal import HoldfastJSONEncoder
internal import HoldfastRecords

/// Generates the OpenAPI 3.1 description of the API from its endpoints.
package enum OpenAPI {
    package static let document = Self.document(
        schemas: (try? JSON(parsing: Array(Self.schemas.utf8))) ?? .null)

    /// Returns the text of the description, given the JSON Schemas of the documents by name.
    static func document(schemas: JSON) -> [UInt8] {
        let paths = Dictionary(grouping: AnyEndpoint.all, by: \.path).mapValues { endpoints in
            Self.object(
                Dictionary(grouping: endpoints) { $0.method.rawValue.lowercased() }
                    .mapValues(Self.operation))
        }
        let failure = Self.response(Self.errorStatuses, [.json(ErrorDocument.self)])
        return Self.object([
            "openapi": .string("3.1.0"),
            "info": Self.object([
                "title": .string("Holdfast"), "version": .string(Version.text),
                "description": .string(Self.introduction),
                "license": Self.object([
                    "name": .string("Apache 2.0"), "identifier": .string("Apache-2.0"),
                ]),
            ]),
            "servers": .array([Self.object(["url": .string("http://localhost")])]),
            "paths": Self.object(paths),
            "components": Self.object([
                "schemas": schemas, "responses": Self.object(["Failure": failure]),
            ]),
        ]).serialized(pretty: true)
    }

    /// Returns the name of a document's schema, given the qualified name of its type.
    static func schemaName(_ typeName: String) -> String {
        let name = typeName.filter { $0 != "." }
        return name.hasPrefix("AcquireLock") ? String(name.dropFirst("Acquire".count)) : name
    }

    private static let introduction = """
        The agent on each host serves this API on the Unix socket /run/holdfast/holdfast.sock. \
        Remote clients use ssh, or a TLS client certificate if the host configuration sets 'api'. \
        On the socket, a client is identified by the user of its process. By default, root, the \
        agent's user and members of the group 'holdfast' can make changes, and other users have \
        read-only access.

        Keys in paths are percent-encoded. Times are in RFC 3339 format, and durations are in \
        seconds. The limits on the length of strings count UTF-8 bytes. Paths begin with the API \
        version. Within a version, fields are only added, so clients must ignore unknown fields \
        in responses. Unknown fields in requests are rejected.

        A request can contain at most \(ApplyRequest.byteLimit) bytes of body and \
        \(Limits.jobsPerCall) jobs. Each user has quotas for connections and memory. A request \
        over a quota fails with status 503.
        """

    private static let errorStatuses = """
        400: invalid request. 403: permission denied. 404: unknown path or key. 405: method not \
        allowed. 409: conflict with the current state. 413: body too large. 422: the task does not fit its queue. \
        503: no quorum, or \
        quota exceeded. 504: outcome unknown. 'exit' is the corresponding exit status of the \
        holdfast command.
        """

    /// Describes the endpoints that share a method and a path, which OpenAPI treats as one.
    private static func operation(_ variants: [AnyEndpoint]) -> JSON {
        let main = variants.first { $0.selector == nil } ?? variants[0]
        let others = variants.filter { $0 !== main }
        let words = main.path.split(whereSeparator: "/{}-.".contains).filter { $0 != "v1" }
        let name = words.map { $0.prefix(1).uppercased() + $0.dropFirst() }.joined()
        let description =
            (main.isInternal ? "Internal, and not stable. " : "") + main.summary
            + others.map { " With `\($0.selector?.name ?? "")`: \($0.summary)" }.joined()
        var seen: Set<String> = []
        let parameters = ([main] + others).flatMap(\.parameters)
            .filter { seen.insert($0.name).inserted }
            .map { parameter in
                let isShared = variants.allSatisfy { $0.parameters.contains { $0 === parameter } }
                return Self.object([
                    "name": .string(parameter.name), "description": .string(parameter.summary),
                    "in": .string(parameter.kind == .path ? "path" : "query"),
                    "required": .bool(parameter.isRequired && isShared),
                    "schema": Self.schema(of: parameter),
                ])
            }
        var responses = [
            "200": Self.response(description, variants.map(\.response)),
            "default": Self.object(["$ref": .string("#/components/responses/Failure")]),
        ]
        if case .conditionalJSON = main.response {
            responses["412"] = Self.response("The condition did not hold.", [main.response])
        }
        if main === AnyEndpoint.readiness {
            responses["503"] = Self.response(
                "The host cannot start jobs, or a quota is exceeded.",
                [main.response, .json(ErrorDocument.self)])
        }
        if main === AnyEndpoint.openAPI {
            responses["200"] = Self.response(description, [.json(JSON.self)])
        }
        let bodies = variants.compactMap(\.body)
        let body = Self.object([
            "description": .string("At most \(variants.map(\.maxBodyBytes).max() ?? 0) bytes."),
            "required": .bool(bodies.count == variants.count), "content": Self.content(bodies),
        ])
        return Self.object([
            "operationId": .string(main.method.rawValue.lowercased() + name),
            "summary": .string(main.summary), "description": .string(description),
            "parameters": .array(parameters), "requestBody": bodies.isEmpty ? nil : body,
            "responses": Self.object(responses), "x-internal": main.isInternal ? .bool(true) : nil,
        ])
    }

    private static func response(_ description: String, _ contents: [BodyFormat]) -> JSON {
        let notes = contents.map { content in
            switch content {
            case .events: " In text/event-stream, the schema describes the data of each event."
            case .lines: " In application/jsonl, the schema describes each line."
            case .json, .conditionalJSON, .text, .bytes: ""
            }
        }
        return Self.object([
            "description": .string(description + notes.joined()), "content": Self.content(contents),
        ])
    }

    private static func content(_ contents: [BodyFormat]) -> JSON {
        Self.object(
            Dictionary(grouping: contents, by: \.mediaType).mapValues { contents in
                let schemas = contents.map(Self.schema(of:))
                let isUniform = schemas.allSatisfy { $0 == schemas[0] }
                return Self.object([
                    "schema": isUniform ? schemas[0] : Self.object(["oneOf": .array(schemas)])
                ])
            })
    }

    private static func schema(of content: BodyFormat) -> JSON {
        switch content {
        case .json(let type), .conditionalJSON(let type), .events(let type), .lines(let type):
            if type is JSON.Type { return Self.schema("object") }
            return Self.object([
                "$ref": .string("#/components/schemas/" + Self.schemaName("\(type)"))
            ])
        case .text: return Self.schema("string")
        case .bytes: return Self.schema("string", ["format": .string("binary")])
        }
    }

    private static func schema(of parameter: AnyParameter) -> JSON {
        func text(_ bytes: ClosedRange<Int>, _ pattern: String? = nil) -> JSON {
            Self.schema(
                "string",
                [
                    "minLength": .integer(bytes.lowerBound),
                    "maxLength": .integer(bytes.upperBound), "pattern": pattern.map(JSON.string),
                ])
        }
        switch parameter.kind {
        case .flag: return Self.schema("boolean")
        case .seconds: return Self.schema("number", ["exclusiveMinimum": .integer(0)])
        case .wait:
            let limit = APILimits().maxWait.components.seconds
            return Self.schema("number", ["minimum": .integer(0), "maximum": .integer(limit)])
        case .number(let range):
            let maximum = range.map { JSON.integer($0.upperBound) }
            return Self.schema(
                "integer", ["minimum": .integer(range?.lowerBound ?? 0), "maximum": maximum])
        case .list(let words):
            let word = "(" + words.joined(separator: "|") + ")"
            let description = "Comma-separated list of: " + words.joined(separator: ", ")
            return Self.schema(
                "string",
                ["description": .string(description), "pattern": .string("^\(word)(,\(word))*$")])
        case .path, .text: break
        }
        let controls = #"\x00-\x1F\x7F-\x9F\u2028\u2029"#
        switch parameter {
        case is Parameter<Key>, is Parameter<Key?>:
            return text(1...Limits.keyBytes, "^[^\(controls)]+$")
        case is Parameter<BucketName>:
            return text(1...Limits.keyBytes, "^[^./\(controls)][^/\(controls)]*$")
        case is Parameter<HostName>, is Parameter<HostName?>,
            _ where parameter === AnyParameter.newClusterName:
            return text(1...Limits.hostNameBytes, "^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$")
        case is Parameter<IDSequenceName>:
            return text(1...Limits.sequenceNameBytes, "^[A-Za-z0-9][A-Za-z0-9_./-]*$")
        case is Parameter<WallTime?>: return Self.schema("string", ["format": .string("date-time")])
        case _ where parameter === AnyParameter.reader: return text(0...Limits.keyBytes)
        default:
            return Self.schema("string", parameter.isRequired ? ["minLength": .integer(1)] : [:])
        }
    }

    private static func schema(_ type: String, _ fields: [String: JSON?] = [:]) -> JSON {
        Self.object(fields.merging(["type": .string(type)]) { $1 })
    }

    private static func object(_ fields: [String: JSON?]) -> JSON { .object(omittingNil: fields) }
}
