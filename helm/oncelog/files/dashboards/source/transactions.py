"""Transactions: their health, what blocks consumers, how they end."""

from grafana import (
    CONSOLE,
    GREEN,
    PLAIN,
    RED,
    TOPIC,
    YELLOW,
    ZERO,
    dashboard,
    id_table,
    linked_table,
    override,
    quantile,
    readiness,
    series,
    stat,
    steps,
    with_console_link,
)

ENDED = "oncelog_transactions_completed_total"
DURATION = "oncelog_transaction_duration_seconds"
PHASE = "oncelog_transaction_commit_phase_seconds"
VERIFYING = "oncelog_transaction_verification_seconds"
NEWEST_LOST = "max(oncelog_lost_commit_newest_timestamp_seconds{@})"
TRANSACTION_APIS = "InitProducerId|AddPartitionsToTxn|AddOffsetsToTxn|TxnOffsetCommit|EndTxn"
PER_MINUTE = "suffix:/min"
NAMED = '@,group!="(other)"'


def of_groups(matchers: str = "") -> str:
    return f"sum by (group) (rate(oncelog_group_transactions_total{{{NAMED}{matchers}}}[~]))"


# From the best to the worst. A group with several rules shows the worst state.
AUDIT_STATES = [
    ("not audited", PLAIN),
    ("holds", GREEN),
    ("waiting", PLAIN),
    ("unverified", YELLOW),
    ("behind", YELLOW),
    ("failing", RED),
    ("broken", RED),
]
AUDIT_RANKS = " or ".join(
    f'{rank} * oncelog_audit_state{{@,state="{state}"}}' for rank, (state, _) in enumerate(AUDIT_STATES) if rank > 0
)

SERVICES = linked_table(
    "Services",
    "One row for each consumer group. Audit: whether it keeps its stored rules, and how many results are missing, "
    "extra or unverified; a click lists the records. Lag: the age of the oldest committed record that it has not "
    "processed. Stalled for: how long it has run without progress in a partition in which records wait. The last "
    "three columns cover the transactions that carry its offsets, and the others of the same transactional ids.",
    "groups",
    [
        ("group", "Group", "string"),
        ("diagnosis", "Diagnosis", "string"),
        ("G", "Audit", "none"),
        ("H", "Findings", "short"),
        ("A", "Lag", "s"),
        ("C", "Stalled for", "s"),
        ("D", "Commits", "ops"),
        ("E", "Aborted", "percentunit"),
        ("F", "Duration, p99", "s"),
    ],
    [
        "max by (group) (oncelog_group_lag_seconds{@})",
        "max by (group, diagnosis) (oncelog_group_diagnosis{@})",
        "max by (group) (oncelog_group_stalled_seconds{@})",
        of_groups(',outcome="commit"'),
        of_groups(',outcome="abort"') + f" / ({of_groups()} > 0)",
        quantile(0.99, "oncelog_group_transaction_duration_seconds", by="group, le", matchers=NAMED) + " >= 0",
        f"max by (group) ({AUDIT_RANKS} or 0 * oncelog_group_diagnosis{{@}})",
        "sum by (group) (max by (group, rule, verdict) (oncelog_audit_findings{@}))",
    ],
    width=24,
)
AUDIT_URL = "${console:raw}/#/groups/${__data.fields.Group:percentencode}/audit"
AUDIT_LINK = {"links": [{"targetBlank": True, "title": "Open the audit in the console", "url": AUDIT_URL}]}
AUDIT_WORDS = {str(rank): {"color": color, "index": rank, "text": text} for rank, (text, color) in enumerate(AUDIT_STATES)}
SERVICES["fieldConfig"]["overrides"] += [
    override("Audit", {"mappings": [{"options": AUDIT_WORDS, "type": "value"}], "custom.cellOptions": {"type": "color-text"}, **AUDIT_LINK}),
    override("Findings", AUDIT_LINK),
]

