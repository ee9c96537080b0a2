"""Consumers: the lag of groups, and whether they or open transactions cause it."""

from grafana import GROUP, TOPIC, YELLOW, ZERO, dashboard, quantile, series, stat, steps

LAG = "oncelog_group_lag_records"
STABLE, WATERMARK = 'to="last_stable_offset"', 'to="watermark"'
REQUESTS = "oncelog_requests_total"
MEMBERSHIP = "JoinGroup|SyncGroup|LeaveGroup|Heartbeat|ConsumerGroupHeartbeat|ShareGroupHeartbeat|StreamsGroupHeartbeat"
SELECTED = '@,group=~"$group"'
TO_STABLE, TO_WATERMARK = (f"once({LAG}{{{SELECTED},{to}}})" for to in (STABLE, WATERMARK))
PENDING = f"once(oncelog_group_held_records{{{SELECTED}}})"


def pending(by: str) -> str:
    """Releases before 0.5 lack the series."""
    return f"(sum{by} ({PENDING}) or 0 * sum{by} ({TO_STABLE}))"


def held_back(by=""):
    return f"clamp_min(sum{by} ({TO_WATERMARK}) - sum{by} ({TO_STABLE}), 0) + {pending(by)}"


OWN = f"sum by (group) ({TO_STABLE}) - {pending(' by (group)')}"

GLANCE = [
    stat(
        "Active groups",
        "Consumer groups that have members.",
        'sum(once(oncelog_groups{@,state!="empty"}))',
    ),
    stat(
        "Members",
        "Members of all consumer groups.",
        "sum(once(oncelog_group_members{@}))",
    ),
    stat(
        "Rebalancing groups",
        "Groups that are distributing their partitions or tasks at this moment. Their members may not read meanwhile.",
        'sum(once(oncelog_groups{@,state=~"preparing_rebalance|completing_rebalance|assigning|reconciling"}))',
        at=steps((1, YELLOW)),
    ),
    stat(
        "Largest lag",
        "Records that the slowest group has not read yet, excluding records that open transactions block.",
        f"max({OWN})",
    ),
    stat(
        "Blocked by transactions",
        "Records that groups cannot read with read_committed yet because a transaction is open, summed over all "
        "groups.",
        held_back(),
    ),
    stat(
        "Blocked fetches",
        "Partitions per second for which a read_committed fetch returned nothing although there are newer records: a "
        "transaction is open before them.",
        "sum(rate(oncelog_read_committed_fetches_held_total{@}[~]))",
        unit="ops",
    ),
]

BEHIND = [
    series(
        "Lag by group",
        "Records that a read_committed consumer could read and has not read yet: the lag that the group itself "
        "causes. Commit and abort markers count as records, so a group that has read everything may show 1 per "
        "partition for a moment. The top six groups.",
        [(f"topk(6, {OWN})", "{{group}}")],
        width=8,
    ),
    series(
        "Lag to end by group",
        "All records that the group has not read yet, including those that open transactions block. The top six groups.",
        [(f"topk(6, sum by (group) ({TO_WATERMARK}))", "{{group}}")],
        width=8,
    ),
    series(
        "Lag caused by open transactions",
        "Records that a transaction hides, or that wait because it carries the group's offsets. The consumers are not "
        "the cause: see the Transactions dashboard.",
        [(f"topk(6, {held_back(' by (group)')})", "{{group}}")],
        width=8,
    ),
    series(
        "Lag in seconds by group",
        "Age of the oldest committed record that a group has not processed. A replay makes it large too. The top six "
        "pairs of a group and a topic.",
        [(f"topk(6, max by (group, topic) (oncelog_group_lag_seconds{{{SELECTED}}}))", "{{group}} in {{topic}}")],
        unit="s",
    ),
    series(
        "Offset commits",
        "Offset commits per second: by the consumer itself (OffsetCommit), or as part of a transaction "
        "(TxnOffsetCommit).",
        [(f'sum by (api) (rate({REQUESTS}{{@,api=~"OffsetCommit|TxnOffsetCommit"}}[~]))', "{{api}}")],
        unit="reqps",
        width=6,
    ),
    series(
        "Offsets in open transactions",
        "Offsets committed in a transaction that is still open. They take effect when it commits.",
        [("sum(once(oncelog_pending_transactional_offset_commits{@}))", "offsets")],
        width=6,
    ),
    series(
        "Commits that overtook a transaction",
        "Offset commits per second that passed input whose transaction had not committed yet. An abort or a crash "
        "can lose such input. The log names the groups, which need enable.auto.commit=false.",
        [("sum(rate(oncelog_transactions_overtaken_total{@}[~]))", "commits")],
        unit="ops",
        width=12,
    ),
    series(
        "Age of the audits",
        "Time since the broker's check of a stored rule was last up to date. It is below half a minute unless an open "
        "transaction holds the check back, or the check fails or cannot keep up. The top six rules.",
        [(f"topk(6, max by (group, rule) (oncelog_audit_age_seconds{{{SELECTED}}}))", "{{group}} by {{rule}}")],
        unit="s",
        width=12,
    ),
]

