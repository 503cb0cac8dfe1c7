internal import Glibc
internal import HoldfastCore

extension Output {
    /// Takes all rights from other users if standard output is a file, before a secret is written to it.
    static func makePrivate() throws(CommandFailure) {
        var status = stat()
        guard fstat(STDOUT_FILENO, &status) == 0, status.st_mode & S_IFMT == S_IFREG,
            status.st_mode & 0o077 != 0, fchmod(STDOUT_FILENO, 0o600) != 0
        else { return }
        throw .system(
            "cannot keep other users from reading the output file",
            next: "redirect the output to a file of your own", exitStatus: .cannotCreate)
    }
}
