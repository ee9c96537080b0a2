# Alerts for oncelog brokers scraped as job `oncelog`. docs/runbooks has a section for each alert.
# Some rules use last_over_time(...[3m]) so that a broker restart does not briefly resolve the alert.
# Links in annotations are relative to this repository, to Grafana and to the console. Prefix them with your own URLs.
# Every alert keeps the label namespace, by which the Prometheus operator routes it.
# Some descriptions look up a transactional id among the series with the alert's own labels. As a label, the id would
# restart the alert whenever it changes.
#
# Brokers count as one cluster if their labels differ only in instance and pod. A failover moves the state and the load
# to another instance, so alerts about those read series named deployment:…, of which a single node has its own, and a
# cluster has one without instance and pod. Such an alert stays the same through a failover. Gauges come from the
# leader. Windows cover all brokers of the last 15 minutes, because a leader that has died no longer says that it
# belonged to a cluster. Each of these series is recorded in the group of its alerts, which therefore see it without
# delay.
groups:
  - name: oncelog.recording
    rules:
      - record: instance:oncelog_transactions_completed:rate5m
        expr: sum by (job, namespace, instance) (rate(oncelog_transactions_completed_total[5m]))
      - record: instance:oncelog_transactions_aborted:ratio_rate5m
        expr: |-
          sum by (job, namespace, instance) (rate(oncelog_transactions_completed_total{outcome="abort"}[5m]))
          /
          instance:oncelog_transactions_completed:rate5m
      - record: instance:oncelog_marker_writes_failed:ratio_rate5m
        expr: |-
          sum by (job, namespace, instance) (rate(oncelog_transaction_marker_writes_total{result="error"}[5m]))
          /
          sum by (job, namespace, instance) (rate(oncelog_transaction_marker_writes_total[5m]))
      - record: instance:oncelog_fsync_duration_seconds:p99_rate5m
        expr: |-
          histogram_quantile(
            0.99, sum by (job, namespace, instance, file, le) (rate(oncelog_fsync_duration_seconds_bucket[5m]))
          )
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
      # When the present leader of a cluster began to serve. The counter of claims misses a broker that takes the lead
      # before its first scrape.
      - record: cluster:oncelog_start_time_seconds:leader
        expr: max without (instance, pod) (oncelog_start_time_seconds > 0 and oncelog_cluster_leader == 1)

  - name: oncelog.transactions
    rules:
      - record: deployment:oncelog_transaction_open_age_seconds_max:current
        expr: |-
          oncelog_transaction_open_age_seconds_max unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (
            oncelog_transaction_open_age_seconds_max and on (job, instance) oncelog_cluster_leader == 1
          )
      - record: deployment:oncelog_transaction_max_timeout_seconds:current
        expr: |-
          oncelog_transaction_max_timeout_seconds unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (
            oncelog_transaction_max_timeout_seconds and on (job, instance) oncelog_cluster_leader == 1
          )
      - record: deployment:oncelog_partitions_with_late_transactions:current
        expr: |-
          oncelog_partitions_with_late_transactions unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (
            oncelog_partitions_with_late_transactions and on (job, instance) oncelog_cluster_leader == 1
          )
      - record: deployment:oncelog_transaction_marker_oldest_pending_seconds:current
        expr: |-
          oncelog_transaction_marker_oldest_pending_seconds unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (
            oncelog_transaction_marker_oldest_pending_seconds and on (job, instance) oncelog_cluster_leader == 1
          )
      - record: deployment:oncelog_transaction_long_timeout_used_ratio:current
        expr: |-
          oncelog_transaction_long_timeout_used_ratio unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (
            oncelog_transaction_long_timeout_used_ratio and on (job, instance) oncelog_cluster_leader == 1
          )
      - record: deployment:oncelog_lost_commits:current
        expr: |-
          oncelog_lost_commits unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (
            oncelog_lost_commits and on (job, instance) oncelog_cluster_leader == 1
          )
      - record: deployment:oncelog_producer_ids:current
        expr: |-
          oncelog_producer_ids unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (oncelog_producer_ids and on (job, instance) oncelog_cluster_leader == 1)
      - record: deployment:oncelog_partition_lso_lag_seconds:max3m
        expr: |-
          max by (job, namespace, instance, topic) (max_over_time(oncelog_partition_lso_lag_seconds[3m]))
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or max without (instance, pod) (
            max_over_time(oncelog_partition_lso_lag_seconds[3m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )
      - record: deployment:oncelog_transaction_marker_writes:rate5m
        expr: |-
          sum by (job, namespace, instance, type, result) (rate(oncelog_transaction_marker_writes_total[5m]))
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or sum without (instance, pod) (
            rate(oncelog_transaction_marker_writes_total[5m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )
      - record: deployment:oncelog_fencing_events:rate5m
        expr: |-
          sum by (job, namespace, instance, reason) (rate(oncelog_fencing_events_total[5m]))
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or sum without (instance, pod) (
            rate(oncelog_fencing_events_total[5m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )
      - record: deployment:oncelog_transactions_completed:rate5m
        expr: |-
          sum by (job, namespace, instance, outcome, reason) (rate(oncelog_transactions_completed_total[5m]))
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or sum without (instance, pod) (
            rate(oncelog_transactions_completed_total[5m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )
      - record: deployment:oncelog_transactions_timed_out:increase10m
        expr: |-
          sum by (job, namespace, instance) (
            increase(oncelog_transactions_completed_total{outcome="abort", reason="timeout"}[10m])
          )
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or sum without (instance, pod, outcome, reason) (
            increase(oncelog_transactions_completed_total{outcome="abort", reason="timeout"}[10m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )

      - alert: OncelogTransactionOpenTooLong
        expr: |-
          last_over_time(deployment:oncelog_transaction_open_age_seconds_max:current[3m])
          > 0.8 * last_over_time(deployment:oncelog_transaction_max_timeout_seconds:current[3m])
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A transaction has been open for unusually long
          description: >-
            {{ or $labels.instance "The cluster" }}: the oldest transaction has been open for
            {{ $value | humanizeDuration }}, more than 80 % of transactions.max_timeout_ms. Until it ends,
            read_committed consumers get no newer records from its partitions.
            {{- $own := "" }}
            {{- range $name, $text := $labels }}{{ if match `^[a-zA-Z]\w*$` $name }}
            {{- $own = printf "%s%s=%q," $own $name $text }}{{ end }}{{ end }}
            {{- range printf "topk(1, oncelog_old_transaction_age_seconds{%s})" $own | query }}
            Its transactional id is {{ printf "%q" .Labels.transactional_id }}.{{ end }}
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/blocked-consumers.md#oncelogtransactionopentoolong

      - alert: OncelogLateTransactions
        expr: last_over_time(deployment:oncelog_partitions_with_late_transactions:current[3m]) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A transaction is still open after its timeout
          description: >-
            {{ or $labels.instance "The cluster" }}: the broker should have aborted a transaction and has not.
            Partitions in which it blocks read_committed consumers: {{ $value }}. "oncelog txn blocked" lists them.
            {{- $own := "" }}
            {{- range $name, $text := $labels }}{{ if match `^[a-zA-Z]\w*$` $name }}
            {{- $own = printf "%s%s=%q," $own $name $text }}{{ end }}{{ end }}
            {{- range printf "bottomk(1, oncelog_old_transaction_time_left_seconds{%s} <= 0)" $own | query }}
            Its transactional id is {{ printf "%q" .Labels.transactional_id }}.{{ end }}
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/blocked-consumers.md#onceloglatetransactions

      # The age is that of one transaction, so that short ones in a row do not add up.
      - alert: OncelogReadCommittedStalled
        expr: deployment:oncelog_partition_lso_lag_seconds:max3m > 300
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: read_committed consumers get no new records
          description: >-
            {{ or $labels.instance "The cluster" }}: one open transaction has blocked the read_committed consumers
            of topic {{ $labels.topic }} for {{ $value | humanizeDuration }}. "oncelog txn blocked" shows whose
            transaction it is.
            {{- $own := "" }}
            {{- range $name, $text := $labels }}{{ if match `^[a-zA-Z]\w*$` $name }}
            {{- $own = printf "%s%s=%q," $own $name $text }}{{ end }}{{ end }}
            {{- range printf "topk(1, oncelog_old_transaction_blocks_topic{%s})" $own | query }}
            The topic now waits for the transactional id {{ printf "%q" .Labels.transactional_id }}.{{ end }}
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/blocked-consumers.md#oncelogreadcommittedstalled

      - alert: OncelogMarkerWritesRetrying
        expr: |-
          sum without (type, result) (deployment:oncelog_transaction_marker_writes:rate5m{result="error"})
          / sum without (type, result) (deployment:oncelog_transaction_marker_writes:rate5m)
          > 0.05
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Commit and abort markers cannot be written
          description: >-
            {{ or $labels.instance "The cluster" }}: {{ $value | humanizePercentage }} of the attempts to write a
            commit or abort marker fail, and are retried. Nothing is lost, but read_committed consumers do not get
            the records of these transactions yet.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/blocked-consumers.md#oncelogmarkerwritesretrying

      - alert: OncelogMarkersStuck
        expr: last_over_time(deployment:oncelog_transaction_marker_oldest_pending_seconds:current[3m]) > 60
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Commit or abort not visible to readers for over a minute
          description: >-
            {{ or $labels.instance "The cluster" }}: a transaction was committed or aborted
            {{ $value | humanizeDuration }} ago, and its marker is still not written in all its partitions.
            read_committed consumers of those partitions are blocked.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/blocked-consumers.md#oncelogmarkersstuck

      - alert: OncelogFencingStorm
        # A producer that was fenced or timed out may be counted again on its next request.
        expr: |-
          60
          * (
            max without (reason) (deployment:oncelog_fencing_events:rate5m{reason=~"init_producer_id|stale_epoch"})
            - sum without (reason) (deployment:oncelog_fencing_events:rate5m{reason="timeout_bump"})
          )
          > 3
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Producers fence each other
          description: >-
            {{ or $labels.instance "The cluster" }}: {{ $value | humanize }} times a minute a producer is fenced.
            Most likely two running producers use the same transactional.id, and neither can commit.
            {{- $own := "" }}
            {{- range $name, $text := $labels }}{{ if match `^[a-zA-Z]\w*$` $name }}
            {{- $own = printf "%s%s=%q," $own $name $text }}{{ end }}{{ end }}
            {{- range printf "topk(1, oncelog_transactional_id_recent_fencings{%s})" $own | query }}
            The id that is fenced most often is {{ printf "%q" .Labels.transactional_id }}.{{ end }}
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/aborts.md#oncelogfencingstorm

      # A rolling restart fences producers too, but not for half an hour.
      - alert: OncelogFencingPersistent
        expr: |-
          60
          * max without (reason) (
            deployment:oncelog_fencing_events:rate5m{reason=~"init_producer_id|stale_epoch|timeout_bump"}
          )
          > 0.5
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Producers have been fenced repeatedly for 30 minutes
          description: >-
            {{ or $labels.instance "The cluster" }}: {{ $value | humanize }} times a minute a producer is fenced,
            and its transaction is aborted. Two running producers use the same transactional.id, or an application
            keeps restarting, or its transactions take longer than transaction.timeout.ms.
            {{- $own := "" }}
            {{- range $name, $text := $labels }}{{ if match `^[a-zA-Z]\w*$` $name }}
            {{- $own = printf "%s%s=%q," $own $name $text }}{{ end }}{{ end }}
            {{- range printf "topk(1, oncelog_transactional_id_recent_fencings{%s})" $own | query }}
            The id that is fenced most often is {{ printf "%q" .Labels.transactional_id }}.{{ end }}
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/aborts.md#oncelogfencingpersistent

      - alert: OncelogAbortRatioHigh
        expr: |-
          sum without (outcome, reason) (deployment:oncelog_transactions_completed:rate5m{outcome="abort"})
          / (sum without (outcome, reason) (deployment:oncelog_transactions_completed:rate5m) > 1)
          > 0.2
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Many transactions are aborted
          description: >-
            {{ or $labels.instance "The cluster" }}: {{ $value | humanizePercentage }} of the transactions are
            aborted. read_committed consumers never get their records; the applications have to send them again.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/aborts.md#oncelogabortratiohigh

      # One crash of an application causes timeouts too, and needs nobody. They leave the window before the alert fires.
      - alert: OncelogTimeoutAborts
        expr: |-
          deployment:oncelog_transactions_timed_out:increase10m > 0
          and ignoring (outcome, reason) deployment:oncelog_transactions_completed:rate5m{reason="timeout"} > 0
        for: 7m
        labels:
          severity: info
        annotations:
          summary: Transactions exceeded their timeout
          description: >-
            {{ or $labels.instance "The cluster" }}: about {{ $value | humanize }} transactions were aborted in the
            last ten minutes because their producers did not end them within transaction.timeout.ms.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/aborts.md#oncelogtimeoutaborts

      - alert: OncelogLongTransactionExpiring
        expr: last_over_time(deployment:oncelog_transaction_long_timeout_used_ratio:current[3m]) > 0.5
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A long transaction has used half of its timeout
          description: >-
            {{ or $labels.instance "The cluster" }}: a transaction with a long timeout has used
            {{ $value | humanizePercentage }} of that timeout. Bring the application back before the broker aborts the
            transaction, because an application such as Flink does not write the aborted records again. "oncelog txn
            blocked" shows the time left.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/lost-commits.md#onceloglongtransactionexpiring

      # Lost commits are stored, so the alert lasts through restarts. The gauges leave out those with offsets, whose
      # applications repeat the work.
      - alert: OncelogCommitLost
        expr: last_over_time(deployment:oncelog_lost_commits:current[3m]) > 0
        labels:
          severity: critical
        annotations:
          summary: A commit arrived after the broker had aborted its transaction
          description: >-
            {{ or $labels.instance "The cluster" }}: records that an application wanted to commit are aborted. Lost
            commits: {{ $value }}. "oncelog txn lost" lists them. Replay them only for an application that, like
            Flink, does not repeat the work. Most other applications repeat the work, so dismiss their lost commits: a
            replay would duplicate their records. A replay also changes the order of records.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/lost-commits.md#oncelogcommitlost

      # Followers, and a cluster without a leader, have alerts of their own.
      - alert: OncelogNotReady
        expr: |-
          (oncelog_ready == 0 or max without (part) (oncelog_sample_age_seconds{part="coordinator"} > 30))
          unless oncelog_cluster_leader == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Broker is running but not ready
          description: >-
            {{ $labels.instance }} responds to Prometheus, but cannot serve all clients. /readyz on the same port says
            why.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/broker.md#oncelognotready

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
          runbook_url: docs/runbooks/broker.md#oncelogstartslow

      # A failure is a single event, so the alert stays for an hour. Failures at startup are counted before the first
      # scrape, where increase() misses them.
      - alert: OncelogInvariantViolated
        expr: |-
          sum by (job, namespace, instance, invariant) (increase(oncelog_invariant_violations_total[1h])) > 0
          or
          sum by (job, namespace, instance, invariant) (oncelog_invariant_violations_total) > 0
          and on (job, instance) time() - oncelog_start_time_seconds < 3600
        labels:
          severity: critical
        annotations:
          summary: Internal consistency check failed
          description: >-
            {{ $labels.instance }}: the check {{ $labels.invariant }} failed within the last hour. Number of failures:
            {{ $value | printf "%.0f" }}. This is a bug in oncelog, and records may be missing or visible too early.
            Keep the broker's log and its data directory, and report the bug. The alert clears an hour after the last
            failure.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/damage.md#onceloginvariantviolated

      - alert: OncelogProducerIdsExploding
        expr: |-
          last_over_time(deployment:oncelog_producer_ids:current[3m]) > 1000
          and last_over_time(deployment:oncelog_producer_ids:current[3m])
          > 2 * last_over_time(deployment:oncelog_producer_ids:current[3m] offset 1h)
          and delta(deployment:oncelog_producer_ids:current[15m]) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Number of producers doubled within an hour
          description: >-
            {{ or $labels.instance "The cluster" }}: the broker keeps the state of {{ $value }} producers, more than
            twice as many as an hour ago, and each takes memory. Most likely an application creates a new producer for
            each piece of work instead of reusing one producer.
          dashboard: /d/oncelog-transactions
          runbook_url: docs/runbooks/aborts.md#oncelogproduceridsexploding

  - name: oncelog.consumers
    rules:
      - record: deployment:oncelog_group_lag_records:min10m
        expr: |-
          min_over_time(oncelog_group_lag_records{to="last_stable_offset"}[10m])
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or min without (instance, pod) (
            min_over_time(oncelog_group_lag_records{to="last_stable_offset"}[10m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )
      - record: deployment:oncelog_group_active:max10m
        expr: |-
          max_over_time(oncelog_group_active[10m])
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or max without (instance, pod) (
            max_over_time(oncelog_group_active[10m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )
      - record: deployment:oncelog_group_held_records:min3m
        expr: |-
          min_over_time(oncelog_group_held_records[3m])
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or min without (instance, pod) (
            min_over_time(oncelog_group_held_records[3m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )
      - record: deployment:oncelog_group_stalled_seconds:max3m
        expr: |-
          max_over_time(oncelog_group_stalled_seconds[3m])
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or max without (instance, pod) (
            max_over_time(oncelog_group_stalled_seconds[3m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )
      - record: deployment:oncelog_group_diagnosis:max3m
        expr: |-
          max_over_time(oncelog_group_diagnosis[3m])
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or max without (instance, pod) (
            max_over_time(oncelog_group_diagnosis[3m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )
      - record: deployment:oncelog_group_longest_run_seconds:max1d
        expr: |-
          max_over_time(oncelog_group_longest_run_seconds[1d])
          unless on (job, instance) last_over_time(oncelog_cluster_leader[1d])
          or max without (instance, pod) (
            max_over_time(oncelog_group_longest_run_seconds[1d])
            and on (job, instance) last_over_time(oncelog_cluster_leader[1d])
          )

      # The broker counts only the time in which the group runs or keeps restarting. The diagnosis is no label, because
      # the alert would then restart whenever it changes.
      - alert: OncelogGroupStuck
        expr: deployment:oncelog_group_stalled_seconds:max3m > 600
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Consumer group makes no progress
          description: >-
            {{ or $labels.instance "The cluster" }}: group {{ $labels.group }} has not moved an offset for
            {{ $value | humanizeDuration }}, although it runs and records wait there.
            {{- $own := "" }}
            {{- range $name, $text := $labels }}{{ if match `^[a-zA-Z]\w*$` $name }}
            {{- $own = printf "%s%s=%q," $own $name $text }}{{ end }}{{ end }}
            {{- range printf "topk(1, oncelog_group_diagnosis{%s})" $own | query }}
            Its diagnosis is {{ printf "%q" .Labels.diagnosis }}.{{ end }}
            "oncelog group show" names the partition and the offset.
          dashboard: /d/oncelog-transactions
          console: '/#/groups/{{ $labels.group | urlquery | reReplaceAll "[+]" "%20" }}'
          runbook_url: docs/runbooks/groups.md#onceloggroupstuck

      # A service has run for four minutes without a break, as one does that hangs at once and leaves its group after
      # max.poll.interval.ms. A broker that restarts forgets that, so the rule looks back a day, and then at its own alert.
      - alert: OncelogGroupStopped
        expr: |-
          (
            deployment:oncelog_group_longest_run_seconds:max1d > 240
            or deployment:oncelog_group_longest_run_seconds:max1d
            and on (job, namespace, instance, group) ALERTS{alertname="OncelogGroupStopped"}
          )
          and ignoring (diagnosis) deployment:oncelog_group_diagnosis:max3m{diagnosis="stopped"} == 1
          unless ignoring (diagnosis) deployment:oncelog_group_diagnosis:max3m{diagnosis!="stopped"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A service has stopped while its input waits
          description: >-
            {{ or $labels.instance "The cluster" }}: group {{ $labels.group }} has records to read, and has had no
            consumer for eight minutes. Its program has died, or hangs and has left the group.
          dashboard: /d/oncelog-transactions
          console: '/#/groups/{{ $labels.group | urlquery | reReplaceAll "[+]" "%20" }}'
          runbook_url: docs/runbooks/groups.md#onceloggroupstopped

      # A consumer soon jumps from an offset outside its log, so one sample is enough. But every replay begins with records
      # that are about to expire.
      - alert: OncelogGroupMissesInput
        expr: |-
          deployment:oncelog_group_diagnosis:max3m{diagnosis=~"ahead|missed"} == 1
          or deployment:oncelog_group_diagnosis:max3m{diagnosis="expiring"}
          and deployment:oncelog_group_diagnosis:max3m offset 15m == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A group has missed input, or is about to
          description: >-
            {{ or $labels.instance "The cluster" }}: group {{ $labels.group }}
            {{ if eq $labels.diagnosis "ahead" }}has an offset beyond the end of its log
            {{- else if eq $labels.diagnosis "expiring" }}has unread records that retention will soon delete
            {{- else }}had not read records that are deleted now{{ end }}. "oncelog group show" names the partition.
          dashboard: /d/oncelog-transactions
          console: '/#/groups/{{ $labels.group | urlquery | reReplaceAll "[+]" "%20" }}'
          runbook_url: docs/runbooks/groups.md#onceloggroupmissesinput

      - record: deployment:oncelog_audit_findings:max3m
        expr: |-
          max_over_time(oncelog_audit_findings[3m])
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or max without (instance, pod) (
            max_over_time(oncelog_audit_findings[3m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )
      - record: deployment:oncelog_audit_age_seconds:min3m
        expr: |-
          min_over_time(oncelog_audit_age_seconds[3m])
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or min without (instance, pod) (
            min_over_time(oncelog_audit_age_seconds[3m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )

      # The broker has already waited for late results, and has stored the finding.
      - alert: OncelogAuditFinding
        expr: deployment:oncelog_audit_findings:max3m > 0
        labels:
          severity: warning
        annotations:
          summary: A service has lost or repeated a result
          description: >-
            {{ or $labels.instance "The cluster" }}: by its rule {{ $labels.rule }}, group {{ $labels.group }} has
            {{ if eq $labels.verdict "unverified" }}records that cannot be verified{{ else }}{{ $labels.verdict }}
            results{{ end }}: {{ $value | printf "%.0f" }}. "oncelog group audit" names them.
          dashboard: /d/oncelog-transactions
          console: '/#/groups/{{ $labels.group | urlquery | reReplaceAll "[+]" "%20" }}/audit'
          runbook_url: docs/runbooks/audits.md#oncelogauditfinding

      # A transaction may hold the check back for the 15 minutes that it may last by default.
      - alert: OncelogAuditNotChecked
        expr: deployment:oncelog_audit_age_seconds:min3m > 960
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A stored audit rule is not checked
          description: >-
            {{ or $labels.instance "The cluster" }}: the rule {{ $labels.rule }} of group {{ $labels.group }} has not
            been checked for {{ $value | humanizeDuration }} or more. "oncelog group show" says why.
          dashboard: /d/oncelog-transactions
          console: '/#/groups/{{ $labels.group | urlquery | reReplaceAll "[+]" "%20" }}/audit'
          runbook_url: docs/runbooks/audits.md#oncelogauditnotchecked

      - record: deployment:oncelog_state_used_ratio:max3m
        expr: |-
          max_over_time(oncelog_state_used_ratio[3m])
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or max without (instance, pod) (
            max_over_time(oncelog_state_used_ratio[3m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )

      # Open transactions come and go, so their share says nothing of a trend.
      - alert: OncelogStateNearlyFull
        expr: deployment:oncelog_state_used_ratio:max3m{kind!="open_transactions"} > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The broker nears a limit on what clients may create
          description: >-
            {{ or $labels.instance "The cluster" }}: the state of the kind {{ $labels.kind }} has taken
            {{ $value | humanizePercentage }} of its limit. At the limit, the broker refuses more of it.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/broker.md#oncelogstatenearlyfull

      # The lowest lag of ten minutes is compared with that of the ten before, so bursts do not count. A group without
      # members that commits nothing is abandoned. Short transactions in a row can carry its offsets all the time.
      - alert: OncelogGroupFallingBehind
        expr: |-
          max without (to) (
            deployment:oncelog_group_lag_records:min10m > deployment:oncelog_group_lag_records:min10m offset 10m
          )
          and deployment:oncelog_group_active:max10m > 0
          unless (
            deployment:oncelog_group_held_records:min3m > 0
            and ignoring (group) last_over_time(deployment:oncelog_transaction_open_age_seconds_max:current[3m]) > 180
          )
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: Consumer group lag keeps growing
          description: >-
            {{ or $labels.instance "The cluster" }}: group {{ $labels.group }} has at least {{ $value | humanize }}
            records to read, and has been falling behind for half an hour. Its consumers are too slow or stuck; no
            transaction blocks them.
          dashboard: /d/oncelog-consumers
          runbook_url: docs/runbooks/groups.md#onceloggroupfallingbehind

      # One dropped record is enough, so the alert stays for an hour. Those that are dropped right after a start may be
      # counted before the first scrape, where increase() misses them.
      - alert: OncelogShareRecordsDropped
        expr: |-
          sum by (job, namespace, instance) (increase(oncelog_share_given_up_total{fate="dropped"}[1h])) > 0
          or
          sum by (job, namespace, instance) (oncelog_share_given_up_total{fate="dropped"}) > 0
          and on (job, instance) time() - oncelog_start_time_seconds < 3600
        labels:
          severity: warning
        annotations:
          summary: A share group has dropped records
          description: >-
            {{ $labels.instance }}: share groups gave up on records within the last hour, and had no dead-letter topic
            for them. Number of records: {{ $value | printf "%.0f" }}. The broker's log names their offsets.
          dashboard: /d/oncelog-consumers
          runbook_url: docs/runbooks/groups.md#oncelogsharerecordsdropped

      # As above, once is enough, also before the first scrape.
      - alert: OncelogTransactionOvertaken
        expr: |-
          increase(oncelog_transactions_overtaken_total[1h]) > 0
          or
          oncelog_transactions_overtaken_total > 0 and time() - oncelog_start_time_seconds < 3600
        labels:
          severity: warning
        annotations:
          summary: An application commits offsets ahead of its transactions
          description: >-
            {{ $labels.instance }}: within the last hour, a consumer committed offsets before the transaction with
            their results had committed. An abort or a crash can lose input. Number of cases:
            {{ $value | printf "%.0f" }}. The broker's log names the group.
          dashboard: /d/oncelog-consumers
          runbook_url: docs/runbooks/lost-commits.md#oncelogtransactionovertaken

  - name: oncelog.broker
    rules:
      - record: deployment:oncelog_partition_damaged:current
        expr: |-
          oncelog_partition_damaged unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (oncelog_partition_damaged and on (job, instance) oncelog_cluster_leader == 1)
      - record: deployment:oncelog_disk_space_low:current
        expr: |-
          oncelog_disk_space_low unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (oncelog_disk_space_low and on (job, instance) oncelog_cluster_leader == 1)
      - record: deployment:oncelog_disk_free_bytes:current
        expr: |-
          oncelog_disk_free_bytes unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (oncelog_disk_free_bytes and on (job, instance) oncelog_cluster_leader == 1)
      - record: deployment:oncelog_disk_total_bytes:current
        expr: |-
          oncelog_disk_total_bytes unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (oncelog_disk_total_bytes and on (job, instance) oncelog_cluster_leader == 1)
      - record: deployment:oncelog_disk_low_free_bytes:current
        expr: |-
          oncelog_disk_low_free_bytes unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (oncelog_disk_low_free_bytes and on (job, instance) oncelog_cluster_leader == 1)
      - record: deployment:oncelog_compaction_delay_seconds:current
        expr: |-
          oncelog_compaction_delay_seconds unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (oncelog_compaction_delay_seconds and on (job, instance) oncelog_cluster_leader == 1)
      - record: deployment:oncelog_compaction_failed_partitions:current
        expr: |-
          oncelog_compaction_failed_partitions unless on (job, instance) oncelog_cluster_leader
          or max without (instance, pod) (
            oncelog_compaction_failed_partitions and on (job, instance) oncelog_cluster_leader == 1
          )

      # The Helm chart narrows absent(…) to its own release.
      - alert: OncelogDown
        expr: up{job="oncelog"} == 0 or absent(up{job="oncelog"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Broker cannot be reached
          description: >-
            {{ if $labels.instance }}{{ $labels.instance }} does not respond to Prometheus: the broker is down, or its
            admin port cannot be reached.{{ else }}Prometheus has no broker to scrape: there is no target with
            job="oncelog"{{ with $labels.namespace }} for a release in the namespace {{ . }}{{ end }}.{{ end }}
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/broker.md#oncelogdown

      - alert: OncelogPartitionOffline
        expr: last_over_time(deployment:oncelog_partition_damaged:current[3m]) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A partition's files are damaged
          description: >-
            {{ or $labels.instance "The cluster" }}: partition {{ $labels.partition }} of topic {{ $labels.topic }} is
            partly or wholly unreadable. /readyz names the file and the position of the damage, and the runbook
            explains the repair.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/damage.md#oncelogpartitionoffline

      - alert: OncelogDiskSpaceLow
        expr: last_over_time(deployment:oncelog_disk_space_low:current[3m]) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Disk almost full, records are refused
          description: >-
            {{ or $labels.instance "The cluster" }} refuses new records and new topics until there is enough free
            disk space again. Consumers can still read.
            {{- if not $labels.instance }} In a cluster, this is the space in the journal and the cache, so check the
            bucket.{{ end }}
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/disk.md#oncelogdiskspacelow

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
          runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon

      # Fires at 15 % free, or 5 percentage points above storage.low_free_bytes if that is higher.
      - alert: OncelogDiskNearlyFull
        expr: |-
          last_over_time(deployment:oncelog_disk_free_bytes:current[3m])
          / last_over_time(deployment:oncelog_disk_total_bytes:current[3m])
          < clamp_min(
            last_over_time(deployment:oncelog_disk_low_free_bytes:current[3m])
            / last_over_time(deployment:oncelog_disk_total_bytes:current[3m]) + 0.05,
            0.15
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Disk nearly full
          description: >-
            {{ or $labels.instance "The cluster" }}: {{ $value | humanizePercentage }} of the disk is free. Records
            are still accepted until free space falls below storage.low_free_bytes.
            {{- if not $labels.instance }} In a cluster, this is the space in the journal and the cache, so check the
            bucket.{{ end }}
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/disk.md#oncelogdisknearlyfull

      - alert: OncelogSyncSlow
        expr: |-
          instance:oncelog_fsync_duration_seconds:p99_rate5m > 0.5
          unless on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          or histogram_quantile(0.99, sum without (instance, pod) (
            rate(oncelog_fsync_duration_seconds_bucket[5m])
            and on (job, instance) last_over_time(oncelog_cluster_leader[15m])
          )) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Disk is slow to write (fsync)
          description: >-
            {{ or $labels.instance "The cluster" }}: the slowest 1 % of fsync calls on {{ $labels.file }} files take
            {{ $value | humanizeDuration }} or longer. Producers with acks=all and every commit wait for fsync.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/disk.md#oncelogsyncslow

      - alert: OncelogCompactionBehind
        expr: |-
          last_over_time(deployment:oncelog_compaction_delay_seconds:current[3m]) > 1800
          or last_over_time(deployment:oncelog_compaction_failed_partitions:current[3m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Compacted topics keep growing
          description: >-
            {{ or $labels.instance "The cluster" }} has been compacting the same partitions for more than half an
            hour, or compaction fails on a partition. Superseded records stay on the disk.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/disk.md#oncelogcompactionbehind

      # Automatic renewals of certificates that last a month or more come earlier than this.
      - alert: OncelogCertificateExpiring
        expr: (last_over_time(oncelog_certificate_expiry_timestamp_seconds[3m]) - time()) / 86400 < 7
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A certificate expires within a week
          description: >-
            {{ $labels.instance }}: the certificate of the port {{ $labels.listener }}
            {{ if gt $value 0.0 }}expires in {{ printf "%.1f" $value }} days{{ else }}has expired{{ end }}. Clients
            cannot connect to a port whose certificate has expired.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/broker.md#oncelogcertificateexpiring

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
          runbook_url: docs/runbooks/disk.md#oncelogopenfileshigh

  # These series exist only in cluster mode. An alert names an instance only if it is about that broker.
  - name: oncelog.cluster
    rules:
      # A follower that is cut off from the database keeps old values.
      - record: cluster:oncelog_cluster_standby_missing:leader
        expr: |-
          max without (instance, pod) (
            oncelog_cluster_standby_missing and oncelog_cluster_leader == 1
          )
      - record: cluster:oncelog_cluster_checkpoint_timestamp_seconds:leader
        expr: |-
          max without (instance, pod) (
            oncelog_cluster_checkpoint_timestamp_seconds > 0 and oncelog_cluster_leader == 1
          )
      - record: cluster:oncelog_cluster_erasure_overdue_seconds:max
        expr: |-
          max without (instance, pod) (
            oncelog_cluster_erasure_age_seconds - oncelog_cluster_erasure_deadline_seconds
          )
      - record: cluster:oncelog_cluster_journal_used:leader
        expr: |-
          max without (instance, pod) (
            oncelog_cluster_journal_bytes / (oncelog_disk_total_bytes > 0) and oncelog_cluster_leader == 1
          )
      - record: cluster:oncelog_cluster_processes:count
        expr: count without (instance, pod) (oncelog_cluster_leader)
      # Processes that share a node id count only after 15 minutes, because a single broker may be replaced that way.
      - record: cluster:oncelog_cluster_brokers:count
        expr: |-
          max without (instance, pod) (oncelog_cluster_members) > 1
          or min_over_time(cluster:oncelog_cluster_processes:count[15m])

      - alert: OncelogClusterNoLeader
        expr: max without (instance, pod) (oncelog_cluster_leader) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Cluster has no leader
          description: >-
            The cluster has no leader, so it serves no clients. Most likely the database or the bucket cannot be used.
            /readyz says why.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/database.md#oncelogclusternoleader

      - alert: OncelogClusterHalted
        expr: max without (instance, pod) (oncelog_cluster_halted) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Cluster is halted and needs a restore
          description: >-
            The database has lost confirmed data, or a restore was not finished. No client is served until "oncelog
            cluster restore" has run.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/database.md#oncelogclusterhalted

      # The value is the last frame of a rescue that waits, or else 1.
      - alert: OncelogClusterDatabaseBehind
        expr: >-
          max without (instance, pod) (oncelog_cluster_waiting_rescue_frame) > 0
          or max without (instance, pod) (oncelog_cluster_database_behind) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The database is behind the bucket
          description: >-
            The database is behind the bucket, and lacks commits that were acknowledged. {{ if gt $value 1.0 }}A
            leader saved these commits to the bucket (the rescue of frame {{ $value | printf "%.0f" }}), and a restore
            brings them back. {{ end }}After a failover, check that cluster.database points to the new primary.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/database.md#oncelogclusterdatabasebehind

      # The brokers end the report themselves. The window keeps the alert firing while they restart.
      - alert: OncelogClusterCommitsInDoubt
        expr: max without (instance, pod) (max_over_time(oncelog_cluster_possible_loss_timestamp_seconds[5m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Acknowledged commits may be lost
          description: >-
            A leader failed together with its database. Unless a synchronous standby took over, commits that were
            acknowledged after {{ $value | humanizeTimestamp }} may be lost. This alert clears 24 hours after the
            failover.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/database.md#oncelogclustercommitsindoubt

      # The loss outlasts the read that found it, so the alert stays until the broker restarts.
      - alert: OncelogClusterObjectLost
        expr: oncelog_cluster_lost_pieces_total > 0 or oncelog_cluster_unreadable_objects > 0
        labels:
          severity: critical
        annotations:
          summary: An object in the bucket is missing, wrong or unreadable
          description: >-
            {{ $labels.instance }} has found an object missing or changed, or the bucket keeps refusing to return an
            object. Consumers cannot read past the object's records, unless the leader's cache had them.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/damage.md#oncelogclusterobjectlost

      - alert: OncelogClusterCheckpointMissing
        expr: max without (instance, pod) (oncelog_cluster_checkpoint_missing) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The bucket lacks the cluster's last checkpoint
          description: >-
            The bucket responds, but it is empty or an older copy. The leader cannot trim the journal, and will refuse
            new records once the journal is full. Do not restart the brokers.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/bucket.md#oncelogclustercheckpointmissing

      - alert: OncelogClusterGroupsResent
        expr: increase(oncelog_cluster_resent_groups_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: The database lost commits, and the broker repaired them
          description: >-
            {{ $labels.instance }}: within the last hour the database lost commits that it had confirmed. The broker
            still had them and wrote them again. The next such failover may lose acknowledged records.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/database.md#oncelogclustergroupsresent

      # A rolling upgrade of three brokers moves the lead three times at most.
      - alert: OncelogClusterLeaderChanges
        expr: changes(cluster:oncelog_start_time_seconds:leader[30m]) > 3
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The cluster's leader changes often
          description: >-
            A broker of job {{ $labels.job }} has become the leader {{ $value }} times in half an hour. Each time,
            clients reconnect and wait for some seconds.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/members.md#oncelogclusterleaderchanges

      # A cluster that has had one broker for six hours is taken to be meant that way.
      - alert: OncelogClusterNoWarmFollower
        expr: |-
          sum without (instance, pod) (oncelog_cluster_warm) == 0
          and max_over_time(cluster:oncelog_cluster_brokers:count[6h]) > 1
          and last_over_time(cluster:oncelog_start_time_seconds:leader[3m])
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: No follower can take over at once
          description: >-
            The cluster has or recently had several brokers, and none of its followers is warm (up to date and ready
            for a failover). If the leader fails, clients wait until a broker has started and downloaded what it
            needs.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/members.md#oncelogclusternowarmfollower

      - alert: OncelogClusterFollowerNotWarm
        expr: |-
          oncelog_cluster_warm == 0 and oncelog_cluster_leader == 0
          and ignoring (instance, pod) last_over_time(cluster:oncelog_start_time_seconds:leader[3m])
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A follower does not catch up
          description: >-
            {{ $labels.instance }} is running, but has not been warm (up to date and ready for a failover) for 15
            minutes, so the cluster has one broker fewer to fall back on. /readyz on the same port says why.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/members.md#oncelogclusterfollowernotwarm

      - alert: OncelogClusterLeaderUnreachable
        expr: oncelog_cluster_leader_unreachable == 1 and ignoring (instance, pod) oncelog_cluster_leader == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: A follower cannot reach the leader
          description: >-
            {{ $labels.instance }} cannot forward requests to the leader, so its clients get no response and must try
            another broker. /readyz on the same port names the address and the error.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/members.md#oncelogclusterleaderunreachable

      - alert: OncelogClusterSettingsDiffer
        expr: max without (instance, pod) (oncelog_cluster_differences) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The brokers' settings differ
          description: >-
            The brokers of the cluster have had different settings for 30 minutes, so the next failover or handover
            can change permissions or data retention. `oncelog cluster status` names the settings.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/members.md#oncelogclustersettingsdiffer

      - alert: OncelogClusterConfirmsSlow
        expr: |-
          histogram_quantile(
            0.99, sum without (instance, pod) (rate(oncelog_cluster_confirm_duration_seconds_bucket[5m]))
          ) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The database is slow to commit
          description: >-
            The slowest 1 % of the database's commits take {{ $value | humanizeDuration }} or longer. Producers with
            acks=all and every transaction wait for them.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/database.md#oncelogclusterconfirmsslow

      - alert: OncelogClusterNoStandby
        expr: last_over_time(cluster:oncelog_cluster_standby_missing:leader[3m]) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The database has no synchronous standby
          description: >-
            The database confirms commits that only its own machine has. Losing that machine loses the acknowledged
            records since the last checkpoint.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/database.md#oncelogclusternostandby

      # Every broker looks at the same database. A standby that is away stops commits, which OncelogClusterNoLeader reports.
      - alert: OncelogClusterDatabaseAtRisk
        expr: |-
          max without (instance, pod) (
            max_over_time(
              oncelog_cluster_service_problems{problem=~"fsync_off|slot_holds_wal|slot_lost|old_transaction_ids"}[3m]
            )
          ) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The database may lose commits or stop
          description: >-
            The brokers have found the problem {{ $labels.problem }} in their database. The database still works, but
            can lose commits in a power cut, fill its disk, or stop writing.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/database.md#oncelogclusterdatabaseatrisk

      # A rotation passes through this state, for as long as a Secret takes to reach its Pod.
      - alert: OncelogClusterSecretRefused
        expr: oncelog_cluster_service_problems{problem=~"database_login|bucket_keys"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A broker's secret does not work
          description: >-
            {{ $labels.instance }} has the problem {{ $labels.problem }}. The broker's existing database connections
            keep working, but its credentials for new connections or for the bucket do not work.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/database.md#oncelogclustersecretrefused

      # Each operation counts alone, because keys that may not upload can still list. So does each broker, with its own
      # keys and network.
      - alert: OncelogClusterBucketFailing
        expr: |-
          sum by (job, namespace, instance, operation) (rate(oncelog_cluster_bucket_requests_total{result="failed"}[5m]))
          /
          sum by (job, namespace, instance, operation) (rate(oncelog_cluster_bucket_requests_total[5m]))
          > 0.25
        for: 6m
        labels:
          severity: warning
        annotations:
          summary: Calls to the bucket fail
          description: >-
            {{ $labels.instance }}: {{ $value | humanizePercentage }} of the {{ $labels.operation }} calls to the
            bucket fail. While this broker is the leader, the journal grows without checkpoints, and records that are
            not in the cache cannot be read.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/bucket.md#oncelogclusterbucketfailing

      # Checkpoints keep the journal below two thirds of its limit, which is exported as the size of the disk.
      - alert: OncelogClusterJournalFilling
        expr: last_over_time(cluster:oncelog_cluster_journal_used:leader[3m]) > 0.75
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The journal is close to its limit
          description: >-
            The journal in the database takes {{ $value | humanizePercentage }} of cluster.journal_bytes. Shortly
            before 100 % the broker refuses records.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/bucket.md#oncelogclusterjournalfilling

      # An idle cluster takes a checkpoint only once an hour.
      - alert: OncelogClusterCheckpointOld
        expr: time() - last_over_time(cluster:oncelog_cluster_checkpoint_timestamp_seconds:leader[3m]) > 4200
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The newest checkpoint is old
          description: >-
            The newest checkpoint in the bucket is {{ $value | humanizeDuration }} old. Only the database has the
            records since then.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/bucket.md#oncelogclustercheckpointold

      # A new leader knows the age only after its first garbage collection.
      - alert: OncelogClusterErasureLate
        expr: max_over_time(cluster:oncelog_cluster_erasure_overdue_seconds:max[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Deleted records may still be stored after their deadline
          description: >-
            The deadline for erasing deleted records from the bucket and the journal passed
            {{ $value | humanizeDuration }} ago.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/bucket.md#oncelogclustererasurelate

      # The series come from kube-state-metrics, and describe the CronJob of the chart's cluster.replica.
      - alert: OncelogClusterReplicaOld
        expr: |-
          max by (job, namespace, cronjob) (
            kube_cronjob_status_last_schedule_time{cronjob=~".+-oncelog-replica"}
            unless
            kube_cronjob_status_last_successful_time >= kube_cronjob_status_last_schedule_time
          ) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The replica in the second region is too old
          description: >-
            The checks of {{ $labels.cronjob }} fail. If this region were lost, you could lose the writes of a longer
            period than cluster.replica.maxAge.
          dashboard: /d/oncelog-broker
          runbook_url: docs/runbooks/bucket.md#oncelogclusterreplicaold
