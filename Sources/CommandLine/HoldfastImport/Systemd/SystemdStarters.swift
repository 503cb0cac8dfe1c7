/// The units of one system that start other units, whether or not they are imported.
///
/// Source: systemd.unit(5), systemd.path(5), systemd.socket(5) and systemd.timer(5).
struct SystemdStarters {
    private static let dependencies = "Wants Requires BindsTo Upholds OnFailure OnSuccess".words
    /// The types of units that activate a service, with the setting that names it.
    private static let triggers = ["path": "Unit", "timer": "Unit", "socket": "Service"]

    private let installation: SystemdInstallation
    /// The path of each unit.
    private var paths: [String: String] = [:]
    /// The units that `systemctl enable` applies to.
    private var installable: Set<String> = []
    /// The units that start each unit.
    private var starters: [String: [String]] = [:]

    init(in directories: [String], _ host: ImportHostFacts) {
        self.installation = SystemdInstallation(host)
        var settings: [String: [(name: String, value: String)]] = [:]
        func read(_ path: String, for unit: String) {
            guard let file = try? host.read(path) else { return }
            settings[unit, default: []] += InputText(.init(path: nil, file: file)).lines
                .compactMap { $0.text.cut(at: "=") }.map { ($0.0.trimmed, $0.1) }
        }
        for path in directories.flatMap({ host.files("*.*", in: $0) }) {
            if let unit = path.fileName.before(".d") {
                for dropIn in host.files("*.conf", in: path) { read(dropIn, for: unit) }
            } else if self.paths[path.fileName] == nil,
                self.installation.reasonToIgnore(path) == nil
            {
                self.paths[path.fileName] = path
                read(path, for: path.fileName)
            }
        }
        for unit in self.paths.keys.sorted() { self.add(unit, settings[unit] ?? []) }
    }

    private mutating func add(_ unit: String, _ settings: [(name: String, value: String)]) {
        var started = settings.filter { Self.dependencies.contains($0.name) }.flatMap(\.value.words)
        for (type, setting) in Self.triggers {
            guard let stem = unit.before("." + type) else { continue }
            started += settings.last { $0.name == setting }?.value.words ?? [stem + ".service"]
        }
        for name in started { self.starters[name, default: []].append(unit) }
        if settings.contains(where: { SystemdInstallation.installSettings.contains($0.name) }) {
            self.installable.insert(unit)
        }
    }

    /// Returns a unit that is in use and starts the unit `name`, apart from those in `excluded`.
    func starter(of name: String, except excluded: [String]) -> String? {
        var seen = Set(excluded + [name])
        return self.starters[name]?.first { first in
            var pending = [first]
            while let unit = pending.popLast() {
                guard seen.insert(unit).inserted, let path = self.paths[unit] else { continue }
                if !self.installable.contains(unit) || !self.installation.isIdle(unit, at: path) {
                    return true
                }
                pending += self.starters[unit] ?? []
            }
            return false
        }
    }
}
