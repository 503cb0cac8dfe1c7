/// A deliberate bug for mutation testing, which disables one clause of a protocol rule.
///
/// A case is named after the clause that it disables, and its prefix is the rule's number. The
/// comment on a case describes the faulty behavior. In the sources, a marker comment with the same
/// name precedes the code that implements the clause. `Tests/ReleaseGate/Checks/run-mutants` enables each mutant in turn.
/// If no test fails, the clause is untested.
package enum Mutant: UInt16, Hashable, Sendable, CaseIterable {
    /// A proposer proceeds with promises from a minority, so it can miss a chosen value.
    case p1PromisesOfMajority
    /// A proposal counts as chosen when only a minority has accepted it.
    case p1AcceptancesOfMajority
    /// A proposer builds on the first reported record instead of the one with the highest ballot.
    case p1HighestRecord
    /// A proposer proposes a record that no host could decode.
    case p1RecordIsReadable
    /// A job definition may fill its entire record, which leaves no space for a claim.
    case p1JobReservesSpace

    /// All ballots have the same incarnation, so two proposers can use the same ballot.
    case p2IncarnationInBallot
    /// A prepared ballot stays cached while it is in use, so it is reused after a timeout.
    case p2CachedBallotOnce

    /// An acceptor grants a prepare request regardless of its earlier promises.
    case p3PrepareAbovePromise
    /// An acceptor accepts a proposal below the ballot that it has promised.
    case p3AcceptRespectsPromise
    /// An accepted ballot does not count as promised, so a lower ballot can overwrite it after a
    /// restart.
    case p3AcceptedIsPromised
    /// An acceptor forgets the promises for registers without a row when it has too many.
    case p3EvictedPromiseIsKept
    /// A rejection counts toward a quorum.
    case p3RejectionIsNotAVote

    /// An acceptor replies before the state that the reply reflects is durable.
    case p4ReplyAfterWrite
    /// A row that is dropped from memory stays on the disk.
    case p4DroppedRowIsWritten
    /// A promise, a read response or a repeated acceptance reveals a record that is not durable
    /// yet.
    case p4ReportedRecordIsDurable

    /// An acceptor promises a counter above its ceiling before the raised ceiling is durable.
    case p5CeilingBeforePromise
    /// The next ballot that an acceptor promises with an acceptance may exceed its ceiling.
    case p5CeilingBeforeNext
    /// A restarted acceptor ignores its ceiling and treats no ballot as promised.
    case p5CeilingAtStart
    /// A restarted acceptor treats only the lowest ballot with the ceiling's counter as promised.
    case p5WholeCounterAtStart

    /// A proposer skips the prepare phase of its next ballot although the acceptors did not promise
    /// that ballot.
    case p6NextIsPromised

    /// A proposer does not raise its counter above the ballot in a rejection.
    case p7RetryAboveRejection
    /// The primary ignores the counter range of a forwarded change.
    case p7ForwardHasCounterLimit
    /// A host takes back a forwarded change and proposes it with counters that the primary may
    /// still use for it.
    case p7ReclaimAboveLimit
    /// The primary applies a forwarded change twice if the network duplicates it.
    case p7ForwardIsDeduplicated
    /// The primary accepts a change that was forwarded to its earlier incarnation.
    case p7ForwardChecksIncarnation
    /// A host waits indefinitely for the primary's response to a forwarded change.
    case p7ForwardTimesOut
    /// A ballot that one voter rejected waits for a voter that is down.
    case p14BallotSkipsSilent
    /// A quorum read on which two voters disagree waits for a voter that is down.
    case p14ReadSkipsSilent
    /// A host forwards changes to a primary that is down.
    case p14PrimaryIsResponsive
    /// A forwarded change waits the full timeout for a primary that has just failed.
    case p14SilentPrimaryIsDropped
    /// A host delays its claim for a higher-ranked host that is down.
    case p14RankSkipsSilent
    /// A message is sent under the configuration version of an earlier one in its envelope.
    case p15OneVersionPerEnvelope
    /// An envelope reports a commit number that does not cover its later messages.
    case p15CommitNumberCoversAll
    /// A request waits for a late voter instead of asking the others.
    case p16LateVoterIsBypassed
    /// A host keeps asking a voter that has become slow.
    case p16RacesAreRepeated
    /// A read on which a majority disagrees does not ask the other voters at once.
    case p16DisagreementAsksAll
    /// A voter that was not sent an accept request only learns the record, and does not store it.
    case p17EveryVoterAccepts
    /// A voter learns its accepted record although another ballot was announced as chosen.
    case p17BallotMustMatch
    /// A host that may not vote accepts a chosen record.
    case p17OnlyVotingHostsAccept

    /// A quorum read returns a record although the majority reported different ballots.
    case p8SameBallot
    /// A change is rejected based on the record that was cached with a prepared ballot.
    case p8RejectionBypassesCache
    /// A change is rejected based on a record that is not known to be chosen.
    case p8RejectionNeedsChosenRecord
    /// Promises serve a read that was requested after the prepare requests were sent.
    case p8ReadPrecedesPrepare
    /// A key listing uses only the first voter that responds.
    case p8ListedByMajority

    /// A change that may still be chosen is reported as failed.
    case p9UnknownIsNotFailure
    /// A retry does not detect that its earlier attempt succeeded.
    case p9NonceIsRecognized
    /// A change that starts or ends a holding applies to the current holding, regardless of its
    /// nonce.
    case p9ReleaseByNonce
    /// A change that may have been applied and overwritten is applied again on retry.
    case p9RetryMayBeUnknown
    /// A change counts as never proposed, whatever the primary's record shows.
    case p9ForwardedReadResolves
    /// A retry trusts the request that preceded only its first proposal, so it can be applied twice.
    case p9MarkerPrecedesAllProposals
    /// A proposed change is rejected without a write-back, so it can still take effect later.
    case p9RefusalIsFinal

    /// A proposer does not broadcast chosen records.
    case p10Broadcast
    /// An older record replaces a newer one in the learner's cache.
    case p10NewestIsKept
    /// The learner's cache serves linearizable reads.
    case p10ReadsBypassCache
    /// Hosts exchange no digests, so they never detect a missed broadcast.
    case p10Digest

    /// A new holder can get a fencing token that is not greater than the previous token.
    case p12TokenRises

    /// A host keeps running after it has seen two values at one ballot.
    case p13TwoValuesStop

    /// A host processes messages from other clusters and versions.
    case m1OneCluster
    /// A later proposal replaces the successor of a configuration.
    case m1FirstSuccessorStays
    /// The next configuration is announced as soon as one voter has accepted it.
    case m1AnnouncedOnceChosen
    /// A data directory is readmitted after another directory has used its host name.
    case m15FormerIsNotReadmitted
    /// A replacement request evicts the data directory that currently has the host name, even if
    /// the request names another.
    case m15ReplacesNamedDirectory
    /// A prefetch report from a replaced data directory counts for its successor.
    case m16PrefetchFromNextVoter
    /// A watermark report from a voter's replacement counts as the voter's own report.
    case m16WatermarkFromVoter
    /// The quarantine shrinks together with the lease duration.
    case m19BoundCoversBothDurations
    /// The quarantine shrinks without a wait for the longer leases.
    case m19LongerLeasesHaveEnded
    /// A host applies a new duration to the lease that it already has.
    case m19LeaseKeepsItsDuration
    /// A heartbeat with a shorter duration shortens the voter's timer.
    case m19TimerNeverShortens
    /// A host accepts messages from a voter that uses a different data directory.
    case m4KnownDirectory
    /// An agent keeps communicating after its virtual machine was cloned.
    case m4CloneIsSilent
    /// The next agent on a cloned machine starts from the cloned data directory.
    case m4CloneIsRemembered
    /// A voter that knows a newer configuration keeps responding under its own version.
    case m4SealedIsSilent
    /// A voter that knows a configuration with other voters still acknowledges heartbeats.
    case m4SealedRenewsNothing
    /// A voter acknowledges a heartbeat from a version with other voters.
    case m9HeartbeatNeedsSameVoters
    /// A sealed voter renews leases although it has missed a version, which may have had other voters.
    case m9NoVersionIsSkipped
    /// A sealed voter renews leases although their duration changes.
    case m9SameLeaseDuration
    /// A sealed voter loses its seal when it restarts.
    case m4SealIsDurable
    /// Rows that a voter sent before it was sealed count as its complete state.
    case m4TransferRequiresSeal

    /// A state transfer completes with rows from a minority of the previous voters.
    case m5MajorityOfSources
    /// A voter activates with its own ceiling instead of the highest ceiling of its sources.
    case m5CeilingIsTransferred
    /// A voter ignores its own earlier promises and acceptances when it activates a version.
    case m5OwnCeilingCounts
    /// A voter that never activated a version serves its rows as a source for that version.
    case m5SourceHasVoted
    /// A state transfer applies two pages that respond to the same request.
    case m5OnePagePerRequest
    /// Only new voters perform a state transfer.
    ///
    /// A continuing voter activates with its own rows.
    case m5ContinuingVotersTransfer
    /// A new voter counts itself as a source of its own state transfer.
    case m5NewVoterIsNotSource
    /// A voter that missed the previous version counts itself as a source of its state transfer.
    case m5LaggingVoterIsNotSource
    /// A voter that missed the previous version keeps its old rows.
    case m5OldRowsAreDropped
    /// A voter starts voting before it has deleted the last page of its stale rows.
    case m5StaleRowsDroppedFirst
    /// The rows of an activated voter are merged with other sources, as if that voter were sealed.
    case m5ActivatedIsNotSealed
    /// A voter that copies the state of an activated voter keeps rows that the source no longer
    /// has.
    case m5ExactCopyOfActivated

    /// A row that a voter copied by state transfer counts as that voter's acceptance.
    case m6CopyIsNotAVote
    /// A voter acknowledges an accept request as a duplicate because it has already copied the
    /// proposal.
    case m6CopyIsNotADuplicate
    /// A quorum read counts a transferred row as a vote.
    case m6CopyInRead
    /// A record counts as chosen if a majority of promises report it, even as a transferred row.
    case m6CopyInPromise
    /// A voter that lists its ballots for anti-entropy reports a transferred row as accepted.
    case m6CopyInBallotScan
    /// A sole voter treats a transferred session close as chosen.
    case m6CopiedCloseIsNotChosen
    /// A voter acknowledges the heartbeats of a session whose close it has copied.
    case m6CopiedCloseBlocksRenewal
    /// After a reconfiguration to the same voters, a voter acknowledges the heartbeats of a session
    /// whose close it has copied.
    case m6CopiedCloseWithSameVoters
    /// A voter activates with a base that is below the ballot of a transferred row.
    case m6BaseAboveRows

    /// A host counts responses from other configuration versions.
    case m7OneVersion
    /// A ballot continues in the next configuration version and keeps its promises and acceptances.
    case m7BallotsAreDropped
    /// A quorum read continues in the next configuration version and keeps its responses.
    case m7ReadsRestart
    /// Heartbeat acknowledgments from two configuration versions together renew a lease.
    case m7HeartbeatAcksReset
    /// A request is applied again although its result may have been deleted and garbage collected.
    case m7CollectedIsUnknown

    /// A voter accepts session expiries immediately after it activates a version.
    case m8Quarantine
    /// Only new voters wait before they expire sessions.
    ///
    /// A continuing voter relies on its timers even if the set of voters changed.
    case m8ContinuingVotersWait
    /// After activation, a voter waits for the current lease duration instead of the longest
    /// outstanding lease.
    case m8LongestLease
    /// After a restart, a voter waits for the current lease duration instead of the longest
    /// outstanding lease.
    case m8LongestAtStart
    /// A voter's wait before it expires sessions starts at the seal instead of at the activation.
    case m8WaitStartsAtActivation

    /// A voter that has lost writes activates the next configuration.
    case m10AmnesicDoesNotActivate
    /// A voter that has lost writes serves its rows for a state transfer.
    case m10AmnesicIsNotSource

    /// A reconfiguration is proposed before the new voters have prefetched the rows.
    case m11PrefetchIsComplete
    /// A host may discard the previous version's rows as soon as one voter has activated the next
    /// version.
    case m11KeptForMajority
    /// A prospective voter reports that it is ready although its disk completes no writes.
    case m14DiskIsTested

    /// A read of an unreadable key answers that the key does not exist.
    case p20AnswerNamesRecord
    /// The learner ignores an unreadable record.
    case p20UnreadableIsLearned
    /// A change that was already proposed is refused because the record has become unreadable.
    case p20ProposedChangeIsUnknown
    /// An entry with an unreadable task counts as an entry without a task.
    case p20TaskIsChecked
    /// A controller takes an unreadable value for none, and replaces it.
    case p20ValueIsChecked

    /// A tombstone is collected although it is not known to be chosen at its stored ballot.
    case x1ChosenAtThatBallot
    /// A voter keeps a tombstone forever that the other voters have collected.
    case x1LeftoverIsWrittenBack
    /// A record that stores a presented fencing token is collected as a tombstone.
    case x2FenceIsKept
    /// A record that stores the last tick of a schedule is collected as a tombstone.
    case x2LastTickIsKept
    /// A voter learns an old record for which it has no row, which resurrects a deleted value.
    case x3CollectedStaysDeleted
    /// A quorum read that finds no record evicts a record that was cached after the read began.
    case x4CachedBeforeRead
    /// A garbage-collected record is evicted from the cache without a deletion event.
    case x4DeletionIsReported
    /// A voter that missed a tombstone collection does not compare its cache with its rows.
    case x4VoterAudits
    /// A non-voter does not compare its cache with a voter's pages of all records.
    case x4PagesAreCompared
    /// A host that was partitioned during a tombstone collection reports no gap to its watchers.
    case x5GapIsReported

    /// A recovery proceeds although a host that was named lost responds.
    case r1LostAreSilent
    /// A recovery proceeds without the rows of the other surviving hosts.
    case r1MergesAllSurvivors
    /// After a recovery, ballots continue from the surviving voter's counter instead of the
    /// recovery base.
    case r1CountersStartAtBase
    /// The recovering voter serves requests without waiting out the longest lease.
    case r2Waits
    /// A second recovery skips the lease wait because the first recovery already waited.
    case r2WaitsEachTime
    /// A host starts to join the recovered cluster while its old lease is still valid.
    case r3LeaseIsOver
    /// A host joins the recovered cluster before its guard has retired the old epoch.
    case r3EpochIsRetired
    /// A host joins the recovered cluster before its guard has reported its remaining processes.
    case r3GuardHasReported
    /// A voter acknowledges a write between taking its snapshot and the backup's point in time.
    case r5NewerWritesAreWithheld
    /// A voter still serves a snapshot after the wait for its first page request has timed out.
    case r5UnreadSnapshotExpires
    /// A backup reads a snapshot that was taken after the backup's point in time.
    case r5NoLateSource
    /// A voter provides a backup snapshot before it has completed its state transfer.
    case r5OnlyActiveVoters
    /// A replica keeps rows that the voter no longer has.
    case r10ScanDropsRows
    /// A replica does not rescan the voter's rows after it has missed changes.
    case r10GapIsNoticed
    /// A host clears its old rows before it has copied the rows of the voters.
    case r10OldRowsStay
    /// A recovery uses old rows of registers that have since been deleted and collected.
    case r11OldRowsAreExcluded
    /// A non-voter recovers the cluster without a response from the other members.
    case r12AllMembersAnswer
    /// A recovering host sends its rows to another recovering host.
    case r12OneAtATime
    /// A backup reads its pages from the live rows instead of a snapshot.
    case r5AllPagesOfOneSnapshot
    /// Sessions from before a recovery stay open.
    case r6SessionsAreClosed
    /// After a recovery, tokens continue at a fixed offset above the surviving data instead of from
    /// the wall clock.
    case r7BaseFromClock
    /// A recovery derives its base from a clock that is behind the stored counter.
    case r7SlowClockIsRefused
    /// A recovery ignores the highest token that the operator specifies.
    case r7OperatorTokenIsObeyed
    /// Unfinished tasks are dispatched after a recovery instead of being held.
    case r8TasksAreHeld
    /// A queue slot starts a task that it accepted before a recovery.
    case r8SlotsAreCleared
    /// After a recovery, a queue slot reuses turn numbers that other hosts know from the lost
    /// cluster.
    case r8TurnsRise
    /// A job with `restart: never` starts after a recovery instead of being held.
    case r8JobsAreHeld
    /// Ticks that were due before a recovery are treated as missed instead of unknown.
    case r8DueTicksAreUnknown
    /// Ticks that were claimed or queued before a recovery run after it.
    case r8ClaimedTicksAreUnknown
    /// A tick plan from before a recovery is applied after it.
    case r8OldPlanIsRefused
    /// After a recovery, an agreed sequence continues from its surviving record.
    case r8SequencesAreHeld
    /// A recovery does not raise the fence of a value.
    case r8FencesAreRaised
    /// Invitations stay valid after a recovery.
    case r8InvitationsAreRevoked
    /// A request that was proposed before a recovery is applied again after it.
    case r8OldRequestIsUnknown

    /// Messages carry the sender's latest commit number even if that commit is not durable yet.
    case d4WatermarkIsDurable
    /// A host never persists the commit watermarks of its peers.
    case d4WatermarksArePersisted
    /// A host does not compare its disk with the commit watermarks that its peers report.
    case d4WatermarksAreCompared
    /// A starting voter votes before its peers have reported their watermarks of its disk.
    case d4AsksBeforeVoting
    /// A voter keeps voting although it knows that it has lost writes.
    case d4AmnesicIsSilent
    /// A voter that may have lost writes responds to quorum reads.
    case d4UnverifiedServesNoReads
    /// A voter still sends the replies that were waiting for a write after it has detected a disk
    /// rollback.
    case d4PendingRepliesAreDropped
    /// A host that has lost writes responds to the watermark requests of other hosts.
    case d4AmnesicSendsNoWatermarks
    /// A voter does not persist that it has lost writes.
    case d4AmnesiaIsPersisted
    /// Commits of an agent incarnation that never voted mask an earlier disk rollback.
    case d4NonVotingWritesExcluded

    /// A host opens a session although the close of its previous session is not known to be chosen.
    case s1CloseIsChosen
    /// A host opens a session while its previous session is still open.
    case s1PreviousIsClosed
    /// A host opens a session with an epoch that it has already used.
    case s1EpochsRise

    /// A voter accepts the expiry of a session while its lease timer is running.
    case s2TimerBlocksExpiry
    /// A voter acknowledges the heartbeats of a session whose close it has accepted.
    case s2CloseBlocksHeartbeats
    /// A starting voter loads no more session records than the maximum number of hosts.
    case s2AllSessionsLoaded
    /// A session close can overwrite an earlier close.
    case s2ClosedIsFinal
    /// A host keeps its processes running although a majority of promises report its session's
    /// close as the newest record.
    case s2ReportedCloseFences
    /// A host does not write its session back when a minority rejects its heartbeats.
    case s2RejectedHostWritesBack

    /// A host proposes to expire a session without a majority in the pre-vote.
    case s3PreVoteNeedsMajority
    /// Sessions are closed as soon as a majority has reconnected after an outage.
    case s13GraceAfterOutage
    /// With a short lease, the grace period after an outage is too short for hosts to reconnect.
    case s13ReconnectTime

    /// A voter acknowledges a heartbeat without starting its lease timer.
    case s4HeartbeatArmsTimer
    /// A voter uses its own lease duration even if the heartbeat's duration is longer.
    case s4LongerLeaseApplies
    /// A duplicate of an old heartbeat restarts the lease timer.
    case s4StaleIsIgnored

    /// An acknowledgment counts for the newest heartbeat instead of the heartbeat that it names.
    case s5SendTimeBySequence
    /// A lease starts at the newest heartbeat that any voter acknowledged, without a majority.
    case s5MajorityAcknowledged

    /// A voter accepts session expiries immediately after it starts.
    case s7Quarantine

    /// The leaseholder uses the smaller of the elapsed times on its two clocks.
    case s8HolderUsesFasterClock
    /// A voter uses the larger of the elapsed times on its two clocks.
    case s8VoterUsesSlowerClock
    /// The guard still trusts a lease after the hypervisor reports a clock disruption.
    case s8DisruptionFences
    /// The guard does not recheck the virtual machine's clock between a launch request and the
    /// exec.
    case s8VMClockCheckedBeforeExec

    /// A host that is past its lease deadline keeps sending heartbeats instead of probes.
    case s9PastDeadlineProbes
    /// A host sends a heartbeat as soon as one voter has responded to its probe.
    case s9MajorityOfProbes

    /// The guard reports an epoch as retired while processes of that epoch are still running.
    case s10RetiredIsEmpty
    /// The guard serves a retired epoch again.
    case s10RetiredForever
    /// The guard adopts a new session before the previous session is retired.
    case s10OneSession
    /// The agent treats a lost connection to the guard as proof that the guard has died.
    case s10DeathIsKnown
    /// The session of a dead guard is released before its processes have exited.
    case s10ProofIsAwaited
    /// Proof that a later guard's processes have exited releases the session of an earlier guard.
    case s10ProofIsForOneGuard
    /// A lock holder without a cgroup is assumed to have died with its guard.
    case s10NoProofWithoutCgroup

    /// An agent renews a session that an agent with another data directory opened.
    case s11SessionOwnerMatches
    /// The guard of a cloned machine keeps serving the session of the original machine.
    case s11CloneServesNoSession
    /// An agent counts the acknowledgments of an earlier agent's heartbeats.
    case s11AgentNumberMatches
    /// An agent sends heartbeats while its guard is unresponsive.
    case s11GuardIsResponsive
    /// An agent sends heartbeats while its disk does not commit.
    case s11DiskCommits
    /// A host whose disk hangs gives up its lease, although no other host can take its work.
    case d6StrandedWorkStays
    /// A host whose log directory hangs keeps the services that other hosts can run.
    case d6ServicesLeave

    /// A voter acknowledges a heartbeat from another process with the same host name and epoch.
    case s12SessionNonceMatches

    /// The guard accepts a deadline that is further ahead than the fencing budget F.
    case g2WithinBudget
    /// The guard grants its whole budget, although the agent asked for less.
    case g2WithinRequest
    /// A lease renewal for another epoch extends the guard's deadline.
    case g2CurrentEpoch

    /// The guard does not stop its processes at the hard deadline.
    case g3HardDeadline

    /// The guard sets the kernel timer to fire long after the deadline.
    case g4KernelTimer
    /// The guard disarms the kernel timer before it has verified that all processes have stopped.
    case g4StoppedBeforeDisarm

    /// The guard launches a run for another epoch or for a retired epoch.
    case g5CurrentEpoch
    /// The guard launches a run after the soft deadline.
    case g5LaunchDeadline
    /// The deadline is not checked again between a launch request and the exec.
    case g5RecheckedBeforeExec
    /// The guard admits a used token after it has evicted its key.
    case g5FloorCoversEvicted
    /// The guard launches a run with a fencing token that was already used.
    case g5TokenRises
    /// The guard launches a key while another run of that key is alive.
    case g5OneRunPerKey

    /// A run counts as ended when its main process exits, although other processes remain.
    case g6WholeTree
    /// A lock holder counts as ended when its cgroup is empty, even if its main process lives
    /// outside the cgroup.
    case g6MainProcess

    /// The guard reports an exit only once, even if no agent is connected.
    case g7ExitIsKept

    /// A starting guard does not kill the processes that its predecessor left.
    case g8OrphansAreKilled
    /// The sentinel does not kill the jobs of a dead guard.
    case g10SentinelKills
    /// The agent does not kill the jobs of a dead guard.
    case g10AgentKills
    /// The guard does not extend the kernel timer after it has requested the freeze or kill of
    /// every run.
    case g11TimerIsExtended
    /// The guard does not kill a run that fails to freeze.
    case g11UnfrozenIsKilled
    /// A killed run keeps the kernel timer armed until its last process has exited.
    case g11HaltedDisarmsTimer
    /// The guard believes the agent's claim that a job may use root's privileges.
    case g16RootIsReplaced
    /// A runner's later failure replaces the explanation of the first.
    case g19FirstCauseCounts
    /// A stop is lost if the runner executes the job's command before it reads the request.
    case g19StopSurvivesExec
    /// The guard lets a runner start a stop command after the soft deadline.
    case g19NoCommandWhenFenced
    /// A signal for an earlier run reaches the key's current run.
    case g20ExactToken
    /// The guard signals a frozen run.
    case g20NotWhileFrozen
    /// A service that becomes a daemon is reported as a success.
    case g21DaemonFails
    /// The end of a trial freeze thaws the run after the soft deadline.
    case g23ThawNeedsLease
    /// The guard forgets a refusal when the run exits.
    case g32FailureOutlastsExit
    /// A run lives on without its helper.
    case g32RunEndsWithHelper
    /// A run that was refused a program succeeds if it exits with 0.
    case g32RefusalFailsRun
    /// The failure that an earlier release has kept in a record passes to the next run.
    case g32FailureNamesItsRun

    /// A host claims a key although the holder's session is open.
    case c1HolderIsClosed
    /// A voter treats a session as closed by its own judgment, without a chosen close.
    case c1OnlyChosenCounts

    /// A host does not release a holding that it was granted without its knowledge.
    case c2UnknownHoldingIsFreed
    /// A voter does not read the records that it accepted but never learned to be chosen.
    case c2RecordsAreScanned

    /// A failed job is restarted without a delay, regardless of its failure count.
    case c3BackOff
    /// A job that exited is restarted regardless of its restart policy.
    case c3RestartPolicyIsObeyed

    /// A lock is granted to more holders than it has permits.
    case c4NoMoreThanPermits
    /// A new holder of a semaphore gets a number that another holder has.
    case c4NumberIsFree
    /// A lock is granted to the last waiter instead of the first.
    case c4FirstComeFirstServed
    /// A lock is granted to a waiter whose session is closed.
    case c4SkipsClosed
    /// No host passes a lock to the next waiter when the holder's session is closed.
    case c4StalledLockAdvances
    /// Unprivileged users fill the queue of a lock, so that root cannot join it.
    case c13QueueReserve
    /// A single user can take all the locks that a host allows for unprivileged users.
    case c13UserQuota
    /// Unprivileged users together can fill all of the guard's slots with locks.
    case c13SharedQuota
    /// A voter agrees to expire a value before its time to live has elapsed.
    case c5TTLBlocksExpiry
    /// Writing the same value back restarts its time to live.
    case c5WriteBackKeepsTTL
    /// A restarted voter treats every time to live as elapsed.
    case c5RestartResetsTTL
    /// A value expires as soon as one voter agrees that its time to live has elapsed.
    case c5ExpiryNeedsMajority
    /// The end of a binding deletes the current value, even if that value has another token.
    case c5ExpiryNamesToken
    /// A value that is bound to a host is deleted as soon as a voter suspects that the host is
    /// down.
    case c5HostBindingNeedsClose
    /// A value that is bound to a lock holding is deleted while the lock is still held.
    case c5LockIsHeld
    /// A value that is bound to a holding is never deleted if the holding's record was garbage
    /// collected.
    case c5CollectedHoldingHasEnded
    /// The time to live of a value that was copied during tombstone collection counts from the
    /// voter's start.
    case c5TransferStartsTTL

    /// All hosts claim a free key at the same time, regardless of their rank.
    case c6RankDelay
    /// A host launches a later definition under an earlier claim.
    case p9LaunchIsClaimedJob
    /// A voter keeps a proposal that no majority has accepted.
    case p21ProposalIsSettled
    /// A voter asks only the other voters to check its disk.
    case d4NonVotersAreAsked
    /// An agent waits for absent members although its guard has the session.
    case d4RestartDoesNotWait
    /// Later commits mask a rollback from a member that returns late.
    case d4LatePeerChecksDisk
    /// A restart forgets which members have yet to check the disk.
    case d4UncheckedPeersArePersisted
    /// A host that is out of date refuses a newer data directory as removed.
    case m20UnknownIsNotRemoved
    /// A host continues although a member has refused it.
    case m20RefusedHostStops
    /// A host continues unless its refuser has proof of a clone.
    case m20UnprovenRefusalStops
    /// Every refusal of a name is reported as a clone.
    case m20CloneNeedsProof
    /// A refusal outlasts the removal of its member, and a recovery.
    case m20RefuserCanBeRemoved
    /// A host forgets its refusals when its agent restarts.
    case m20RemovalIsPersisted
    /// A host that a second cluster refuses does not report it.
    case m21DialerReports
    /// A host that refuses a member of a second cluster does not report it.
    case m21RefuserReports
    /// A host that is leaving keeps a session that opens, or whose guard connects, after the release began.
    case m22IntentOutlastsGuard
    /// A host leaves before its guard has given up the session.
    case m22ReleaseIsAwaited
    /// A voter discards its data before others have taken over.
    case m22HandoverIsAwaited
    /// A non-voter leaves while a reconfiguration that it has prepared for is proposed.
    case m22OfferedVoteIsAwaited
    /// A host that fails to leave never opens a session again.
    case m22FailureIsUndone
    /// A restored cluster starts its jobs at once.
    case r13RestoreStartsNothing
    /// A release leaves the other voters of the cluster on hold in office.
    case r13ReleaseStopsVoters
    /// Two hosts release a cluster on an external store at once.
    case r13OneRelease
    /// A release waits only for the leases of the restored cluster.
    case r13OldLeasesExpire
    /// A host launches a claimed job even if the job's placement now excludes that host.
    case c6PlacementIsRechecked

    /// A change decides ticks without checking the record's last decided tick.
    case c7TickAfterLast
    /// A manual run takes the place of a run that is in progress.
    case c7ManualRunWaits
    /// A backfill counts as the last run of its job.
    case c7BackfillChangesNoAlert
    /// A successful backfill releases the tick of a dependent.
    case c17BackfillReleasesNothing
    /// A tick that is due during a backfill is skipped.
    case c7TickOutlastsBackfill
    /// Closing a window ends a job's own pause.
    case c40OwnPauseStays
    /// Closing a window starts a job that was stopped by name during it.
    case c40OwnStopStays
    /// Ticks are decided in a maintenance window.
    case c40WindowHolds
    /// By default, a tick is missed after 30 seconds.
    case c7LateTickRuns
    /// A tick is missed while its dependency is still running.
    case c17TickOutlastsDependency
    /// A tick ignores where its dependency has run.
    case c17ChainStaysOnHost
    /// A tick follows the last success of its dependency, even if that belongs to another tick.
    case c17StepFollowsItsTick
    /// A job starts further runs while a deployment waits to end its schedule.
    case c47EndingScheduleWaits
    /// A deployment ends a schedule whose tick waits, without being asked to.
    case c47WaitingTickRefuses
    /// A deployment does not list the ticks that it gives up.
    case c47GivenUpTicksAreListed
    /// A new schedule counts from its creation, and not from the start of its deployment.
    case c47SchedulesCountFromStart
    /// A new schedule ignores the ticks that a deleted one has decided during the deployment.
    case c47SuccessorFollowsLastTick
    /// A job that is created in a maintenance window starts.
    case c40NewJobJoinsWindow
    /// A job is created with a window that was read before its latest change.
    case c40ReadingIsFenced
    /// A run with an operator's arguments has the rights of its job.
    case g24ArgumentsLimitRights
    /// New jobs start before the dropped ones are deleted.
    case c41DeletionComesFirst
    /// New jobs start before the dropped ones have exited.
    case c41ExitIsAwaited
    /// Dropped jobs are deleted before the migrations have succeeded.
    case c41MigrationComesFirst
    /// A deployment that prunes can be superseded.
    case c41PruningIsProtected
    /// A plan overlooks the jobs that are only staged for its sets.
    case c41StagedCreationIsMember
    /// A deployment is planned while an earlier one is staging.
    case c41PlanAwaitsStaging
    /// A plan trusts a cache that has missed marks.
    case c41CacheCatchesUp
    /// `undo` revives a job beside its successor.
    case c37SuccessorIsFound
    /// A request changes another set's job.
    case c41OwnerIsChecked
    /// An uncommitted mark moves its job to another set.
    case c41OnlyCommitMovesSet
    /// A request without `prune` is not refused for its dropped jobs.
    case c41SetIsExact
    /// A revert leaves out a dropped job that has never worked.
    case c41DroppedJobReturns
    /// A stopped job is dropped for a new one.
    case c41SuspensionIsKept
    /// A finished job runs again under a new name.
    case c41WorkIsNotRenamed
    /// Any change of its settings repeats a finished job.
    case c35SuccessOutlastsSettings
    /// A change of its settings repeats a job that is held or was lost.
    case c35UnknownOutcomeLasts
    /// A stricter launch interrupts or repeats a job that must not run twice.
    case c42StricterLaunchRepeatsNothing
    /// A definition loses the fields of a later release when it is encoded.
    case c42UnknownFieldsAreKept
    /// A tick is decided although a pause of the job was chosen before it.
    case c7PauseHolds
    /// A newly applied schedule fires ticks from before it was applied.
    case c7TicksStartAtApply
    /// Missed ticks are dropped without a recorded outcome.
    case c7MissedTickIsRecorded
    /// A tick that is skipped because of the previous run is not a problem.
    case c7SkippedTickIsReported
    /// A tick that was lost with its host runs again, regardless of the job's policy.
    case c7LostTickObeysPolicy
    /// Each host uses its own wall clock instead of the cluster time.
    case c7MedianClock

    /// A drained host stops a job that may run at most once, and another host runs it again.
    case c9AtMostOnceJobStays
    /// A drained host stops a service that no other host can run.
    case c9FitsElsewhere
    /// A drained host takes no new work, even if the other hosts that could do it are down.
    case c9DrainedHostIsLastResort

    /// A host frees a key that it will not launch before the guard has revoked the token.
    case c8RevokedBeforeFree
    /// The guard does not remember the tokens that it has revoked.
    case c8RevocationIsRemembered
    /// The guard confirms that a token is revoked while a run with that token is alive.
    case c8RevocationKills
    /// A lock is released while its holder may still execute.
    case c8HolderExitsBeforeRelease
    /// A lock is released when its holder ends, although a nested holder still executes.
    case c29NestedHolderKeepsLock
    /// A restarted agent releases the lock of a holder that has ended before its nested holder.
    case c29AdoptedHolderKeepsLock

    /// A lasting failure is reported again as soon as the rate limit allows.
    case c14AlertIsNotRepeated
    /// The alert of a job remains after the job has recovered.
    case c14RecoveryIsReported
    /// A delayed write of a run history overwrites newer runs.
    case c14HistoryCompareAndSwap
    /// Of two revisions that are saved at the same time, one overwrites the other.
    case c14RevisionCompareAndSwap
    /// Two hosts record different guests for the last use of an invitation.
    case c14InvitationCompareAndSwap
    /// Two hosts allocate agreed numbers from the same record.
    case c14SequenceCompareAndSwap
    /// A host mistakes its earlier write to a sequence for the one that was just rejected.
    case c14OwnWriteOnly
    /// A queue that has reported one failed task reports no other until its reminder is due.
    case c24EachTaskIsReported
    /// Each alert of a queue reports its earlier failed tasks again.
    case c24TaskIsReportedOnce
    /// A delayed rollback overwrites a newer revision of the job.
    case c25RevisionIsCompared
    /// A job is restarted forever on a host on which it fails.
    case c15FailingJobMoves
    /// The restart limit abandons a job that has failed on only one host.
    case c15OtherHostsAreTried
    /// A run is recorded as ready as soon as its runner is launched.
    case c16ReadyIsReported
    /// A service that is being stopped satisfies its dependents.
    case c16StoppingIsNotReady
    /// A start makes a run that is being stopped count as running again.
    case c16StopIsFinal
    /// A shutdown stops a service at the same time as its dependents.
    case g27DependentsStopFirst
    /// An address gets a lifetime that ends after the lease.
    case g30LifetimeEndsWithLease
    /// An address counts as gone although its removal has failed.
    case g30RemovalIsConfirmed
    /// The guard reports an exit while the host still has the address.
    case g30ExitAwaitsRemoval
    /// An address is announced only in its first second.
    case g30AnnouncementsContinue
    /// A run ends as soon as its link is down.
    case g31ShortLossIsTolerated
    /// A run stays on a host that has lost its link.
    case g31LostLinkFences
    /// A lost link counts as a failure of the job.
    case g31LostLinkIsNoFailure
    /// A run that has lost its link gets its whole grace period.
    case g31FenceHasNoGrace
    /// A frozen run resumes before its address is back.
    case g31ThawAwaitsAddress
    /// A run reserves only its first address.
    case c31EveryAddressIsReserved
    /// A run replaces another job's reservation.
    case c31OnlyEarlierRunIsReplaced
    /// A job that has no container can report that its container was not started.
    case c30JobCannotDenyItsStart
    /// A job starts regardless of its dependencies.
    case c17StartWaits
    /// The success of a dependency's earlier definition lets a dependent change.
    case c17PresentDefinition
    /// A dependency that has succeeded is unmet again after a run that does not succeed.
    case c17SuccessIsKept
    /// A tick runs after any success of a scheduled dependency, even if its latest tick has failed.
    case c17TickWaitsForLatest
    /// A dependent starts only at the next periodic reconciliation.
    case c17DependentsAreWoken
    /// A drain stops a service before its dependents.
    case c18DependentsGoFirst
    /// A drain stops the next service before the previous one is ready.
    case c18NextMoveWaits
    /// A service keeps failing on the other hosts, although a drained host could run it.
    case c9DrainedRanksAboveAvoided
    /// A ready instance moves without the turn of its pool.
    case c32StopNeedsTurn
    /// An instance gets the turn while a sibling is still moving.
    case c32SiblingIsAwaited
    /// The last instance that works is stopped.
    case c32LastInstanceStays
    /// The second instance of a large pool is stopped before the first works.
    case c32FirstIsAlone
    /// An instance of a large pool is stopped while another is down.
    case c32ReadinessIsAwaited
    /// More than a quarter of a pool is unproven.
    case c32QuarterIsUnproven
    /// A deployment stops a ready instance without the turn of its pool.
    case c32DeploymentNeedsTurn
    /// A deletion removes a revision that was not saved.
    case c25DeletionNamesRevision
    /// A deployment replaces a revision that it has not saved.
    case c25RevisionIsSaved
    /// A write to the ledger overwrites a newer one.
    case c33LedgerCompareAndSwap
    /// Staging replaces a mark that the stager has not seen.
    case c33OwnerIsNamed
    /// A deployment takes the jobs of another one that is still open.
    case c33OwnerEndsFirst
    /// A restart supersedes an open deployment.
    case c33RestartSupersedesNothing
    /// A deployment skips a job that an earlier one is about to mark.
    case c33NoSkipBehindStaging
    /// A deployment skips a job whose revision has failed.
    case c33OnlyWorkingIsSkipped
    /// A deployment changes jobs while it is staging.
    case c33CommitIsAwaited
    /// A controller decides the outcome from some of the jobs.
    case c33AllMarksAreAwaited
    /// A deployment whose client has died stays open.
    case c33StagingIsAbandoned
    /// A deployment brings back a job that its user has deleted.
    case c33DeletionClosesMark
    /// A late step of one deployment advances the mark of another.
    case c34StepNamesDeployment
    /// A late step of a deployment advances its revert.
    case c34StepNamesPhase
    /// A deployment interrupts a running migration.
    case c35MigrationIsNotReplaced
    /// A restart interrupts a running migration.
    case c35MigrationIsNotRestarted
    /// An apply skips a changed migration.
    case c35OnlyRestorationSkips
    /// A rollback runs a migration.
    case c35RestoredMigrationIsSkipped
    /// A retry after a rollback repeats a migration that has succeeded.
    case c35RetrySkips
    /// After a rollback, any migration is skipped.
    case c35OlderWorkRuns
    /// A service waits for the end of its own run, which was taken for a migration.
    case c35ServiceReplacesItsRun
    /// The dependents of a job with `type: service` wait for it to succeed.
    case c45TypeServiceCounts
    /// A job with `type: once` is interrupted like a service.
    case c45TypeOnceCounts
    /// Adding `type` restarts a job.
    case c45TypeRestartsNothing
    /// A deployed service that succeeds at once starts again.
    case c45LoopFailsDeployment
    /// A launch creates a state directory again that the job has used.
    case c46UsedStateIsRequired
    /// A job changes before its migration has succeeded.
    case c36MigrationIsAwaited
    /// A job changes before its changed dependency works.
    case c36DependencyIsAwaited
    /// A change succeeds as soon as its run is ready.
    case c36MinimumHealthyTime
    /// A deployment continues after a changed job has failed.
    case c36FailureStopsAllSteps
    /// A deployment waits forever for a job that cannot start.
    case c36WaitHasTimeout
    /// A deployment waits forever for jobs that wait for each other.
    case c36CycleHasTimeout
    /// An instance takes its turn before a sibling has succeeded that changed without one.
    case c36ChangedSiblingIsAwaited
    /// A deployment stops a run although no host can run the new definition.
    case c36StopNeedsHost
    /// A deployment stops a run although a dependency of the new definition is missing.
    case c36StopNeedsDependencies
    /// An instance that is not ready changes at once.
    case c36OneInstanceAtATime
    /// A later deployment supersedes one that reverts on failure.
    case c33RevertIsProtected
    /// A revision that has failed becomes the rollback point.
    case c37FailedIsPassedOver
    /// A revision whose watch was cut short does not count as failed.
    case c37CutShortHasFailed
    /// A release that has reached only some instances becomes the rollback point.
    case c37BehindIsPassedOver
    /// The rollback point never advances.
    case c37SoundReleaseIsPoint
    /// A rollback moves the point like any other change.
    case c37RollbackKeepsPoint
    /// Jobs with different rollback points are undone together.
    case c37PointsAreCompared
    /// A revert also takes back the jobs that its deployment has left alone.
    case c37RevertKeepsScope
    /// An operator's rollback restores an administrator's role.
    case c37RollbackRaisesNoRole
    /// A job that is only staged is collected as a tombstone.
    case x2OpenMarkIsKept
    /// The mark of a pruned job is closed while an earlier deployment is staging.
    case x2FenceOutlastsStaging
    /// A late step of a deployment takes effect after a recovery.
    case r8DeploymentIsAbandoned
    /// A hook or probe keeps executing while its run is frozen.
    case g3HooksFreezeWithJob
    /// The time for which a run was frozen counts against its health check or its ready timeout.
    case g3FrozenJobIsNotJudged
    /// A task that was assigned to a slot before a recovery runs in that slot after it.
    case c11NoRunAcrossRecovery
    /// A dispatcher overwrites a task that has changed since the dispatcher read it.
    case c11CompareAndSwap
    /// A queue slot accepts the same turn again when a delayed request arrives.
    case c11TurnIsTakenOnce
    /// A queue slot accepts the next turn while its task is still running.
    case c11OnlyWhileIdle
    /// A task runs with a token that is not above the token of its last run.
    case c11AboveLastRun
    /// A task leaves its slot before the end of its run is chosen.
    case c11WaitsForEnd
    /// A task that never ran is given the outcome of the slot's previous run.
    case c11IgnoresEarlierOutcome
    /// A task is given the outcome of another task that won its turn.
    case c11OwnTurnOnly
    /// A slot discards the outcome of a run before the task has recorded it.
    case c11OutcomeIsKept
    /// A task's entry from before its assignment counts as proof that the run is recorded.
    case c11OldEntryProvesNothing
    /// The claim that accompanies an exit ignores the restart delay and the destination.
    case c20DelayIsObeyed
    /// A host restarts a job itself even if another host ranks first.
    case c20PlacementIsObeyed
    /// The start and end of a tick are proposed while other ticks wait for their launch.
    case c21LaunchesComeFirst
    /// The end of a tick waits for as long as the launch of another tick hangs.
    case c21WaitIsBounded
    /// A tick is decided while the end of the previous run is still deferred.
    case c21EndPrecedesNextTick
    /// A connection starts an on-demand job that a user has stopped.
    case c23StoppedJobStaysStopped
    /// `run` or a caller starts a key that a user has stopped.
    case c23RunObeysStop

    /// A stream that names an earlier run reaches the present one.
    case c39StreamNamesRun
    /// A run that is stopped as idle still accepts streams.
    case c39IdleRunIsClosed
    /// A run's port is freed while the run is alive.
    case c39PortOutlastsRun
    /// Each voter starts the new keys of its own callers.
    case c38OneVoterCountsKeys
    /// A host launches a key with the copy of the template that a voter had cached.
    case c38TemplateIsReadAfterClaim
    /// A failed key restarts without a caller.
    case c38RestartNeedsCaller
    /// A caller ends the restart delay of a failed key.
    case c38FailedKeyKeepsDelay
    /// A key keeps its record after its process has ended.
    case c38EndedKeyIsForgotten
    /// The keys of a template continue after it was stopped, restarted or deleted.
    case c38KeysOfStoppedTemplateEnd
    /// A slot takes a turn that it has skipped.
    case c22SkippedTurnIsRefused
    /// The withdrawal of a task stops it if it has already started.
    case c22WithdrawalSparesRun
    /// Staged tasks wait for as long as the task before them runs.
    case c22StalledTasksReturn
    /// A host takes a task of a queue that it knows to be stopped.
    case c22StoppedQueueStartsNothing
    /// A dispatcher assigns the tasks of a paused queue.
    case c26PauseHoldsTasks
    /// A host takes a task of a queue that it knows to be paused.
    case c26HostObeysPause
    /// A task that waits for a host in its slot stays there when its queue is paused.
    case c26UnclaimedTaskReturns
    /// A timed pause of a queue never ends.
    case c26PauseEnds
    /// A dispatcher ignores the permits that were already taken.
    case c27PermitsAreCounted
    /// A dispatcher overwrites the permits that another one has taken.
    case c27CompareAndSwap
    /// A queue with a rate limit stages tasks, which take no permits.
    case c27NothingIsStaged
    /// A dispatcher assigns a task that still has dependencies.
    case c28DependentsWait
    /// A task that has failed meets a dependency.
    case c28OnlySuccessCounts
    /// The success of an earlier task with the same ID meets a dependency.
    case c28OldSuccessProvesNothing
    /// A task that has expired after its success does not meet a dependency.
    case c28ExpiryProvesSuccess
    /// A dispatcher with a stale record releases a task that has already run or was dropped.
    case c28CompareAndSwap
    /// A user can restart or delete the key of a queue slot.
    case c11SlotRefusesUsers
    /// A task that may run at most once runs again after it was interrupted.
    case c11AtMostOnceIsHeld

    /// A task that is repeatedly lost with its host is retried without limit.
    case c12LossesAreBounded
    /// A task that was lost with its host runs again without a backoff.
    case c12LossBacksOff
    /// A graceful shutdown of a host counts as a loss of its tasks.
    case c12ShutdownIsNotALoss
    /// A service that takes down every host keeps failing over without a backoff.
    case c12ServiceBacksOff
    /// A long run does not reset a service's loss count, so an ordinary failover is eventually
    /// delayed.
    case c12LongRunResets

    /// A sequence leader merges the state of a view before all members have promised and sent their
    /// state.
    case n1AllHavePromised
    /// A sequence view opens as soon as one member has installed the merged state.
    case n1AllHaveInstalled

    /// A host promises a sequence view whose ballot is below its earlier promise.
    case n2HigherBallot
    /// A host sends sequence messages that reflect state that is not durable yet.
    case n2SentWhenDurable
    /// A host stores a number for an old view after it has reported its state to the next view.
    case n2OldViewIsOver

    /// A sequence leader allocates numbers without merging the members' maps of used numbers.
    case n3AllMapsAreMerged
    /// A sequence leader does not remember the numbers that it has allocated.
    case n3EachOnce

    /// A number is returned before the other members of the view have persisted it.
    case n4DurableOnAllMembers
    /// The number that identifies a host is returned before the other members of the view know it.
    case n4HostNumberIsReplicated

    /// If a number was allocated under two ballots, the ballot that is merged last wins instead of
    /// the lowest.
    case n5LowestBallotWins

    /// A host keeps a number after it learns that another host owns it.
    case n6LostIsNoticed
    /// A lost number stays marked as lost after it was replaced, so it is replaced again.
    case n6ReplacedOnce
    /// A host returns a number to its client although it has learned that another host owns the
    /// number.
    case n6LostIsNotReturned

    /// A renumbering is delivered only once, even if the reader never acknowledges it.
    case n7UntilAcknowledged

    /// A host forgets which numbers it owns after a view with only some of the hosts.
    case n8ForgetNeedsFullView
    /// Numbers become settled in a view that contains only some of the hosts.
    case n8SettledByAll

    /// A host considers a peer reachable although messages pass in only one direction.
    case n9ReachableBothWays
    /// A host follows a peer that is itself a follower.
    case n9FollowsOnlyLeaders
    /// A new sequence leader allocates numbers before its reachable peers have joined its view.
    case n9WaitsForOthers

    /// A host whose disk rejects writes keeps taking part in sequence views.
    case n10DiskIsHealthy

    /// A voter replies as soon as its own disk has the state, without a commit to the store.
    case v2ReplyWaitsForCommit
    /// A reply joins the commit that is already in flight.
    case v2ReplyWaitsForLaterCommit
    /// The commit that is already in flight renews a lease.
    case v2RenewalWaitsForLaterCommit
    /// Every response to a commit counts as its success.
    case v3ReturnedHeadDecides
    /// A commit that has timed out is replaced by the next one, which lacks its rows.
    case v3SameCommitIsRepeated
    /// A new voter accepts rows that do not match the head.
    case v4ChecksumIsCompared
    /// A host adopts the version of a swap that it has only read.
    case v4ReadSwapProvesNothing
    /// A new voter prefers its local rows to those of the store.
    case v4RowsAreLoaded
    /// A new voter keeps the local rows that the store lacks.
    case v4LocalRowsNeverCount
    /// A takeover uses the version that the previous voter may have announced.
    case v5VersionRisesByTwo
    /// A new voter expires sessions at once.
    case v5TakeoverStartsQuarantine
    /// A standby takes over a store that has lost commits.
    case v7OlderHeadIsMarked
    /// A restarted agent has forgotten the latest commit.
    case v7WatermarkIsStored
    /// A standby knows only the commits that it has read itself.
    case v7HostsReportCommits
    /// A standby may take over before all rows of a new cluster are in the store.
    case v10UploadIsMarked
    /// A commit is repeated after h/2, although the store is only slow.
    case v11TimeoutExceedsSlowCommit
    /// The voter renews no lease without a commit.
    case v12PromisesAreRequested
    /// A promise counts for a heartbeat that arrived after it was requested.
    case v12PromiseFollowsHeartbeat
    /// The promise of one standby is enough.
    case v12EveryStandbyPromises
    /// The voter does not ask a standby that its commit in flight adds.
    case v12AddedStandbyCounts
    /// The voter does not ask a standby that its commit in flight removes.
    case v12RemovedStandbyCounts
    /// A host takes over although the head does not name it.
    case v12OnlyStandbysTakeOver
    /// A quarantine starts before the new voter's last promise.
    case v12QuarantineFollowsPromise
    /// A standby promises although the voter has seen a later state of its disk.
    case v12RolledBackDiskDoesNotPromise
    /// A restarted standby promises before the other members can tell it of a later version.
    case v12RestartedStandbyAsksMembers
    /// The voter resigns when it finds its own older head.
    case v13LossIsRepaired
    /// The voter repairs the store without asking the standbys.
    case v13StandbysConfirm
    /// A repair only empties the store.
    case v13AllRowsAreUploaded
    /// A restarted voter leaves its repair to the operator.
    case v13RepairIsResumed
    /// A standby replaces a responding voter without a trial write.
    case v14StandbyProvesCommit
    /// The voter resigns when the head is absent.
    case v14VoterOutlastsEmptyStore
    /// The voter resigns while its successor is still loading the rows.
    case v14VoterOutlastsSwap
    /// The voter takes its head back from a standby that may still serve.
    case v14RivalsHaveGivenUp
    /// The voter never reads its rows.
    case v15VoterChecksRows
}
