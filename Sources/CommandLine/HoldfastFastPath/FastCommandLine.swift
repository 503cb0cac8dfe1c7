internal import Glibc
internal import HoldfastCore

/// A command line in one of the plain forms that the fast path handles.
///
/// It accepts a strict subset of the command lines that `holdfast-cli` accepts.
struct FastCommandLine {
    enum Command {
        case whereis(Key)
        case lock(Key, command: [String])
        case get(Key, BucketName)
        case put(Key, BucketName, value: String, replaces: Bool)
        case next(IDSequenceName)
    }

    let command: Command
    /// The path of the agent's socket.
    let socket: String

    /// The largest value that is put, so that the request fits in one write.
    private static let maxValueBytes = 4096
    private static let maxSocketPathBytes = MemoryLayout.size(ofValue: sockaddr_un().sun_path) - 1

    /// Parses the arguments, or returns `nil` if the fast path does not handle them.
    init?(_ arguments: [String]) {
        var rest = arguments[...]
        var (words, trailing): ([String], [String]?) = ([], nil)
        var (socket, replaces): (String?, Bool) = (nil, false)
        var bucket: BucketName?
        while trailing == nil, let word = rest.popFirst() {
            // No option may separate the two words of a name such as `kv get`.
            let isInsideName = words.count == 1 && (words[0] == "kv" || words[0] == "seq")
            if word == "--" {
                trailing = Array(rest)
            } else if word == "--socket", socket == nil, !isInsideName, let path = rest.popFirst() {
                socket = path
            } else if word == "--bucket", bucket == nil, words.count >= 2, words[0] == "kv" {
                bucket = rest.popFirst().flatMap { Self.isOption($0) ? nil : try? BucketName($0) }
                guard bucket != nil else { return nil }
            } else if word == "--replace", !replaces, words.count >= 2 {
                replaces = true
            } else if Self.isOption(word) {
                return nil
            } else {
                words.append(word)
            }
        }
        guard
            let command = Self.command(
                words, trailing: trailing, in: bucket ?? .defaultBucket, replaces: replaces),
            let path = socket ?? Self.defaultSocket(), !Self.isOption(path),
            (1...Self.maxSocketPathBytes).contains(path.utf8.count)
        else { return nil }
        (self.command, self.socket) = (command, path)
    }

    private static func isOption(_ word: String) -> Bool { word.utf8.first == UInt8(ascii: "-") }

    private static func command(
        _ words: [String], trailing: [String]?, in bucket: BucketName, replaces: Bool
    ) -> Command? {
        guard words.count >= 2 else { return nil }
        let name = words.count == 2 ? words[0] : words[0] + " " + words[1]
        guard let key = try? Key(words[min(2, words.count - 1)]) else { return nil }
        switch (name, words.count, trailing, replaces) {
        case ("whereis", 2, .none, false): return .whereis(key)
        case ("lock", 2, .some(let command), false) where !command.isEmpty:
            return .lock(key, command: command)
        case ("kv get", 3, .none, false): return .get(key, bucket)
        case ("kv put", 4, .none, _) where words[3].utf8.count <= Self.maxValueBytes:
            return .put(key, bucket, value: words[3], replaces: replaces)
        case ("seq next", 3, .none, false): return (try? IDSequenceName(words[2])).map { .next($0) }
        default: return nil
        }
    }

    /// Returns the first of the fixed paths of `AgentSocketLocator` that may exist.
    ///
    /// If no agent listens there, `holdfast-cli` continues the search.
    private static func defaultSocket() -> String? {
        if let address = getenv("HOLDFAST_ADDRESS"), address.pointee != 0 { return nil }
        if let path = getenv("HOLDFAST_SOCKET"), path.pointee != 0 {
            return String(validatingCString: path)
        }
        let runtime = getenv("XDG_RUNTIME_DIR").map { [String(cString: $0)] } ?? []
        return (["/run"] + runtime).map { $0 + "/holdfast/holdfast.sock" }
            .first { access($0, F_OK) == 0 || errno != ENOENT }
    }
}
