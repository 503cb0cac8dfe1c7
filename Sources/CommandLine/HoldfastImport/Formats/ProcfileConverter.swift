internal import HoldfastRunCore
internal import HoldfastShell

/// Converts a Procfile to one job for each process type.
enum ProcfileConverter {
    /// The port of `web` in foreman and `heroku local`.
    private static let firstPort = 5000
    /// The process types that keep running by convention.
    private static let services = "web worker clock scheduler beat sidekiq".words

    /// Converts the file at position `index` among `count` files.
    static func convert(_ file: InputText, index: Int, of count: Int, _ context: ImportContext) {
        let directory = context.host.absolute(file.path?.directoryName ?? ".")
        let environmentPath = context.host.absolute(".env", in: directory)
        let environment = context.host.exists(environmentPath) ? environmentPath : nil
        if let environment,
            let port = context.variables(in: environment, from: file.whole)?
                .last(where: { $0.name == "PORT" })
        {
            context.note(
                InputLine(file: environment, number: port.line, text: "PORT=..."),
                "Holdfast sets PORT for 'web'. Put the port for clients in 'port'.")
        }

        let owner =
            context.authors(of: file.whole).first
            ?? (file.path == nil ? context.host.userName : "root")
        if owner == "root", context.options.user == nil {
            context.note(
                file.whole, "The jobs run as the host's default user. For another, pass --user.")
        }

        var entries: [(name: String, command: String, line: InputLine)] = []
        for line in file.contentLines {
            if let (name, command) = line.text.trimmed.cut(at: ":"), !command.trimmed.isEmpty,
                !name.isEmpty, name.utf8.allSatisfy({ $0.isWordByte || $0 == 0x2D })
            {
                entries.append((name, command.trimmed, line))
            } else {
                context.warn(line, "This is not of the form 'NAME: COMMAND'. Correct the line.")
            }
        }
        let lastLines = Dictionary(entries.map { ($0.name, $0.line) }, uniquingKeysWith: { $1 })
        for (name, command, line) in entries where !context.isFull {
            guard lastLines[name] == line else {
                context.warn(line, "A later line has the same name, and replaces this one.")
                continue
            }
            let prefix = count > 1 ? directory.fileName + "/" : ""
            var job = ImportedJob(key: prefix + name, id: "\(index) \(name)", origin: line)
            // Heroku runs each command with bash.
            let needsBash = ShellScriptProblem(in: ["sh", "-c", command])?.needsBash == true
            job.setCommand(needsBash ? .arguments(["bash", "-c", command]) : .shell(command), line)
            job.set("stop.processes", "all", line, remark: "as on Heroku")
            if let user = context.options.user {
                job.set("user", user, line)
            } else if owner != "root" {
                job.set("user", owner, line, remark: "the owner of the Procfile")
            }
            job.set("directory", directory, line)
            if let environment { job.set("env_file", environment, line) }
            if name != "release", let release = lastLines["release"] {
                job.dependencies = [
                    ImportedDependency(
                        other: "\(index) release", line: release, strength: .required)
                ]
            }
            let usesPort = command.contains("$PORT") || command.contains("${PORT")
            if name == "web" {
                job.set(
                    "port", "\(Self.firstPort + 100 * index)", line,
                    remark: "clients connect here; the job must listen on $PORT")
            } else if usesPort {
                job.warn(line, "Only 'web' gets a port. Set 'port', so that the job has $PORT.")
            }
            if environment == nil, Self.readsVariable(command) {
                job.warn(
                    line,
                    "The command reads a variable, but there is no .env file. Set it in 'env' or 'env_file'."
                )
            }
            if name == "release" || name == "migrate" {
                job.set("restart", "never", line)
                job.note(
                    line,
                    "The job runs once, and again when its definition changes. After you deploy "
                        + "new code, run it with 'holdfast start'.")
            } else if !Self.services.contains(name) {
                // It may be a command such as `postdeploy`, which can destroy data at each run.
                job.set("start", "on-demand", line)
                job.set("restart", "never", line)
                job.warn(
                    line,
                    "A Procfile does not say whether an entry keeps running, so the job waits for "
                        + "'holdfast start' and runs once. If it is a service, remove 'start' and 'restart'."
                )
            }
            context.add(job)
        }
    }

    /// Returns whether a command expands a variable that it does not set, and that no job has.
    private static func readsVariable(_ command: String) -> Bool {
        ("-" + command).parts(separatedBy: "$").dropFirst().contains { part in
            let text = part.after("{") ?? part
            let name = String(utf8: text.utf8.prefix(while: \.isWordByte))
            return name.isVariableName && !"PORT PATH HOME USER PWD".words.contains(name)
                && !text.hasPrefix(name + ":-") && !command.contains(name + "=")
        }
    }
}
