import HoldfastCore
import HoldfastGuardCore
import HoldfastNode

/// An event in a simulation's queue.
///
/// Hosts are identified by their index.
///
/// An event is ignored if its incarnation or timer ID is no longer current.
enum SimulationEvent: Sendable {
    case delivered(Envelope, from: Int, to: Int)
    case agentStarts(Int)
    case agentWakes(Int, timerID: UInt64)
    case agentResumes(Int, incarnation: UInt64)
    case agentReceives(Int, incarnation: UInt64, NodeEvent)
    case diskSynced(Int, incarnation: UInt64)
    indirect case storeCallArrives(Simulation.StoreCallInFlight)

    case connects(Int, agentIncarnation: UInt64, guardIncarnation: UInt64)
    case connectionEnds(Int, connection: UInt64, isDead: Bool)
    case requestArrives(Int, GuardRequest, connection: UInt64, guardIncarnation: UInt64)
    case reportArrives(Int, GuardReport, connection: UInt64)

    case guardStarts(Int)
    case guardWakes(Int, timerID: UInt64)
    case guardPollsClock(Int, timerID: UInt64)
    case guardContinues(Int, incarnation: UInt64)
    case guardKilledByTimer(Int, incarnation: UInt64, timerID: UInt64)
    case deadGuardChecked(Int, agentIncarnation: UInt64)
    case keeperWakes(Int, timerID: UInt64)

    case childEnds(Int, RunID, timerID: UInt64)
    case childFreezes(Int, RunID, timerID: UInt64)
    case childDies(Int, RunID)
    case runnerWakes(Int, RunID, timerID: UInt64)

    case hostResumes(Int, timerID: UInt64)
    case slewEnds(Int, timerID: UInt64)
    case linkStops(Int, Int, until: VirtualTime)

    case queueEvent(Int, incarnation: UInt64, QueueWorkload.Event)
    case poisonTaskCrashes(Int, RunID)
    case controllerEvent(Int, incarnation: UInt64, ControllerWorkload.Event)

    case lockClientActs(Int, LockID)
    case lockClientReconnects(Int, LockID)

    case tick
    case clientRequest
}

extension SimulationEvent {
    /// The index of the host that must be running for this event to occur, or `nil` if there is
    /// none.
    var host: Int? {
        switch self {
        case .delivered(_, _, let host), .agentStarts(let host), .agentWakes(let host, _),
            .agentResumes(let host, _), .agentReceives(let host, _, _), .diskSynced(let host, _),
            .connects(let host, _, _), .connectionEnds(let host, _, _),
            .requestArrives(let host, _, _, _), .reportArrives(let host, _, _),
            .guardStarts(let host), .guardWakes(let host, _), .guardPollsClock(let host, _),
            .guardContinues(let host, _), .deadGuardChecked(let host, _), .keeperWakes(let host, _),
            .guardKilledByTimer(let host, _, _), .childEnds(let host, _, _),
            .childFreezes(let host, _, _), .childDies(let host, _), .slewEnds(let host, _),
            .queueEvent(let host, _, _), .controllerEvent(let host, _, _),
            .poisonTaskCrashes(let host, _), .runnerWakes(let host, _, _),
            .lockClientActs(let host, _), .lockClientReconnects(let host, _):
            host
        case .hostResumes, .linkStops, .tick, .clientRequest, .storeCallArrives: nil
        }
    }

    /// Whether the event takes effect before user space resumes, as kills and freezes do.
    var isKernelEvent: Bool {
        switch self {
        case .childFreezes, .childDies: true
        case .delivered, .agentStarts, .agentWakes, .agentResumes, .agentReceives, .diskSynced,
            .connects, .connectionEnds, .requestArrives, .reportArrives, .guardStarts,
            .queueEvent, .controllerEvent, .poisonTaskCrashes,
            .guardWakes, .guardPollsClock, .guardContinues, .guardKilledByTimer, .childEnds,
            .deadGuardChecked, .runnerWakes, .keeperWakes,
            .hostResumes, .slewEnds, .linkStops, .lockClientActs, .lockClientReconnects, .tick,
            .clientRequest, .storeCallArrives:
            false
        }
    }

    /// Returns a copy of this event for a clone of its host, or `nil` if the event is not copied to
    /// clones.
    func moved(to host: Int) -> SimulationEvent? {
        switch self {
        case .agentStarts: .agentStarts(host)
        case .agentWakes(_, let timerID): .agentWakes(host, timerID: timerID)
        case .agentResumes(_, let incarnation): .agentResumes(host, incarnation: incarnation)
        case .agentReceives(_, let incarnation, let event):
            .agentReceives(host, incarnation: incarnation, event)
        case .diskSynced(_, let incarnation): .diskSynced(host, incarnation: incarnation)
        case .connects(_, let agentIncarnation, let guardIncarnation):
            .connects(host, agentIncarnation: agentIncarnation, guardIncarnation: guardIncarnation)
        case .connectionEnds(_, let connection, let isDead):
            .connectionEnds(host, connection: connection, isDead: isDead)
        case .requestArrives(_, let request, let connection, let incarnation):
            .requestArrives(host, request, connection: connection, guardIncarnation: incarnation)
        case .reportArrives(_, let report, let connection):
            .reportArrives(host, report, connection: connection)
        case .guardStarts: .guardStarts(host)
        case .guardWakes(_, let timerID): .guardWakes(host, timerID: timerID)
        case .guardPollsClock(_, let timerID): .guardPollsClock(host, timerID: timerID)
        case .guardContinues(_, let incarnation): .guardContinues(host, incarnation: incarnation)
        case .guardKilledByTimer(_, let incarnation, let timerID):
            .guardKilledByTimer(host, incarnation: incarnation, timerID: timerID)
        case .deadGuardChecked(_, let incarnation):
            .deadGuardChecked(host, agentIncarnation: incarnation)
        case .childEnds(_, let name, let timerID): .childEnds(host, name, timerID: timerID)
        case .childFreezes(_, let name, let timerID): .childFreezes(host, name, timerID: timerID)
        case .childDies(_, let name): .childDies(host, name)
        case .runnerWakes(_, let name, let timerID): .runnerWakes(host, name, timerID: timerID)
        case .queueEvent, .controllerEvent, .poisonTaskCrashes, .keeperWakes: nil
        case .slewEnds(_, let timerID): .slewEnds(host, timerID: timerID)
        case .delivered, .hostResumes, .linkStops, .lockClientActs, .lockClientReconnects, .tick,
            .clientRequest, .storeCallArrives:
            nil
        }
    }
}
