import Glibc

/// A user that runs one part of a test host.
///
/// The package creates `holdfast` and `holdfast-jobs`. The tests use two accounts that every Debian
/// system has instead, so that they add no users to the machine.
struct Account: Equatable {
    let name: String
    /// The user ID, which is also the ID of the primary group.
    let id: UInt32

    static let agent = Account(name: "daemon", id: 1)
    static let jobs = Account(name: "bin", id: 2)
    /// A user without any role in Holdfast.
    static let nobody = Account(name: "nobody", id: 65_534)

    /// The words that run a command as this user, with no way to gain privileges.
    var prefix: [String] {
        [
            "/usr/bin/setpriv", "--reuid", "\(self.id)", "--regid", "\(self.id)", "--clear-groups",
            "--no-new-privs", "--inh-caps=-all",
        ]
    }

    /// Makes this user the owner of `path`.
    func own(_ path: String) throws {
        guard chown(path, self.id, self.id) == 0 else {
            throw Trouble(
                "cannot give \(path) to \(self.name): \(String(cString: strerror(errno)))")
        }
    }
}