SIGNALS = [
    stat(
        "Records held (last stable offset lag)",
        "Records that are written but cannot be read with read_committed yet, in the worst partition. A busy partition "
        "always has some, so the age of the oldest open transaction says whether to worry.",
        'max(oncelog_partition_lso_lag_records{@,topic=~"$topic"})',
        unit="suffix:records",
        decimals=0,
        width=6,
    ),
    stat(
        "Oldest open transaction",
        "Age of the oldest open transaction, or 0 when no transaction is open. read_committed consumers of the "
        "transaction's partitions wait until it ends.",
        "max(oncelog_transaction_open_age_seconds_max{@})",
        unit="s",
        at=steps((60, YELLOW), (300, RED)),
        width=6,
    ),
    stat(
        "Fencing",
        "How often a producer was fenced, or a fenced producer was refused. A producer is fenced when another "
        "producer uses its transactional.id or its transaction times out. A steady rate means that two running "
        "producers share an id.",
        "60 * sum(rate(oncelog_fencing_events_total{@}[~]))",
        unit=PER_MINUTE,
        at=steps((10, YELLOW), (60, RED)),
        decimals=0,
        width=6,
    ),
    stat(
        "Marker retries",
        "Failed attempts to write a commit or abort marker. Anything but 0 points to the disk.",
        "ceil(60 * sum(rate(oncelog_transaction_marker_write_retries_total{@}[~])))",
        unit=PER_MINUTE,
        at=steps((1, RED)),
        decimals=0,
        width=6,
    ),
    SERVICES,
    series(
        "Records held by topic",
        "Records that are written but cannot be read with read_committed yet. Worst partition of each topic; the "
        "top six topics.",
        [('topk(6, max by (topic) (oncelog_partition_lso_lag_records{@,topic=~"$topic"}))', "{{topic}}")],
        width=6,
    ),
    series(
        "Age of the oldest open transaction",
        "A line that climbs and drops at the same height each time is a transaction that runs into its timeout.",
        [("max by (instance) (oncelog_transaction_open_age_seconds_max{@})", "{{instance}}")],
        unit="s",
        width=6,
    ),
    series(
        "Producers fenced by reason",
        "Producers fenced per minute. init_producer_id: a new producer with the same transactional.id started while "
        "a transaction was open. stale_epoch: a producer that was already fenced sent another request. "
        "timeout_bump: the transaction timed out. admin: an operator aborted the transaction or fenced the "
        "producer. restore: the broker started on restored data.",
        [("60 * sum by (reason) (rate(oncelog_fencing_events_total{@}[~]))", "{{reason}}")],
        colored=("id_expired", "timeout_bump", "stale_epoch", "admin", "init_producer_id", "restore", "stale_coordinator_epoch"),
        unit=PER_MINUTE,
        width=6,
    ),
    series(
        "Failed marker writes",
        "Failed attempts per minute, by cause. Transactions stay committed or aborted, but read_committed consumers "
        "of the partition are blocked.",
        [("60 * sum by (error) (rate(oncelog_transaction_marker_write_retries_total{@}[~]))", "{{error}}")],
        unit=PER_MINUTE,
        width=6,
    ),
    id_table(
        "Oldest open transactions",
        "The ten oldest transactions that have been open for more than ten seconds. When no time is left, the broker "
        "aborts the transaction. The records held in a partition count for its oldest open transaction.",
        {"client_id": "Client id"},
        [
            ("Open for", "oncelog_old_transaction_age_seconds", "s"),
            ("Time left", "oncelog_old_transaction_time_left_seconds", "s"),
            ("Records held", "oncelog_old_transaction_held_records", "short"),
        ],
        width=12,
    ),
    id_table(
        "Ids fenced again and again",
        "The ten ids whose producers were fenced most often in the last five minutes, and at least three times. Two "
        "running producers share such an id, or its transactions keep timing out.",
        {},
        [("Fencings", "oncelog_transactional_id_recent_fencings", "short")],
        width=8,
    ),
    readiness("Broker ready", width=4),
]

