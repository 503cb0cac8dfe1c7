/// A call of `su` or `runuser` that starts a user's shell.
package struct UserSwitchCommand {
    package let user: String
    package let isLogin: Bool
    /// The argument of `-s`.
    package let shell: String?
    /// The argument of `-c`, unless the call has further arguments or options.
    package let script: String?

    /// Parses a command, or returns `nil` if it starts no shell through `su` or `runuser`.
    package init?(_ words: [String]) {
        let program = words.first?.split(separator: "/").last
        guard program == "su" || program == "runuser",
            let syntax = WrapperCommandSyntax.byName["runuser"]
        else { return nil }
        var rest = words.dropFirst().map { $0 == "-" ? "-l" : $0 }[...]
        var options = syntax.popOptions(from: &rest)
        self.user = rest.popFirst() ?? "root"
        options += syntax.popOptions(from: &rest)
        func has(_ names: String...) -> Bool { options.contains { names.contains($0.name) } }
        func value(_ names: String...) -> String? {
            options.last { names.contains($0.name) }?.value
        }
        guard !has("u", "user", "h", "help", "V", "version") else { return nil }
        let known = ["l", "login", "s", "shell", "c", "command"]
        let isPlain = rest.isEmpty && options.allSatisfy { known.contains($0.name) }
        self.isLogin = has("l", "login")
        self.shell = value("s", "shell")
        self.script = isPlain ? value("c", "command") : nil
    }
}
