"""The Broker dashboard: health, requests, disk and process."""

from grafana import (
    GREEN,
    RED,
    TOPIC,
    YELLOW,
    bars,
    dashboard,
    nan_says,
    quantile,
    readiness,
    series,
    stat,
    steps,
    table,
    yes_or_no,
)

REQUESTS = "oncelog_requests_total"
ERRORS = "oncelog_request_errors_total"
LATENCY = "oncelog_request_duration_seconds"
SYNC = "oncelog_fsync_duration_seconds"
# Excludes requests that wait for records or for other group members.
WORKING = '@,api!~"Fetch|JoinGroup|SyncGroup"'

# The metric has no series before the first error, and the panel should show 0 until then.
ERROR_RATE = f"(sum(rate({ERRORS}{{@}}[~])) or vector(0))"

# The forecast of instance:oncelog_disk_low_in_hours:half_hour in alerts/oncelog.rules.yml, in seconds and capped at one
# day. It is repeated here so that the panel works without the recording rules.
FREE, LOW, DAY = "oncelog_disk_free_bytes{@}", "last_over_time(oncelog_disk_low_free_bytes{@}[15m])", 86400
LOWEST = f"min_over_time({FREE}[15m])"
LOWEST_BEFORE = f"(min_over_time({FREE}[6h] offset 30m) > {LOW} or {FREE} offset 30m)"
UNTIL_REFUSED = (
    f"clamp_max(1800 * clamp_min({LOWEST} - {LOW}, 0) / ({LOWEST_BEFORE} - {LOWEST} > 0), {DAY}) "
    f"unless {FREE} > max_over_time({FREE}[1h] offset 15m) "
    f"or {DAY} * (oncelog_disk_total_bytes{{@}} > bool 0)"
)
# The forecast outlasts a leader that has died by its window.
WAS_IN_CLUSTER = "last_over_time(oncelog_cluster_leader{@}[15m])"


HEALTH = [
    readiness("Ready", width=3),
    stat(
        "Uptime",
        "Time since the broker last started or became its cluster's leader. With several brokers selected, the "
        "panel shows the shortest time.",
        "min(time() - oncelog_start_time_seconds{@})",
        unit="s",
        width=3,
    ),
    stat(
        "Partitions offline",
        "Partitions that are partly or wholly unreadable because their files are damaged. /readyz names each file "
        "and the position of the damage.",
        "sum(once(oncelog_partitions_offline{@}))",
        at=steps((1, RED)),
        width=3,
    ),
    stat(
        "Disk free",
        "Percentage of the disk that is free, or in cluster mode of the journal. With several brokers selected, the "
        "panel shows the lowest value.",
        "min(oncelog_disk_free_bytes{@} / oncelog_disk_total_bytes{@})",
        unit="percentunit",
        at=steps((0.05, YELLOW), (0.15, GREEN), base=RED),
        decimals=0,
        width=3,
    ),
    stat(
        "Records refused",
        "Whether a broker refuses new records because its disk is almost full.",
        "max(oncelog_disk_space_low{@})",
        at=steps((1, RED)),
        mappings=yes_or_no(yes=RED, no=GREEN),
        width=3,
    ),
    stat(
        "Connections",
        "Open client connections.",
        "sum(oncelog_connections{@})",
        width=3,
    ),
    stat(
        "Requests",
        "Requests per second, of all types. In a cluster, only requests that the leader served are counted.",
        f"sum(rate({REQUESTS}{{@}}[~]))",
        unit="reqps",
        width=3,
    ),
    stat(
        "Responses with an error",
        "Share of the responses that carry an error code. Some are normal: fencing and rebalances are reported as "
        "errors too.",
        f"{ERROR_RATE} / sum(rate({REQUESTS}{{@}}[~]))",
        unit="percentunit",
        at=steps((0.05, YELLOW), (0.2, RED)),
        mappings=nan_says("no requests"),
        decimals=1,
        width=3,
    ),
]

