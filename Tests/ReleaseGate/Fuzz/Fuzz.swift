import Foundation
import Synchronization

private let group = ProcessInfo.processInfo.environment["HOLDFAST_FUZZ"] ?? ""
private let readers = FuzzTarget.groups[group] ?? []
/// The indices of the decoders that have accepted an input.
private let accepting = Mutex<Set<Int>>([])

/// Crashes with a message, which an optimized `preconditionFailure` would omit.
func fail(_ message: String) -> Never {
    FileHandle.standardError.write(Data("error: \(message)\n".utf8))
    abort()
}

/// Runs one fuzz input.
///
/// The first byte selects the decoder.
///
/// libFuzzer's `main` requires this symbol whenever it is linked in, even if it is never called.
@_cdecl("LLVMFuzzerTestOneInput")
public func testOneInput(_ data: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let data, count > 0 else { return 0 }
    let index = Int(data[0]) % readers.count
    let bytes = Array(UnsafeBufferPointer(start: data + 1, count: count - 1))
    guard case .success(let result) = Result(catching: { try readers[index].roundTrip(bytes) })
    else { return 0 }
    accepting.withLock { _ = $0.insert(index) }
    guard let written = result else { return 0 }
    precondition(
        (try? readers[index].roundTrip(written)) == written,
        "what was read as \(readers[index].name) is not read again as written: \(bytes)")
    return 0
}

/// The libFuzzer driver, declared here because libFuzzer has no Swift header.
@_silgen_name("LLVMFuzzerRunDriver")
private func runFuzzer(
    _ count: UnsafeMutablePointer<CInt>,
    _ arguments: UnsafeMutablePointer<UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>>,
    _ body: @convention(c) (UnsafePointer<UInt8>?, Int) -> CInt
) -> CInt

@main
enum Fuzz {
    static func main() throws {
        if let corpus = ProcessInfo.processInfo.environment["HOLDFAST_FUZZ_CORPUS"] {
            for (index, reader) in readers.enumerated() {
                for (number, seed) in try reader.seeds().enumerated() {
                    try Data([UInt8(index)] + seed)
                        .write(to: URL(filePath: "\(corpus)/seed-\(index)-\(number)"))
                }
            }
            atexit { Fuzz.reportCoverage() }
        }
        var count = CommandLine.argc
        var arguments = CommandLine.unsafeArgv
        exit(runFuzzer(&count, &arguments) { testOneInput($0, $1) })
    }

    private static func reportCoverage() {
        let accepted = accepting.withLock { $0 }
        for index in readers.indices where !accepted.contains(index) {
            print("never accepted: \(readers[index].name)")
        }
        let endpoints = HandlerFuzzer.shared.withLock { $0.finish() }.map { ", " + $0 } ?? ""
        print("reached: \(accepted.count) of \(readers.count) decoders" + endpoints)
    }
}
