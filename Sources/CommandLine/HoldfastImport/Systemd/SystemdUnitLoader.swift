/// Finds the services, timers and drop-ins that belong together, and converts them.
final class SystemdUnitLoader {
    private let context: ImportContext
    private var installation: SystemdInstallation { SystemdInstallation(self.context.host) }
    /// The units to convert, in the order in which they were given.
    private var units: [(name: String, file: InputText)] = []
    /// The drop-ins that were given, by the name of their directory without `.d`.
    private var dropIns: [String: [InputText]] = [:]
    private var usedDropIns: Set<String> = []
    /// The files that have been read, by absolute path, because several units can share a file.
    private var files: [String: InputText] = [:]
    /// The size of the units parsed so far, in which a shared drop-in counts once for each unit.
    private var parsedBytes = 0
    /// The units of each system, by its root directory.
    private var starters: [String: SystemdStarters] = [:]

    private init(_ context: ImportContext) { self.context = context }

    static func convert(_ files: [InputText], _ context: ImportContext) {
        let loader = Self(context)
        for file in files {
            if let path = file.path {
                loader.files[context.host.absolute(path)] = file
                loader.add(file, path: path)
            } else {
                loader.addStandardInput(file)
            }
        }
        loader.convertUnits()
    }

    /// Splits the output of `systemctl cat`, which has the path in a comment before each file.
    private func addStandardInput(_ file: InputText) {
        var parts = [(path: "imported.service", file: file)]
        parts[0].file.lines = []
        var isAfterBlankLine = true
        for line in file.lines {
            if isAfterBlankLine, let path = line.text.after("# /"), !path.has(" "),
                path.contains("systemd/")
            {
                parts.append(("/" + path, parts[0].file))
                parts[parts.count - 1].file.lines = []
            }
            parts[parts.count - 1].file.lines.append(line)
            isAfterBlankLine = line.text.isEmpty
        }
        for (path, part) in parts where !part.contentLines.isEmpty { self.add(part, path: path) }
    }

    private func add(_ file: InputText, path: String) {
        guard self.units.count < 2 * JobImporter.jobCount else {
            return self.context.warn(file.whole, "There are too many units. Import them in parts.")
        }
        var name = path.fileName
        if name.hasSuffix(".conf")
            || SystemdInstallation.isAmongDropIns(self.context.host.absolute(path)),
            let unit = self.context.host.absolute(path).directoryName.fileName.before(".d")
                ?? self.units.last?.name
        {
            return self.dropIns[unit, default: []].append(file)
        }
        if SystemdInstallation.otherTypes.contains(where: { name.hasSuffix("." + $0) }) {
            return self.context.warn(
                file.whole,
                "Only services and timers are imported. Leave this unit in systemd. For a "
                    + "socket, see the job fields 'port' and 'socket'.")
        }
        // A symbolic link with another name is an alias, which must not become a second job.
        if file.path != nil, let target = self.context.host.resolve(path) {
            if !name.has("@"), target.hasSuffix(".service") { name = target.fileName }
            let isKnown = self.units.contains {
                $0.name == name && $0.file.path.flatMap(self.context.host.resolve) == target
            }
            if isKnown { return }
        }
        if !name.hasSuffix(".service"), !name.hasSuffix(".timer") {
            let isTimer = file.lines.contains { $0.text.trimmed == "[Timer]" }
            name = (name.cut(at: ".")?.0 ?? name) + (isTimer ? ".timer" : ".service")
        }
        self.units.append((name, file))
    }

    private func convertUnits() {
        for (name, file) in self.units {
            guard let stem = name.before(".service") else { continue }
            self.addNeighbor(stem + ".timer", of: file)
        }
        var timers: [String: [(unit: SystemdUnit, reasonForDisuse: String?)]] = [:]
        for (name, file) in self.units where name.hasSuffix(".timer") {
            guard !self.hasInstance(name), self.hasCapacity(for: file) else { continue }
            var timer = self.load(name, file)
            let instance = timer.stem.cut(at: "@")?.1 ?? ""
            let service =
                timer.take("Timer.Unit")?.value.replacing("%i", with: instance)
                ?? timer.stem + ".service"
            if service.hasSuffix(".service"), !service.has("/") {
                self.addNeighbor(service, of: file)
            }
            if service.hasSuffix(".service"), self.units.contains(where: { $0.name == service }) {
                timers[service, default: []].append((timer, self.reasonForDisuse(of: timer, file)))
            } else {
                self.context.warn(
                    file.whole, "The service of this timer was not found. Pass its file too.")
            }
        }
        for (name, file) in self.units where name.hasSuffix(".service") && !self.context.isFull {
            guard !self.hasInstance(name), self.hasCapacity(for: file) else { continue }
            let service = SystemdServiceConverter(self.load(name, file), self.context)
            let socket = service.unit.stem + ".socket"
            if let path = self.directories(of: file).map({ $0 + "/" + socket })
                .first(where: self.context.host.exists)
            {
                service.job.warn(
                    InputLine(file: path),
                    "Holdfast passes no sockets to a job. Make the program listen by itself, and "
                        + "set 'port' or 'socket'.")
            }
            self.convert(service, file, timers: timers[name] ?? [])
        }
        for (name, files) in self.dropIns.sorted(by: { $0.key < $1.key })
        where !self.usedDropIns.contains(name) {
            for file in files {
                self.context.warn(
                    file.whole, "The unit of this drop-in is missing. Pass its file too.")
            }
        }
    }

