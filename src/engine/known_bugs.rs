//! Typical bugs of a transactional broker. The simulator enables them one at a time to prove that it detects them.
//!
//! Without the feature `testing`, [`is_in`] is the constant `false`. With it, a bug is on only for a thread that has called
//! `put_in`, which only the simulator does.

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bug {
    /// Markers enter the journal before their decision.
    MarkersBeforeDecision,
    /// Replies are sent before the commit that they depend on is on disk.
    AnswerBeforeStore,
    /// A producer snapshot covers batches that are not on disk.
    SnapshotNewerThanLog,
    /// A failed sync is retried on the same descriptor, and its success is trusted.
    FsyncRetried,
    /// Entries of the aborted index are lost when their segment is sealed.
    AbortedIndexLostAtRoll,
    /// A transaction's offsets are stored with a later commit than its decision.
    OffsetsOutsideDecision,
    /// A partition confirms a seal but leaves the grant open.
    SealClosesNothing,
    /// A transaction is decided as soon as the request arrives, without sealing its partitions.
    DecisionAtReceipt,
    /// Rows of pending markers stay in the store after startup has written the markers.
    PendingMarkersKeptAfterStart,
    /// The group's generation is checked when a request arrives, but its offset is staged a turn later.
    GenerationCheckedApart,
    /// A marker is written early into a log whose end the journal does not know.
    MarkerIntoUnknownLog,
    /// Startup keeps markers that are beyond the journal's end.
    UnprovenTailBelieved,
    /// The journal is settled without flushing the logs.
    HalfReusedBeforeFiles,
    /// The journal relies on a segment whose name is not flushed.
    HalfReusedBeforeNames,
    /// The journal is settled without flushing the write-ahead log of `meta.db`.
    HalfReusedBeforeRows,
    /// A half of the journal is erased before a frame has recorded that it is settled.
    HalfErasedEarly,
    /// The row of pending markers is removed before the markers are on disk.
    PendingMarkersRemovedEarly,
    /// A small append enters the journal while a large one before it is still being flushed.
    SmallOvertakesLarge,
    /// Startup replays commits that `meta.db` already has.
    OldRowsOverNew,
    /// A journal frame from an earlier incarnation is accepted because its checksum is valid.
    OldGenerationRead,
    /// A new batch with the sequences of an aborted one is acknowledged as its duplicate.
    AbortedBatchRepeated,
    /// A batch with the sequences of a stored one is acknowledged as its duplicate, although it has other records.
    OtherRecordsTakenForDuplicate,
    /// A transaction commits although such a batch of it was refused.
    CommitWithoutRefusedBatch,
    /// A plain commit that passes the offsets of an open transaction takes effect at once.
    LaterCommitStoredAtOnce,
    /// An abort does not take back a plain commit that had passed its offsets.
    EarlierCommitKept,
    /// DeleteRecords is answered before the new log start is stored.
    LogStartToldEarly,
    /// A request is executed although another connection of its producer has overtaken it.
    LateRequestExecuted,
    /// A connection counts as alive when it is accepted, although a proxy may have opened it late.
    OpeningTrusted,
    /// After a restore, transactional ids keep their producers and their open transactions.
    RestoreKeepsProducers,
    /// After a restore, transactional ids get their next epoch instead of a new producer id.
    RestoreOnlyRaisesEpoch,
    /// After a restore, groups keep their members.
    RestoreKeepsMembers,
    /// After a restore, a partition in which no transaction is left to end goes on without a gap.
    RestoreUsesOffsetsAgain,
    /// Producer ids continue from the stored end, although the rows may be an old copy.
    ProducerIdRepeated,
    /// A partition that cannot be opened reports every seal at offset 0, so its marker is skipped.
    UnopenedSealedAtZero,
    /// A flush of the whole file system is trusted although an earlier one failed.
    SyncfsErrorForgotten,
    /// A segment whose file is missing is taken for one that retention has deleted.
    MissingSegmentSkipped,
    /// An acknowledgment of a share group is answered, but not stored.
    AcknowledgmentNotStored,
    /// A share group with `read_committed` is offered aborted records.
    AbortedRecordsOffered,
    /// Offsets whose records compaction has removed are acquired.
    GapsAcquired,
    /// A record whose lock times out counts as done.
    ExpiredLockFinishes,
    /// A change of a share group's window wakes no fetch.
    WindowWakesNobody,
    /// A record that waits for its dead letter is stored as done.
    DeadRecordsStoredAsDone,
    /// A batch of dead letters is appended although its producer id is not stored.
    PendingBatchNotStored,
    /// A batch of dead letters whose result is unknown is sent again under a new producer id.
    PendingBatchNotRepeated,
    /// A partition goes to its next member while the previous one is still revoking it.
    RevokedPartitionReassigned,
    /// A task goes to its next member while the previous one is still revoking it.
    RevokedTaskReassigned,
    /// A thread gets a task that another thread of its process still has as a standby.
    TaskTwiceInProcess,
    /// An offset is fenced by the task of the first subtopology, whichever reads its topic.
    OffsetFencedByPartitionNumber,
    /// What a member is assigned within a group epoch is not stored.
    AssignmentNotStored,
    /// Compaction removes an expired tombstone that is the log's last record.
    LastRecordRemoved,
    /// A topic that shows only what is committed leaves out all batches of a producer that has aborted nearby.
    AbortHidesLaterBatches,
    /// Such a topic forgets a transaction that began before the requested offset.
    EarlierAbortOverlooked,
    /// A scan through aborted batches is resumed after a batch that it has not read.
    ScanResumedTooFar,
    /// That a lost commit was replayed is not stored with the replay's decision.
    ReplayNotStored,
    /// A replay commits the records that it has found, although others are gone.
    ReplayOfRemains,
    /// A late commit is refused before it is stored as lost.
    LostCommitNotStored,
    /// The database appends a frame although its predecessor is not in the journal.
    AppendWithoutPredecessor,
    /// The database trims for a caller whose position it does not contain.
    TrimWithoutPosition,
    /// The database trims a table that holds newer frames than the caller knows.
    TrimOfLiveTable,
    /// A frame that raises the lap is appended again without the trim that a fail-over has lost.
    LapRaisedWithoutTrim,
    /// A frame that is found in the journal after an error counts as confirmed.
    FoundFrameConfirmed,
    /// A frame gets more entries when it is appended again.
    RetriedFrameGrows,
    /// A marker enters the cluster's journal before its decision.
    MarkerSentBeforeDecision,
    /// A resync asks for the last frame that was sent, not the last that was confirmed.
    ResyncFromLastSent,
    /// A follower applies a frame as soon as it has read it.
    UnconfirmedFrameApplied,
    /// Group commit releases its waiters without a confirm.
    ReplyBeforeConfirm,
    /// A reply that stores nothing, such as that of OffsetFetch, waits for no new frame.
    ReadWithoutNewFrame,
    /// AddPartitionsToTxn is answered before its row is confirmed, as on a single node.
    AdditionNotConfirmed,
    /// EndTxn is answered when its partitions have reported, although a deleted one reports without any frame.
    CompletedBeforeConfirmed,
    /// The commits of a cluster leave out the rows that a single node's journal omits.
    AccessRowsLeftOut,
    /// An upload brings back bytes that were truncated after its cut.
    TruncatedBytesStored,
    /// A piece of a bulk file enters the journal although its upload has not succeeded.
    StoredBeforeUpload,
    /// The same for a piece of an append.
    BulkStoredBeforeUpload,
    /// A lax follower claims the lead although the last frame that it has read makes the cluster stricter.
    UnappliedStrictnessIgnored,
    /// A follower that is behind tells a consumer that its offset is out of range.
    FollowerSaysOutOfRange,
    /// Chunks are evicted although the bucket lacks their bytes.
    UnstoredBytesEvicted,
    /// A checkpoint lacks the bytes of files that are removed after its cut.
    CutHoldsNothing,
    /// A manifest is uploaded before its `Stored` entries are confirmed.
    ManifestBeforeStored,
    /// Garbage collection deletes objects that are newer than the oldest checkpoint's floor.
    CollectedAboveFloor,
    /// Garbage collection deletes objects that only a root names.
    RootsCollected,
    /// A cut's floor passes an object whose upload is under way.
    NameClosedBeforeStored,
    /// Garbage collection deletes a page that a retained checkpoint names.
    NamedPageCollected,
    /// Garbage collection does not read pages, and deletes the objects that only they name.
    PagedPiecesCollected,
    /// A layer that takes in the one below it drops its removals.
    RemovalLostInMerge,
    /// A page counts as lost although its copy is whole.
    CopyOfPageIgnored,
    /// A leader goes on with a bucket that lacks its last checkpoint.
    BucketTakenOnTrust,
    /// The bucket is checked before a checkpoint, but not after each upload.
    UploadNotWitnessed,
    /// A new leader does not save the state before a deletion that the last one has stored.
    DeletionLostInTakeOver,
    /// A checkpoint is dropped although the state before a deletion builds on it.
    BaseOfTailThinnedOut,
    /// A checkpoint halts the cluster over lost frames that its own leader can append again.
    HaltedBeforeRepair,
    /// A broker halts the cluster over lost frames that another one is appending again.
    HaltedDuringRepair,
    /// A broker whose database was replaced compares its frames with the journal of the new cluster.
    ResyncWithAnotherCluster,
    /// An object that the bucket keeps refusing counts as an outage of the whole bucket.
    UnreadableTakenForOutage,
    /// An object that the bucket keeps refusing counts as missing.
    UnreadableTakenForMissing,
    /// A download that has failed is repeated by every read.
    FailedDownloadRepeated,
    /// A checkpoint does not upload what the cache has of a faulty object.
    CachedBytesNotSaved,
    /// A restore takes the lost end of a log for a torn write, so nothing reports it.
    LostEndTakenForTorn,
    /// A rescue has entries that the database has not confirmed.
    UnconfirmedEntriesRescued,
    /// A rescue goes on without an object whose upload has failed.
    RescueSkipsFailedUpload,
    /// A restore uses a rescue although a checkpoint is newer.
    StaleRescueRestored,
    /// Garbage collection deletes a rescue that is newer than its checkpoint.
    LatestRescueCollected,
    /// Garbage collection deletes a rescue that a checkpoint has passed, although the cluster lacks its frames.
    ForsakenRescueCollected,
    /// A broker does not compare the journal with the signs and the rescues in the bucket.
    DatabaseTakenOnTrust,
    /// A new leader goes on as usual on another timeline, although the last leader has vanished.
    DoubtIgnored,
    /// A restore takes a frame's word that the bucket has an object, and drops the bytes that earlier frames have.
    AbsentObjectReplacesFrames,
    /// A checkpoint counts as whole as soon as its manifest has arrived.
    ManifestTakenForWhole,
    /// A repeated restore takes the root of the first for the latest state.
    RootHidesLatestState,
    HaltedBeforeUploads,
    /// A restore looks for no living leader if its database has the newest checkpoint.
    CopyOfDatabaseTrusted,
    /// A newer release raises the format as soon as it leads.
    ClaimInOwnFormat,
    /// The format is raised although a member lacks the new one.
    UpgradedWithoutAllMembers,
    /// A follower does not open a log again after its chunks were evicted or replaced.
    WarmedOnlyOnce,
    /// A change of credentials is answered before a silent member's lease has passed.
    SilentMemberNotAwaited,
    /// A follower renews its lease although it has not read to the journal's end.
    LeaseRenewedWhileBehind,
    /// The journal's thread runs a round after a flush, and does not release the turns that the flush has held back.
    StandInKeepsTurnsHeld,
    /// The journal's thread runs a round in place of the rounds' thread, and lets that sleep on although work is left.
    StandInLeavesWork,
    /// The reply to a canceled request goes to the next request in its place.
    LateReplyDelivered,
    /// An entry that has no space leaves no gap in the history.
    EntryDroppedSilently,
    /// The history's writer does not pass over the records that an earlier run has written.
    EntriesWrittenAgain,
    /// It is not stored that a group is on record, so a reset after a restart is missing from the history.
    GroupLeavesTheRecord,
    /// An entry does not say that its transaction has moved an offset back.
    MoveBackNotRecorded,
}

/// Whether the bug is enabled, which it never is outside the simulator.
#[cfg(not(feature = "testing"))]
pub const fn is_in(_bug: Bug) -> bool {
    false
}

#[cfg(feature = "testing")]
mod switch {
    use std::cell::Cell;

    use super::Bug;

    thread_local! {
        static IN: Cell<Option<Bug>> = const { Cell::new(None) };
    }

    /// Whether the bug is enabled on this thread.
    pub fn is_in(bug: Bug) -> bool {
        IN.with(|which| which.get() == Some(bug))
    }

    /// Enables one bug on this thread, or none.
    pub fn put_in(bug: Option<Bug>) {
        IN.with(|which| which.set(bug));
    }
}

#[cfg(feature = "testing")]
pub use switch::{is_in, put_in};
