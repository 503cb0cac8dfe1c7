@testable import ClusterHarness

/// A number in a file that is read, and written one higher, without any atomic operation: two at
/// once would lose one.
///
/// Whoever holds the lock also says when it begins and when it has ended, and exits with a status
/// that follows from its token.
struct LockedCounter {
    let folder: String
    private var offset = 0
    private var last = 0
    private var token: UInt64 = 0
    private var hasEnded = true
    /// Begun since the last one that ended, and ended by somebody else: each may have counted.
    private var killed = 0
    /// The statuses of those that came to their end, by the names that they were given.
    private(set) var statuses: [String: Int32] = [:]
    private(set) var count = 0

    init(in folder: String) throws {
        self.folder = folder
        try TestFile.write("0", to: folder + "/counter")
        try TestFile.write("", to: self.path)
    }

    private var path: String { self.folder + "/counter.log" }

    /// What the lock is taken for; `name` is nobody else's.
    func command(_ name: String) -> [String] {
        let script = """
            cd \(self.folder); s=$((HOLDFAST_TOKEN % 50 + 10)); echo begin $HOLDFAST_TOKEN >> counter.log
            n=$(cat counter); sleep 0.00$((n % 7)); echo $((n + 1)) > counter.$$; mv counter.$$ counter
            echo end $HOLDFAST_TOKEN $((n + 1)) \(name) $s >> counter.log; exit $s
            """
        return ["sh", "-c", script]
    }

    /// Takes in what was written since the last time.
    ///
    /// - Throws: `Trouble`, when two held the lock at once, or a token did not rise.
    mutating func look() throws {
        let text = TestFile.read(self.path, from: self.offset)
        guard let end = text.lastIndex(of: "\n") else { return }
        self.offset += text[...end].utf8.count
        for line in text[..<end].split(separator: "\n") { try self.take(line) }
    }

    private mutating func take(_ line: Substring) throws {
        let words = line.split(separator: " ").map(String.init)
        guard words.count >= 2, let found = UInt64(words[1]) else {
            throw Trouble("a line that nobody writes under a lock: '\(line)'")
        }
        if words[0] == "begin" {
            guard found > self.token else {
                throw Trouble("a lock: '\(line)' after token \(self.token)")
            }
            if !self.hasEnded { self.killed += 1 }
            (self.token, self.hasEnded) = (found, false)
            return
        }
        guard words.count == 5, let number = Int(words[2]), let status = Int32(words[4]) else {
            throw Trouble("a line that nobody writes under a lock: '\(line)'")
        }
        guard found == self.token, !self.hasEnded else {
            throw Trouble("a lock: '\(line)' while \(self.token) held it")
        }
        guard (self.last + 1...self.last + 1 + self.killed).contains(number) else {
            throw Trouble("a lock: '\(line)' after \(self.last) and \(self.killed) killed")
        }
        (self.last, self.killed, self.hasEnded) = (number, 0, true)
        self.statuses[words[3]] = status
        self.count += 1
    }

    /// The status that a command ended with, if it came to its end; asked once.
    mutating func takeStatus(of name: String) -> Int32? { self.statuses.removeValue(forKey: name) }
}