GROUPS = [
    series(
        "Groups by state",
        "Number of groups in each state. empty: the group has committed offsets, but no members. not_ready: a "
        "streams group has members, but no tasks.",
        [("sum by (state) (once(oncelog_groups{@}))", "{{state}}")],
        width=6,
        stack=True,
        colored=("stable", "preparing_rebalance", "empty", "completing_rebalance", "not_ready", "assigning", "reconciling"),
    ),
    series(
        "Members by broker",
        "Members of all consumer groups.",
        [("sum by (instance) (oncelog_group_members{@})", "{{instance}}")],
        width=6,
    ),
    series(
        "Group membership requests",
        "Requests per second of group members. Constant JoinGroup requests mean that a group keeps rebalancing: its "
        "members are too slow to poll, or crash.",
        [(f'sum by (api) (rate({REQUESTS}{{@,api=~"{MEMBERSHIP}"}}[~]))', "{{api}}")],
        unit="reqps",
        width=6,
    ),
    series(
        "Groups without active consumers",
        "Groups that have committed offsets but have no members, and have committed nothing in the last ten minutes: "
        "their application is stopped, or they are abandoned. One that has run for long raises OncelogGroupStopped "
        "when records wait for it.",
        [
            (f'sum(once(oncelog_group_active{{{SELECTED},group!="(other)"}}) == bool 0) or {ZERO}', "not active"),
        ],
        width=6,
    ),
    series(
        "Deliveries to share groups",
        "Records per second by how their delivery ended. abandoned: the lock timed out, or the member went away. "
        "exhausted: the record reached the delivery limit, and is not delivered again.",
        [("sum by (outcome) (rate(oncelog_share_deliveries_total{@}[~]))", "{{outcome}}")],
        width=6,
    ),
    series(
        "Records that share groups gave up",
        "Records per second that were rejected or reached the delivery limit. dropped: the group has no usable "
        "dead-letter topic, so only the broker's log names them.",
        [("sum by (fate) (rate(oncelog_share_given_up_total{@}[~]))", "{{fate}}")],
        width=6,
    ),
    series(
        "Dead letters not written yet",
        "Records that a share group gave up and that are not in its dead-letter topic yet. If the number stays "
        "above 0, the dead-letter topic cannot be written, and the group will stop when its record locks are used "
        "up.",
        [("sum(once(oncelog_share_dead_letters_waiting{@}))", "waiting")],
        width=6,
    ),
    series(
        "Groups by type",
        "classic and consumer (KIP-848) are the two protocols of consumer groups. share groups use topics as queues. "
        "streams groups (KIP-1071) assign the tasks of Kafka Streams.",
        [("sum by (type) (once(oncelog_groups_by_type{@}))", "{{type}}")],
        width=6,
        stack=True,
    ),
]

