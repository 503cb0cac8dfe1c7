import Foundation
import TestSupport

/// A `holdfast-store-writer` child process that is owned by one test.
final class StoreWriterProcess {
    private let child = Process()
    private let output = Pipe()
    private let errors = Pipe()
    private let input = Pipe()

    init(_ arguments: [String]) throws {
        self.child.executableURL = URL(filePath: ProgramDirectory.build + "/holdfast-store-writer")
        self.child.arguments = arguments
        self.child.standardOutput = self.output
        self.child.standardError = self.errors
        self.child.standardInput = self.input
        try self.child.run()
    }

    deinit { self.kill() }

    var processID: Int32 { self.child.processIdentifier }

    /// Returns the next line of standard output without its newline, or `nil` at end of file.
    func readLine() -> String? {
        var line: [UInt8] = []
        var byte: UInt8 = 0
        while read(self.output.fileHandleForReading.fileDescriptor, &byte, 1) == 1 {
            if byte == UInt8(ascii: "\n") { return String(decoding: line, as: UTF8.self) }
            line.append(byte)
        }
        return nil
    }

    /// Waits for the process to exit, and returns its remaining output, its error output and its
    /// exit status.
    func finish() -> (output: String, errors: String, status: Int32) {
        let output = self.output.fileHandleForReading.readDataToEndOfFile()
        let errors = self.errors.fileHandleForReading.readDataToEndOfFile()
        self.child.waitUntilExit()
        return (
            String(decoding: output, as: UTF8.self), String(decoding: errors, as: UTF8.self),
            self.child.terminationStatus
        )
    }

    func kill() {
        guard self.child.isRunning else { return }
        Glibc.kill(self.processID, SIGKILL)
        self.child.waitUntilExit()
    }
}