HEALTHY = [
    stat(
        "Open transactions",
        "Transactions that have started and are neither committed nor aborted yet. A steady number is normal, but a "
        "number that keeps growing is not.",
        'sum(once(oncelog_transactions{@,state="ongoing"}))',
        width=8,
    ),
    stat(
        "Share of the maximum timeout used",
        "The age of the oldest open transaction, as a share of transactions.max_timeout_ms. The broker aborts a "
        "transaction no later than at 100 %, unless transactions.max_timeout_ms_by_prefix allows its id a longer "
        "timeout.",
        "max(oncelog_transaction_open_age_seconds_max{@} / oncelog_transaction_max_timeout_seconds{@})",
        unit="percentunit",
        at=steps((0.5, YELLOW), (0.8, RED)),
        decimals=1,
        width=8,
    ),
    stat(
        "Blocked partitions",
        "Partitions whose newest records cannot be read with read_committed yet, because a transaction is open "
        "there.",
        "sum(once(oncelog_partitions_held_back{@}))",
    ),
    stat(
        "Pending markers",
        "Markers of committed or aborted transactions that are not written yet. A few for a moment are normal.",
        "sum(once(oncelog_transaction_markers_pending{@}))",
        at=steps((100, YELLOW), (1000, RED)),
    ),
]

HOLDING = [
    series(
        "Time blocked by open transactions",
        "How long an open transaction has been blocking read_committed consumers. Worst partition of each topic; "
        "the top six topics.",
        [('topk(6, max by (topic) (oncelog_partition_lso_lag_seconds{@,topic=~"$topic"}))', "{{topic}}")],
        unit="s",
        width=8,
    ),
    series(
        "Blocked partitions, and overdue transactions",
        "Partitions that an open transaction blocks. A partition is overdue if the transaction has been open for "
        "longer than any timeout allows. The broker should have aborted that transaction, so even one overdue "
        "partition needs attention.",
        [
            ("sum(once(oncelog_partitions_held_back{@}))", "blocked"),
            ("sum(once(oncelog_partitions_with_late_transactions{@}))", "overdue"),
        ],
        width=8,
    ),
    series(
        "Oldest open transaction by the wall clock",
        "Time since the oldest open transaction started according to the system clock, or 0 when no transaction is "
        "open. This time differs from the transaction's age only if the system clock was changed.",
        [
            (
                "max by (instance) ((time() - oncelog_transaction_oldest_open_start_timestamp_seconds{@}) * "
                "(oncelog_transaction_oldest_open_start_timestamp_seconds{@} > bool 0))",
                "{{instance}}",
            )
        ],
        unit="s",
        width=8,
    ),
]

COMMITTING = [
    series(
        "Duration of committed transactions",
        "From the first partition added to the last marker written, including the work of the application.",
        [
            (quantile(q, DURATION, matchers='@,outcome="commit"'), name)
            for q, name in ((0.5, "p50"), (0.99, "p99"), (0.999, "p99.9"))
        ],
        unit="s",
        width=8,
    ),
    series(
        "Commit latency by phase, average",
        "Average duration of each phase. prepare: until the decision to commit or abort is written. markers: until "
        "the decision and its markers are on disk, and the client gets its response. complete: zero unless a marker "
        "is still pending after the response.",
        [
            (
                f"sum by (phase) (rate({PHASE}_sum{{@}}[~])) / sum by (phase) (rate({PHASE}_count{{@}}[~]))",
                "{{phase}}",
            )
        ],
        unit="s",
        width=8,
        stack=True,
    ),
    series(
        "Commit latency by phase, p99",
        "The 99th percentile of each phase, over commits and aborts.",
        [(quantile(0.99, PHASE, by="phase, le"), "{{phase}}")],
        unit="s",
        width=8,
    ),
    series(
        "Marker writes",
        "Commit and abort markers written per second, and attempts that failed. Failed ones are retried until they "
        "succeed.",
        [("sum by (type, result) (rate(oncelog_transaction_marker_writes_total{@}[~]))", "{{type}} {{result}}")],
        unit="ops",
        width=8,
    ),
    series(
        "Pending markers over time",
        "Markers of committed or aborted transactions that are not written yet.",
        [("sum(once(oncelog_transaction_markers_pending{@}))", "waiting")],
        width=8,
    ),
    series(
        "Oldest pending marker",
        "How long the oldest pending marker has been waiting. Until it is written, the commit or abort is not "
        "visible to consumers.",
        [("max(oncelog_transaction_marker_oldest_pending_seconds{@})", "oldest")],
        unit="s",
        width=8,
        at=steps((10, YELLOW), (60, RED)),
    ),
]