TRAFFIC = [
    series(
        "Bytes written by topic",
        "Bytes per second from producers, compressed as they were sent. The top six topics.",
        [('topk(6, sum by (topic) (rate(oncelog_produced_bytes_total{@,topic=~"$topic"}[~])))', "{{topic}}")],
        unit="Bps",
        width=8,
    ),
    series(
        "Bytes read by topic",
        "Bytes per second sent to consumers. The top six topics.",
        [('topk(6, sum by (topic) (rate(oncelog_fetched_bytes_total{@,topic=~"$topic"}[~])))', "{{topic}}")],
        unit="Bps",
        width=8,
    ),
    series(
        "Records written by topic",
        "Records per second from producers. The top six topics.",
        [('topk(6, sum by (topic) (rate(oncelog_produced_records_total{@,topic=~"$topic"}[~])))', "{{topic}}")],
        unit="ops",
        width=8,
    ),
    series(
        "Records per batch",
        "Average number of records in a batch. Small batches cost producers and the broker more time per record.",
        [
            (
                'sum by (topic) (rate(oncelog_produced_records_total{@,topic=~"$topic"}[~])) / '
                '(sum by (topic) (rate(oncelog_produced_batches_total{@,topic=~"$topic"}[~])) > 0)',
                "{{topic}}",
            )
        ],
        width=8,
    ),
    series(
        "Topics and partitions",
        "Number of topics, and of their partitions.",
        [("sum(once(oncelog_topics{@}))", "topics"), ("sum(once(oncelog_partitions{@}))", "partitions")],
        width=8,
    ),
    series(
        "Connections by listener",
        "Open client connections, by the listener they use.",
        [("sum by (listener) (oncelog_connections{@})", "{{listener}}")],
        width=8,
    ),
    series(
        "Connections by software",
        "Open client connections, by the software and version that they name. `oncelog clients` lists their client ids "
        "and hosts. The top six versions.",
        [("topk(6, sum by (software, version) (oncelog_client_connections{@}))", "{{software}} {{version}}")],
        width=8,
    ),
    series(
        "Authentications",
        "Authentications per second with SASL or a client certificate, by result. The log says why one failed.",
        [("sum by (result) (rate(oncelog_authentications_total{@}[~]))", "{{result}}")],
        width=8,
    ),
    series(
        "Connections refused",
        "Connections per second that were closed because they did not authenticate, or because their address has too "
        "many. The log names the address.",
        [("sum by (reason) (rate(oncelog_connections_refused_total{@}[~]))", "{{reason}}")],
        width=8,
        colored=("address_limit", "credentials", "displaced", "expired", "protocol", "timeout", "tls", "token_keys"),
    ),
    series(
        "Denied requests",
        "Requests per second that ACLs denied, by resource type. The log names the principal and the missing "
        "permission.",
        [("sum by (resource_type) (rate(oncelog_authorization_denials_total{@}[~]))", "{{resource_type}}")],
        width=24,
    ),
    series(
        "Connections to the wrong listener",
        "Connections per second from other machines to a listener that advertises a loopback address. "
        "Such clients connect once and then cannot reach the broker. The log names the setting to change.",
        [("sum by (listener) (rate(oncelog_wrong_door_connections_total{@}[~]))", "{{listener}}")],
        width=12,
    ),
    series(
        "Trace spans lost",
        "Trace spans per second that did not reach the collector, because it is down or too slow. Only tracing is "
        "affected.",
        [("sum by (instance) (rate(oncelog_trace_spans_dropped_total{@}[~]))", "{{instance}}")],
        width=12,
    ),
]

