/// The rules by which systemd chooses the units that it loads and starts.
///
/// They apply to this machine's directories, and to a copy of them below another directory.
/// Source: systemd.unit(5).
struct SystemdInstallation {
    /// The directories of system units, from the highest priority to the lowest.
    private static let systemDirectories = ["/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib"]
        .map { $0 + "/systemd/system" }
    /// The types of units that are not imported.
    static let otherTypes = "socket target mount automount path swap slice scope device".words
    /// The settings with which `systemctl enable` makes another unit start this one.
    static let installSettings = ["WantedBy", "RequiredBy", "UpheldBy"]

    private let host: ImportHostFacts

    init(_ host: ImportHostFacts) { self.host = host }

    /// Returns the path that stands for `/`, if a file is in one of the system's directories.
    func root(of path: String) -> String? {
        let directory = self.host.absolute(path).directoryName
        return Self.systemDirectories.lazy.compactMap(directory.before).first
    }

    /// Returns the directories in which systemd would look for the relatives of a unit file.
    func directories(beside path: String) -> [String] {
        guard let root = self.root(of: path) else { return [path.directoryName] }
        return Self.systemDirectories.map { root + $0 }
    }

    /// Returns whether a file is in the directory for the drop-ins of a unit.
    static func isAmongDropIns(_ path: String) -> Bool {
        ["service.d", "timer.d"].contains(where: path.directoryName.hasSuffix)
    }

    /// Returns why systemd would not load the file at an absolute path, or `nil` if it would.
    func reasonToIgnore(_ path: String) -> String? {
        let name = path.fileName
        if Self.isAmongDropIns(path) {
            let isDropIn = name.hasSuffix(".conf") && !name.hasPrefix(".")
            return isDropIn ? nil : "systemd reads only the drop-ins that are named *.conf"
        }
        let isUnit = (["service", "timer"] + Self.otherTypes).contains { name.hasSuffix("." + $0) }
        let isRenamed =
            !isUnit
            && (name.contains(".service") || name.contains(".timer") || self.root(of: path) != nil)
        if isRenamed || name.hasPrefix(".") { return "systemd ignores a file with this name" }
        let candidates = self.directories(beside: path).map { $0 + "/" + name }
        guard let first = candidates.first(where: self.host.exists) else { return nil }
        if self.host.resolve(first) == "/dev/null" || (try? self.host.read(first))?.bytes == [] {
            return "the unit is masked by \(first)"
        }
        return self.host.resolve(first) == self.host.resolve(path) || !self.host.exists(path)
            ? nil : "systemd uses \(first) instead"
    }

    /// Returns whether a unit could be enabled where it is installed, but is neither enabled nor running.
    func isDisabled(_ unit: SystemdUnit) -> Bool {
        Self.installSettings.contains { unit.peek("Install." + $0) != nil }
            && self.isIdle(unit.name, at: unit.origin.file)
    }

    /// Returns whether it is known that the unit at `path` is neither enabled nor running.
    func isIdle(_ unit: String, at path: String) -> Bool {
        // A directory without any links is a collection of files, and says nothing about their use.
        guard let root = self.root(of: path),
            !self.host.files("*.wants", in: root + "/etc/systemd/system").isEmpty
        else { return false }
        // A pattern also finds a link that leads nowhere, as those of the running units do.
        let name = unit.substituting("\\", with: "\\\\").replacing("@.", with: "@*.")
        let links = ["*.wants/", "*.requires/", "*.upholds/"].flatMap { kind in
            self.directories(beside: path).flatMap { self.host.files(kind + name, in: $0) }
        }
        return links.isEmpty
            && self.host.files("invocation?" + name, in: root + "/run/systemd/units").isEmpty
    }
}