OUTCOMES = [
    with_console_link(
        series(
            "Finished transactions",
            "Commits, and aborts by reason: the client asked for it, the transaction timed out, a new producer took "
            "over its transactional.id (fenced), an operator aborted it (admin), or it was open at startup "
            "(failover). The link lists the aborts of the range shown.",
            [
                (f'sum(rate({ENDED}{{@,outcome="commit"}}[~]))', "commit"),
                (f'sum by (reason) (rate({ENDED}{{@,outcome="abort"}}[~]))', "abort, {{reason}}"),
            ],
            unit="ops",
            width=8,
            stack=True,
        ),
        "List these aborts in the console",
        "transactions?view=past&outcome=aborted&since=${__from}&until=${__to}",
    ),
    series(
        "Transactional ids by state",
        "Number of transactional ids in each state. Many ids in prepare_commit or prepare_abort mean that markers "
        "cannot be written.",
        [("sum by (state) (once(oncelog_transactions{@}))", "{{state}}")],
        width=8,
        stack=True,
    ),
    series(
        "Transaction requests",
        "Requests per second of transactional producers, by type.",
        [(f'sum by (api) (rate(oncelog_requests_total{{@,api=~"{TRANSACTION_APIS}"}}[~]))', "{{api}}")],
        unit="reqps",
        width=8,
    ),
    series(
        "Share of bytes aborted",
        "Share of the bytes written to a topic that belong to aborted transactions. The top six topics.",
        [
            (
                'topk(6, sum by (topic) (rate(oncelog_aborted_bytes_total{@,topic=~"$topic"}[~])) / '
                '(sum by (topic) (rate(oncelog_produced_bytes_total{@,topic=~"$topic"}[~])) > 0))',
                "{{topic}}",
            )
        ],
        unit="percentunit",
        width=8,
    ),
    series(
        "Aborted batches",
        "Batches per second whose transaction was aborted. They take disk space, and read_committed consumers skip "
        "them.",
        [('topk(6, sum by (topic) (rate(oncelog_aborted_batches_total{@,topic=~"$topic"}[~])))', "{{topic}}")],
        unit="ops",
        width=8,
    ),
    series(
        "Duration of aborted transactions",
        "From the first partition added to the last marker written. Transactions that timed out show the length of "
        "their timeout.",
        [(quantile(q, DURATION, matchers='@,outcome="abort"'), name) for q, name in ((0.5, "p50"), (0.99, "p99"))],
        unit="s",
        width=8,
    ),
]

