/// Converts the configuration of cron or another supervisor to a jobs file.
///
/// The result is a valid jobs file for every input. A setting that cannot be converted becomes a
/// comment. The importer runs no programs.
package struct JobImporter: Sendable {
    package enum Format: String, CaseIterable, Sendable {
        case crontab, systemd, supervisord, procfile
    }

    /// A file to convert.
    package struct Input: Sendable {
        /// The path as the user wrote it, or `nil` for standard input.
        package var path: String?
        package var file: ImportedFile

        package init(path: String?, file: ImportedFile) {
            self.path = path
            self.file = file
        }

        package init(path: String?, bytes: [UInt8]) {
            self.init(path: path, file: ImportedFile(bytes: bytes))
        }
    }

    package struct Conversion: Sendable {
        /// The jobs file.
        package var text: String
        /// The number of jobs, where a template without instances counts as one.
        package var jobCount: Int
        /// The number of settings whose meaning or protection was lost.
        package var warningCount: Int
        /// The number of remarks about harmless differences.
        package var noteCount: Int
    }

    /// The maximum size of one input file, in bytes.
    package static let fileBytes = 1024 * 1024
    /// The maximum size of all input files together, in bytes.
    static let totalBytes = 8 * 1024 * 1024
    /// The maximum number of jobs in one import, and of instances of one template.
    static let jobCount = 2000

    package var format: Format
    /// The user for jobs whose file names none, whose rights no job exceeds.
    ///
    /// If it is set, a crontab has no user column, unless `isSystemCrontab` is set too.
    package var user: String?
    /// Whether every crontab has a user column.
    package var isSystemCrontab = false
    /// The time zone of schedules that name none.
    package var timeZone: String?
    let host: ImportHostFacts

    package init(_ format: Format, host: ImportHostFacts) {
        self.format = format
        self.host = host
        self.timeZone = host.timeZone
    }

    /// Returns the file to read for a path that the user gave.
    ///
    /// An instance such as `db@main.service` usually has no file of its own, but its template has.
    package func path(for path: String) -> String {
        guard self.format == .systemd, !self.host.exists(path),
            let name = SystemdUnitLoader.template(of: path.fileName)
        else { return path }
        let template = path.directoryName + "/" + name
        return self.host.exists(template) ? template : path
    }

    package func convert(_ inputs: [Input]) -> Conversion {
        let context = ImportContext(self)
        let files = inputs.compactMap { context.open($0) }
        let unused = UnusedInput(files, context)
        let reasons = files.map(unused.reason)
        // The used files come first, so that their jobs get the plain names.
        self.convert(zip(files, reasons).filter { $1 == nil }.map(\.0), context)
        for case (let file, let reason?) in zip(files, reasons) {
            context.commentingOut(file, because: reason) { self.convert([file], context) }
        }
        return context.finish(source: inputs.first?.path)
    }

    private func convert(_ files: [InputText], _ context: ImportContext) {
        switch self.format {
        case .crontab: for file in files { CrontabConverter.convert(file, context) }
        case .systemd: SystemdUnitLoader.convert(files, context)
        case .supervisord: SupervisordConverter.convert(files, context)
        case .procfile:
            for (index, file) in files.enumerated() {
                ProcfileConverter.convert(file, index: index, of: files.count, context)
            }
        }
    }
}