REQUEST = [
    series(
        "Requests by type",
        "Requests per second. The top six types.",
        [(f"topk(6, sum by (api) (rate({REQUESTS}{{@}}[~])))", "{{api}}")],
        unit="reqps",
        stack=True,
    ),
    series(
        "Errors by type",
        "Responses per second with an error code, by request type and error. The line \"none\" is always 0, so that the "
        "panel is not empty when there are no errors.",
        [
            (f"topk(6, sum by (api, error) (rate({ERRORS}{{@}}[~])))", "{{api}} {{error}}"),
            (f"0 * sum(rate({REQUESTS}{{@}}[~]))", "none"),
        ],
        unit="reqps",
    ),
    series(
        "Produce latency",
        "Time from reading the request until its response is ready. With acks=all that includes writing the records "
        "to disk.",
        [
            (quantile(q, LATENCY, matchers='@,api="Produce"'), name)
            for q, name in ((0.5, "p50"), (0.99, "p99"), (0.999, "p99.9"))
        ],
        unit="s",
        width=8,
    ),
    series(
        "Fetch latency",
        "Time to respond to a Fetch request, including the wait for new records. For an idle consumer, the latency "
        "equals its fetch.max.wait.ms.",
        [(quantile(q, LATENCY, matchers='@,api="Fetch"'), name) for q, name in ((0.5, "p50"), (0.99, "p99"))],
        unit="s",
        width=8,
    ),
    series(
        "Commit and abort latency (EndTxn)",
        "Time from reading the request until the transaction is committed or aborted and the response is ready.",
        [(quantile(q, LATENCY, matchers='@,api="EndTxn"'), name) for q, name in ((0.5, "p50"), (0.99, "p99"))],
        unit="s",
        width=8,
    ),
    bars(
        "Slowest request types",
        "99th percentile of the latency of each request type over the last few minutes. Request types that wait by "
        "design, such as Fetch, are left out.",
        (f"topk(10, {quantile(0.99, LATENCY, by='api, le', matchers=WORKING)} > 0)", "{{api}}"),
        unit="s",
    ),
    series(
        "Request queue time",
        "How long requests wait before the broker reads them because requests in progress use all of "
        "net.request_memory_bytes.",
        [(quantile(q, "oncelog_request_queue_seconds"), name) for q, name in ((0.5, "p50"), (0.99, "p99"))],
        unit="s",
    ),
    series(
        "Throttling",
        "Seconds of throttle time imposed each second, which is about the number of connections that wait because "
        "they exceed a quota. The log names the clients.",
        [("sum by (quota) (rate(oncelog_throttle_seconds_sum{@}[~]))", "{{quota}}")],
        width=24,
    ),
]

