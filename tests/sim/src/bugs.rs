//! The known bugs by name, in lists of what must find them.

use oncelog_engine::known_bugs::Bug;

/// The bugs that random seeds must find, each with its name on the command line.
pub const ALL: [(Bug, &str); 28] = [
    (Bug::MarkersBeforeDecision, "markers-before-decision"),
    (Bug::AnswerBeforeStore, "answer-before-store"),
    (Bug::SnapshotNewerThanLog, "snapshot-newer-than-log"),
    (Bug::FsyncRetried, "fsync-retried"),
    (Bug::AbortedIndexLostAtRoll, "aborted-index-lost-at-roll"),
    (Bug::OffsetsOutsideDecision, "offsets-outside-decision"),
    (Bug::SealClosesNothing, "seal-closes-nothing"),
    (Bug::DecisionAtReceipt, "decision-at-receipt"),
    (Bug::PendingMarkersKeptAfterStart, "pending-markers-kept-after-start"),
    (Bug::GenerationCheckedApart, "generation-checked-apart"),
    (Bug::MarkerIntoUnknownLog, "marker-into-unknown-log"),
    (Bug::UnprovenTailBelieved, "unproven-tail-believed"),
    (Bug::HalfReusedBeforeFiles, "half-reused-early-files"),
    (Bug::HalfReusedBeforeNames, "half-reused-early-names"),
    (Bug::HalfReusedBeforeRows, "half-reused-early-rows"),
    (Bug::HalfErasedEarly, "half-erased-early"),
    (Bug::PendingMarkersRemovedEarly, "pending-markers-removed-early"),
    (Bug::SmallOvertakesLarge, "small-overtakes-large"),
    (Bug::OldRowsOverNew, "old-rows-over-new"),
    (Bug::OldGenerationRead, "old-generation-read"),
    (Bug::AbortedBatchRepeated, "aborted-batch-repeated"),
    (Bug::OtherRecordsTakenForDuplicate, "other-records-taken-for-duplicate"),
    (Bug::CommitWithoutRefusedBatch, "commit-without-refused-batch"),
    (Bug::LaterCommitStoredAtOnce, "later-commit-stored-at-once"),
    (Bug::EarlierCommitKept, "earlier-commit-kept"),
    (Bug::LogStartToldEarly, "log-start-told-early"),
    (Bug::LateRequestExecuted, "late-request-executed"),
    (Bug::OpeningTrusted, "opening-trusted"),
];

/// The bugs that restores under living clients must show, on one node and in a cluster.
pub const OF_RESTORES: [(Bug, &str); 5] = [
    (Bug::RestoreKeepsProducers, "restore-keeps-producers"),
    (Bug::RestoreOnlyRaisesEpoch, "restore-only-raises-epoch"),
    (Bug::RestoreKeepsMembers, "restore-keeps-members"),
    (Bug::RestoreUsesOffsetsAgain, "restore-uses-offsets-again"),
    (Bug::ProducerIdRepeated, "producer-id-repeated"),
];

/// The bugs that the history must show, on one node and in a cluster.
pub const OF_HISTORY: [(Bug, &str); 4] = [
    (Bug::EntryDroppedSilently, "entry-dropped-silently"),
    (Bug::EntriesWrittenAgain, "entries-written-again"),
    (Bug::GroupLeavesTheRecord, "group-leaves-the-record"),
    (Bug::MoveBackNotRecorded, "move-back-not-recorded"),
];

/// The bugs that take a failure for an answer, which the simulator's sweep must find.
pub const OF_FAILURES: [(Bug, &str); 3] = [
    (Bug::UnopenedSealedAtZero, "unopened-sealed-at-zero"),
    (Bug::SyncfsErrorForgotten, "syncfs-error-forgotten"),
    (Bug::MissingSegmentSkipped, "missing-segment-skipped"),
];

/// The bugs that the runs with share groups and consumer groups must find.
pub const OF_GROUPS: [(Bug, &str); 11] = [
    (Bug::AcknowledgmentNotStored, "acknowledgment-not-stored"),
    (Bug::AbortedRecordsOffered, "aborted-records-offered"),
    (Bug::GapsAcquired, "gaps-acquired"),
    (Bug::ExpiredLockFinishes, "expired-lock-finishes"),
    (Bug::WindowWakesNobody, "window-wakes-nobody"),
    (Bug::DeadRecordsStoredAsDone, "dead-records-stored-as-done"),
    (Bug::PendingBatchNotStored, "pending-batch-not-stored"),
    (Bug::PendingBatchNotRepeated, "pending-batch-not-repeated"),
    (Bug::RevokedPartitionReassigned, "revoked-partition-reassigned"),
    (Bug::AssignmentNotStored, "assignment-not-stored"),
    (Bug::LastRecordRemoved, "last-record-removed"),
];