    /// Converts a service with the timers that systemd uses, or as a comment if nothing starts it.
    private func convert(
        _ service: SystemdServiceConverter, _ file: InputText,
        timers: [(unit: SystemdUnit, reasonForDisuse: String?)]
    ) {
        let used = timers.filter { $0.reasonForDisuse == nil }.map(\.unit)
        let isDisabled = self.installation.isDisabled(service.unit)
        var reason = self.reasonToIgnore(file)
        if reason == nil, used.isEmpty, isDisabled || !service.isEnabled {
            reason = timers.first?.reasonForDisuse
            if reason == nil, isDisabled {
                reason = "\(service.unit.name) is neither enabled nor running"
            }
            if reason != nil, let starter = self.starter(of: service.unit, timers.map(\.unit.name))
            {
                reason = nil
                if starter.hasSuffix(".path") || starter.hasSuffix(".timer") {
                    service.job.warn(
                        file.whole,
                        "In systemd, \(starter) starts this service. The job starts when it is "
                            + "applied instead.")
                }
            }
        }
        if let reason {
            if !self.context.isCommentingOut { service.job.markAsUnused(because: reason) }
            return service.convert(timers: timers.map(\.unit))
        }
        for case (let timer, let reason?) in timers {
            service.job.warn(timer.origin, "The timer is left out, because \(reason).")
        }
        service.convert(timers: used)
    }

    private func reasonToIgnore(_ file: InputText) -> String? {
        file.path.flatMap { self.installation.reasonToIgnore(self.context.host.absolute($0)) }
    }

    private func reasonForDisuse(of timer: SystemdUnit, _ file: InputText) -> String? {
        self.reasonToIgnore(file)
            ?? (self.installation.isDisabled(timer) ? "\(timer.name) is not enabled" : nil)
    }

    /// Returns a unit in use that starts a service, other than its imported timers.
    private func starter(of unit: SystemdUnit, _ timers: [String]) -> String? {
        guard let root = self.installation.root(of: unit.origin.file) else { return nil }
        if self.starters[root] == nil {
            self.starters[root] = SystemdStarters(
                in: self.installation.directories(beside: unit.origin.file), self.context.host)
        }
        return self.starters[root]?.starter(of: unit.name, except: timers)
    }

    private func hasCapacity(for file: InputText) -> Bool {
        guard self.parsedBytes > JobImporter.totalBytes else { return true }
        self.context.warn(file.whole, "The units are too large. Import them in parts.")
        return false
    }

    /// Whether `name` is a template of which an instance is imported in its place.
    private func hasInstance(_ name: String) -> Bool {
        name.contains("@.")
            && self.units.contains { $0.name != name && Self.template(of: $0.name) == name }
    }

    /// Returns `db@.service` for `db@main.service`, or `nil` if the name has no `@`.
    static func template(of name: String) -> String? {
        name.cut(at: "@").map { "\($0.0)@.\($0.1.parts(separatedBy: ".").last ?? "")" }
    }

    /// Adds the unit `name` if it exists, as such or as a template, where `file` is installed.
    private func addNeighbor(_ name: String, of file: InputText) {
        guard !self.units.contains(where: { $0.name == name }) else { return }
        let names = [name] + (Self.template(of: name).map { [$0] } ?? [])
        let paths = names.flatMap { name in self.directories(of: file).map { $0 + "/" + name } }
        let template = self.units.first { $0.name == names.last }?.file
        guard
            let found = paths.first(where: self.context.host.exists).flatMap({
                self.read($0, for: file)
            }) ?? template
        else { return }
        self.units.append((name, found))
    }

    /// Returns the directories in which systemd would look for the relatives of `file`.
    private func directories(of file: InputText) -> [String] {
        file.path.map(self.installation.directories) ?? []
    }

    private func read(_ path: String, for unit: InputText) -> InputText? {
        let key = self.context.host.absolute(path)
        if self.files[key] == nil {
            self.files[key] = self.context.open(path: path, from: unit.whole)
        }
        return self.files[key]
    }

    /// Parses a unit with its drop-ins.
    private func load(_ name: String, _ file: InputText) -> SystemdUnit {
        // `a-b@c.service` also has the drop-ins of `a-b@.service`, `a-.service` and `service`.
        let type = name.hasSuffix(".timer") ? "timer" : "service"
        let prefixes = name.utf8.indices.prefix(255).filter { name.utf8[$0] == UInt8(ascii: "-") }
            .map { String(utf8: name.utf8[...$0]) + "." + type }
        let owners =
            [name] + (Self.template(of: name).map { [$0] } ?? []) + prefixes.reversed() + [type]
        self.usedDropIns.formUnion(owners)
        var dropIns = owners.flatMap { self.dropIns[$0] ?? [] }
        for directory in self.directories(of: file) {
            for owner in owners {
                dropIns += self.context.host.files("*.conf", in: "\(directory)/\(owner).d")
                    .compactMap { self.read($0, for: file) }
            }
        }
        // Among files of the same name, the first one hides the others.
        var names: Set<String> = []
        let ordered = dropIns.filter { $0.path.map { names.insert($0.fileName).inserted } ?? true }
            .sorted { ($0.path?.fileName ?? "") < ($1.path?.fileName ?? "") }
        self.parsedBytes += ([file] + ordered).flatMap(\.lines).reduce(0) {
            $0 + $1.text.utf8.count + 1
        }
        return SystemdUnit(name: name, files: [file] + ordered)
    }
}
