import HoldfastCore
import HoldfastRecords
import HoldfastSpec
import Testing

/// Returns the errors in a jobs file, one per line.
///
/// The result is empty if the file is valid.
func parseErrors(_ text: String) -> [String] {
    parseErrors(bytes: Array(text.utf8))
}

func parseErrors(bytes: [UInt8]) -> [String] {
    do throws(InvalidConfigFileError) {
        _ = try JobsFile.parse(bytes: bytes, file: "f")
        return []
    } catch {
        return error.errors.map(\.description)
    }
}

/// Returns a jobs file with one job, `a`, whose body is `lines` indented by four spaces.
func jobsFile(_ lines: String) -> String {
    let body = lines.split(separator: "\n").map { "    \($0)\n" }.joined()
    return "version: 1\njobs:\n  a:\n" + body
}

/// Parses `lines` as the body of a job and returns its specification.
func parseJob(_ lines: String) throws -> JobSpec {
    let file = try JobsFile.parse(text: jobsFile(lines), file: "f")
    return try #require(file.jobs.first?.spec)
}