/// The bugs that the threads of a streams group show.
pub const OF_STREAMS: [(Bug, &str); 3] = [
    (Bug::RevokedTaskReassigned, "revoked-task-reassigned"),
    (Bug::TaskTwiceInProcess, "task-twice-in-process"),
    (Bug::OffsetFencedByPartitionNumber, "offset-fenced-by-partition-number"),
];

/// The bugs that a consumer shows whose topic hides aborted batches.
pub const OF_HIDING: [(Bug, &str); 3] = [
    (Bug::AbortHidesLaterBatches, "abort-hides-later-batches"),
    (Bug::EarlierAbortOverlooked, "earlier-abort-overlooked"),
    (Bug::ScanResumedTooFar, "scan-resumed-too-far"),
];

/// The bugs that the runs with lost commits must find.
pub const OF_REPLAYS: [(Bug, &str); 3] = [
    (Bug::LostCommitNotStored, "lost-commit-not-stored"),
    (Bug::ReplayNotStored, "replay-not-stored"),
    (Bug::ReplayOfRemains, "replay-of-remains"),
];

/// The bugs of cluster mode that random changes of files and rows must find.
pub const OF_CLUSTER_FILES: [(Bug, &str); 20] = [
    (Bug::AppendWithoutPredecessor, "append-without-predecessor"),
    (Bug::TrimWithoutPosition, "trim-without-position"),
    (Bug::TrimOfLiveTable, "trim-of-live-table"),
    (Bug::LapRaisedWithoutTrim, "lap-raised-without-trim"),
    (Bug::FoundFrameConfirmed, "found-frame-confirmed"),
    (Bug::RetriedFrameGrows, "retried-frame-grows"),
    (Bug::ResyncFromLastSent, "resync-from-last-sent"),
    (Bug::UnconfirmedFrameApplied, "unconfirmed-frame-applied"),
    (Bug::AccessRowsLeftOut, "access-rows-left-out"),
    (Bug::TruncatedBytesStored, "truncated-bytes-stored"),
    (Bug::StoredBeforeUpload, "stored-before-upload"),
    (Bug::UnstoredBytesEvicted, "unstored-bytes-evicted"),
    (Bug::CutHoldsNothing, "cut-holds-nothing"),
    (Bug::ManifestBeforeStored, "manifest-before-stored"),
    (Bug::CollectedAboveFloor, "collected-above-floor"),
    (Bug::RootsCollected, "roots-collected"),
    (Bug::NameClosedBeforeStored, "name-closed-before-stored"),
    (Bug::NamedPageCollected, "named-page-collected"),
    (Bug::PagedPiecesCollected, "paged-pieces-collected"),
    (Bug::RemovalLostInMerge, "removal-lost-in-merge"),
];

/// The bugs that the loss of one object shows.
pub const OF_CLUSTER_AGEING: [(Bug, &str); 1] = [(Bug::CopyOfPageIgnored, "copy-of-page-ignored")];

/// The bugs with which a faulty object costs more than its own records.
pub const OF_CLUSTER_OBJECTS: [(Bug, &str); 5] = [
    (Bug::UnreadableTakenForOutage, "unreadable-taken-for-outage"),
    (Bug::UnreadableTakenForMissing, "unreadable-taken-for-missing"),
    (Bug::FailedDownloadRepeated, "failed-download-repeated"),
    (Bug::CachedBytesNotSaved, "cached-bytes-not-saved"),
    (Bug::LostEndTakenForTorn, "lost-end-taken-for-torn"),
];

/// The bugs that random seeds in cluster mode must find.
pub const OF_CLUSTER_RUNS: [(Bug, &str); 2] =
    [(Bug::ReplyBeforeConfirm, "reply-before-confirm"), (Bug::MarkerSentBeforeDecision, "marker-sent-before-decision")];

