import HoldfastCore
import HoldfastSpec

/// A question to another host about the prerequisites of jobs, or its answer.
enum PrerequisiteMessage: Equatable {
    case query(id: UInt64, [Prerequisite])
    case answer(id: UInt64, Answer)

    /// The reason why a host lacks a prerequisite.
    struct Problem: Hashable, Sendable {
        /// A sentence that may quote a job's command, of at most `problemBytes`.
        var text: String
        /// Whether the host's configuration forbids the prerequisite.
        var isForbidden = false
    }

    struct Answer: Equatable, Sendable {
        /// The problems, by the index of their prerequisite in the query.
        var problems: [Int: Problem] = [:]
        /// Whether every prerequisite was checked.
        var isComplete = true
    }

    /// The maximum number of prerequisites in a query.
    static let pageCount = 1000
    /// The size in bytes at which a query is full.
    private static let pageBytes = 256 * 1024
    static let problemBytes = 800

    /// Returns the longest prefix of `prerequisites` that fits in one query.
    static func page(of prerequisites: ArraySlice<Prerequisite>) -> [Prerequisite] {
        var out = ByteWriter()
        return Array(
            prerequisites.prefix(Self.pageCount).prefix { prerequisite in
                defer { out.write(prerequisite) }
                return out.count < Self.pageBytes
            })
    }

    func write(to out: inout ByteWriter) {
        switch self {
        case .query(let id, let prerequisites):
            out.write(UInt8(1))
            out.write(id)
            out.write(list: prerequisites) { $0.write($1) }
        case .answer(let id, let answer):
            out.write(UInt8(2))
            out.write(id)
            out.write(answer.isComplete)
            out.write(list: answer.problems.sorted { $0.key < $1.key }) {
                $0.write(UInt16($1.key))
                $0.write($1.value.text)
                $0.write($1.value.isForbidden)
            }
        }
    }

    init(reading input: inout ByteReader) throws(WireFormatError) {
        let (tag, id) = (try input.byte(), try input.integer(UInt64.self))
        switch tag {
        case 1:
            let list = try input.list(limit: Self.pageCount) { (r) throws(WireFormatError) in
                try r.prerequisite()
            }
            self = .query(id: id, list)
        case 2:
            var answer = Answer(isComplete: try input.bool())
            for _ in 0..<(try input.count(limit: Self.pageCount)) {
                let index = Int(try input.integer(UInt16.self))
                answer.problems[index] = Problem(
                    text: try input.text(limit: Self.problemBytes), isForbidden: try input.bool())
            }
            self = .answer(id: id, answer)
        default: throw .unknown
        }
    }
}

extension ByteWriter {
    /// Writes a tag and three optional strings.
    fileprivate mutating func write(_ prerequisite: Prerequisite) {
        let fields: (tag: UInt8, String?, String?, String?) =
            switch prerequisite {
            case .user(let name): (1, name, nil, nil)
            case .group(let name): (2, name, nil, nil)
            case .account(let user, let group): (3, user, group, nil)
            case .variable(let entry): (4, entry, nil, nil)
            case .directory(let path): (5, path, nil, nil)
            case .program(let name, let searchPath, let directory): (6, name, searchPath, directory)
            case .scriptProgram(let path): (7, path, nil, nil)
            case .file(let path): (8, path, nil, nil)
            case .controller(let name): (9, name, nil, nil)
            case .networkState(let name): (10, name, nil, nil)
            case .sharedFile(let path): (11, path, nil, nil)
            }
        self.write(fields.tag)
        for text in [fields.1, fields.2, fields.3] { self.write(text) { $0.write($1) } }
    }
}

extension ByteReader {
    fileprivate mutating func prerequisite() throws(WireFormatError) -> Prerequisite {
        let tag = try self.byte()
        var texts: [String?] = []
        for _ in 0..<3 {
            texts.append(try self.bool() ? try self.text(limit: Limits.commandBytes) : nil)
        }
        switch (tag, texts[0]) {
        case (1, let name?): return .user(name)
        case (2, let name?): return .group(name)
        case (3, let user): return .account(user: user, group: texts[1])
        case (4, let entry?): return .variable(entry)
        case (5, let path?): return .directory(path)
        case (6, let name?): return .program(name, searchPath: texts[1], directory: texts[2])
        case (7, let path?): return .scriptProgram(path)
        case (8, let path?): return .file(path)
        case (9, let name?): return .controller(name)
        case (10, let name?): return .networkState(name)
        case (11, let path?): return .sharedFile(path)
        default: throw .unknown
        }
    }
}
