# What the checks let pass, and why. An entry that nothing needs any more is an error.
panels:
  - rule: counter-in-rate
    dashboard: broker
    panel: Verified by the last start
    reason: it is counted before the first scrape of the process, so that no increase shows it; the process begins at 0
  - rule: counter-in-rate
    dashboard: transactions
    panel: Failed consistency checks
    reason: a start may find them before its first scrape; one is enough, however long ago
  - rule: target-rate-interval
    dashboard: broker
    panel: Time until records are refused
    reason: a forecast needs the same history at every zoom, that of the alert OncelogDiskFullSoon

# Exported, and neither on a dashboard nor in an alert.
unshown:
  oncelog_certificate_expiry_timestamp_seconds: a broker without TLS has no series; docs/monitoring.md has the query
  oncelog_faults_total: faults are asked for in tests, where nobody looks at dashboards
  process_start_time_seconds: a broker that starts itself over keeps its process; oncelog_start_time_seconds is shown

# Exported from their first event on, and not before.
later:
  oncelog_request_errors_total: requests times errors are thousands of series, of which few ever happen

# Panels that may show 0 all the time under the load of `oncelog demo`; all others must show more within half a minute.
at_rest:
  - dashboard: broker
    panel: Authentications
    reason: the load uses a PLAINTEXT listener
  - dashboard: broker
    panel: Connections refused
    reason: a failure, and none is made here
  - dashboard: broker
    panel: Partitions offline
    reason: a failure, and none is made here
  - dashboard: broker
    panel: Records refused
    reason: a failure, and none is made here
  - dashboard: broker
    panel: Emergency disk space used
    reason: a failure, and none is made here
  - dashboard: broker
    panel: Journal stalls
    reason: the disk keeps up with this load
  - dashboard: broker
    panel: Trace spans lost
    reason: a failure, and none is made here
  - dashboard: broker
    panel: Connections to the wrong listener
    reason: a failure, and none is made here
  - dashboard: broker
    panel: Bytes deleted
    reason: retention has nothing to take in minutes
  - dashboard: broker
    panel: Segments deleted
    reason: retention has nothing to take in minutes
  - dashboard: broker
    panel: Verified by the last start
    reason: the broker has ended in order, or never
  - dashboard: broker
    panel: Topics and groups without own metrics
    reason: there are few topics
  - dashboard: consumers
    panel: Fetch sessions evicted
    reason: there is room for a thousand, and the load has a handful
  - dashboard: consumers
    panel: Offsets in open transactions
    reason: it is over between two scrapes, most of the time
  - dashboard: consumers
    panel: Rebalancing groups
    reason: it is over between two scrapes, most of the time
  - dashboard: consumers
    panel: Groups without active consumers
    reason: the load's groups are all at work
  - dashboard: transactions
    panel: Offset commits without group generation
    reason: a client's weakness, and the load's clients do not have it
  - dashboard: transactions
    panel: "Writes to meta.db refused: disk full"
    reason: a failure, and none is made here
  - dashboard: transactions
    panel: Failed consistency checks
    reason: a failure, and none is made here
  - dashboard: transactions
    panel: Failed marker writes
    reason: a failure, and none is made here
  - dashboard: transactions
    panel: Aborted or fenced by operators
    reason: operators ask for it at the admin port, which the load does not know
  - dashboard: transactions
    panel: Producer epochs nearly used up
    reason: an epoch lasts for thirty thousand owners of an id
  - dashboard: transactions
    panel: Pending markers
    reason: it is over between two scrapes, most of the time
  - dashboard: transactions
    panel: Pending markers over time
    reason: it is over between two scrapes, most of the time
  - dashboard: transactions
    panel: Oldest pending marker
    reason: it is over between two scrapes, most of the time
  - dashboard: transactions
    panel: Offsets in open transactions
    reason: it is over between two scrapes, most of the time
