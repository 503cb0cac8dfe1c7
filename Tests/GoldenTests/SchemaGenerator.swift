import Foundation
import HoldfastJSON
import Testing

@testable import HoldfastServer

/// Derives the JSON Schemas of the API's documents from their declarations and doc comments.
///
/// The schema of a job comes from `jobs-file.md`, which `ReferenceTests` compares with the parser.
/// The phrases "from 1 to 9", "1 to 9 bytes" and "1 to 9 elements" in a description also set the
/// bounds of an integer, a string and a list.
struct SchemaGenerator {
    private typealias Schema = [String: JSON]

    /// The schemas that have been defined, by published name.
    private(set) var schemas: [String: JSON] = [:]
    private let declarations: [String: DocumentDeclaration]

    init() throws { self.declarations = try DocumentDeclaration.all() }

    /// Defines the schema of a type and of all types that it contains.
    mutating func define(_ typeName: String) throws {
        let name = OpenAPI.schemaName(typeName)
        guard self.schemas[name] == nil else { return }
        self.schemas[name] = .null
        let type = try #require(self.declarations[typeName], "\(typeName) is not a document")
        for comment in [type.comment] + type.members.map(\.comment) where typeName != "JobDocument"
        {
            #expect(!comment.isEmpty, "\(typeName) or one of its members has no doc comment")
        }
        let members = type.members.map { (type.jsonNames[$0.name] ?? $0.name, $0) }
        var schema: Schema
        if typeName == "JobDocument" {
            schema = try self.jobObject(at: [], Self.jobFields())
        } else if type.isEnum {
            schema = ["type": .string("string"), "enum": .array(members.map { .string($0.0) })]
        } else {
            var properties: Schema = [:]
            for (name, member) in members {
                let property = try self.schema(of: member.type, in: typeName)
                properties[name] = Self.described(property, member.comment)
            }
            let required = members.filter { !$0.1.type.hasSuffix("?") }.map(\.0)
            schema = Self.object(properties, required: required)
            if type.isRequest { schema["additionalProperties"] = .bool(false) }
        }
        let cases = type.isEnum ? members.map { "\n- `\($0.0)`: \($0.1.comment)" }.joined() : ""
        schema["description"] = .string(type.comment + (cases.isEmpty ? "" : "\n" + cases))
        self.schemas[name] = .object(omittingNil: schema)
    }

    /// Returns the schema of a Swift type that is named inside the type `scope`.
    private mutating func schema(of type: String, in scope: String) throws -> Schema {
        if type.hasSuffix("?") { return try self.schema(of: String(type.dropLast()), in: scope) }
        if type.hasPrefix("[String: ") {
            let value = String(type.dropFirst("[String: ".count).dropLast())
            return Self.collection("object", of: try self.schema(of: value, in: scope))
        }
        if type.hasPrefix("[") {
            let element = String(type.dropFirst().dropLast())
            return Self.collection("array", of: try self.schema(of: element, in: scope))
        }
        switch type {
        case "String": return ["type": .string("string")]
        case "Bool": return ["type": .string("boolean")]
        case "Double": return ["type": .string("number"), "format": .string("double")]
        case "Int32": return ["type": .string("integer"), "format": .string("int32")]
        case "Int", "Int64": return ["type": .string("integer"), "format": .string("int64")]
        case "UInt32", "UInt64":
            return ["type": .string("integer"), "format": .string("int64"), "minimum": .integer(0)]
        default:
            let outer = scope.components(separatedBy: ".")
            let name =
                (0...outer.count).map { (outer.dropLast($0) + [type]).joined(separator: ".") }
                .first { self.declarations[$0] != nil } ?? type
            try self.define(name)
            return Self.reference(OpenAPI.schemaName(name))
        }
    }

    // MARK: - Jobs

    /// An entry of the jobs file reference, written as "`PATH` (TYPES, required): DESCRIPTION".
    private struct JobField {
        var path: [String]
        var types: [String]
        var isRequired = false
        var description: String
    }

