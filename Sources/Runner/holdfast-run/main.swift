import HoldfastContainer
import HoldfastRun

ContainerProgram.runIfRequested()
RunnerProgram.run()