/// The bugs that readers on followers and bulk appends show.
pub const OF_CLUSTER_CAPACITY: [(Bug, &str); 3] = [
    (Bug::FollowerSaysOutOfRange, "follower-says-out-of-range"),
    (Bug::UnconfirmedFrameApplied, "unconfirmed-frame-served"),
    (Bug::BulkStoredBeforeUpload, "bulk-stored-before-upload"),
];

/// The bugs with which a deposed leader answers.
pub const OF_CLUSTER_ANSWERS: [(Bug, &str); 3] = [
    (Bug::ReadWithoutNewFrame, "read-without-new-frame"),
    (Bug::AdditionNotConfirmed, "addition-not-confirmed"),
    (Bug::CompletedBeforeConfirmed, "completed-before-confirmed"),
];

/// The bugs with which a broker halts or damages a cluster after a loss of frames.
pub const OF_CLUSTER_LOSSES: [(Bug, &str); 3] = [
    (Bug::HaltedBeforeRepair, "halted-before-repair"),
    (Bug::HaltedDuringRepair, "halted-during-repair"),
    (Bug::ResyncWithAnotherCluster, "resync-with-another-cluster"),
];

/// The bugs that a bucket shows which is replaced for a while.
pub const OF_CLUSTER_BUCKETS: [(Bug, &str); 2] =
    [(Bug::BucketTakenOnTrust, "bucket-taken-on-trust"), (Bug::UploadNotWitnessed, "upload-not-witnessed")];

/// The bugs with which the state before a topic's deletion is lost.
pub const OF_CLUSTER_DELETIONS: [(Bug, &str); 2] = [
    (Bug::DeletionLostInTakeOver, "deletion-lost-in-take-over"),
    (Bug::BaseOfTailThinnedOut, "base-of-tail-thinned-out"),
];

/// The bugs in what a leader saves without its database, and in how a restore uses that.
pub const OF_CLUSTER_RESCUES: [(Bug, &str); 4] = [
    (Bug::UnconfirmedEntriesRescued, "unconfirmed-entries-rescued"),
    (Bug::RescueSkipsFailedUpload, "rescue-skips-failed-upload"),
    (Bug::StaleRescueRestored, "stale-rescue-restored"),
    (Bug::LatestRescueCollected, "latest-rescue-collected"),
];

/// The bugs that a database shows which is set back under living clients.
pub const OF_CLUSTER_SETBACKS: [(Bug, &str); 2] =
    [(Bug::DatabaseTakenOnTrust, "database-taken-on-trust"), (Bug::DoubtIgnored, "doubt-ignored")];

/// The bugs with which the only copy of acknowledged records is deleted.
pub const OF_CLUSTER_FORSAKEN: [(Bug, &str); 1] = [(Bug::ForsakenRescueCollected, "forsaken-rescue-collected")];

/// The bugs that a restore shows from a database and a bucket of different ages, or when it is repeated.
pub const OF_CLUSTER_LAGGING: [(Bug, &str); 4] = [
    (Bug::AbsentObjectReplacesFrames, "absent-object-replaces-frames"),
    (Bug::ManifestTakenForWhole, "manifest-taken-for-whole"),
    (Bug::RootHidesLatestState, "root-hides-latest-state"),
    (Bug::HaltedBeforeUploads, "halted-before-uploads"),
];

/// The bugs with which a restore takes a running cluster.
pub const OF_CLUSTER_SIGNS: [(Bug, &str); 1] = [(Bug::CopyOfDatabaseTrusted, "copy-of-database-trusted")];

/// The bugs in how the members of a cluster work together.
pub const OF_CLUSTER_MEMBERS: [(Bug, &str); 6] = [
    (Bug::UnappliedStrictnessIgnored, "unapplied-strictness-ignored"),
    (Bug::ClaimInOwnFormat, "claim-in-own-format"),
    (Bug::UpgradedWithoutAllMembers, "upgraded-without-all-members"),
    (Bug::WarmedOnlyOnce, "warmed-only-once"),
    (Bug::SilentMemberNotAwaited, "silent-member-not-awaited"),
    (Bug::LeaseRenewedWhileBehind, "lease-renewed-while-behind"),
];

/// The bugs in which thread runs what, and in where a reply goes.
pub const OF_SCHEDULER: [(Bug, &str); 3] = [
    (Bug::StandInKeepsTurnsHeld, "stand-in-keeps-turns-held"),
    (Bug::StandInLeavesWork, "stand-in-leaves-work"),
    (Bug::LateReplyDelivered, "late-reply-delivered"),
];