LOST = [
    stat(
        "Lost commits",
        "Commits that arrived after a timeout or an operator had aborted their transaction, and are neither "
        "replayed nor "
        "dismissed. Transactions that included consumer offsets are not counted, but `oncelog txn lost` lists them "
        "too. A replay writes the records again, so use it only for an application that, like Flink, does not "
        "repeat the work.",
        "sum(once(oncelog_lost_commits{@}))",
        at=steps((1, RED)),
        width=8,
    ),
    stat(
        "Age of the newest lost commit",
        "Time since the newest lost commit arrived, or 0 when there is no lost commit.",
        f"(time() - {NEWEST_LOST}) * ({NEWEST_LOST} > bool 0)",
        unit="s",
        width=8,
    ),
    stat(
        "Memory for timed-out transactions",
        "Memory in which the broker tracks the records of timed-out transactions, so that a late commit can be "
        "replayed. The limit is a sixteenth of memory.state_bytes. At the limit, the broker first forgets "
        "transactions that included consumer offsets, and then transactions whose commit has not arrived.",
        "sum(once(oncelog_timed_out_transactions_bytes{@}))",
        unit="bytes",
        width=8,
    ),
    series(
        "Late commits",
        "Commits per second that arrived after a timeout or an operator had aborted their transaction. "
        "The log names their ids. After an eviction for lack of memory, such a commit is not noticed.",
        [
            ("sum(rate(oncelog_late_commits_total{@}[~]))", "commits"),
            ("sum(rate(oncelog_timed_out_transactions_evicted_total{@}[~]))", "evictions"),
        ],
        unit="ops",
    ),
    series(
        "Share of a long timeout used",
        "The largest share of its timeout that an open transaction has used. The panel covers only the long "
        "timeouts that transactions.max_timeout_ms_by_prefix allows. At 100 % the broker aborts the transaction.",
        [("max(oncelog_transaction_long_timeout_used_ratio{@})", "used")],
        unit="percentunit",
        most=1,
        at=steps((0.5, YELLOW), (0.8, RED)),
    ),
]

ZOMBIES = [
    series(
        "Transactional ids taken over",
        "Times per second that a client starts to use a transactional.id that was in use before. connected: the "
        "previous client is still running, so two clients share the id. gone: the previous client had disconnected "
        "or timed out. same: the same client came back after a restart.",
        [("sum by (previous) (rate(oncelog_transactional_id_takeovers_total{@}[~]))", "{{previous}}")],
        unit="ops",
        width=8,
    ),
    series(
        "Batches and late requests refused",
        "Batches per second refused because of their sequence number, producer epoch or transaction state. late: "
        "requests that their client may have given up. A client that has not repeats them, as some do after each abort.",
        [
            ("sum by (error) (rate(oncelog_producer_sequence_errors_total{@}[~]))", "{{error}}"),
            ("sum(rate(oncelog_late_requests_total{@}[~]))", "late"),
        ],
        unit="ops",
        width=8,
    ),
    series(
        "Offset commits without group generation",
        "Transactional offset commits per second that do not say which generation of the consumer group they belong "
        "to. A paused instance can then overwrite newer offsets, and records are processed twice. The log names the "
        "groups.",
        [("sum(rate(oncelog_unguarded_transactional_offset_commits_total{@}[~]))", "commits")],
        unit="ops",
        width=8,
    ),
    stat(
        "Duplicate batches dropped",
        "Batches that producers sent again in the range shown, and that were not stored a second time.",
        "sum(increase(oncelog_producer_duplicate_batches_total{@}[$__range]))",
        width=6,
        decimals=0,
    ),
    stat(
        "Producer epochs near exhaustion",
        "Transactional ids with fewer than 1000 producer epochs left. These ids get a new producer id "
        "automatically.",
        "sum(once(oncelog_producer_epochs_near_exhaustion{@}))",
        width=6,
        at=steps((1, YELLOW)),
    ),
    stat(
        "Producers",
        "Producers whose sequence numbers the broker tracks, counted once for each partition. Steady growth means "
        "that applications keep creating new producers.",
        "sum(once(oncelog_producer_ids{@}))",
        width=6,
    ),
    stat(
        "Transactional ids",
        "Transactional ids that the broker knows. An unused id expires after transactions.id_expiration_ms.",
        "sum(once(oncelog_transactional_ids{@}))",
        width=6,
    ),
]

CONSUMERS = [
    series(
        "Blocked fetches",
        "Partitions per second for which a read_committed fetch returned nothing although there are newer records: a "
        "transaction is open before them.",
        [("sum(rate(oncelog_read_committed_fetches_held_total{@}[~]))", "fetches")],
        unit="ops",
        width=8,
    ),
    series(
        "Aborted transactions skipped",
        "Aborted transactions per second that read_committed consumers were told to skip.",
        [("sum(rate(oncelog_aborted_ranges_sent_total{@}[~]))", "transactions")],
        unit="ops",
        width=8,
    ),
    series(
        "Offsets in open transactions",
        "Offsets committed in a transaction that is still open. They take effect when it commits.",
        [("sum(once(oncelog_pending_transactional_offset_commits{@}))", "offsets")],
        width=8,
    ),
]