STORAGE = [
    series(
        "fsync latency",
        "Duration of one fsync, for the journal, partition logs (log) and meta.db (ledger). Commits and small "
        "writes wait for the journal, large writes for their log.",
        [
            (quantile(0.5, SYNC, by="file, le"), "{{file}} p50"),
            (quantile(0.99, SYNC, by="file, le"), "{{file}} p99"),
        ],
        unit="s",
        width=6,
        at=steps((0.1, YELLOW), (1, RED)),
    ),
    series(
        "fsync calls",
        "fsync calls per second, for the journal, partition logs (log) and meta.db (ledger).",
        [(f"sum by (file) (rate({SYNC}_count{{@}}[~]))", "{{file}}")],
        unit="ops",
        width=6,
    ),
    series(
        "Disk space",
        "Free and total disk space, and the threshold below which the broker refuses records "
        "(storage.low_free_bytes). In cluster mode, the total is the journal's limit, and free space is the space "
        "left in the journal or the cache.",
        [
            ("min by (instance) (oncelog_disk_free_bytes{@})", "{{instance}} free"),
            ("max by (instance) (oncelog_disk_reclaiming_bytes{@})", "{{instance}} being freed"),
            ("max by (instance) (oncelog_disk_total_bytes{@})", "{{instance}} total"),
            ("max by (instance) (oncelog_disk_low_free_bytes{@})", "{{instance}} refuses records below"),
        ],
        unit="bytes",
        width=6,
    ),
    series(
        "Time until records are refused",
        "Forecast: when free disk space reaches the level below which the broker refuses records, if it keeps falling "
        "as in the last half hour. One day means a day or more, or that free space is not falling. There is no "
        "forecast in cluster mode.",
        [(f"min by (instance) (({UNTIL_REFUSED}) unless {WAS_IN_CLUSTER})", "{{instance}}")],
        unit="s",
        width=6,
        at=steps((3600, YELLOW), (4 * 3600, GREEN), base=RED),
    ),
    series(
        "Size of partition logs",
        "Bytes in the logs of the partitions that have been used since startup.",
        [("sum by (instance) (oncelog_log_bytes{@})", "{{instance}}")],
        unit="bytes",
        width=6,
    ),
    series(
        "Log segments",
        "Segment files of the partitions that have been used since startup.",
        [("sum by (instance) (oncelog_log_segments{@})", "{{instance}}")],
        width=6,
    ),
    series(
        "Bytes deleted",
        "Bytes per second deleted from partition logs, by retention or because a client asked for it.",
        [("sum by (instance) (rate(oncelog_log_bytes_removed_total{@}[~]))", "{{instance}}")],
        unit="Bps",
        width=6,
    ),
    series(
        "Segments deleted",
        "Segment files per second deleted from partition logs. Retention always deletes whole segments.",
        [("sum by (instance) (rate(oncelog_log_segments_removed_total{@}[~]))", "{{instance}}")],
        unit="ops",
        width=6,
    ),
    series(
        "Compaction",
        "Bytes per second that compaction reads, and bytes per second that it frees.",
        [
            ("sum by (instance) (rate(oncelog_compaction_read_bytes_total{@}[~]))", "{{instance}} read"),
            ("sum by (instance) (rate(oncelog_compaction_removed_bytes_total{@}[~]))", "{{instance}} removed"),
        ],
        unit="Bps",
        width=6,
    ),
    series(
        "Bytes to compact",
        "Size of the segments that are eligible for compaction and not compacted yet. A log is compacted when these "
        "segments reach min.cleanable.dirty.ratio of its size.",
        [("sum by (instance) (oncelog_compaction_dirty_bytes{@})", "{{instance}}")],
        unit="bytes",
        width=6,
    ),
    series(
        "Compaction passes",
        "Completed passes over a partition per second.",
        [("sum by (instance) (rate(oncelog_compaction_passes_total{@}[~]))", "{{instance}}")],
        unit="ops",
        width=6,
    ),
    series(
        "Compaction delay",
        "How long compaction has been working on the partitions that were due at its last check.",
        [("sum by (instance) (oncelog_compaction_delay_seconds{@})", "{{instance}}")],
        unit="s",
        width=12,
    ),
    series(
        "Memory for state",
        "Estimated memory for the state that clients create, such as topics, groups and transactional ids. Each "
        "kind of state may use two thirds of the limit, after which the broker refuses more state of that kind.",
        [
            ("sum by (instance, kind) (oncelog_state_bytes{@})", "{{instance}} {{kind}}"),
            ("sum by (instance) (oncelog_state_limit_bytes{@})", "{{instance}} limit"),
        ],
        unit="bytes",
        width=12,
    ),
    series(
        "Limits on state",
        "How much of its limit in bytes or in number each kind of state has taken. At 100 %, the broker refuses more "
        "of that kind.",
        [("max by (instance, kind) (oncelog_state_used_ratio{@})", "{{instance}} {{kind}}")],
        unit="percentunit",
        width=24,
    ),
    stat(
        "Failed compactions",
        "Partitions whose last compaction failed, for example on a full disk or a damaged segment. They are served as "
        "before and keep growing. The broker's log has the reason.",
        "sum(once(oncelog_compaction_failed_partitions{@}))",
        at=steps((1, YELLOW)),
        width=6,
    ),
    series(
        "Scrub",
        "Bytes per second that the scrub reads and verifies. The scrub checks all stored records for damage in the "
        "background.",
        [("sum by (instance) (rate(oncelog_scrub_bytes_total{@}[~]))", "{{instance}}")],
        unit="Bps",
        width=8,
    ),
    stat(
        "Last scrub",
        "Time since the scrub last finished checking all partitions, or since startup if no scrub has finished yet. "
        "With several brokers selected, the panel shows the longest time.",
        "max(time() - (oncelog_scrub_finished_timestamp_seconds{@} > 0 or oncelog_start_time_seconds{@}))",
        unit="s",
        width=8,
    ),
    series(
        "Damaged partitions",
        "The partitions in which a read, recovery or the scrub has found damage.",
        [("max by (topic, partition) (oncelog_partition_damaged{@})", "{{topic}} {{partition}}")],
        unit="short",
        width=8,
    ),
    stat(
        "Unverified bytes",
        "Bytes of partition logs that recovery would have to verify if the broker crashed now.",
        "sum(once(oncelog_checkpoint_debt_bytes{@}))",
        unit="bytes",
        width=6,
    ),
    stat(
        "Bytes verified at startup",
        "Bytes of partition logs that the last startup had to verify because the broker had not been shut down "
        "cleanly.",
        "sum(oncelog_log_verified_bytes_total{@})",
        unit="bytes",
        width=6,
    ),
    stat(
        "Last startup duration",
        "Time from starting the process, or from becoming a cluster's leader, until clients were served.",
        "max(oncelog_start_duration_seconds{@})",
        unit="s",
        at=steps((10, YELLOW), (30, RED)),
        width=6,
    ),
    stat(
        "Emergency disk space used",
        "How often, in the range shown, the disk was completely full and the broker used its reserved space "
        "(storage.reserve_bytes) to store commits and aborts.",
        "sum(increase(oncelog_disk_reserve_spent_total{@}[$__range]))",
        at=steps((1, YELLOW)),
        decimals=0,
        width=6,
    ),
    series(
        "Journal stalls",
        "Times per second that writes waited because the journal was full. A few stalls are normal while the "
        "journal grows after startup. If stalls continue, raise storage.journal_bytes or use a faster disk.",
        [("sum by (instance) (rate(oncelog_journal_stalls_total{@}[~]))", "{{instance}}")],
        unit="ops",
        width=8,
    ),
    stat(
        "Last journal erasure",
        "Time since a single node last erased old records from its journal, which happens at every retention check. "
        "Before the first erasure, the panel shows the time since startup.",
        "max(time() - (oncelog_journal_erased_until_timestamp_seconds{@} > 0 or oncelog_start_time_seconds{@}))",
        unit="s",
        width=4,
    ),
    series(
        "Rounds",
        "Small requests that are ready at the same time are stored in one round, so under load there are fewer rounds "
        "than requests. A stall is a round of 50 ms or more: writes to the page cache block, or the broker lacks CPU. "
        "In a pause, the whole broker has stood still for more than a second.",
        [
            ("sum by (instance) (rate(oncelog_rounds_total{@}[~]))", "{{instance}} rounds"),
            ("sum by (instance) (rate(oncelog_coordinator_turns_total{@}[~]))", "{{instance}} coordinator turns"),
            ("sum by (instance) (rate(oncelog_round_stalls_total{@}[~]))", "{{instance}} stalls"),
            ("sum by (instance, cause) (rate(oncelog_pauses_total{@}[~]))", "{{instance}} pauses: {{cause}}"),
        ],
        unit="ops",
        width=12,
    ),
]

