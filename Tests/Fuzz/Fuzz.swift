import Glibc

private let readers =
    getenv("HOLDFAST_FUZZ").flatMap { Reader.entrances[String(cString: $0)] } ?? []

/// Tries one input, whose first byte chooses the decoder.
///
/// libFuzzer's own `main` asks for it by this name wherever the linker takes that in, used or not.
@_cdecl("LLVMFuzzerTestOneInput")
public func tryInput(_ data: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let data, count > 0 else { return 0 }
    let reader = readers[Int(data[0]) % readers.count]
    let bytes = Array(UnsafeBufferPointer(start: data + 1, count: count - 1))
    guard let written = try? reader.read(bytes) else { return 0 }
    precondition(
        (try? reader.read(written)) == written,
        "what was read as \(reader.name) is not read again as written: \(bytes)")
    return 0
}

/// Of libFuzzer, which has no header for Swift.
@_silgen_name("LLVMFuzzerRunDriver")
private func runFuzzer(
    _ count: UnsafeMutablePointer<CInt>,
    _ arguments: UnsafeMutablePointer<UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>>,
    _ body: @convention(c) (UnsafePointer<UInt8>?, Int) -> CInt
) -> CInt

@main
enum Fuzz {
    static func main() {
        var count = CommandLine.argc
        var arguments = CommandLine.unsafeArgv
        exit(runFuzzer(&count, &arguments) { tryInput($0, $1) })
    }
}
