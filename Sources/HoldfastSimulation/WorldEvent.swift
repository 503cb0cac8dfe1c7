import HoldfastCore
import HoldfastGuardCore
import HoldfastNode

/// An event of a world; hosts are numbered from 0.
enum WorldEvent: Sendable {
    case delivered(Envelope, from: Int, to: Int)
    case agentStarts(Int)
    case agentWakes(Int, stamp: UInt64)
    case agentResumes(Int, life: UInt64)
    case agentHears(Int, life: UInt64, NodeEvent)
    case diskSynced(Int, life: UInt64)

    case connects(Int, agentLife: UInt64, guardLife: UInt64)
    case connectionEnds(Int, connection: UInt64, isDead: Bool)
    case requestArrives(Int, GuardRequest, connection: UInt64, guardLife: UInt64)
    case reportArrives(Int, GuardReport, connection: UInt64)

    case guardStarts(Int)
    case guardWakes(Int, stamp: UInt64)
    case guardLooks(Int, stamp: UInt64)
    case guardContinues(Int, life: UInt64)
    case guardKilledByTimer(Int, life: UInt64, stamp: UInt64)
    case deadGuardChecked(Int, agentLife: UInt64)

    case childEnds(Int, RunName, stamp: UInt64)
    case childFreezes(Int, RunName, stamp: UInt64)
    case childDies(Int, RunName)

    case hostResumes(Int, stamp: UInt64)
    case slewEnds(Int, stamp: UInt64)
    case linkStops(Int, Int, until: VirtualTime)

    case queueEvent(Int, life: UInt64, QueueWorkload.Event)
    case poisonStrikes(Int, RunName)

    case lockerActs(Int, LockID)
    case lockerReturns(Int, LockID)

    case tick
    case requested
}

extension WorldEvent {
    /// The host that must run for this event to happen; `nil` if none must.
    var host: Int? {
        switch self {
        case .delivered(_, _, let host), .agentStarts(let host), .agentWakes(let host, _),
            .agentResumes(let host, _), .agentHears(let host, _, _), .diskSynced(let host, _),
            .connects(let host, _, _), .connectionEnds(let host, _, _),
            .requestArrives(let host, _, _, _), .reportArrives(let host, _, _),
            .guardStarts(let host), .guardWakes(let host, _), .guardLooks(let host, _),
            .guardContinues(let host, _), .deadGuardChecked(let host, _),
            .guardKilledByTimer(let host, _, _), .childEnds(let host, _, _),
            .childFreezes(let host, _, _), .childDies(let host, _), .slewEnds(let host, _),
            .queueEvent(let host, _, _), .poisonStrikes(let host, _),
            .lockerActs(let host, _), .lockerReturns(let host, _):
            host
        case .hostResumes, .linkStops, .tick, .requested: nil
        }
    }

    /// Whether the event takes effect before user space resumes, as kills and freezes do.
    var isOfKernel: Bool {
        switch self {
        case .childFreezes, .childDies: true
        case .delivered, .agentStarts, .agentWakes, .agentResumes, .agentHears, .diskSynced,
            .connects, .connectionEnds, .requestArrives, .reportArrives, .guardStarts,
            .queueEvent, .poisonStrikes,
            .guardWakes, .guardLooks, .guardContinues, .guardKilledByTimer, .childEnds,
            .deadGuardChecked,
            .hostResumes, .slewEnds, .linkStops, .lockerActs, .lockerReturns, .tick, .requested:
            false
        }
    }

    /// The same event at another host; `nil` if it does not happen within one host.
    func moved(to host: Int) -> WorldEvent? {
        switch self {
        case .agentStarts: .agentStarts(host)
        case .agentWakes(_, let stamp): .agentWakes(host, stamp: stamp)
        case .agentResumes(_, let life): .agentResumes(host, life: life)
        case .agentHears(_, let life, let event): .agentHears(host, life: life, event)
        case .diskSynced(_, let life): .diskSynced(host, life: life)
        case .connects(_, let agentLife, let guardLife):
            .connects(host, agentLife: agentLife, guardLife: guardLife)
        case .connectionEnds(_, let connection, let isDead):
            .connectionEnds(host, connection: connection, isDead: isDead)
        case .requestArrives(_, let request, let connection, let life):
            .requestArrives(host, request, connection: connection, guardLife: life)
        case .reportArrives(_, let report, let connection):
            .reportArrives(host, report, connection: connection)
        case .guardStarts: .guardStarts(host)
        case .guardWakes(_, let stamp): .guardWakes(host, stamp: stamp)
        case .guardLooks(_, let stamp): .guardLooks(host, stamp: stamp)
        case .guardContinues(_, let life): .guardContinues(host, life: life)
        case .guardKilledByTimer(_, let life, let stamp):
            .guardKilledByTimer(host, life: life, stamp: stamp)
        case .deadGuardChecked(_, let life): .deadGuardChecked(host, agentLife: life)
        case .childEnds(_, let name, let stamp): .childEnds(host, name, stamp: stamp)
        case .childFreezes(_, let name, let stamp): .childFreezes(host, name, stamp: stamp)
        case .childDies(_, let name): .childDies(host, name)
        case .queueEvent, .poisonStrikes: nil
        case .slewEnds(_, let stamp): .slewEnds(host, stamp: stamp)
        case .delivered, .hostResumes, .linkStops, .lockerActs, .lockerReturns, .tick, .requested:
            nil
        }
    }
}
