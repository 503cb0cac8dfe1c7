import HoldfastCore
import HoldfastGuardCore
import HoldfastSessions

/// Where this host is with its own session (S1, S10, S11).
///
///     idle ──guard──▶ examining ──▶ opening ──chosen──▶ adopting ──guard──▶ serving
///      ▲                 ▲  ▲                                                  │
///      │                 │  └────────── retiring ◀── closed by others ─────────┤
///      │                 └── releasing ◀────────────── the guard ends ─────────┤
///      └──────────────────────────── guard lost ───────────────────────────────┘
///
/// A guard that vouches for a session leads from idle straight to serving. Proof that a dead
/// guard has left no process leads from idle to releasing.
enum SessionPhase: Equatable, Sendable {
    /// No guard, or no cluster yet.
    case idle
    /// Reading the own register, or waiting until the last session is given up.
    case examining
    case opening(Epoch, Nonce)
    /// The session is open; the guard is asked to serve it.
    case adopting(Epoch, Nonce)
    case serving(HolderLease)
    /// The guard is asked to end everything of the epoch, which this host has lost.
    case retiring(Epoch, Nonce)
    case releasing(Epoch, Nonce)
    /// The guard is ending, and everything has been given back.
    case ended
}

/// The guard this agent is connected to.
struct GuardLink: Equatable, Sendable {
    var hello: GuardHello
    var isEnding: Bool
    var isFenced: Bool
    var renewals: UInt64 = 0
    var answered: UInt64 = 0
    /// When the oldest unanswered renewal was sent.
    var waitingSince: Moment?
}

/// A session that has lost its guard.
///
/// It is provably over if this very agent saw the guard die and the control groups are empty (S10).
/// A later agent could not know what happened in between.
struct OrphanedSession: Equatable, Sendable {
    var epoch: Epoch
    var nonce: Nonce
}

/// The session of a silent host, which is closed once a majority agrees (S3).
struct SessionClosing: Equatable, Sendable {
    let session: SessionID
    let nonce: Nonce
}
