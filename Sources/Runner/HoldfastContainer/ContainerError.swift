import Glibc

/// The reason why a container could not be started.
struct ContainerError: Error {
    /// One line that says what failed and what to do.
    var message: String
    /// Whether the job's command may have started, so that this is no mere launch failure.
    var mayHaveRun = false
    /// Whether a program or a volume does not exist, whatever the job's user is.
    var isMissing = false

    init(missing message: String) {
        self.message = message
        self.isMissing = true
    }

    init(_ message: String, mayHaveRun: Bool = false) {
        self.message = message
        self.mayHaveRun = mayHaveRun
    }

    /// Creates the error for a failed system call.
    init(cannot action: String, _ number: Int32 = errno) {
        self.message = "cannot \(action): \(String(cString: strerror(number)).lowercased())"
    }
}
