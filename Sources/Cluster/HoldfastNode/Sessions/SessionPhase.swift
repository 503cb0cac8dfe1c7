import HoldfastCore
import HoldfastGuardCore
import HoldfastSessions

/// The life cycle phase of this host's session (S1, S10, S11).
///
///     idle ──guard──▶ reading ──▶ opening ──chosen──▶ adopting ──guard──▶ serving
///      ▲               ▲  ▲                                                  │
///      │               │  └────────── retiring ◀── closed by peers ──────────┤
///      │               └── releasing ◀────────────── guard shuts down ───────┤
///      └────────────────────────── guard lost ───────────────────────────────┘
///
/// If a guard already enforces a session, the phase goes directly from idle to serving. Proof that
/// a dead guard has left no process leads from idle to releasing.
enum SessionPhase: Equatable, Sendable {
    /// This host has no guard or no cluster yet.
    case idle
    /// This host is reading its session register, or waiting for its previous session to be closed.
    case reading
    case opening(Epoch, Nonce)
    /// The session is open, and the guard was asked to enforce it.
    case adopting(Epoch, Nonce)
    case serving(LeaseholderState)
    /// This host has lost the session, and the guard was asked to terminate all processes of the
    /// epoch.
    case retiring(Epoch, Nonce)
    case releasing(Epoch, Nonce)
    /// The guard is shutting down, and the session has been released.
    case ended
}

/// The agent's view of the guard that it is connected to.
struct ConnectedGuard: Equatable, Sendable {
    var hello: GuardHello
    var isShuttingDown: Bool
    var isFenced: Bool
    /// The session that the guard was last told to serve.
    var session: GuardSession?
    var lastRenewalSent: UInt64 = 0
    var lastRenewalConfirmed: UInt64 = 0
    /// The time since which the guard has owed a confirmation of a lease renewal.
    var waitingSince: ClockReading?
}

/// A session whose guard was lost.
///
/// The session has provably ended if this same agent saw the guard die and the guard's cgroups are
/// empty (S10). A later agent cannot know what happened in between.
struct OrphanedSession: Equatable, Sendable {
    var epoch: Epoch
    var nonce: Nonce
}

/// The session of an unresponsive host, which is closed once a majority agrees in a pre-vote (S3).
struct SessionExpiryCandidate: Equatable, Sendable {
    let session: SessionID
    let nonce: Nonce
}
