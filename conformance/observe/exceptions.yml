# Exceptions to the checks, with reasons. An unused entry is an error.
panels:
  - rule: counter-in-rate
    dashboard: broker
    panel: Bytes verified at startup
    reason: it is counted before the first scrape of the process, so that no increase shows it; the process begins at 0
  - rule: counter-in-rate
    dashboard: transactions
    panel: Failed consistency checks
    reason: a start may find them before its first scrape; one is enough, however long ago
  - rule: target-rate-interval
    dashboard: broker
    panel: Time until records are refused
    reason: a forecast needs the same history at every zoom, that of the alert OncelogDiskFullSoon

# Exported, and on no dashboard.
unshown:
  oncelog_certificate_expiry_timestamp_seconds: a broker without TLS has no series; OncelogCertificateExpiring watches it
  oncelog_cluster_claims_total: it is 0 or 1, because a broker restarts when it loses the lead; the dashboards mark take-overs
  oncelog_cluster_possible_loss_timestamp_seconds: the panel Last doubt shows the event; OncelogClusterCommitsInDoubt watches it
  oncelog_faults_total: faults are injected only in tests
  oncelog_group_longest_run_seconds: OncelogGroupStopped tells a service from a script by it
  oncelog_old_transaction_blocks_topic: OncelogReadCommittedStalled takes the id in its text from it
  process_start_time_seconds: a broker that starts itself over keeps its process; oncelog_start_time_seconds is shown

# Exported from their first event on, and not before.
later:
  oncelog_audit_age_seconds: only a stored rule has one
  oncelog_audit_findings: only a stored rule has one
  oncelog_audit_state: only a stored rule has one
  oncelog_group_diagnosis: only a group has one
  oncelog_group_lag_seconds: only a group has one
  oncelog_group_longest_run_seconds: only a group has one
  oncelog_group_stalled_seconds: only a group has one
  oncelog_old_transaction_age_seconds: a healthy broker names no id
  oncelog_old_transaction_blocks_topic: a healthy broker names no id
  oncelog_old_transaction_held_records: a healthy broker names no id
  oncelog_old_transaction_time_left_seconds: a healthy broker names no id
  oncelog_transactional_id_recent_fencings: a healthy broker names no id
  oncelog_request_errors_total: requests times errors are thousands of series, of which few ever happen

# Panels that may show 0 all the time under the load of `oncelog demo`; all others must show more within a minute.
at_rest:
  - dashboard: broker
    panel: Age of the gauges
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Limits on state
    reason: the load takes less than a thousandth of each limit
  - dashboard: broker
    panel: Authentications
    reason: the load uses a PLAINTEXT listener
  - dashboard: broker
    panel: Connections refused
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Partitions offline
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Records refused
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Emergency disk space used
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Journal stalls
    reason: the disk keeps up with this load
  - dashboard: broker
    panel: Trace spans lost
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Connections to the wrong listener
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Bytes deleted
    reason: retention deletes nothing in so short a run
  - dashboard: broker
    panel: Segments deleted
    reason: retention deletes nothing in so short a run
  - dashboard: broker
    panel: Compaction
    reason: the load has no compacted topic
  - dashboard: broker
    panel: Bytes to compact
    reason: the load has no compacted topic
  - dashboard: broker
    panel: Compaction passes
    reason: the load has no compacted topic
  - dashboard: broker
    panel: Failed compactions
    reason: the load has no compacted topic
  - dashboard: broker
    panel: Bytes verified at startup
    reason: the broker has not crashed
  - dashboard: broker
    panel: Topics and groups without own metrics
    reason: there are few topics
  - dashboard: broker
    panel: Halted
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Standby missing
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Service problems
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Lost objects
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Refused tunnels
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Checkpoint missing
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Differences
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Fallbacks of large appends
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Rescue age
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Database behind
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Waiting rescue
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Last doubt
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Partitions read from followers
    reason: the load reads from the leader
  - dashboard: broker
    panel: Waiting downloads
    reason: the load reads only what the cache holds
  - dashboard: broker
    panel: Compaction delay
    reason: the load has no compacted topic
  - dashboard: broker
    panel: Damaged partitions
    reason: it shows a failure that the load does not cause
  - dashboard: broker
    panel: Denied requests
    reason: the broker has no ACLs
  - dashboard: broker
    panel: Scrub
    reason: no scrub runs in so short a time
  - dashboard: broker
    panel: Throttling
    reason: the broker has no quotas
  - dashboard: consumers
    panel: Deliveries to share groups
    reason: the load has no share group
  - dashboard: consumers
    panel: Records that share groups gave up
    reason: the load has no share group
  - dashboard: consumers
    panel: Dead letters not written yet
    reason: the load has no share group
  - dashboard: consumers
    panel: Fetch sessions evicted
    reason: the cache holds a thousand sessions, and the load opens a few
  - dashboard: consumers
    panel: Offsets in open transactions
    reason: the state usually begins and ends between two scrapes
  - dashboard: consumers
    panel: Rebalancing groups
    reason: the state usually begins and ends between two scrapes
  - dashboard: consumers
    panel: Groups without active consumers
    reason: the load's groups are all at work
  - dashboard: transactions
    panel: "History: entries dropped"
    reason: it shows a failure that the load does not cause
  - dashboard: transactions
    panel: Offset commits without group generation
    reason: the load's clients send their group generation
  - dashboard: consumers
    panel: Commits that overtook a transaction
    reason: the load's consumers commit no offset ahead of a transaction
  - dashboard: transactions
    panel: "Writes to meta.db refused: disk full"
    reason: it shows a failure that the load does not cause
  - dashboard: transactions
    panel: Failed consistency checks
    reason: it shows a failure that the load does not cause
  - dashboard: transactions
    panel: Marker retries
    reason: it shows a failure that the load does not cause
  - dashboard: transactions
    panel: Failed marker writes
    reason: it shows a failure that the load does not cause
  - dashboard: transactions
    panel: Actions of operators
    reason: the load does not use the admin port
  - dashboard: transactions
    panel: Producer epochs near exhaustion
    reason: an epoch lasts for thirty thousand owners of an id
  - dashboard: transactions
    panel: Pending markers
    reason: the state usually begins and ends between two scrapes
  - dashboard: transactions
    panel: Pending markers over time
    reason: the state usually begins and ends between two scrapes
  - dashboard: transactions
    panel: Oldest pending marker
    reason: the state usually begins and ends between two scrapes
  - dashboard: transactions
    panel: Offsets in open transactions
    reason: the state usually begins and ends between two scrapes
