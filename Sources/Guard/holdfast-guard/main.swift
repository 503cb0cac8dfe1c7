import HoldfastGuard
import HoldfastLinux

CurrentProcess.terminate(GuardProgram.run(CommandLine.arguments))
