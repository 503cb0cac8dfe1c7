internal import HoldfastDaemon

AgentProgram.main()
