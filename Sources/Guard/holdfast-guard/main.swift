import HoldfastGuard
import HoldfastLinux

// The timer that kills a late guard also runs during the report.
CurrentProcess.reportCrashes(withinMilliseconds: 100)
CurrentProcess.terminate(GuardProgram.run(CommandLine.arguments))
