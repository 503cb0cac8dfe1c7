import HoldfastLinux
import HoldfastSystem
package import SystemPackage

extension ChildProcess {
    /// Runs a program with `input` as its standard input, and returns up to `limit` bytes of its output.
    package static func output(of command: [String], input: [UInt8], limit: Int) throws(Errno)
        -> [UInt8]
    {
        let file: OwnedDescriptor
        do throws(SystemCallFailure) {
            file = try SealedMemfd.make("input", input)
        } catch {
            throw Errno(rawValue: error.errorNumber)
        }
        let source = FileDescriptor(rawValue: file.rawValue ?? -1)
        let pipe = try Errno.catching {
            try source.seek(offset: 0, from: .start)
            return try FileDescriptor.pipe()
        }
        let child = Result { () throws(Errno) in
            try ChildProcess(command, input: source, output: pipe.writeEnd)
        }
        withExtendedLifetime(file) {}
        try? pipe.writeEnd.close()
        let output = Result { () throws(Errno) in try pipe.readEnd.read(upTo: limit) }
        try? pipe.readEnd.close()
        try child.get().wait()
        return try output.get()
    }
}