COORDINATOR = [
    stat(
        "Last startup duration",
        "Time from starting the process, or from becoming a cluster's leader, until clients were served.",
        "max(oncelog_start_duration_seconds{@})",
        unit="s",
        at=steps((10, YELLOW), (30, RED)),
        width=8,
    ),
    stat(
        "Failed consistency checks",
        "Internal consistency checks that failed since the process started. Anything but 0 is a bug in oncelog: "
        "please report it.",
        "sum(oncelog_invariant_violations_total{@})",
        at=steps((1, RED)),
        width=8,
    ),
    stat(
        "Actions of operators",
        "Transactions aborted, producers fenced, and lost commits replayed or dismissed, in the range shown.",
        "sum(increase(oncelog_operator_actions_total{@}[$__range]))",
        decimals=0,
        width=8,
    ),
    series(
        "fsync latency of commits",
        "Duration of one fsync of the journal and of meta.db (ledger). A commit waits for the journal, or for meta.db "
        "if there is no journal.",
        [(quantile(q, "oncelog_fsync_duration_seconds", by="file, le", matchers='@,file!="log"'), "{{file}} " + name)
         for q, name in ((0.5, "p50"), (0.99, "p99"))],
        unit="s",
        width=6,
    ),
    series(
        "Writes to meta.db refused: disk full",
        "Failed attempts per second to store the state of transactions or groups because the disk is full.",
        [("sum(rate(oncelog_transaction_log_append_retries_total{@}[~]))", "failed")],
        unit="ops",
        width=6,
    ),
    series(
        "Transaction verifications",
        "Batches per second for which a partition had to ask the coordinator whether the producer has an open "
        "transaction.",
        [("sum by (result) (rate(oncelog_transaction_verifications_total{@}[~]))", "{{result}}")],
        unit="ops",
        width=6,
    ),
    series(
        "Transaction verification latency",
        "Average time that a partition waits for the coordinator to verify a transaction. The value is 0 when no "
        "verification was needed, which is normal.",
        [
            (
                f"sum(rate({VERIFYING}_sum{{@}}[~])) / (sum(rate({VERIFYING}_count{{@}}[~])) > 0) or {ZERO}",
                "mean",
            )
        ],
        unit="s",
        width=6,
    ),
    series(
        "History: reach",
        "Age of the oldest entry in the topic __transactions. No audit can go back further. If it stays below the "
        "topic's retention.ms, raise its retention.bytes.",
        [("max(once(oncelog_history_oldest_entry_age_seconds{@}))", "oldest entry")],
        unit="s",
        width=8,
    ),
    series(
        "History: entries that wait",
        "Memory of the entries that are not in the topic __transactions yet. It keeps growing only while that topic "
        "cannot be written.",
        [("sum(once(oncelog_history_waiting_bytes{@}))", "waiting")],
        unit="bytes",
        width=8,
    ),
    series(
        "History: entries dropped",
        "Transactions per second that get no entry in the topic __transactions, because too many entries wait. The "
        "transactions themselves are not affected.",
        [("sum(rate(oncelog_history_entries_dropped_total{@}[~]))", "dropped")],
        unit="ops",
        width=8,
    ),
]

DASHBOARD = dashboard(
    "transactions",
    "Exactly-once transactions: their health, what blocks consumers, how long commits take, and which producers were "
    "fenced.",
    [("Signals", SIGNALS)],
    folded=[
        ("Health", HEALTHY),
        ("Blocked read_committed consumers", HOLDING),
        ("Commit latency and markers", COMMITTING),
        ("Commits and aborts", OUTCOMES),
        ("Timeouts and lost commits", LOST),
        ("Fencing and duplicates", ZOMBIES),
        ("Consumers", CONSUMERS),
        ("Transaction coordinator", COORDINATOR),
    ],
    more=[TOPIC, CONSOLE],
)