MACHINE = [
    series(
        "CPU",
        "CPU cores in use. Offloaded is 1 while the thread that runs small requests gives work to other cores.",
        [
            ("sum by (instance) (rate(process_cpu_seconds_total{@}[~]))", "{{instance}}"),
            ("max by (instance) (oncelog_rounds_offloaded{@})", "{{instance}} offloaded"),
        ],
        width=6,
    ),
    series(
        "Memory",
        "Resident memory, and the size of the address space, which is not memory in use.",
        [
            ("sum by (instance) (process_resident_memory_bytes{@})", "{{instance}} resident"),
            ("sum by (instance) (process_virtual_memory_bytes{@})", "{{instance}} addresses"),
        ],
        unit="bytes",
        width=6,
    ),
    series(
        "Open files",
        "Open segment files and connections, as a share of the limit of the operating system.",
        [("max by (instance) (process_open_fds{@} / process_max_fds{@})", "{{instance}}")],
        unit="percentunit",
        width=6,
        at=steps((0.6, YELLOW), (0.8, RED)),
        most=1,
    ),
    series(
        "Threads",
        "Threads of the process.",
        [("sum by (instance) (process_threads{@})", "{{instance}}")],
        width=6,
    ),
    series(
        "Age of the gauges",
        "While the coordinator, the disk or the bucket is slow, the gauges that need it keep their last values.",
        [("max by (instance, part) (oncelog_sample_age_seconds{@})", "{{instance}} {{part}}")],
        unit="s",
        width=24,
    ),
    table(
        "Version",
        "Version and revision of each broker.",
        ["oncelog_build_info{@}"],
        hidden=["Value", "Value #A", "job"],
        height=4,
    ),
    table(
        "Durability settings",
        "Each broker's durability settings. With durability = strict, an acknowledged record is on disk.",
        ["oncelog_durability_info{@}"],
        hidden=["Value", "Value #A", "job", "marker_sync"],
        width=6,
        height=4,
    ),
    stat(
        "Topics and groups without own metrics",
        "How often, in the range shown, a topic or group was counted under \"(other)\" because 200 others already "
        "have time series of their own.",
        "sum(increase(oncelog_metrics_series_dropped_total{@}[$__range]))",
        at=steps((1, YELLOW)),
        decimals=0,
        width=6,
    ),
]

CONFIRMS = "oncelog_cluster_confirm_duration_seconds"
BUCKET_CALLS = "oncelog_cluster_bucket_requests_total"
LEADS = "oncelog_cluster_leader{@} == 1"


def cluster_rate(name: str, legend: str) -> tuple[str, str]:
    return f"sum(rate(oncelog_cluster_{name}{{@}}[~]))", legend


def of_leader(name: str) -> str:
    """One series for each cluster. A follower that is cut off from the database keeps old values."""
    return f"max without (instance, pod) (oncelog_cluster_{name}{{@}} and {LEADS})"


