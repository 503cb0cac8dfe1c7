/// Determines which process of an inline shell script gets the signals for its job.
///
/// A shell that waits for a program dies of signals that are meant for the program, or ignores
/// them. It is therefore replaced by its last command wherever that changes nothing else, as bash
/// itself does in most cases.
package struct ShellMainProcess: Sendable {
    package enum Kind: Sendable {
        /// The script runs one program that may last, and that program replaces the shell.
        case program
        /// The last program replaces the shell, but an earlier one may be the one that lasts.
        case lastOfSeveral
        /// The shell stays, and does not handle signals.
        case shell
        /// The script is a program in itself, because it has a loop or a trap, or runs no program.
        case script
    }

    package private(set) var kind = Kind.program
    /// The command, with `exec` before the last program of its script if that is possible.
    package private(set) var command: [String]

    private static let shells: Set<Substring> = ["sh", "ash", "bash", "dash"]
    /// The commands after which a name may be a function, or the shell may have a trap.
    private static let definitions = Self.set(". source eval trap alias function")
    private static let builtins = Self.set(
        """
        : [ [[ ]] } bg bind break builtin caller case cd chdir command compgen complete compopt \
        continue coproc declare dirs disown done echo enable esac exec exit export false fc fg fi \
        for getopts hash help history jobs kill let local logout mapfile popd printf pushd pwd \
        read readarray readonly return select set shift shopt suspend test time times true type \
        typeset ulimit umask unalias unset wait
        """)
    /// The programs that prepare for another, and soon exit.
    private static let utilities = Self.set(
        "cat chgrp chmod chown cp date dirname id install ln mkdir mv nproc rm sed sleep touch")

    private static func set(_ names: String) -> Set<String> {
        Set(names.split(separator: " ").map(String.init))
    }

    /// Analyzes a command, which is left as it is unless it has the form `sh -c SCRIPT …`.
    package init(_ command: [String]) {
        self.command = command
        guard command.count >= 3, command[1] == "-c",
            Self.shells.contains(command[0].split(separator: "/").last ?? "")
        else { return }
        let script = ShellTokenizer(command[2])
        let names = script.commands.compactMap { InvokedCommand.withoutPrefixes($0).first }
        let last = script.commands.map(InvokedCommand.withoutPrefixes).last { words in
            words.first.map { $0 == "exec" ? words.count > 1 : !Self.builtins.contains($0) }
                ?? false
        }
        guard last?.first != "exec" else { return }
        let programs = names.filter {
            !Self.builtins.contains($0) && !Self.definitions.contains($0)
        }
        guard !script.isUncertain, !names.contains(where: Self.definitions.contains),
            let offset = Self.execOffset(in: script)
        else {
            let isScript = programs.isEmpty || names.contains { $0 == "done" || $0 == "trap" }
            self.kind = isScript ? .script : .shell
            return
        }
        var bytes = Array(command[2].utf8)
        bytes.insert(contentsOf: "exec ".utf8, at: offset)
        self.command[2] = String(decoding: bytes, as: UTF8.self)
        let isPreparation = programs.dropLast().allSatisfy {
            Self.utilities.contains(String($0.split(separator: "/").last ?? ""))
        }
        if !isPreparation { self.kind = .lastOfSeveral }
    }

    /// Returns the offset of the script's last command, if that is certain to be a program.
    private static func execOffset(in script: ShellTokenizer) -> Int? {
        guard let offsets = script.finalOffsets, let words = script.commands.last,
            let index = words.firstIndex(where: { !WrapperCommandSyntax.isAssignment($0) })
        else { return nil }
        let name = words[index]
        let isLiteral = !name.isEmpty && !name.contains { "$*?[{".contains($0) }
        // The leader of a process group cannot start a session, so setsid(1) would fork and exit.
        guard name.contains("/") || isLiteral, !name.hasPrefix("-"), !Self.builtins.contains(name),
            !InvokedCommand.keywords.contains(name),
            !name.contains("="), !words.contains(where: { $0.hasSuffix("setsid") || $0 == "]]" })
        else { return nil }
        return offsets[index]
    }
}
