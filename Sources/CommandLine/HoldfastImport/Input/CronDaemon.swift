/// The rules by which this machine's cron chooses its crontabs.
///
/// Source: cron(8) and crontab(5) of Debian's cron, and `database.c` of cronie. A machine without
/// cronie gets Debian's rules.
struct CronDaemon {
    private let host: ImportHostFacts
    private let isCronie: Bool

    init(_ host: ImportHostFacts) {
        self.host = host
        self.isCronie = host.exists(host.root + "/usr/sbin/crond")
    }

    /// Returns whether a file is in a directory of crontabs, or in a copy of `cron.d`.
    func reads(_ path: String) -> Bool {
        path.directoryName.fileName == "cron.d" || self.isInstalled(path)
    }

    /// Returns why cron would run nothing from such a file, or `nil` if it would.
    func reasonToIgnore(_ file: InputText, at path: String) -> String? {
        if self.isInSpool(path) {
            guard self.host.home(path.fileName) != nil else {
                return "cron ignores a crontab that is not named after a user"
            }
        } else if let reason = self.reason(toIgnoreName: path.fileName) {
            return reason
        }
        // A copy can have another owner, and an editor may have changed its end.
        guard self.isInstalled(path) else { return nil }
        if !self.isInSpool(path), let (owner, _, mode) = self.host.permissions(path) {
            if owner != 0 { return "cron ignores a file that does not belong to root" }
            if mode & 0o022 != 0 { return "cron ignores a file that others than root can change" }
            if self.isCronie, mode & 0o111 != 0 { return "cronie ignores an executable file" }
        }
        guard !self.isCronie else { return nil }
        if let last = file.contentLines.last, last == file.lines.last {
            return "Debian's cron ignores a file whose last line has no newline"
        }
        return file.contentLines.first { !CrontabConverter.isWellFormed($0) }
            .map { "Debian's cron ignores a whole file with an error, as in line \($0.number)" }
    }

    private func isInSpool(_ path: String) -> Bool {
        ["/var/spool/cron", "/var/spool/cron/crontabs"].contains {
            path.directoryName == self.host.root + $0
        }
    }

    private func isInstalled(_ path: String) -> Bool {
        self.isInSpool(path) || path == self.host.root + "/etc/crontab"
            || path.directoryName == self.host.root + "/etc/cron.d"
    }

    private func reason(toIgnoreName name: String) -> String? {
        let isUsed =
            if self.isCronie {
                !name.hasPrefix(".") && !name.hasPrefix("#")
                    && !["~", ".rpmsave", ".rpmorig", ".rpmnew"].contains(where: name.hasSuffix)
            } else if self.usesLSBNames {
                Self.isLSBName(name)
            } else {
                name.utf8.allSatisfy { $0.isWordByte || $0 == UInt8(ascii: "-") }
            }
        return isUsed
            ? nil : "\(self.isCronie ? "cronie" : "Debian's cron") ignores a file with this name"
    }

    /// Whether Debian's cron runs with the option `-l`.
    private var usesLSBNames: Bool {
        self.host.variables(in: self.host.root + "/etc/default/cron").contains {
            $0.name == "EXTRA_OPTS" && $0.value.words.contains("-l")
        }
    }

    private static func isLSBName(_ name: String) -> Bool {
        func isPlain(_ text: String, or others: String) -> Bool {
            text == text.lowercased()
                && text.utf8.allSatisfy { $0.isLetter || $0.isDigit || others.utf8.contains($0) }
        }
        guard !name.hasPrefix("."), !name.hasPrefix("-"),
            !["dpkg-old", "dpkg-dist"].contains(where: name.hasSuffix)
        else { return false }
        // Only the parts before the last hyphen may have a dot or an underscore.
        return isPlain(name, or: "-_.") && isPlain(name.parts(separatedBy: "-").last ?? "", or: "")
    }
}
