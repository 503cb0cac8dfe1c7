/// One of the two output streams of a process.
enum OutputChannel: Sendable {
    case standardOutput
    case standardError
}
