import Glibc

/// The paths of the programs under test, and of the helper programs and examples that tests run.
///
/// `HOLDFAST_PROGRAMS` names a directory with the five shipped programs. By default they come from
/// the build that contains the tests. All files are copied to a temporary directory, because the
/// agent's user and the jobs' user may have no access to the checkout or the toolchain.
enum TestPrograms {
    static var agent: String { self.directory + "/holdfastd" }
    static var guardProgram: String { self.directory + "/holdfast-guard" }
    static var runner: String { self.directory + "/holdfast-run" }
    static var command: String { self.directory + "/holdfast" }
    static var locker: String { self.directory + "/holdfast-locker" }
    static var billing: String { self.directory + "/example-billing" }
    static var migration: String { self.directory + "/example-migration" }
    static var swiftActor: String { self.directory + "/conformance-actor" }
    static var pythonActor: String { self.directory + "/python/actor.py" }
    static var laterAgent: String { self.directory + "/python/later-agent" }
    /// The directory with the Python client and the programs of `Tests/Support/Keys`.
    static var python: String { self.directory + "/python" }
    static var recorder: String { self.directory + "/holdfast-recorder" }
    /// The path of the server and client program that the tests of job ports run.
    static var peer: String { self.directory + "/peer" }

    /// The directory of the examples.
    ///
    /// They are copied on first use, so that the other tests do not depend on them.
    static let examples: String = {
        let script = """
            tar -C "$1" --exclude=.build -c examples | tar -C "$2" -x --no-same-owner
            chmod -R a+rX "$2/examples"
            """
        let copier = try? ChildProcess(
            ["/bin/sh", "-ec", script, "sh", Self.repository, Self.directory],
            output: Self.directory + "/examples.log", environment: [])
        return copier?.waitForExit(120) == .exited(0)
            ? Self.directory + "/examples" : "/cannot-copy-the-examples"
    }()

    static let repository = "/" + #filePath.split(separator: "/").dropLast(4).joined(separator: "/")

    /// Throws the error that occurred while the programs were copied, if any.
    static func requireInstalled() throws { _ = try Self.installation.get() }

    private static var directory: String { (try? Self.installation.get().path) ?? "/nonexistent" }

    private static let installation: Result<ScratchDirectory, any Error> = Result {
        let scratch = try ScratchDirectory()
        // Another process makes the copies. A file that this process has open for writing could
        // leak into a concurrently started child, and executing it would then fail with ETXTBSY.
        let log = scratch.path + "/install.log"
        let installer = try ChildProcess(
            ["/bin/sh", "-ec", Self.script, "sh", "\(getpid())", Self.repository, scratch.path],
            output: log,
            environment: getenv("HOLDFAST_PROGRAMS").map { ["shipped=\(String(cString: $0))"] }
                ?? [])
        guard installer.waitForExit(120) == .exited(0) else {
            throw HarnessError("cannot copy the programs under test: \(TestFile.read(log))")
        }
        atexit { try? TestPrograms.installation.get().remove() }
        return scratch
    }

    /// The shell script that copies the programs.
    ///
    /// Its arguments are the test's process ID, the repository and the destination.
    ///
    /// Unoptimized programs find the copies of the Swift runtime through `$ORIGIN`.
    private static let script = """
        build=$(dirname "$(readlink "/proc/$1/exe")")
        for name in holdfast holdfast-cli holdfastd holdfast-guard holdfast-run; do
            install "${shipped:-$build}/$name" "$3"
        done
        for name in holdfast-recorder holdfast-locker conformance-actor example-billing example-migration; do
            [ ! -e "$build/$name" ] || install "$build/$name" "$3"
        done
        ldd "$3"/holdfast* $(ls "$3"/example-* 2>/dev/null) | awk '$3 ~ /swift/ { print $3 }' | sort -u | xargs install -t "$3"
        install "$2/Tests/Support/Peers/port-test-peer" "$3/peer"
        mkdir "$3/python"
        cp -r "$2/Sources/Clients/python/holdfast" "$2/Tests/Support/Conformance/actor.py" \
            "$2/Tests/Support/Conformance/later-agent" "$2/Tests/Golden/openapi.json" "$2"/Tests/Support/Keys/* \
            "$3/python"
        chmod -R a+rX "$3"
        """
}