STREAMS = [
    series(
        "Tasks by role",
        "Tasks assigned to the members of streams groups. An active task processes records. A standby task keeps a "
        "copy of an active task's state, for a fast failover.",
        [(f"sum by (role) (once(oncelog_streams_tasks{{{SELECTED}}}))", "{{role}}")],
        width=8,
        stack=True,
    ),
    series(
        "Lag of standbys",
        "Changelog records that a group's standby tasks have not read yet, as the members last reported. A standby "
        "task must read these records before it can become active. The top six groups.",
        [(f"topk(6, sum by (group) (once(oncelog_streams_standby_lag_records{{{SELECTED}}})))", "{{group}}")],
        width=8,
    ),
    series(
        "Groups that are not ready",
        "Streams groups whose members get no tasks, by the reason. The console and `oncelog group show` name the topics "
        "that are missing or have the wrong number of partitions.",
        [(f"sum by (reason) (once(oncelog_streams_not_ready{{{SELECTED}}}))", "{{reason}}")],
        width=8,
        stack=True,
    ),
]

READING = [
    series(
        "Bytes read by topic",
        "Bytes per second sent to consumers. The top six topics.",
        [('topk(6, sum by (topic) (rate(oncelog_fetched_bytes_total{@,topic=~"$topic"}[~])))', "{{topic}}")],
        unit="Bps",
        width=8,
    ),
    series(
        "Records held by topic",
        "Records that are written but cannot be read with read_committed yet. Worst partition of each topic; the "
        "top six topics.",
        [('topk(6, max by (topic) (oncelog_partition_lso_lag_records{@,topic=~"$topic"}))', "{{topic}}")],
        width=8,
    ),
    series(
        "Blocked fetches, and aborted transactions skipped",
        "Partitions per second for which a read_committed fetch returned nothing because of an open transaction; and "
        "aborted transactions per second that consumers were told to skip.",
        [
            ("sum(rate(oncelog_read_committed_fetches_held_total{@}[~]))", "blocked fetches"),
            ("sum(rate(oncelog_aborted_ranges_sent_total{@}[~]))", "aborted transactions skipped"),
        ],
        unit="ops",
        width=8,
    ),
    series(
        "Fetch latency",
        "Time to respond to a Fetch request, including the wait for new records.",
        [(quantile(q, "oncelog_request_duration_seconds", matchers='@,api="Fetch"'), name)
         for q, name in ((0.5, "p50"), (0.99, "p99"))],
        unit="s",
        width=8,
    ),
    series(
        "Fetch sessions",
        "Consumers whose fetch requests only name the partitions that changed (KIP-227).",
        [("sum(once(oncelog_fetch_sessions{@}))", "sessions")],
        width=8,
    ),
    series(
        "Fetch sessions evicted",
        "Fetch sessions per second evicted from the full cache. Their consumers send a full request, which "
        "only costs time.",
        [("sum(rate(oncelog_fetch_sessions_evicted_total{@}[~]))", "evicted")],
        unit="ops",
        width=8,
    ),
    series(
        "Aborted records read",
        "Records of aborted transactions per second that were sent to read_uncommitted consumers, which cannot tell "
        "them from committed records. Set isolation.level=read_committed in the consumer, or as a topic config that "
        "applies to all consumers. The top six clients.",
        [
            (
                'topk(6, sum by (topic, client_id) (rate(oncelog_aborted_records_read_total{@,topic=~"$topic"}[~])))',
                "{{client_id}} from {{topic}}",
            )
        ],
        unit="ops",
        width=24,
    ),
]

DASHBOARD = dashboard(
    "consumers",
    "Consumer groups: their lag, and how much of it open transactions cause.",
    [
        ("At a glance", GLANCE),
        ("Lag", BEHIND),
        ("Groups", GROUPS),
        ("Streams groups", STREAMS),
        ("Fetching", READING),
    ],
    more=[TOPIC, GROUP],
)