def in_role(role: str, condition: str) -> str:
    return f'label_replace(oncelog_cluster_node_id{{@}} and {condition}, "role", "{role}", "", "")'


# A broker has the first role that fits.
ROLES = " or on (job, instance) ".join(
    [
        in_role("leader", LEADS),
        in_role("follower, cannot reach the leader", "oncelog_cluster_leader_unreachable{@} == 1"),
        in_role("follower, warm", "oncelog_cluster_warm{@} == 1"),
        in_role("not warm", "oncelog_cluster_warm{@} == 0"),
    ]
)

MEMBERS = [
    stat(
        "Has a leader",
        "Whether each selected cluster has a leader that can reach the database.",
        "min(max without (instance, pod) (oncelog_cluster_leader{@}))",
        at=steps((1, GREEN), base=RED),
        mappings=yes_or_no(yes=GREEN, no=RED),
        width=3,
    ),
    stat(
        "Members",
        "Number of brokers that the leader has seen in the last five seconds, summed over the selected clusters.",
        f"sum({of_leader('members')})",
        width=3,
    ),
    stat(
        "Warm followers",
        "Followers that are up to date and could take over in a failover without downloading data. With several "
        "clusters selected, the panel shows the lowest count.",
        "min(sum without (instance, pod) (oncelog_cluster_warm{@}))",
        at=steps((1, GREEN), base=YELLOW),
    ),
    stat(
        "Follower lag",
        "How long the slowest follower most recently needed to catch up with the journal. The value is 0 if there "
        "is no follower.",
        "max(oncelog_cluster_follower_lag_seconds{@})",
        unit="s",
    ),
    stat(
        "Differences",
        "Number of settings that differ between a cluster's brokers, summed over the selected clusters. `oncelog "
        "cluster status` names the settings.",
        f"sum({of_leader('differences')})",
        at=steps((1, YELLOW), base=GREEN),
        width=3,
    ),
    stat(
        "Format",
        "Version of the format in which the cluster stores its data. `oncelog cluster upgrade` raises the version. "
        "With several clusters selected, the panel shows the oldest version.",
        f"min({of_leader('format')})",
        width=3,
    ),
    stat(
        "Refused tunnels",
        "Connections to the inter-broker port (cluster.bind) in the range shown that were refused because they did "
        "not come from a member of the cluster.",
        "sum(increase(oncelog_cluster_refused_tunnels_total{@}[$__range]))",
        at=steps((1, YELLOW)),
        decimals=0,
    ),
    table(
        "Members and roles",
        "The role of each broker that Prometheus can reach. A follower that is not warm (ready for a failover) is "
        "starting, lagging, or cut off from the database.",
        [f"({ROLES}) * on (job, instance) group_left (version) oncelog_build_info{{@}}"],
        hidden=["job"],
        named={"Value": "node id"},
    ),
    series(
        "Who leads",
        "A broker's line is at 1 while the broker is the leader and can reach the database. A gap is a period "
        "without a leader.",
        [("max by (instance) (oncelog_cluster_leader{@})", "{{instance}}")],
    ),
    series(
        "Lag of each follower",
        "How long each follower most recently needed to catch up with the journal. The value does not change while "
        "the database is unreachable.",
        [
            (
                "max by (instance) (oncelog_cluster_follower_lag_seconds{@} and oncelog_cluster_leader{@} == 0)",
                "{{instance}}",
            )
        ],
        unit="s",
    ),
    series(
        "Requests to followers",
        "Kafka requests per second that a follower served itself, redirected to the leader, forwarded to the "
        "leader, or failed to forward.",
        [("sum by (result) (rate(oncelog_cluster_follower_requests_total{@}[~]))", "{{result}}")],
        unit="reqps",
    ),
    series(
        "Who serves consumers",
        "Bytes of records that each broker sends to consumers, and the followers' share of the total.",
        [
            ("sum by (instance) (rate(oncelog_fetched_bytes_total{@}[~]))", "{{instance}}"),
            cluster_rate("follower_read_bytes_total", "all followers"),
        ],
        unit="Bps",
    ),
    series(
        "Partitions read from followers",
        "Partitions that consumers have recently read from each follower, and the leader's redirects to followers "
        "per second. Continuous redirects mean that consumers cannot use a follower.",
        [
            ("max by (instance) (oncelog_cluster_followed_partitions{@})", "{{instance}}"),
            cluster_rate("read_redirects_total", "redirects"),
        ],
    ),
    series(
        "Fallbacks of large appends",
        "Large appends normally go straight to the bucket. The panel shows how often per second they went through "
        "the database instead, because the bucket was slow or unreachable.",
        [cluster_rate("bulk_fallbacks_total", "fallbacks")],
    ),
]

