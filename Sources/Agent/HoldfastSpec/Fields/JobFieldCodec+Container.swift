internal import HoldfastCore
internal import HoldfastRecords

/// The codec for `container`.
extension JobFieldCodec {
    private static let containerSubfields = [
        "image", "command", "entrypoint", "user", "directory", "volumes", "disposable", "ports",
        "init",
    ]
    private static let rejectedContainerSubfields: [String: YAMLFieldRejection] = [
        "args": .synonymFor("command"), "cmd": .synonymFor("command"),
        "workdir": .synonymFor("directory"), "working_dir": .synonymFor("directory"),
        "mounts": .synonymFor("volumes"), "publish": .synonymFor("ports"),
        "env": .notApplicable("set 'env' on the job, beside 'container'"),
        "environment": .notApplicable("set 'env' on the job, beside 'container'"),
        "env_file": .notApplicable("set 'env_file' on the job, beside 'container'"),
        "network": .notApplicable(
            "a container uses the host's network, or a private one if it has 'ports'"),
        "healthcheck": .notApplicable("set 'health' on the job; its probes run on the host"),
        "privileged": .notApplicable("a privileged container could leave the job's cgroup"),
    ]

    /// The codec for `container`, whose value is an image, `none` or a mapping.
    static var container: Self {
        Self(
            read: { node, job, diagnostics in
                job.spec.container = Self.parseContainer(node, &diagnostics)
            },
            write: { spec, includeDefaults in
                guard let container = spec.container else { return nil }
                func list(_ words: [String]) -> YAMLNode? {
                    words.isEmpty ? nil : .list(words.map { .string($0) })
                }
                let values: [YAMLNode?] = [
                    .string(container.image), list(container.command),
                    container.entrypoint.map { .string($0) }, container.user.map { .string($0) },
                    container.directory.map { .string($0) }, list(container.volumes.map(\.text)),
                    list(container.disposable), list(container.ports.map(\.text)),
                    includeDefaults || !container.hasInit ? .plain("\(container.hasInit)") : nil,
                ]
                return .mapping(
                    zip(Self.containerSubfields, values).compactMap { name, value in
                        value.map { (name, $0) }
                    })
            }, expandsInstance: true, shorthandKey: "image")
    }

    /// Parses a container, whose image may still be inherited.
    private static func parseContainer(
        _ node: YAMLNode, _ diagnostics: inout DiagnosticCollector
    ) -> JobContainer? {
        let isShorthand = if case .scalar = node.content { !node.isNull } else { false }
        let table = YAMLFieldTable(
            isShorthand ? .mapping([("image", node)]) : node, of: "'container'",
            known: Self.containerSubfields, rejected: Self.rejectedContainerSubfields, &diagnostics)
        func string(_ name: String) -> Located<String>? {
            table[name].flatMap { diagnostics.parseString($0, of: name) }
        }
        func strings(_ name: String) -> [Located<String>] {
            guard let node = table[name] else { return [] }
            let items = if case .sequence(let items) = node.content { items } else { [node] }
            if items.count > JobContainer.listLimit {
                diagnostics.report(
                    node.position, "'\(name)' has more than \(JobContainer.listLimit) entries")
            }
            return items.compactMap { diagnostics.parseString($0, of: name) }
        }
        var container = JobContainer(image: "")
        if let image = string("image") {
            guard image.value != "none" else { return nil }
            diagnostics.checkImage(image)
            container.image = image.value
        }
        container.command =
            table["command"].flatMap { Self.parseArguments($0, of: "command", &diagnostics) }?
            .map(\.value) ?? []
        container.entrypoint = string("entrypoint")?.value
        if let user = string("user") {
            let parts = user.value.split(separator: ":", maxSplits: 1)
            for part in parts.isEmpty ? [""] : parts {
                diagnostics.checkAccount(
                    Located(value: String(part), position: user.position), of: "user")
            }
            container.user = user.value
        }
        if let directory = string("directory") {
            diagnostics.checkDirectory(directory)
            container.directory = directory.value
        }
        for text in strings("volumes") {
            guard let volume = diagnostics.parseVolume(text) else { continue }
            if container.volumes.contains(where: { $0.destination == volume.destination }) {
                diagnostics.report(
                    text.position, "two volumes are mounted at \(quoted(volume.destination))")
            }
            container.volumes.append(volume)
        }
        for path in strings("disposable") {
            if !path.value.hasPrefix("/") || hasControlCharacters(path.value) {
                diagnostics.report(
                    path.position,
                    "\(quoted(path.value)) is not the absolute path of a VOLUME, such as /data")
            }
            container.disposable.append(path.value)
        }
        for text in strings("ports") {
            guard let port = diagnostics.parsePublishedPort(text) else { continue }
            if container.ports.contains(where: {
                ($0.address, $0.host, $0.isUDP) == (port.address, port.host, port.isUDP)
            }) {
                diagnostics.report(
                    text.position,
                    "\(quoted(text.value)) uses the same port of the host as an earlier entry; "
                        + "write each as HOST:CONTAINER with its own HOST")
            }
            container.ports.append(port)
        }
        container.hasInit = table["init"].flatMap { diagnostics.parseBool($0, of: "init") } ?? true
        return container
    }
}

