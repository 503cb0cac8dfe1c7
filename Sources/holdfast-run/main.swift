import HoldfastRun

RunnerProgram.run()
