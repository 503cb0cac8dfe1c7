import HoldfastSpec

/// A question to one host about the prerequisites of jobs.
struct PrerequisiteQuery: Codable, Sendable {
    /// The reason why a host lacks a prerequisite.
    struct Problem: Codable, Hashable, Sendable {
        /// A sentence that may quote a job's command, of at most `problemBytes`.
        var text: String
        /// Whether the host's configuration forbids the prerequisite.
        var isForbidden = false
    }

    struct Answer: Codable, Equatable, Sendable {
        /// The problems, by the index of their prerequisite in the query.
        var problems: [Int: Problem] = [:]
        /// Whether every prerequisite was checked.
        var isComplete = true
    }

    private static let maxCount = 1000
    /// The number of bytes of text at which a query is full.
    private static let fullBytes = 256 * 1024
    static let problemBytes = 800

    let prerequisites: [Prerequisite]

    /// Creates a query with as many of the first prerequisites as fit.
    init(firstOf prerequisites: ArraySlice<Prerequisite>) {
        var bytes = 0
        self.prerequisites = Array(
            prerequisites.prefix(Self.maxCount).prefix { prerequisite in
                defer {
                    bytes += Self.texts(of: prerequisite).reduce(0) { $0 + ($1?.utf8.count ?? 0) }
                }
                return bytes < Self.fullBytes
            })
    }

    private static func texts(of prerequisite: Prerequisite) -> [String?] {
        switch prerequisite {
        case .account(let user, let group): [user, group]
        case .program(let name, let searchPath, let directory): [name, searchPath, directory]
        case .user(let text), .group(let text), .variable(let text), .directory(let text),
            .scriptProgram(let text), .file(let text), .controller(let text),
            .networkState(let text), .sharedFile(let text):
            [text]
        }
    }
}