extension DiagnosticCollector {
    fileprivate mutating func checkImage(_ text: Located<String>) {
        let name = text.value
        func isAlphanumeric(_ character: Character) -> Bool {
            character.isASCII && (character.isLetter || character.isNumber)
        }
        guard
            name.first.map(isAlphanumeric) != true || name.utf8.count > 512
                || !name.allSatisfy({ isAlphanumeric($0) || "._-:/@".contains($0) })
        else { return }
        self.report(
            text.position,
            "'image' is \(quoted(text.value)), which is not an image name such as "
                + "docker.io/library/nginx:1.27")
    }

    /// Parses `SOURCE:DESTINATION[:OPTIONS]`.
    fileprivate mutating func parseVolume(_ text: Located<String>) -> JobContainer.Volume? {
        let parts = text.value.split(separator: ":", omittingEmptySubsequences: false)
            .map(String.init)
        guard (2...3).contains(parts.count), parts.prefix(2).allSatisfy({ $0.hasPrefix("/") }),
            !hasControlCharacters(text.value)
        else {
            self.report(
                text.position,
                "the volume \(quoted(text.value)) is not two absolute paths, such as "
                    + "/srv/data:/data or /srv/www:/www:ro; instead of a named volume, create a directory on every host"
            )
            return nil
        }
        let options = parts.dropFirst(2).flatMap { $0.split(separator: ",") }.map(String.init)
        guard options.count <= 2, options.allSatisfy(["ro", "rw", "z", "Z"].contains) else {
            self.report(
                text.position,
                "the volume \(quoted(text.value)) has invalid options; use ro or rw, and z or Z"
                    + (options.contains("U")
                        ? ". Instead of U, run 'podman unshare chown' as the job's user" : ""))
            return nil
        }
        return JobContainer.Volume(source: parts[0], destination: parts[1], options: options)
    }

    /// Parses `[[ADDRESS:]HOST:]CONTAINER[/tcp|/udp]`.
    fileprivate mutating func parsePublishedPort(_ text: Located<String>) -> JobContainer.Port? {
        let isUDP = text.value.hasSuffix("/udp")
        let parts = text.value.dropLast(isUDP || text.value.hasSuffix("/tcp") ? 4 : 0)
            .split(separator: ":", omittingEmptySubsequences: false)
        let numbers = parts.suffix(2).compactMap { UInt16($0) }.filter { $0 > 0 }
        let address = parts.count == 3 ? String(parts[0]) : nil
        let octets = address?.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count <= 3, numbers.count == min(parts.count, 2), let inside = numbers.last,
            octets.map({ $0.count == 4 && $0.allSatisfy { UInt8($0) != nil } }) ?? true,
            !isUDP || numbers.count == 2
        else {
            self.report(
                text.position,
                "the port \(quoted(text.value)) is not valid; use a form such as 80, "
                    + "\"8080:80\", \"127.0.0.1:8080:80\" or \"5353:53/udp\"")
            return nil
        }
        return JobContainer.Port(
            address: address, host: numbers.count == 2 ? numbers[0] : nil, container: inside,
            isUDP: isUDP)
    }
}
