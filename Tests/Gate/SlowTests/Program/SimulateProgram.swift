import Foundation

/// One run of the program of the build that this test belongs to.
struct SimulateProgram {
    let status: Int32
    let output: String
    let errors: String

    init(_ arguments: String) throws {
        let program = try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
        let process = Process()
        process.executableURL = URL(fileURLWithPath: program).deletingLastPathComponent()
            .appendingPathComponent("holdfast-simulate")
        process.arguments = arguments.split(separator: " ").map(String.init)
        // Files, not pipes: neither of the two can keep the other waiting.
        let folder = FileManager.default.temporaryDirectory
            .appendingPathComponent("simulate-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let files = ["output", "errors"].map { folder.appendingPathComponent($0) }
        for file in files { try Data().write(to: file) }
        process.standardOutput = try FileHandle(forWritingTo: files[0])
        process.standardError = try FileHandle(forWritingTo: files[1])
        try process.run()
        process.waitUntilExit()
        self.status = process.terminationStatus
        self.output = try String(contentsOf: files[0], encoding: .utf8)
        self.errors = try String(contentsOf: files[1], encoding: .utf8)
    }

    /// The line of the output that begins so.
    func line(_ beginning: String) -> String? {
        self.output.split(separator: "\n").first { $0.hasPrefix(beginning) }.map(String.init)
    }
}