CHECKPOINT_AGE = f"max(time() - ({of_leader('checkpoint_timestamp_seconds')} > 0))"

BACK_ENDS = [
    stat(
        "Halted",
        "Whether the cluster is halted. A halted cluster serves no clients until `oncelog cluster restore` has run.",
        "max(oncelog_cluster_halted{@})",
        at=steps((1, RED)),
        mappings=yes_or_no(yes=RED, no=GREEN),
        width=4,
    ),
    stat(
        "Standby missing",
        "Whether the database lacks the synchronous standby that cluster.database_replication asks for.",
        f"max({of_leader('standby_missing')})",
        at=steps((1, RED)),
        mappings=yes_or_no(yes=RED, no=GREEN),
        width=5,
    ),
    stat(
        "Checkpoint age",
        "Age of the newest checkpoint. The bucket holds all changes up to that checkpoint, even if the database is "
        "lost. An idle cluster writes a checkpoint only once an hour.",
        CHECKPOINT_AGE,
        unit="s",
        at=steps((4200, RED)),
        width=5,
    ),
    stat(
        "Checkpoint missing",
        "Whether the last checkpoint is missing from the bucket, for example because the bucket is an empty mount "
        "point or an older copy.",
        "max(oncelog_cluster_checkpoint_missing{@})",
        at=steps((1, RED)),
        mappings=yes_or_no(yes=RED, no=GREEN),
        width=5,
    ),
    stat(
        "Lost objects",
        "Downloads in the range shown that found an object missing or damaged, plus the objects that are unreadable "
        "now.",
        "sum(increase(oncelog_cluster_lost_pieces_total{@}[$__range]))"
        " + (max(oncelog_cluster_unreadable_objects{@}) or vector(0))",
        at=steps((1, RED)),
        width=5,
        decimals=0,
    ),
    stat(
        "Service problems",
        "Number of different problems that the brokers have found with the database or with their credentials. "
        "`oncelog healthcheck` describes the problems.",
        "sum(max by (problem) (oncelog_cluster_service_problems{@}))",
        at=steps((1, RED)),
        width=8,
        decimals=0,
    ),
    stat(
        "Sign of life",
        "Time since the leader last wrote a sign of life to the bucket. A restore checks this object so that it "
        "does not replace a cluster that is still running.",
        "min(time() - (oncelog_cluster_sign_timestamp_seconds{@} > 0))",
        unit="s",
        at=steps((60, RED)),
        width=8,
    ),
    stat(
        "Rescue age",
        "Age of the last rescue, or 0 if there was no rescue. In a rescue, a leader that has lost its database "
        "saves all acknowledged changes to the bucket.",
        "min(time() - (oncelog_cluster_rescue_timestamp_seconds{@} > 0)) or 0 * max(oncelog_cluster_leader{@})",
        unit="s",
        width=8,
    ),
    stat(
        "Database behind",
        "Whether the bucket shows acknowledged commits that the database lacks.",
        "max(oncelog_cluster_database_behind{@})",
        at=steps((1, RED)),
        mappings=yes_or_no(yes=RED, no=GREEN),
        width=8,
    ),
    stat(
        "Waiting rescue",
        "Above 0 if the bucket holds a rescue with changes that the database lacks, so that the cluster needs a "
        "restore. The value is the rescue's last position (frame) in the journal.",
        "max(oncelog_cluster_waiting_rescue_frame{@})",
        at=steps((1, RED)),
        width=8,
        decimals=0,
    ),
    stat(
        "Last doubt",
        "Time since a leader and its database failed together, so that the leader's last commits may be lost. The "
        "value is 0 if this has not happened.",
        "min(time() - (oncelog_cluster_doubt_timestamp_seconds{@} > 0)) or 0 * max(oncelog_cluster_leader{@})",
        unit="s",
        width=8,
    ),
    series(
        "Database commit time",
        "Time for the database to commit a batch of writes. Every acknowledgment to a client waits for at least one "
        "database commit.",
        [(quantile(0.5, CONFIRMS), "p50"), (quantile(0.99, CONFIRMS), "p99")],
        unit="s",
        width=8,
    ),
    series(
        "Database commits",
        "Batches (groups) of writes that the database confirmed, did not confirm, or lost and received again. An "
        "idle leader sends about five batches per second.",
        [
            cluster_rate("confirm_duration_seconds_count", "confirmed"),
            cluster_rate("failed_appends_total", "failed"),
            cluster_rate("resent_groups_total", "resent"),
        ],
        unit="ops",
        width=8,
    ),
    series(
        "Journal",
        "Size of the journal in the database, and its limit (cluster.journal_bytes). New records are refused "
        "shortly before the journal reaches the limit.",
        [
            (f"max by (instance) (oncelog_cluster_journal_bytes{{@}} and {LEADS})", "{{instance}}"),
            (f"max by (instance) (oncelog_disk_total_bytes{{@}} and {LEADS})", "{{instance}} limit"),
        ],
        unit="bytes",
        width=8,
    ),
    series(
        "Time since the last checkpoint",
        "Age of the newest checkpoint. Each checkpoint lets the leader trim the journal. With several clusters "
        "selected, the panel shows the highest age.",
        [(CHECKPOINT_AGE, "age")],
        unit="s",
        width=8,
    ),
    series(
        "Cache",
        "Size of the cache on each broker's disk, and of the index pages in memory that locate old records in the "
        "bucket. A restart empties both.",
        [
            ("max by (instance) (oncelog_cluster_cache_bytes{@})", "{{instance}}"),
            ("max by (instance) (oncelog_cluster_page_bytes{@})", "{{instance}}, pages"),
        ],
        unit="bytes",
        width=8,
    ),
    series(
        "Database and bucket traffic",
        "Bytes sent to the database, and bytes moved to and from the bucket.",
        [
            cluster_rate("group_bytes_sum", "to the database"),
            cluster_rate("uploaded_bytes_total", "to the bucket"),
            cluster_rate("bulk_bytes_total", "of those, appends past the database"),
            cluster_rate("downloaded_bytes_total", "from the bucket"),
        ],
        unit="Bps",
        width=8,
    ),
    series(
        "Bucket calls",
        "Requests to the bucket by operation, failed requests, and reads that missed the cache.",
        [
            (f"sum by (operation) (rate({BUCKET_CALLS}{{@}}[~]))", "{{operation}}"),
            (f'sum(rate({BUCKET_CALLS}{{@,result="failed"}}[~]))', "failed"),
            cluster_rate("cache_misses_total", "cache misses"),
        ],
        unit="ops",
        width=8,
    ),
    series(
        "Waiting downloads",
        "Queued downloads from the bucket, most of which are read-ahead. If the queue stays long, the bucket's "
        "speed limits the consumers.",
        [("max by (instance) (oncelog_cluster_waiting_downloads{@})", "{{instance}}")],
        unit="short",
        width=8,
    ),
    series(
        "Bucket size",
        "live: the size of the newest checkpoint's files, measured at each checkpoint. stored: the size of all "
        "objects, including the earlier states kept for cluster.history_ms, measured every ten minutes.",
        [("sum by (state) (once(oncelog_cluster_bucket_bytes{@}) > 0)", "{{state}}")],
        unit="bytes",
        width=8,
    ),
    series(
        "Erasure",
        "The age of the oldest deleted records that may still be stored. The history's clock stops while the cluster "
        "has no leader, but the wall clock keeps running.",
        [
            ("max(oncelog_cluster_erasure_age_seconds{@})", "on the history's clock"),
            ("time() - max(oncelog_cluster_erased_until_timestamp_seconds{@} > 0)", "on the wall clock"),
            ("max(oncelog_cluster_erasure_deadline_seconds{@})", "deadline"),
        ],
        unit="s",
        width=24,
    ),
]

DASHBOARD = dashboard(
    "broker",
    "Brokers and clusters: traffic, requests, storage, processes and members.",
    [
        ("Health", HEALTH),
        ("Traffic", TRAFFIC),
        ("Requests", REQUEST),
        ("Storage", STORAGE),
        ("Process", MACHINE),
        ("Cluster: members (empty on a single node)", MEMBERS),
        ("Cluster: journal, checkpoints and cache (empty on a single node)", BACK_ENDS),
    ],
    more=[TOPIC],
)
