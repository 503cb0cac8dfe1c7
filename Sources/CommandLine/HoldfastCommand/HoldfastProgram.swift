internal import ArgumentParser
internal import CHoldfastLinux
internal import Glibc
internal import Holdfast
internal import HoldfastAPI
internal import HoldfastCore
internal import HoldfastFastPath
internal import HoldfastSpec
internal import NIOCore
internal import Synchronization

/// The entry point of `holdfast-cli`, which `holdfast` executes unless its fast path succeeds.
///
/// It parses the command line, runs the command and exits with the command's status.
package enum HoldfastProgram {
    /// The work that the fast path has begun.
    static let handoff = Handoff.take()

    package static func main() -> Never {
        // This changes the environment, so it must happen before the first thread starts.
        _ = Self.handoff
        // Users know this process by the name that they typed.
        holdfast_set_process_name("holdfast")
        Output.reserveStandardDescriptors()
        // If the parent left SIGCHLD ignored, the kernel would discard the exit statuses of this
        // process's children.
        signal(SIGCHLD, SIG_DFL)
        // By default, SwiftNIO starts one thread for each processor.
        NIOSingletons.groupLoopCountSuggestion = 1
        var words: [String] = []
        do {
            let given = try UTF8Input.arguments()
            // ArgumentParser handles completion requests from the shell itself.
            if given.first == "---completion" { HoldfastCommand.main(given) }
            words = GlobalOptionReordering.withCommandFirst(given)
            var command = try StrictCommandLineParser.parse(words)
            CommandDeadline.set((command as? any TimeLimitedCommand)?.timeLimit)
            try command.run()
        } catch {
            Self.fail(
                with: StrictCommandLineParser.failure(for: error, in: words) ?? error,
                json: StrictCommandLineParser.wantsJSON(words))
        }
        exit(ExitStatusCode.success.rawValue)
    }

    /// Prints an error and its hint, and exits with the error's status.
    ///
    /// With `json`, also prints the error as a JSON document, unless the command has already
    /// written to standard output.
    private static func fail(with error: any Error, json: Bool) -> Never {
        switch error {
        case let failure as any UserFacingError
        where failure.exitStatus == .unavailable
            && HoldfastClient.hasSentChange.load(ordering: .relaxed):
            let outage = APIFailure(
                status: 503, summary: failure.summary, why: failure.why, next: "",
                exit: .unavailable)
            // The advice of an agent is only about the last request.
            let next =
                failure is APIFailure ? nil : "an earlier step has taken effect; \(failure.next)"
            Self.fail(with: outage.afterChange(next: next), json: json)
        case let failure as APIFailure:
            Self.report(failure, exit: failure.document.exit, json: json)
            exit(failure.document.exit)
        case let failure as InvalidConfigFileError:
            for problem in failure.errors { Output.error(problem.description) }
            let why = failure.errors.map(\.description).joined(separator: "; ")
            Self.report(failure, exit: failure.exitStatus.rawValue, json: json, why: why)
            exit(failure.exitStatus.rawValue)
        case let failure as any UserFacingError:
            Self.report(failure, exit: failure.exitStatus.rawValue, json: json)
            exit(failure.exitStatus.rawValue)
        default:
            Self.exitWithParserMessage(error)
        }
    }

    // Swift 6.3.1 crashes when it optimizes a generic function that returns `Never`, so this
    // function is not generic and returns.
    private static func report(
        _ failure: any UserFacingError, exit status: Int32, json: Bool, why: String? = nil
    ) {
        Output.report(failure)
        guard json, !Output.hasWritten else { return }
        var document = ErrorDocument(
            message: failure.summary, cause: why ?? failure.why, hint: failure.next, exit: status)
        document.code = (failure as? APIFailure)?.document.code
        // An encoding failure can be ignored, because the error is already on standard error.
        try? Output.json(document)
    }

    /// Exits for an error that ArgumentParser defines: a request for help or the version, or an
    /// `ExitCode`.
    private static func exitWithParserMessage(_ error: any Error) -> Never {
        let code = HoldfastCommand.exitCode(for: error)
        let message = HoldfastCommand.fullMessage(for: error)
        if !message.isEmpty { code == .success ? Output.line(message) : Output.error(message) }
        exit(code.rawValue)
    }
}
