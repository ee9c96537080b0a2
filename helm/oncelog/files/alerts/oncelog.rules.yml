# Alerts for an oncelog broker scraped as job `oncelog`. docs/runbooks has a page for each alert.
# Some rules use last_over_time(...[3m]) so that a broker restart does not briefly resolve the alert.
# Links in annotations are relative to this repository and to Grafana. Prefix them with your own URLs.
groups:
  - name: oncelog.recording
    rules:
      - record: instance:oncelog_transactions_completed:rate5m
        expr: sum by (job, instance) (rate(oncelog_transactions_completed_total[5m]))
      - record: instance:oncelog_transactions_aborted:ratio_rate5m
        expr: |-
          sum by (job, instance) (rate(oncelog_transactions_completed_total{outcome="abort"}[5m]))
          /
          instance:oncelog_transactions_completed:rate5m
      - record: instance:oncelog_marker_writes_failed:ratio_rate5m
        expr: |-
          sum by (job, instance) (rate(oncelog_transaction_marker_writes_total{result="error"}[5m]))
          /
          sum by (job, instance) (rate(oncelog_transaction_marker_writes_total[5m]))
      - record: instance:oncelog_fsync_duration_seconds:p99_rate5m
        expr: histogram_quantile(0.99, sum by (job, instance, file, le) (rate(oncelog_fsync_duration_seconds_bucket[5m])))
      # Hours until the broker refuses records, if free space keeps falling as in the last half hour. There is no value
      # if it is not falling, or with less than half an hour of history. The rule compares the minimum of the last 15
      # minutes with that of six earlier hours, so space that retention frees periodically does not count as lost. If
      # records were refused in those hours, it compares with the value 30 minutes ago. The forecast ends when free
      # space exceeds the maximum of the previous hour. Cluster mode has no forecast, because there free space follows
      # the load of the last few minutes.
      - record: instance:oncelog_disk_low_in_hours:half_hour
        expr: |-
          0.5 * clamp_min(min_over_time(oncelog_disk_free_bytes[15m]) - last_over_time(oncelog_disk_low_free_bytes[15m]), 0)
          /
          (
            (
              min_over_time(oncelog_disk_free_bytes[6h] offset 30m) > last_over_time(oncelog_disk_low_free_bytes[15m])
              or
              oncelog_disk_free_bytes offset 30m
            )
            - min_over_time(oncelog_disk_free_bytes[15m])
            > 0
          )
          and
          min_over_time(oncelog_disk_total_bytes[15m]) > 0
          unless
          last_over_time(oncelog_disk_free_bytes[3m]) > max_over_time(oncelog_disk_free_bytes[1h] offset 15m)
          unless
          last_over_time(oncelog_cluster_leader[15m])
      # When the present leader of a cluster began to serve. A broker leads at most once between two startups, so its
      # counter of claims never shows an increase.
      - record: cluster:oncelog_start_time_seconds:leader
        expr: max without (instance, pod) (oncelog_start_time_seconds > 0 and oncelog_cluster_leader == 1)

  - name: oncelog.transactions
    rules:
      - alert: OncelogTransactionOpenTooLong
        expr: |-
          last_over_time(oncelog_transaction_open_age_seconds_max[3m])
          > 0.8 * last_over_time(oncelog_transaction_max_timeout_seconds[3m])
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A transaction has been open for unusually long
          description: >-
            {{ $labels.instance }}: the oldest transaction has been open for {{ $value | humanizeDuration }},
            more than 80 % of the longest timeout allowed. Until it ends, read_committed consumers get no
            newer records from its partitions.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogTransactionOpenTooLong.md

      - alert: OncelogLateTransactions
        expr: last_over_time(oncelog_partitions_with_late_transactions[3m]) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A transaction is still open after its timeout
          description: >-
            {{ $labels.instance }}: the broker should have aborted a transaction and has not. Partitions in
            which it blocks read_committed consumers: {{ $value }}. "oncelog txn blocked" lists them.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogLateTransactions.md

      # The age is that of one transaction, so that short ones in a row do not add up.
      - alert: OncelogReadCommittedStalled
        expr: max by (job, instance, topic) (max_over_time(oncelog_partition_lso_lag_seconds[3m])) > 300
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: read_committed consumers get no new records
          description: >-
            {{ $labels.instance }}: one open transaction has blocked the read_committed consumers of topic {{
            $labels.topic }} for {{ $value | humanizeDuration }}. "oncelog txn blocked" shows whose
            transaction it is.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogReadCommittedStalled.md

      - alert: OncelogMarkerWritesRetrying
        expr: instance:oncelog_marker_writes_failed:ratio_rate5m > 0.05
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Commit and abort markers cannot be written
          description: >-
            {{ $labels.instance }}: {{ $value | humanizePercentage }} of the attempts to write a commit or
            abort marker fail, and are retried. Nothing is lost, but read_committed consumers do not get the
            records of these transactions yet.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogMarkerWritesRetrying.md

      - alert: OncelogMarkersStuck
        expr: last_over_time(oncelog_transaction_marker_oldest_pending_seconds[3m]) > 60
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Commit or abort not visible to readers for over a minute
          description: >-
            {{ $labels.instance }}: a transaction was committed or aborted {{ $value | humanizeDuration }}
            ago, and its marker is still not written in all its partitions. read_committed
            consumers of those partitions are blocked.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogMarkersStuck.md

      - alert: OncelogFencingStorm
        # A producer that was fenced or timed out may be counted again on its next request.
        expr: |-
          60
          * (
            max by (job, instance) (
              sum by (job, instance, reason) (rate(oncelog_fencing_events_total{reason=~"init_producer_id|stale_epoch"}[5m]))
            )
            - sum by (job, instance) (rate(oncelog_fencing_events_total{reason="timeout_bump"}[5m]))
          )
          > 3
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Producers fence each other
          description: >-
            {{ $labels.instance }}: {{ $value | humanize }} times a minute a producer is fenced. Most likely
            two running producers use the same transactional.id, and neither can commit.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogFencingStorm.md

      # A rolling restart fences producers too, but not for half an hour.
      - alert: OncelogFencingPersistent
        expr: |-
          60
          * max by (job, instance) (
            sum by (job, instance, reason) (
              rate(oncelog_fencing_events_total{reason=~"init_producer_id|stale_epoch|timeout_bump"}[5m])
            )
          )
          > 0.5
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Producers have been fenced repeatedly for 30 minutes
          description: >-
            {{ $labels.instance }}: {{ $value | humanize }} times a minute a producer is fenced, and its
            transaction is aborted. Two running producers use the same transactional.id, or an application
            keeps restarting, or its transactions take longer than transaction.timeout.ms.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogFencingPersistent.md

      - alert: OncelogAbortRatioHigh
        expr: |-
          instance:oncelog_transactions_aborted:ratio_rate5m > 0.2
          and instance:oncelog_transactions_completed:rate5m > 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Many transactions are aborted
          description: >-
            {{ $labels.instance }}: {{ $value | humanizePercentage }} of the transactions are aborted.
            read_committed consumers never get their records; the applications have to send them again.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogAbortRatioHigh.md

      - alert: OncelogTimeoutAborts
        expr: sum by (job, instance) (increase(oncelog_transactions_completed_total{outcome="abort", reason="timeout"}[10m])) > 0
        for: 5m
        labels:
          severity: info
        annotations:
          summary: Transactions exceeded their timeout
          description: >-
            {{ $labels.instance }}: about {{ $value | humanize }} transactions were aborted in the last ten
            minutes because their producers did not end them within transaction.timeout.ms.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogTimeoutAborts.md

      # A follower is never ready, and a cluster without a leader has an alert of its own.
      - alert: OncelogNotReady
        expr: oncelog_ready == 0 unless oncelog_cluster_leader == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Broker is running but not ready
          description: >-
            {{ $labels.instance }} answers Prometheus, but cannot serve all clients. /readyz on the same port
            says why.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogNotReady.md

      - alert: OncelogStartSlow
        expr: |-
          oncelog_start_duration_seconds > 30
          and on (job, instance) time() - oncelog_start_time_seconds < 900
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Broker startup was slow
          description: >-
            {{ $labels.instance }}: the last startup took {{ $value | humanizeDuration }}. Clients could not
            connect during that time; now they can.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogStartSlow.md

      # A failure is a single event, so the alert stays for an hour. Failures at startup are counted before the first
      # scrape, where increase() misses them.
      - alert: OncelogInvariantViolated
        expr: |-
          sum by (job, instance, invariant) (increase(oncelog_invariant_violations_total[1h])) > 0
          or
          sum by (job, instance, invariant) (oncelog_invariant_violations_total) > 0
          and on (job, instance) time() - oncelog_start_time_seconds < 3600
        labels:
          severity: critical
        annotations:
          summary: Internal consistency check failed
          description: >-
            {{ $labels.instance }}: the check {{ $labels.invariant }} failed within the last hour. Number of
            failures: {{ $value | printf "%.0f" }}. This is a bug in oncelog, and records may be missing or
            visible too early. Keep the broker's log and its data directory, and report it. The alert ends an
            hour after the last failure.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogInvariantViolated.md

      - alert: OncelogProducerIdsExploding
        expr: |-
          oncelog_producer_ids > 1000
          and oncelog_producer_ids > 2 * (oncelog_producer_ids offset 1h)
          and delta(oncelog_producer_ids[15m]) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Number of producers doubled within an hour
          description: >-
            {{ $labels.instance }}: the broker keeps the state of {{ $value }} producers, more than twice as
            many as an hour ago, and each takes memory. Most likely an application creates a new producer for
            each piece of work instead of keeping one.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/OncelogProducerIdsExploding.md

  - name: oncelog.consumers
    rules:
      # The lowest lag of ten minutes is compared with that of the ten before, so bursts do not count. A group without
      # members that commits nothing is abandoned.
      - alert: OncelogGroupFallingBehind
        expr: |-
          max without (to) (
            min_over_time(oncelog_group_lag_records{to="last_stable_offset"}[10m])
            > min_over_time(oncelog_group_lag_records{to="last_stable_offset"}[10m] offset 10m)
          )
          and on (job, instance, group) max_over_time(oncelog_group_active[10m]) > 0
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: Consumer group lag keeps growing
          description: >-
            {{ $labels.instance }}: group {{ $labels.group }} has at least {{ $value | humanize }} records to
            read, and has been falling behind for half an hour. Its consumers are too slow or stuck; no
            transaction blocks them.
          dashboard: /d/oncelog-consumers
          runbook_url: docs/runbooks/OncelogGroupFallingBehind.md

  - name: oncelog.broker
    rules:
      - alert: OncelogDown
        expr: up{job="oncelog"} == 0 or absent(up{job="oncelog"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Broker cannot be reached
          description: >-
            {{ if $labels.instance }}{{ $labels.instance }} does not answer Prometheus: the broker is down, or
            its admin port cannot be reached.{{ else }}Prometheus has no broker to scrape: there is no target
            with job="oncelog".{{ end }}
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogDown.md

      - alert: OncelogPartitionOffline
        expr: last_over_time(oncelog_partition_damaged[3m]) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A partition's files are damaged
          description: >-
            {{ $labels.instance }}: partition {{ $labels.partition }} of topic {{ $labels.topic }} is partly or wholly
            unreadable. /readyz names the file and the position of the damage, and oncelog repair mends it.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogPartitionOffline.md

      - alert: OncelogDiskSpaceLow
        expr: last_over_time(oncelog_disk_space_low[3m]) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Disk almost full, records are refused
          description: >-
            {{ $labels.instance }} refuses new records and new topics until there is enough free disk space
            again. Consumers can still read.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogDiskSpaceLow.md

      # A forecast of more than an hour must hold for two half hours in a row, so that one burst does not fire it.
      - alert: OncelogDiskFullSoon
        expr: |-
          instance:oncelog_disk_low_in_hours:half_hour < 1
          or
          instance:oncelog_disk_low_in_hours:half_hour < 4
          and instance:oncelog_disk_low_in_hours:half_hour offset 30m < 5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Disk will soon be too full to accept records
          description: >-
            {{ $labels.instance }}: if free disk space keeps falling as in the last half hour, the broker
            refuses records in about {{ printf "%.1f" $value }} hours.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogDiskFullSoon.md

      # Fires at 15 % free, or 5 percentage points above storage.low_free_bytes if that is higher.
      - alert: OncelogDiskNearlyFull
        expr: |-
          last_over_time(oncelog_disk_free_bytes[3m]) / last_over_time(oncelog_disk_total_bytes[3m])
          < clamp_min(
            last_over_time(oncelog_disk_low_free_bytes[3m]) / last_over_time(oncelog_disk_total_bytes[3m]) + 0.05, 0.15
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Disk nearly full
          description: >-
            {{ $labels.instance }}: {{ $value | humanizePercentage }} of the disk is free. Records are still
            accepted until free space falls below storage.low_free_bytes.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogDiskNearlyFull.md

      - alert: OncelogSyncSlow
        expr: instance:oncelog_fsync_duration_seconds:p99_rate5m > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Disk is slow to write (fsync)
          description: >-
            {{ $labels.instance }}: the slowest 1 % of fsync calls on {{ $labels.file }} files take {{ $value
            | humanizeDuration }} or longer. Producers with acks=all and every commit wait for fsync.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogSyncSlow.md

      - alert: OncelogCompactionBehind
        expr: oncelog_compaction_delay_seconds > 1800 or oncelog_compaction_failed_partitions > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Compacted topics keep growing
          description: >-
            {{ $labels.instance }} has been compacting the same partitions for more than half an hour, or cannot
            compact one. Their replaced records stay on the disk.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogCompactionBehind.md

      - alert: OncelogOpenFilesHigh
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) oncelog_build_info
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Broker is close to its limit of open files
          description: >-
            {{ $labels.instance }} has {{ $value | humanizePercentage }} of the files open that the operating
            system allows it. At 100 % it accepts no new connections and cannot open log segments.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogOpenFilesHigh.md

  # These series exist only in cluster mode. Brokers count as one cluster if their labels differ only in instance and pod.
  - name: oncelog.cluster
    rules:
      - alert: OncelogClusterNoLeader
        expr: oncelog_cluster_leader == 0 unless ignoring (instance, pod) oncelog_cluster_leader == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Cluster has no leader
          description: >-
            {{ $labels.instance }} does not lead, and no other broker of its cluster does, so no client is
            served. Most likely the database or the bucket cannot be used. /readyz says why.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogClusterNoLeader.md

      - alert: OncelogClusterHalted
        expr: oncelog_cluster_halted == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Cluster is halted and needs a restore
          description: >-
            {{ $labels.instance }}: the database has lost confirmed data, or a restore was not finished. No
            client is served until "oncelog cluster restore" has run.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogClusterHalted.md

      # The loss outlasts the read that found it, so the alert stays until the broker restarts.
      - alert: OncelogClusterObjectLost
        expr: oncelog_cluster_lost_pieces_total > 0
        labels:
          severity: critical
        annotations:
          summary: An object in the bucket is missing or wrong
          description: >-
            {{ $labels.instance }} needed records from the bucket, and found their object missing or changed.
            Consumers cannot read past them.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogClusterObjectLost.md

      - alert: OncelogClusterGroupsResent
        expr: increase(oncelog_cluster_resent_groups_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: The database lost commits, and the broker repaired them
          description: >-
            {{ $labels.instance }}: within the last hour the database lost commits that it had confirmed. The
            broker still had them and wrote them again. The next such fail-over may lose acknowledged records.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogClusterGroupsResent.md

      - alert: OncelogClusterLeaderChanges
        expr: changes(cluster:oncelog_start_time_seconds:leader[30m]) > 3
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The cluster's leader changes often
          description: >-
            A broker of job {{ $labels.job }} has taken the lead {{ $value }} times in half an hour. Each time,
            clients reconnect and wait for some seconds.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogClusterLeaderChanges.md

      - alert: OncelogClusterConfirmsSlow
        expr: |-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(oncelog_cluster_confirm_duration_seconds_bucket[5m])))
          > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The database is slow to commit
          description: >-
            {{ $labels.instance }}: the slowest 1 % of the database's commits take {{ $value | humanizeDuration
            }} or longer. Producers with acks=all and every transaction wait for them.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogClusterConfirmsSlow.md

      - alert: OncelogClusterNoStandby
        expr: oncelog_cluster_standby_missing == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The database has no synchronous standby
          description: >-
            {{ $labels.instance }}: the database confirms commits that only its own machine has. Losing that
            machine loses the acknowledged records since the last checkpoint.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogClusterNoStandby.md

      # Each operation counts alone, because keys that may not upload can still list.
      - alert: OncelogClusterBucketFailing
        expr: |-
          sum by (job, instance, operation) (rate(oncelog_cluster_bucket_requests_total{result="failed"}[5m]))
          /
          sum by (job, instance, operation) (rate(oncelog_cluster_bucket_requests_total[5m]))
          > 0.25
        for: 6m
        labels:
          severity: warning
        annotations:
          summary: Calls to the bucket fail
          description: >-
            {{ $labels.instance }}: {{ $value | humanizePercentage }} of the {{ $labels.operation }} calls to
            the bucket fail. The journal grows without checkpoints, and records that are not in the cache cannot
            be read.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogClusterBucketFailing.md

      # Checkpoints keep the journal below two thirds of its limit, which is exported as the size of the disk.
      - alert: OncelogClusterJournalFilling
        expr: oncelog_cluster_journal_bytes / oncelog_disk_total_bytes > 0.75 and oncelog_disk_total_bytes > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The journal is close to its limit
          description: >-
            {{ $labels.instance }}: the journal in the database takes {{ $value | humanizePercentage }} of
            cluster.journal_bytes. Shortly before 100 % the broker refuses records.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogClusterJournalFilling.md

      # An idle cluster takes a checkpoint only once an hour.
      - alert: OncelogClusterCheckpointOld
        expr: |-
          time() - oncelog_cluster_checkpoint_timestamp_seconds > 4200
          and oncelog_cluster_checkpoint_timestamp_seconds > 0
          and oncelog_cluster_leader == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The newest checkpoint is old
          description: >-
            {{ $labels.instance }}: the newest checkpoint in the bucket is {{ $value | humanizeDuration }} old.
            Only the database has the records since then.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/OncelogClusterCheckpointOld.md
