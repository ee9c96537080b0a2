//! Label values. They are enums, so that clients cannot create series and every series exists from startup. Topic and
//! group names are the exception, and `topics.rs`, `traffic.rs` and `groups.rs` cap their number.

use std::fmt;

use oncelog_engine::Outcome;
use oncelog_engine::pauses::PauseCause;

/// A closed set of label values.
pub(super) trait Label: Copy + Ord + 'static {
    const ALL: &'static [Self];
    /// Returns the exported value.
    fn text(self) -> &'static str;
}

macro_rules! labels {
    ($(
        $(#[$doc:meta])* $name:ident { $( $(#[$variant_doc:meta])* $variant:ident = $text:literal ),+ $(,)? }
    )+) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $( $(#[$variant_doc])* $variant, )+ }

        impl Label for $name {
            const ALL: &'static [Self] = &[$(Self::$variant),+];

            fn text(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }
        }
    )+};
}

labels! {
    /// A call to the bucket. A listing or a deletion can take several requests.
    BucketOperation {
        Put = "put",
        Get = "get",
        List = "list",
        Delete = "delete",
    }

    /// A part of the gauges that is sampled by itself.
    SampledPart {
        Partitions = "partitions",
        Coordinator = "coordinator",
        Services = "services",
        History = "history",
    }

    CallResult {
        Ok = "ok",
        Failed = "failed",
    }

    /// What a follower has done with a Kafka request.
    FollowerResult {
        Answered = "answered",
        /// The client was told to look for the leader.
        Redirected = "redirected",
        Forwarded = "forwarded",
        /// No leader has answered, and the client's connection was closed.
        Failed = "failed",
    }

    /// What is wrong with the database or the bucket.
    ServiceProblem {
        FsyncOff = "fsync_off",
        StandbyAway = "standby_away",
        SlotHoldsWal = "slot_holds_wal",
        SlotLost = "slot_lost",
        OldTransactionIds = "old_transaction_ids",
        DatabaseLogin = "database_login",
        BucketKeys = "bucket_keys",
    }

    BucketBytes {
        Live = "live",
        Stored = "stored",
    }

    /// The authentication mechanism.
    CredentialKind {
        Plain = "plain",
        ScramSha256 = "scram_sha_256",
        ScramSha512 = "scram_sha_512",
        OAuthBearer = "oauthbearer",
        Certificate = "certificate",
    }

    /// How an authentication ended.
    AuthenticationResult {
        /// A new connection authenticated.
        Succeeded = "succeeded",
        /// An open connection renewed its session.
        Reauthenticated = "reauthenticated",
        /// The credential was refused.
        Failed = "failed",
    }

    /// How the delivery of a record to a share group ended.
    DeliveryResult {
        Accepted = "accepted",
        Released = "released",
        Rejected = "rejected",
        Abandoned = "abandoned",
        Exhausted = "exhausted",
    }

    /// What became of a record that a share group gave up.
    GivenUpFate {
        DeadLetter = "dead_letter",
        Dropped = "dropped",
    }

    /// The protocol of a group's members.
    GroupKind {
        Classic = "classic",
        Consumer = "consumer",
        Share = "share",
        Streams = "streams",
    }

    /// A kind of state that counts against `memory.state_bytes`.
    KeptState {
        Topics = "topics",
        Groups = "groups",
        Offsets = "offsets",
        TransactionalIds = "transactional_ids",
        Access = "access",
        OpenTransactions = "open_transactions",
    }

    /// The quota that a client exceeded.
    QuotaLabel {
        Produce = "producer_byte_rate",
        Fetch = "consumer_byte_rate",
    }

    /// Why a connection was refused.
    ConnectionRefusal {
        /// The TLS handshake failed.
        Tls = "tls",
        /// The client did not follow the listener's SASL or PROXY protocol.
        Protocol = "protocol",
        /// Its credential was refused.
        Credentials = "credentials",
        /// Its token could not be checked without the issuer's keys.
        TokenKeys = "token_keys",
        /// It did not authenticate in time.
        Timeout = "timeout",
        /// It had not authenticated, and a newer connection needed its slot.
        Displaced = "displaced",
        /// Its session expired.
        Expired = "expired",
        /// Its address has too many connections.
        AddressLimit = "address_limit",
    }

    /// The type of resource on which a request was denied.
    DeniedResource {
        Topic = "topic",
        Group = "group",
        Cluster = "cluster",
        TransactionalId = "transactional_id",
    }

    /// Why a producer was fenced.
    FencingReason {
        /// A new producer called `InitProducerId` while the old one had a transaction open.
        InitProducerId = "init_producer_id",
        /// A request came with an epoch that has been replaced.
        StaleEpoch = "stale_epoch",
        /// A marker came with a coordinator epoch that has been replaced.
        StaleCoordinatorEpoch = "stale_coordinator_epoch",
        /// The transaction timed out.
        TimeoutBump = "timeout_bump",
        /// The transactional id had expired.
        IdExpired = "id_expired",
        /// An operator aborted the transaction or fenced the producer.
        Admin = "admin",
        /// A restore aborted the transaction, or a producer from before the restore came back.
        Restore = "restore",
    }

    /// The state of the previous client when a transactional id is taken over.
    PreviousClient {
        /// It was still connected, so two clients use the id at the same time.
        Connected = "connected",
        /// It was a different client that had disconnected or had already lost the id.
        Gone = "gone",
        /// It had the same client id and host and had disconnected, as after an application restart.
        Same = "same",
    }

    /// Why a transaction ended.
    EndReason {
        /// The producer sent EndTxn.
        Client = "client",
        /// The transaction timed out.
        Timeout = "timeout",
        /// A new producer took over the transactional id.
        Fenced = "fenced",
        /// An operator aborted it.
        Admin = "admin",
        /// The broker completed it during recovery.
        Failover = "failover",
    }

    /// A transaction's state, under Kafka's names.
    TransactionState {
        Empty = "empty",
        Ongoing = "ongoing",
        PrepareCommit = "prepare_commit",
        PrepareAbort = "prepare_abort",
        CompleteCommit = "complete_commit",
        CompleteAbort = "complete_abort",
    }

    /// Why a marker could not be written and is tried again.
    MarkerError {
        StorageFull = "storage_full",
        /// The partition is damaged, so its marker stays pending.
        PartitionDamaged = "partition_damaged",
        Other = "other",
    }

    /// Why a producer's batch was refused.
    SequenceError {
        /// A sequence is missing or comes twice.
        OutOfOrder = "out_of_order",
        /// The partition does not know the producer.
        UnknownProducer = "unknown_producer",
        /// The epoch has been replaced.
        InvalidEpoch = "invalid_epoch",
        /// The producer has no open transaction on this partition.
        InvalidTxnState = "invalid_txn_state",
        /// The transaction is being ended.
        Concurrent = "concurrent",
    }

    /// The result of an attempt to write a marker.
    MarkerResult {
        Ok = "ok",
        /// The write failed and will be retried.
        Error = "error",
    }

    /// A phase of a commit or abort.
    CommitPhase {
        /// From the request until the decision is stored. Partitions are sealed, and a commit's records are synced.
        Prepare = "prepare",
        /// From the stored decision until all markers that the response waits for are written.
        Markers = "markers",
        /// From then until all markers are on disk.
        Complete = "complete",
    }

    /// The coordinator's verdict on a transactional write for which the partition had no grant.
    VerifyResult {
        Ok = "ok",
        Refused = "refused",
    }

    /// An invariant violation, which always indicates a bug.
    InvariantLabel {
        /// A log has an open transaction that the coordinator does not know.
        OrphanTransaction = "orphan_transaction",
        /// A last stable offset is above the high watermark.
        StableAboveWatermark = "stable_above_watermark",
        /// A high watermark decreased.
        WatermarkMovedBack = "watermark_moved_back",
    }

    /// An operator's action through the admin port.
    OperatorAction {
        Abort = "abort",
        Fence = "fence",
        Replay = "replay",
        Dismiss = "dismiss",
    }

    /// An injected fault.
    FaultKind {
        Timeout = "timeout",
        Fence = "fence",
        HoldMarkers = "hold_markers",
        LoseAnswer = "lose_answer",
        Error = "error",
        DiskFull = "disk_full",
        FailMarkers = "fail_markers",
        Reset = "reset",
        Probe = "probe",
    }

    /// A group's state, under Kafka's names.
    GroupState {
        Empty = "empty",
        PreparingRebalance = "preparing_rebalance",
        CompletingRebalance = "completing_rebalance",
        Stable = "stable",
        Reconciling = "reconciling",
        Assigning = "assigning",
        NotReady = "not_ready",
    }

    /// The offset up to which a group's lag is counted.
    LagTo {
        LastStableOffset = "last_stable_offset",
        Watermark = "watermark",
    }

    /// The kind of file that was synced.
    SyncedFile {
        Log = "log",
        /// `meta.db`.
        MetaDb = "ledger",
        Journal = "journal",
    }
}

impl Label for PauseCause {
    const ALL: &'static [Self] = &[Self::Process, Self::Disk, Self::Database];

    fn text(self) -> &'static str {
        match self {
            Self::Process => "process",
            Self::Disk => "disk",
            Self::Database => "database",
        }
    }
}

impl Label for Outcome {
    const ALL: &'static [Self] = &[Self::Commit, Self::Abort];

    fn text(self) -> &'static str {
        match self {
            Self::Commit => "commit",
            Self::Abort => "abort",
        }
    }
}

/// The log names a reason as the metric does, so that one search finds both.
impl fmt::Display for FencingReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}
