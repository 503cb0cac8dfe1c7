internal import ArgumentParser
internal import FoundationEssentials
internal import Glibc
internal import HoldfastCore
internal import HoldfastRecords
internal import HoldfastSpec

/// The jobs files that a command line names, with the sets that their paths name.
struct JobsFileInputs {
    static let argumentHelp: ArgumentHelp = .init(
        "Jobs files, directories with *.yaml and *.yml files, or '-' for standard input.",
        valueName: "file")

    /// The name and the contents of each file.
    private(set) var files: [(name: String, bytes: [UInt8])] = []
    /// The set that the path of each file names, by the file's name.
    ///
    /// Standard input and pipes have none.
    private(set) var pathSets: [String: String] = [:]
    /// The set prefixes of the directories, which also cover files that no longer exist.
    private(set) var directoryPrefixes: [String] = []

    /// Reads the files, each once.
    ///
    /// - Throws: `CommandFailure` if a file cannot be read, or a directory has no jobs file.
    init(_ paths: [String]) throws(CommandFailure) {
        var seen: Set<String> = []
        for path in paths {
            var names = [path]
            if path != "-", Self.fileType(path) == S_IFDIR {
                names = try Self.jobsFiles(in: path)
                if let prefix = JobSetIdentity.prefix(ofDirectory: path) {
                    self.directoryPrefixes.append(prefix)
                }
            }
            for name in names {
                let identity = Self.identity(ofFile: name)
                guard seen.insert(identity ?? name).inserted else { continue }
                self.files.append((InputFile.displayName(name), try InputFile.read(name)))
                self.pathSets[InputFile.displayName(name)] = identity
            }
        }
    }

    /// Parses the files.
    ///
    /// - Throws: `InvalidConfigFileError` with the errors of all files.
    func parse(isOneSet: Bool) throws(InvalidConfigFileError) -> JobsFile {
        try JobsFile.merging(self.files, isOneSet: isOneSet)
    }

    /// Checks that the sets have valid names, and that every file has a set if `option` or another file needs one.
    func check(_ sets: [String: String], for option: String?) throws(CommandFailure) {
        let option = option ?? (sets.isEmpty ? nil : "a command with other files")
        for (name, _) in self.files {
            let why: String?
            if let set = sets[name] {
                why = JobRevisionInfo.validationError(forSet: set)
            } else {
                why = option.map { "\($0) needs a set, and a stream has no path to name one" }
            }
            guard let why else { continue }
            throw CommandFailure(
                summary: "cannot determine the set of \(name)", why: why,
                next:
                    "name the set with 'set: NAME' in the file, or with --set NAME in every 'apply'",
                exitStatus: .usage)
        }
    }

    private static func fileType(_ path: String) -> mode_t? {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_mode & S_IFMT : nil
    }

    private static func identity(ofFile path: String) -> String? {
        guard path != "-", Self.fileType(path) == S_IFREG else { return nil }
        // The file's own name is not resolved, so a symbolic link belongs to its directory.
        let start = path.lastIndex(of: "/").map(path.index(after:)) ?? path.startIndex
        return JobSetIdentity.prefix(ofDirectory: path[..<start] + ".").map { $0 + path[start...] }
    }

    /// Returns the paths of the jobs files in a directory, sorted by name.
    private static func jobsFiles(in directory: String) throws(CommandFailure) -> [String] {
        guard let names = try? FileManager.default.contentsOfDirectory(atPath: directory) else {
            throw CommandFailure(
                summary: "cannot read \(directory)", why: "the directory cannot be listed",
                next: "check the path and its permissions", exitStatus: .badData)
        }
        let prefix = directory.hasSuffix("/") ? directory : directory + "/"
        let paths = names.filter { JobRevisionInfo.isJobsFile($0) }.sorted().map { prefix + $0 }
        // An empty checkout or an unmounted volume must not prune every job.
        guard paths.isEmpty else { return paths }
        throw CommandFailure(
            summary: "cannot use \(directory)", why: "the directory has no *.yaml or *.yml file",
            next: "check the path; subdirectories are not searched", exitStatus: .badData)
    }
}
