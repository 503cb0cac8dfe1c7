internal import ArgumentParser
internal import HoldfastCore
internal import HoldfastImport
internal import HoldfastSpec
internal import SystemPackage

/// `holdfast import`: converts the files of cron or another supervisor to a jobs file.
struct ImportCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Convert crontabs, systemd units and similar files to a jobs file.",
        discussion: """
            The jobs file is printed to standard output, and always passes 'holdfast check'. The \
            command needs no agent and runs nothing. Each imported job will run once in the \
            cluster, so do not import work that every machine needs.

            A setting that cannot be carried over becomes a comment with its file, its line and \
            what to do. The comment is a warning if a meaning or a protection was lost, and a note \
            if the difference is harmless.

            A job gets at most the rights of the user who owns its file. Anything more, such as \
            another user or a hook that runs as root, is left out with a warning. To import a \
            file that you trust with all that it asks for, pass --user root.

            Run the command on the machine that has the files. It also reads the timer, service \
            and drop-ins that belong to a unit, the files that a supervisord configuration \
            includes, and the .env beside a Procfile.

            The output is not stable, and may change in any release.

            EXIT STATUS:
              0   There are no warnings.
              1   The jobs file has warnings. Read them before you apply it.
              65  A file cannot be read.

            EXAMPLES:
              # Import your own crontab.
              crontab -l | holdfast import crontab - > jobs.yaml

              # Import two services together, so that their start order is kept.
              holdfast import systemd db.service web.service > jobs.yaml

              # Import the programs of supervisord.
              holdfast import supervisord /etc/supervisor/supervisord.conf

              # Import a Procfile whose processes run as the user shop.
              holdfast import procfile /srv/shop/Procfile --user shop
            """)

    @Argument(help: "The format of the files.")
    var format: JobImporter.Format

    @Argument(
        help: ArgumentHelp("The files, or '-' for standard input.", valueName: "file"),
        completion: .file())
    var files: [String]

    @Option(
        help: ArgumentHelp(
            "Give the jobs at most this user's rights, instead of those of the file's owner. Jobs "
                + "that name no user run as this one, and a crontab has no user column unless "
                + "--system is given.",
            valueName: "user"))
    var user: String?

    @Flag(
        help: "Read a crontab with a user column, like /etc/crontab. By default, this is detected.")
    var system = false

    @Option(
        help: ArgumentHelp(
            "The time zone of the schedules. The default is this machine's.", valueName: "zone"))
    var timezone: String?

    func validate() throws {
        if self.system, self.format != .crontab {
            throw ValidationError("--system applies only to a crontab")
        }
        guard let timezone else { return }
        do {
            _ = try TimeZoneDatabase.system.load(timezone)
        } catch {
            let suggestion = error.suggestion.map { " (did you mean \($0)?)" } ?? ""
            throw ValidationError("--timezone '\(timezone)' \(error.reason)\(suggestion)")
        }
    }

    func run() throws {
        var importer = JobImporter(self.format, host: .current)
        importer.user = self.user
        importer.isSystemCrontab = self.system
        if let timezone { importer.timeZone = timezone }
        let inputs = try self.files.map { name in
            do throws(Errno) {
                let file = try ImportedFile(reading: importer.path(for: name), isNamed: true)
                return JobImporter.Input(path: name == "-" ? nil : name, file: file)
            } catch {
                throw InputFile.failure(name, error)
            }
        }
        let result = importer.convert(inputs)
        Output.text(result.text)
        let counts = [
            (result.jobCount, "job"), (result.warningCount, "warning"), (result.noteCount, "note"),
        ].map { "\($0) \($1)\($0 == 1 ? "" : "s")" }
        Output.error("imported \(counts[0]), with \(counts[1]) and \(counts[2])")
        guard result.warningCount > 0 else { return }
        Output.error("hint: read the warnings in the jobs file before you apply it")
        throw ExitCode(ExitStatusCode.negative.rawValue)
    }
}

extension JobImporter.Format: ExpressibleByArgument {}
