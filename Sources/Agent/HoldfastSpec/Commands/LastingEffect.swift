internal import HoldfastShell

/// State that a hook visibly creates in the kernel, and that outlives the run.
enum LastingEffect {
    case address
    case mount

    /// Finds an address or, failing that, a mount in a command line.
    init?(of command: [String]) {
        let invoked = InvokedCommand.all(in: command)
        if invoked.contains(where: Self.addsAddress) {
            self = .address
        } else if invoked.contains(where: { $0.name == "mount" && !Self.operands(of: $0).isEmpty })
        {
            self = .mount
        } else {
            return nil
        }
    }

    private static func addsAddress(_ command: InvokedCommand) -> Bool {
        let words = Self.operands(of: command)
        // ip(8) accepts every abbreviation.
        return command.name == "ip" && words.count > 1 && "address".hasPrefix(words[0])
            && ["add", "replace"].contains { $0.hasPrefix(words[1]) }
    }

    private static func operands(of command: InvokedCommand) -> [String] {
        command.words.dropFirst().filter { !$0.isEmpty && !$0.hasPrefix("-") }
    }
}
