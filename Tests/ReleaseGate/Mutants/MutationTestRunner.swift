import Glibc

/// The mutation testing program, which enables each mutant in turn and reports the invariant that
/// detects it.
///
/// `Tests/ReleaseGate/Checks/run-mutants` creates a build in which mutants can be enabled, and runs this program in it.
/// Other builds only compile the program, to keep the tests in sync with the state machines.
@main
enum MutationTestRunner {
    static func main() async {
        #if MUTANTS
            let names = CommandLine.arguments.dropFirst()
            let mutants = Mutant.allCases.filter { names.contains("\($0)") }
            exit(await MutationReport.print(only: mutants) ? 0 : 1)
        #else
            print("this build contains no mutants; run Tests/ReleaseGate/Checks/run-mutants")
            exit(64)
        #endif
    }
}
