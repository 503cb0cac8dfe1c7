import HoldfastContainer
import HoldfastRun
import HoldfastRunCore

ContainerProgram.runIfRequested()
RehearsalProgram.runIfRequested { arguments, skipsVolume in
    ContainerProgram.rehearse(arguments, skippingVolumes: skipsVolume).map {
        RunStepFailure($0.message, obstacle: $0.isMissing ? .missing : .denied)
    }
}
RunnerProgram.run()
