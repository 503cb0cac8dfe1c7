import Glibc
import TestSupport
import Testing

/// An HTTP client that runs as an unprivileged user.
///
/// It spawns `curl`, because credentials apply to a whole process.
enum UnprivilegedClient {
    /// Sends each request on its own connection and returns the responses.
    ///
    /// The client has user and group ID 65534 and no supplementary groups.
    static func sendRequests(_ socket: String, _ requests: [String]) throws -> [String] {
        try requests.map { request in
            let path = request.split(separator: " ")[1]
            let method = String(request.prefix { $0 != " " })
            return try Self.captureOutput([
                "/usr/bin/setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups",
                "/usr/bin/curl", "--silent", "--include", "--max-time", "30", "--request", method,
                "--unix-socket", socket, "http://holdfast\(path)",
            ])
        }
    }

    private static func captureOutput(_ command: [String]) throws -> String {
        var ends: [CInt] = [0, 0]
        // Not a pipe: a process that another test spawns meanwhile would inherit the write end and
        // delay end of file until it exits.
        let kind = CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        try #require(socketpair(AF_UNIX, kind, 0, &ends) == 0)
        defer { close(ends[0]) }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_adddup2(&actions, ends[1], 1)
        actions.closeOtherDescriptors()
        var arguments: [UnsafeMutablePointer<CChar>?] = command.map { strdup($0) } + [nil]
        defer { arguments.forEach { free($0) } }
        var child: pid_t = 0
        let result = posix_spawn(&child, command[0], &actions, nil, &arguments, environ)
        close(ends[1])
        try #require(result == 0, "\(command[0]): \(String(cString: strerror(result)))")
        var output: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4096)
        while true {
            let count = read(ends[0], &buffer, buffer.count)
            guard count > 0 else { break }
            output += buffer.prefix(count)
        }
        waitpid(child, nil, 0)
        return String(decoding: output, as: UTF8.self)
    }
}