    private static func jobFields() throws -> [JobField] {
        let file = GoldenSet.repository.path + "/Sources/Documentation/reference/jobs-file.md"
        let sections = try String(contentsOfFile: file, encoding: .utf8)
            .replacingOccurrences(of: "\n  ", with: " ")
            .replacingOccurrences(of: #"\[(.*?)\]\(.*?\)"#, with: "$1", options: .regularExpression)
            .components(separatedBy: "\n## ")
        var fields = [
            JobField(
                path: ["queue"], types: ["mapping"],
                description: "Makes the job a queue, which runs the tasks that are added to it."),
            JobField(
                path: ["cluster_alerts"], types: ["mapping"],
                description: "Makes the hooks of the key `.cluster` report cluster problems."),
        ]
        for (title, prefix) in [
            ("Job fields", [String]()), ("Queue fields", ["queue"]),
            ("Cluster alert fields", ["cluster_alerts"]),
        ] {
            let section = try #require(sections.first { $0.hasPrefix(title) })
            for line in section.split(separator: "\n") where line.hasPrefix("- `") {
                let match = try #require(line.firstMatch(of: /`(.+?)` \((.+?)\):\s/), "\(line)")
                let words = match.2.replacingOccurrences(of: " or ", with: ", ")
                    .components(separatedBy: ", ")
                let preset = words.first { $0.hasPrefix("default ") }
                fields.append(
                    JobField(
                        path: prefix + match.1.components(separatedBy: "."),
                        types: words.filter { $0 != preset && $0 != "required" },
                        isRequired: words.contains("required"),
                        description: line[match.range.upperBound...]
                            + (preset.map { " The default is \($0.dropFirst(8))." } ?? "")))
            }
        }
        return fields
    }

    /// Returns the schema of the mapping at `path`, and defines those of the mappings inside it.
    private mutating func jobObject(at path: [String], _ all: [JobField]) throws -> Schema {
        let fields = all.filter { $0.path.dropLast() == path[...] }
        var properties: Schema = [:]
        for field in fields {
            let words = field.types.filter { $0.hasPrefix("`") }
            let values = words.map { JSON.string(String($0.dropFirst().dropLast())) }
            var choices: [Schema] =
                words.isEmpty ? [] : [["type": .string("string"), "enum": .array(values)]]
            for type in field.types where !words.contains(type) {
                for choice in try self.jobSchemas(of: type, field, all)
                where !choices.contains(choice) {
                    choices.append(choice)
                }
            }
            let union: Schema = ["anyOf": .array(choices.map { .object(omittingNil: $0) })]
            let example = field.types.lazy.compactMap { Self.formats[$0] }.first ?? ""
            properties[field.path[path.count]] = Self.described(
                choices.count == 1 ? choices[0] : union, field.description + example)
        }
        return Self.object(
            properties, required: fields.filter(\.isRequired).map { $0.path[path.count] })
    }

    /// The explanations of types whose format the reference describes only once.
    private static let formats = [
        "duration": " Durations look like `500ms` or `1m30s`.",
        "size": " Sizes are bytes, or look like `10M`.",
        "time": " Times are in RFC 3339 format, or look like `2026-07-01 12:00`.",
        "command": " A list runs without a shell, and a string runs in `/bin/sh -c`.",
    ]

    /// Returns the alternative schemas for a type that the reference names.
    private mutating func jobSchemas(
        of type: String, _ field: JobField, _ all: [JobField]
    ) throws -> [Schema] {
        let string: Schema = ["type": .string("string")]
        switch type {
        case "integer", "number", "boolean": return [["type": .string(type)]]
        case "signal", "size": return [string, ["type": .string("integer")]]
        case "list of strings": return [Self.collection("array", of: string)]
        case "list of integers": return [Self.collection("array", of: ["type": .string("integer")])]
        case "list of hooks":
            let hook =
                try self.jobSchemas(of: "command", field, all)
                + self.jobSchemas(of: "mapping", field, all)
            let choices = JSON.array(hook.map { .object(omittingNil: $0) })
            return [Self.collection("array", of: ["anyOf": choices])]
        case "mapping of ports":
            let integer = JSON.object(omittingNil: ["type": .string("integer")])
            let flag = JSON.object(omittingNil: ["type": .string("boolean")])
            let port = Self.object(
                ["listen": integer, "target": integer, "proxy": flag], required: ["listen"])
            let choices = JSON.array([integer, .object(omittingNil: port)])
            return [Self.collection("object", of: ["anyOf": choices])]
        case "command": return [string, Self.collection("array", of: string)]
        case "mapping" where all.contains { $0.path.dropLast() == field.path[...] }:
            let words = field.path.flatMap { $0.split(separator: "_") }
            let name = "JobDocument" + words.map(\.capitalized).joined()
            var schema = try self.jobObject(at: field.path, all)
            schema["description"] = .string(
                "The fields of `\(field.path.joined(separator: "."))` in a job definition.")
            self.schemas[name] = .object(omittingNil: schema)
            return [Self.reference(name)]
        case "mapping of labels":
            let choices = [string, Self.collection("array", of: string)].map {
                JSON.object(omittingNil: $0)
            }
            return [Self.collection("object", of: ["anyOf": .array(choices)])]
        case "mapping": return [Self.collection("object", of: string)]
        default:
            let strings = [
                "string", "duration", "time", "path", "absolute path", "name", "ID",
                "quoted octal number", "job",
            ]
            try #require(strings.contains(type), "\(field.path) has the unknown type '\(type)'")
            return [string]
        }
    }

    // MARK: - Schemas

    private static func object(_ properties: Schema, required: [String]) -> Schema {
        var schema: Schema = [
            "type": .string("object"), "properties": .object(omittingNil: properties),
        ]
        if !required.isEmpty { schema["required"] = .array(required.map(JSON.string)) }
        return schema
    }

    private static func collection(_ type: String, of element: Schema) -> Schema {
        let keyword = type == "array" ? "items" : "additionalProperties"
        return ["type": .string(type), keyword: .object(omittingNil: element)]
    }

    private static func reference(_ name: String) -> Schema {
        ["$ref": .string("#/components/schemas/" + name)]
    }

    /// Adds a description to a schema, and the bounds that the description states.
    private static func described(_ schema: Schema, _ description: String) -> JSON {
        var schema = schema
        schema["description"] = .string(description)
        let rules = [
            ("integer", #"from (-?\d+) to (\d+)"#, "minimum", "maximum"),
            ("string", #"(\d+) to (\d+) bytes"#, "minLength", "maxLength"),
            ("array", #"(\d+) to (\d+) elements"#, "minItems", "maxItems"),
        ]
        for (type, pattern, lower, upper) in rules where schema["type"] == .string(type) {
            let text = description.filter { $0 != "," }
            guard let range = text.range(of: pattern, options: .regularExpression) else { continue }
            let numbers = text[range].split(separator: " ").compactMap { Int($0) }
            (schema[lower], schema[upper]) = (.integer(numbers[0]), .integer(numbers[1]))
        }
        return .object(omittingNil: schema)
    }
}
