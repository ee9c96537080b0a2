# Checks that each alert fires for the unhealthy instance only, and not too early.
rule_files:
  - oncelog.rules.yml

evaluation_interval: 1m
group_eval_order:
  - oncelog.recording
  - oncelog.transactions
  - oncelog.consumers
  - oncelog.broker
  - oncelog.cluster

tests:
  - name: "OncelogTransactionOpenTooLong: instance a: open for 13 of 15 minutes; b: for 5 of them"
    interval: 1m
    input_series:
      - series: 'oncelog_transaction_open_age_seconds_max{job="oncelog",instance="a"}'
        values: '780x10'
      - series: 'oncelog_transaction_open_age_seconds_max{job="oncelog",instance="b"}'
        values: '300x10'
      - series: 'oncelog_transaction_max_timeout_seconds{job="oncelog",instance="a"}'
        values: '900x10'
      - series: 'oncelog_transaction_max_timeout_seconds{job="oncelog",instance="b"}'
        values: '900x10'
    alert_rule_test:
      - alertname: OncelogTransactionOpenTooLong
        eval_time: 0m
        exp_alerts: []
      - alertname: OncelogTransactionOpenTooLong
        eval_time: 2m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: A transaction has been open for unusually long
              description: >-
                a: the oldest transaction has been open for 13m 0s, more than 80 % of transactions.max_timeout_ms.
                Until it ends, read_committed consumers get no newer records from its partitions.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#oncelogtransactionopentoolong

  - name: "Alerts name a transactional id of their own broker, cluster and topic"
    interval: 1m
    input_series:
      - series: 'oncelog_transaction_open_age_seconds_max{job="oncelog",instance="a"}'
        values: '780x35'
      - series: 'oncelog_transaction_max_timeout_seconds{job="oncelog",instance="a"}'
        values: '900x35'
      - series: 'oncelog_partition_lso_lag_seconds{job="oncelog",instance="a",topic="t"}'
        values: '600x35'
      - series: 'oncelog_old_transaction_age_seconds{job="oncelog",instance="a",transactional_id="oldest"}'
        values: '780x35'
      - series: 'oncelog_old_transaction_age_seconds{job="oncelog",instance="a",transactional_id="old"}'
        values: '600x35'
      - series: 'oncelog_old_transaction_age_seconds{job="oncelog",instance="c",cluster="y",transactional_id="far"}'
        values: '999x35'
      - series: 'oncelog_old_transaction_blocks_topic{job="oncelog",instance="a",topic="s",transactional_id="oldest"}'
        values: '1x35'
      - series: 'oncelog_old_transaction_blocks_topic{job="oncelog",instance="a",topic="t",transactional_id="old"}'
        values: '1x35'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b",cluster="x"}'
        values: '1x35'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="b",cluster="x",reason="init_producer_id"}'
        values: '0+30x35'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="b",cluster="x",reason="timeout_bump"}'
        values: '0x35'
      - series: 'oncelog_transactional_id_recent_fencings{job="oncelog",instance="b",cluster="x",transactional_id="rare"}'
        values: '3x35'
      - series: 'oncelog_transactional_id_recent_fencings{job="oncelog",instance="b",cluster="x",transactional_id="{{a}}"}'
        values: '147x35'
      - series: 'oncelog_transactional_id_recent_fencings{job="oncelog",instance="c",cluster="y",transactional_id="far"}'
        values: '999x35'
    alert_rule_test:
      - alertname: OncelogTransactionOpenTooLong
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: oncelog, instance: a}
            exp_annotations:
              summary: A transaction has been open for unusually long
              description: >-
                a: the oldest transaction has been open for 13m 0s, more than 80 % of transactions.max_timeout_ms.
                Until it ends, read_committed consumers get no newer records from its partitions. Its transactional id
                is "oldest".
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#oncelogtransactionopentoolong
      - alertname: OncelogReadCommittedStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: oncelog, instance: a, topic: t}
            exp_annotations:
              summary: read_committed consumers get no new records
              description: >-
                a: one open transaction has blocked the read_committed consumers of topic t for 10m 0s. "oncelog txn
                blocked" shows whose transaction it is. The topic now waits for the transactional id "old".
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#oncelogreadcommittedstalled
      - alertname: OncelogFencingStorm
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: oncelog, cluster: x}
            exp_annotations:
              summary: Producers fence each other
              description: >-
                The cluster: 30 times a minute a producer is fenced. Most likely two running producers use the same
                transactional.id, and neither can commit. The id that is fenced most often is "{{a}}".
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/aborts.md#oncelogfencingstorm
      - alertname: OncelogFencingPersistent
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: oncelog, cluster: x}
            exp_annotations:
              summary: Producers have been fenced repeatedly for 30 minutes
              description: >-
                The cluster: 30 times a minute a producer is fenced, and its transaction is aborted. Two running
                producers use the same transactional.id, or an application keeps restarting, or its transactions take
                longer than transaction.timeout.ms. The id that is fenced most often is "{{a}}".
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/aborts.md#oncelogfencingpersistent

  - name: "OncelogLateTransactions: two late partitions in a, none in b"
    interval: 1m
    input_series:
      - series: 'oncelog_partitions_with_late_transactions{job="oncelog",instance="a"}'
        values: '0 2x10'
      - series: 'oncelog_partitions_with_late_transactions{job="oncelog",instance="b"}'
        values: '0x11'
    alert_rule_test:
      - alertname: OncelogLateTransactions
        eval_time: 1m
        exp_alerts: []
      - alertname: OncelogLateTransactions
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: A transaction is still open after its timeout
              description: >-
                a: the broker should have aborted a transaction and has not. Partitions in which it blocks
                read_committed consumers: 2. "oncelog txn blocked" lists them.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#onceloglatetransactions

  - name: "OncelogReadCommittedStalled: a: one transaction stays open; b: one open transaction after the other"
    interval: 1m
    input_series:
      - series: 'oncelog_partition_lso_lag_seconds{job="oncelog",instance="a",topic="payments"}'
        values: '0+60x10 0x20'
      - series: 'oncelog_partition_lso_lag_seconds{job="oncelog",instance="b",topic="payments"}'
        values: '40 100 160 220 50 100 160 220 40 100 160 220 40 100 160 220 40 100'
    alert_rule_test:
      - alertname: OncelogReadCommittedStalled
        eval_time: 5m
        exp_alerts: []
      - alertname: OncelogReadCommittedStalled
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
              topic: payments
            exp_annotations:
              summary: read_committed consumers get no new records
              description: >-
                a: one open transaction has blocked the read_committed consumers of topic payments for 8m 0s.
                "oncelog txn blocked" shows whose transaction it is.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#oncelogreadcommittedstalled
      - alertname: OncelogReadCommittedStalled
        eval_time: 15m
        exp_alerts: []

  - name: "OncelogReadCommittedStalled: goes on over a restart of the broker that takes two minutes"
    interval: 1m
    input_series:
      - series: 'oncelog_partition_lso_lag_seconds{job="oncelog",instance="a",topic="payments"}'
        values: '600+60x5 stale _ 1080+60x10'
    alert_rule_test:
      - alertname: OncelogReadCommittedStalled
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
              topic: payments
            exp_annotations:
              summary: read_committed consumers get no new records
              description: >-
                a: one open transaction has blocked the read_committed consumers of topic payments for 15m 0s.
                "oncelog txn blocked" shows whose transaction it is.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#oncelogreadcommittedstalled
      - alertname: OncelogReadCommittedStalled
        eval_time: 6m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
              topic: payments
            exp_annotations:
              summary: read_committed consumers get no new records
              description: >-
                a: one open transaction has blocked the read_committed consumers of topic payments for 15m 0s.
                "oncelog txn blocked" shows whose transaction it is.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#oncelogreadcommittedstalled
      - alertname: OncelogReadCommittedStalled
        eval_time: 7m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
              topic: payments
            exp_annotations:
              summary: read_committed consumers get no new records
              description: >-
                a: one open transaction has blocked the read_committed consumers of topic payments for 15m 0s.
                "oncelog txn blocked" shows whose transaction it is.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#oncelogreadcommittedstalled
      - alertname: OncelogReadCommittedStalled
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
              topic: payments
            exp_annotations:
              summary: read_committed consumers get no new records
              description: >-
                a: one open transaction has blocked the read_committed consumers of topic payments for 18m 0s.
                "oncelog txn blocked" shows whose transaction it is.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#oncelogreadcommittedstalled
      - alertname: OncelogReadCommittedStalled
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
              topic: payments
            exp_annotations:
              summary: read_committed consumers get no new records
              description: >-
                a: one open transaction has blocked the read_committed consumers of topic payments for 19m 0s.
                "oncelog txn blocked" shows whose transaction it is.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#oncelogreadcommittedstalled

  - name: "OncelogMarkerWritesRetrying: every fifth attempt fails in a, one of a thousand in b"
    interval: 1m
    input_series:
      - series: 'oncelog_transaction_marker_writes_total{job="oncelog",instance="a",type="commit",result="ok"}'
        values: '0+40x20'
      - series: 'oncelog_transaction_marker_writes_total{job="oncelog",instance="b",type="commit",result="ok"}'
        values: '0+999x20'
      - series: 'oncelog_transaction_marker_writes_total{job="oncelog",instance="a",type="commit",result="error"}'
        values: '0+10x20'
      - series: 'oncelog_transaction_marker_writes_total{job="oncelog",instance="b",type="commit",result="error"}'
        values: '0+1x20'
    alert_rule_test:
      - alertname: OncelogMarkerWritesRetrying
        eval_time: 4m
        exp_alerts: []
      - alertname: OncelogMarkerWritesRetrying
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Commit and abort markers cannot be written
              description: >-
                a: 20% of the attempts to write a commit or abort marker fail, and are retried. Nothing is lost,
                but read_committed consumers do not get the records of these transactions yet.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#oncelogmarkerwritesretrying

  - name: "OncelogMarkersStuck: a waits for minutes, b for ten seconds"
    interval: 1m
    input_series:
      - series: 'oncelog_transaction_marker_oldest_pending_seconds{job="oncelog",instance="a"}'
        values: '0+60x10'
      - series: 'oncelog_transaction_marker_oldest_pending_seconds{job="oncelog",instance="b"}'
        values: '10x10'
    alert_rule_test:
      - alertname: OncelogMarkersStuck
        eval_time: 2m
        exp_alerts: []
      - alertname: OncelogMarkersStuck
        eval_time: 6m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: Commit or abort not visible to readers for over a minute
              description: >-
                a: a transaction was committed or aborted 6m 0s ago, and its marker is still not
                written in all its partitions. read_committed consumers of those partitions are blocked.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#oncelogmarkersstuck

  - name: "OncelogFencingStorm: a: ten stale epochs a minute; b: one in ten minutes; c: timeouts that are noticed"
    interval: 1m
    input_series:
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="a",reason="timeout_bump"}'
        values: '0x30'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="b",reason="timeout_bump"}'
        values: '0x30'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="c",reason="stale_epoch"}'
        values: '0+100x30'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="a",reason="stale_epoch"}'
        values: '0+10x30'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="b",reason="stale_epoch"}'
        values: '0x9 1x20'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="c",reason="timeout_bump"}'
        values: '0+100x30'
    alert_rule_test:
      - alertname: OncelogFencingStorm
        eval_time: 5m
        exp_alerts: []
      - alertname: OncelogFencingStorm
        eval_time: 20m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Producers fence each other
              description: >-
                a: 10 times a minute a producer is fenced. Most likely two running producers use the same
                transactional.id, and neither can commit.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/aborts.md#oncelogfencingstorm

  - name: >-
      OncelogFencingPersistent: a: two a minute; b: a timeout, after which its producer is refused once; c: a restart
      of 40 producers in 20 minutes; d: a transaction times out every minute
    interval: 1m
    input_series:
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="a",reason="stale_epoch"}'
        values: '0+2x60'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="b",reason="timeout_bump"}'
        values: '0x9 1x50'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="b",reason="stale_epoch"}'
        values: '0x10 1x49'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="c",reason="init_producer_id"}'
        values: '0x9 0+2x20 40x30'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="d",reason="timeout_bump"}'
        values: '0+1x60'
    alert_rule_test:
      - alertname: OncelogFencingPersistent
        eval_time: 10m
        exp_alerts: []
      - alertname: OncelogFencingPersistent
        eval_time: 25m
        exp_alerts: []
      - alertname: OncelogFencingPersistent
        eval_time: 35m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Producers have been fenced repeatedly for 30 minutes
              description: >-
                a: 2 times a minute a producer is fenced, and its transaction is aborted. Two running producers use
                the same transactional.id, or an application keeps restarting, or its transactions take
                longer than transaction.timeout.ms.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/aborts.md#oncelogfencingpersistent
          - exp_labels:
              severity: warning
              job: oncelog
              instance: d
            exp_annotations:
              summary: Producers have been fenced repeatedly for 30 minutes
              description: >-
                d: 1 times a minute a producer is fenced, and its transaction is aborted. Two running producers use
                the same transactional.id, or an application keeps restarting, or its transactions take
                longer than transaction.timeout.ms.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/aborts.md#oncelogfencingpersistent
      - alertname: OncelogFencingPersistent
        eval_time: 50m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Producers have been fenced repeatedly for 30 minutes
              description: >-
                a: 2 times a minute a producer is fenced, and its transaction is aborted. Two running producers use
                the same transactional.id, or an application keeps restarting, or its transactions take
                longer than transaction.timeout.ms.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/aborts.md#oncelogfencingpersistent
          - exp_labels:
              severity: warning
              job: oncelog
              instance: d
            exp_annotations:
              summary: Producers have been fenced repeatedly for 30 minutes
              description: >-
                d: 1 times a minute a producer is fenced, and its transaction is aborted. Two running producers use
                the same transactional.id, or an application keeps restarting, or its transactions take
                longer than transaction.timeout.ms.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/aborts.md#oncelogfencingpersistent
      - alertname: OncelogFencingStorm
        eval_time: 50m
        exp_alerts: []

  - name: "OncelogAbortRatioHigh: a: half of 2 a second; b: one of a hundred; c: all, of one a minute"
    interval: 1m
    input_series:
      - series: 'oncelog_transactions_completed_total{job="oncelog",instance="a",outcome="commit",reason="client"}'
        values: '0+60x40'
      - series: 'oncelog_transactions_completed_total{job="oncelog",instance="b",outcome="commit",reason="client"}'
        values: '0+990x40'
      - series: 'oncelog_transactions_completed_total{job="oncelog",instance="a",outcome="abort",reason="client"}'
        values: '0+60x40'
      - series: 'oncelog_transactions_completed_total{job="oncelog",instance="b",outcome="abort",reason="client"}'
        values: '0+10x40'
      - series: 'oncelog_transactions_completed_total{job="oncelog",instance="c",outcome="abort",reason="client"}'
        values: '0+1x40'
    alert_rule_test:
      - alertname: OncelogAbortRatioHigh
        eval_time: 10m
        exp_alerts: []
      - alertname: OncelogAbortRatioHigh
        eval_time: 25m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Many transactions are aborted
              description: >-
                a: 50% of the transactions are aborted. read_committed consumers never get their records; the
                applications have to send them again.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/aborts.md#oncelogabortratiohigh

  - name: "OncelogTimeoutAborts: a: transactions keep timing out; b: their client aborts them; c: one crash"
    interval: 1m
    input_series:
      - series: 'oncelog_transactions_completed_total{job="oncelog",instance="a",outcome="abort",reason="timeout"}'
        values: '0+1x14 14x10'
      - series: 'oncelog_transactions_completed_total{job="oncelog",instance="b",outcome="abort",reason="client"}'
        values: '0+1x24'
      - series: 'oncelog_transactions_completed_total{job="oncelog",instance="c",outcome="abort",reason="timeout"}'
        values: '0x4 3x20'
    alert_rule_test:
      - alertname: OncelogTimeoutAborts
        eval_time: 1m
        exp_alerts: []
      - alertname: OncelogTimeoutAborts
        eval_time: 12m
        exp_alerts:
          - exp_labels:
              severity: info
              job: oncelog
              instance: a
            exp_annotations:
              summary: Transactions exceeded their timeout
              description: >-
                a: about 10 transactions were aborted in the last ten minutes because their producers did not end
                them within transaction.timeout.ms.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/aborts.md#oncelogtimeoutaborts
      - alertname: OncelogTimeoutAborts
        eval_time: 20m
        exp_alerts: []

  - name: "OncelogLongTransactionExpiring: a passes half of an hour's timeout, and then commits; b commits in time"
    interval: 1m
    input_series:
      - series: 'oncelog_transaction_long_timeout_used_ratio{job="oncelog",instance="a"}'
        values: '0.46 0.48 0.5 0.52 0.54 0.56 0 0'
      - series: 'oncelog_transaction_long_timeout_used_ratio{job="oncelog",instance="b"}'
        values: '0.44 0.46 0.48 0 0.02 0.04 0.06 0.08'
    alert_rule_test:
      - alertname: OncelogLongTransactionExpiring
        eval_time: 3m
        exp_alerts: []
      - alertname: OncelogLongTransactionExpiring
        eval_time: 4m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: A long transaction has used half of its timeout
              description: >-
                a: a transaction with a long timeout has used 54% of that timeout. Bring the application back before
                the broker aborts the transaction, because an application such as Flink does not write the aborted
                records again. "oncelog txn blocked" shows the time left.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/lost-commits.md#onceloglongtransactionexpiring
      - alertname: OncelogLongTransactionExpiring
        eval_time: 6m
        exp_alerts: []

  - name: "OncelogCommitLost: a loses two, restarts for two minutes, and has them replayed; b loses none"
    interval: 1m
    input_series:
      - series: 'oncelog_lost_commits{job="oncelog",instance="a"}'
        values: '0 2 2 stale _ 2 0 0'
      - series: 'oncelog_lost_commits{job="oncelog",instance="b"}'
        values: '0x7'
    promql_expr_test:
      - expr: sum by (instance) (count_over_time(ALERTS{alertstate="firing", alertname="OncelogCommitLost"}[10m]))
        eval_time: 7m
        exp_samples:
          - {labels: '{instance="a"}', value: 5}
    alert_rule_test:
      - alertname: OncelogCommitLost
        eval_time: 1m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: A commit arrived after the broker had aborted its transaction
              description: >-
                a: records that an application wanted to commit are aborted. Lost commits: 2. "oncelog txn lost" lists
                them. Replay them only for an application that, like Flink, does not repeat the work. Most other
                applications repeat the work, so dismiss their lost commits: a replay would duplicate their records. A
                replay also changes the order of records.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/lost-commits.md#oncelogcommitlost
      - alertname: OncelogCommitLost
        eval_time: 6m
        exp_alerts: []

  - name: "OncelogNotReady: a is up and not ready"
    interval: 1m
    input_series:
      - series: 'oncelog_ready{job="oncelog",instance="a"}'
        values: '0x10'
      - series: 'oncelog_ready{job="oncelog",instance="b"}'
        values: '1x10'
    alert_rule_test:
      - alertname: OncelogNotReady
        eval_time: 0m
        exp_alerts: []
      - alertname: OncelogNotReady
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: Broker is running but not ready
              description: >-
                a responds to Prometheus, but cannot serve all clients. /readyz on the same port says why.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/broker.md#oncelognotready

  - name: "OncelogNotReady: the coordinator of a does not respond; only the bucket of b is slow"
    interval: 1m
    input_series:
      - series: 'oncelog_sample_age_seconds{job="oncelog",instance="a",part="coordinator"}'
        values: '0+60x5'
      - series: 'oncelog_sample_age_seconds{job="oncelog",instance="b",part="history"}'
        values: '0+60x5'
    alert_rule_test:
      - alertname: OncelogNotReady
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: Broker is running but not ready
              description: >-
                a responds to Prometheus, but cannot serve all clients. /readyz on the same port says why.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/broker.md#oncelognotready

  - name: "OncelogStartSlow: a took 45 s, b 2 s; c took 45 s, hours ago"
    interval: 1m
    input_series:
      - series: 'oncelog_start_duration_seconds{job="oncelog",instance="a"}'
        values: '45x10'
      - series: 'oncelog_start_duration_seconds{job="oncelog",instance="b"}'
        values: '2x10'
      - series: 'oncelog_start_duration_seconds{job="oncelog",instance="c"}'
        values: '45x10'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="a"}'
        values: '0x10'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="b"}'
        values: '0x10'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="c"}'
        values: '-7200x10'
    alert_rule_test:
      - alertname: OncelogStartSlow
        eval_time: 0m
        exp_alerts: []
      - alertname: OncelogStartSlow
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Broker startup was slow
              description: >-
                a: the last startup took 45s. Clients could not connect during that time; now they can.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/broker.md#oncelogstartslow

  - name: "OncelogShareRecordsDropped: one dropped record in a is enough, for an hour; b has only dead letters"
    interval: 1m
    input_series:
      - series: 'oncelog_share_given_up_total{job="oncelog",instance="a",fate="dropped"}'
        values: '0 0 0 1x90'
      - series: 'oncelog_share_given_up_total{job="oncelog",instance="b",fate="dead_letter"}'
        values: '0+5x93'
    alert_rule_test:
      - alertname: OncelogShareRecordsDropped
        eval_time: 2m
        exp_alerts: []
      - alertname: OncelogShareRecordsDropped
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: A share group has dropped records
              description: >-
                a: share groups gave up on records within the last hour, and had no dead-letter topic for them. Number
                of records: 1. The broker's log names their offsets.
              dashboard: /d/oncelog-consumers
              runbook_url: docs/runbooks/groups.md#oncelogsharerecordsdropped
      - alertname: OncelogShareRecordsDropped
        eval_time: 1h4m
        exp_alerts: []

  - name: "OncelogTransactionOvertaken: once in a is enough, for an hour; never in b"
    interval: 1m
    input_series:
      - series: 'oncelog_transactions_overtaken_total{namespace="shop",job="oncelog",instance="a"}'
        values: '0 0 0 1x90'
      - series: 'oncelog_transactions_overtaken_total{namespace="shop",job="oncelog",instance="b"}'
        values: '0x93'
    alert_rule_test:
      - alertname: OncelogTransactionOvertaken
        eval_time: 2m
        exp_alerts: []
      - alertname: OncelogTransactionOvertaken
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: warning
              namespace: shop
              job: oncelog
              instance: a
            exp_annotations:
              summary: An application commits offsets ahead of its transactions
              description: >-
                a: within the last hour, a consumer committed offsets before the transaction with their results had
                committed. An abort or a crash can lose input. Number of cases: 1. The broker's log names the group.
              dashboard: /d/oncelog-consumers
              runbook_url: docs/runbooks/lost-commits.md#oncelogtransactionovertaken
      - alertname: OncelogTransactionOvertaken
        eval_time: 1h4m
        exp_alerts: []

  - name: "OncelogInvariantViolated: one failure in a is enough, at once, and for an hour; b has none"
    interval: 1m
    input_series:
      - series: 'oncelog_invariant_violations_total{job="oncelog",instance="a",invariant="orphan_transaction"}'
        values: '0 0 0 1x90'
      - series: 'oncelog_invariant_violations_total{job="oncelog",instance="b",invariant="orphan_transaction"}'
        values: '0x93'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="a"}'
        values: '-7200x93'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="b"}'
        values: '-7200x93'
    alert_rule_test:
      - alertname: OncelogInvariantViolated
        eval_time: 2m
        exp_alerts: []
      - alertname: OncelogInvariantViolated
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
              invariant: orphan_transaction
            exp_annotations:
              summary: Internal consistency check failed
              description: >-
                a: the check orphan_transaction failed within the last hour. Number of failures: 1. This is a bug in
                oncelog, and records may be missing or visible too early. Keep the broker's log and its data
                directory, and report the bug. The alert clears an hour after the last failure.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/damage.md#onceloginvariantviolated
      - alertname: OncelogInvariantViolated
        eval_time: 1h
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
              invariant: orphan_transaction
            exp_annotations:
              summary: Internal consistency check failed
              description: >-
                a: the check orphan_transaction failed within the last hour. Number of failures: 1. This is a bug in
                oncelog, and records may be missing or visible too early. Keep the broker's log and its data
                directory, and report the bug. The alert clears an hour after the last failure.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/damage.md#onceloginvariantviolated
      - alertname: OncelogInvariantViolated
        eval_time: 1h4m
        exp_alerts: []

  - name: "OncelogInvariantViolated: found by the start, before the first scrape"
    interval: 1m
    input_series:
      - series: 'oncelog_invariant_violations_total{job="oncelog",instance="a",invariant="orphan_transaction"}'
        values: '1x90'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="a"}'
        values: '0x90'
    alert_rule_test:
      - alertname: OncelogInvariantViolated
        eval_time: 0m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
              invariant: orphan_transaction
            exp_annotations:
              summary: Internal consistency check failed
              description: >-
                a: the check orphan_transaction failed within the last hour. Number of failures: 1. This is a bug in
                oncelog, and records may be missing or visible too early. Keep the broker's log and its data
                directory, and report the bug. The alert clears an hour after the last failure.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/damage.md#onceloginvariantviolated
      - alertname: OncelogInvariantViolated
        eval_time: 1h1m
        exp_alerts: []

  - name: >-
      OncelogProducerIdsExploding: a: 100 more a minute, until it stops; b: many, and steady; c: twice as many, and
      few
    interval: 1m
    input_series:
      - series: 'oncelog_producer_ids{job="oncelog",instance="a"}'
        values: '1000x60 1100+100x50 6100x60'
      - series: 'oncelog_producer_ids{job="oncelog",instance="b"}'
        values: '5000x180'
      - series: 'oncelog_producer_ids{job="oncelog",instance="c"}'
        values: '10x60 10+5x60'
    alert_rule_test:
      - alertname: OncelogProducerIdsExploding
        eval_time: 1h10m
        exp_alerts: []
      - alertname: OncelogProducerIdsExploding
        eval_time: 1h45m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Number of producers doubled within an hour
              description: >-
                a: the broker keeps the state of 5500 producers, more than twice as many as an hour ago, and each
                takes memory. Most likely an application creates a new producer for each piece of work instead of
                reusing one producer.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/aborts.md#oncelogproduceridsexploding
      - alertname: OncelogProducerIdsExploding
        eval_time: 2h10m
        exp_alerts: []

  - name: >-
      OncelogGroupFallingBehind: slow: 1000 records a minute more than it reads; bursty: gets 10,000 at a time and
      reads them in 20 minutes; catching-up: reads faster than records come; blocked: by a transaction; abandoned: no
      members, no commits
    interval: 1m
    input_series:
      - series: 'oncelog_group_lag_records{job="oncelog",instance="a",group="slow",to="last_stable_offset"}'
        values: '0x9 0+1000x110'
      - series: 'oncelog_group_active{job="oncelog",instance="a",group="slow"}'
        values: '1x120'
      - series: 'oncelog_group_lag_records{job="oncelog",instance="a",group="bursty",to="last_stable_offset"}'
        values: '0 10000-500x18 0 10000-500x18 0 10000-500x18 0 10000-500x18 0 10000-500x18 0 10000-500x18'
      - series: 'oncelog_group_active{job="oncelog",instance="a",group="bursty"}'
        values: '1x120'
      - series: 'oncelog_group_lag_records{job="oncelog",instance="a",group="catching-up",to="last_stable_offset"}'
        values: '9000000-10000x120'
      - series: 'oncelog_group_active{job="oncelog",instance="a",group="catching-up"}'
        values: '1x120'
      - series: 'oncelog_group_lag_records{job="oncelog",instance="a",group="blocked",to="last_stable_offset"}'
        values: '0x120'
      - series: 'oncelog_group_active{job="oncelog",instance="a",group="blocked"}'
        values: '1x120'
      - series: 'oncelog_group_lag_records{job="oncelog",instance="a",group="blocked",to="watermark"}'
        values: '0+1000x120'
      - series: 'oncelog_group_lag_records{job="oncelog",instance="a",group="abandoned",to="last_stable_offset"}'
        values: '0+1000x120'
      - series: 'oncelog_group_active{job="oncelog",instance="a",group="abandoned"}'
        values: '0x120'
    alert_rule_test:
      - alertname: OncelogGroupFallingBehind
        eval_time: 10m
        exp_alerts: []
      - alertname: OncelogGroupFallingBehind
        eval_time: 20m
        exp_alerts: []
      - alertname: OncelogGroupFallingBehind
        eval_time: 30m
        exp_alerts: []
      - alertname: OncelogGroupFallingBehind
        eval_time: 41m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
              group: slow
            exp_annotations:
              summary: Consumer group lag keeps growing
              description: >-
                a: group slow has at least 21k records to read, and has been falling behind for half an hour. Its
                consumers are too slow or stuck; no transaction blocks them.
              dashboard: /d/oncelog-consumers
              runbook_url: docs/runbooks/groups.md#onceloggroupfallingbehind
      - alertname: OncelogGroupFallingBehind
        eval_time: 1h55m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
              group: slow
            exp_annotations:
              summary: Consumer group lag keeps growing
              description: >-
                a: group slow has at least 95k records to read, and has been falling behind for half an hour. Its
                consumers are too slow or stuck; no transaction blocks them.
              dashboard: /d/oncelog-consumers
              runbook_url: docs/runbooks/groups.md#onceloggroupfallingbehind

  - name: "OncelogGroupFallingBehind: ends within minutes after the group reads faster than records come"
    interval: 1m
    input_series:
      - series: 'oncelog_group_lag_records{job="oncelog",instance="a",group="slow",to="last_stable_offset"}'
        values: '0+1000x60 50000-10000x4 0x60'
      # This group waits for a transaction that carries its offsets, so its consumers are not to blame.
      - series: 'oncelog_group_lag_records{job="oncelog",instance="a",group="held",to="last_stable_offset"}'
        values: '0+1000x120'
      - series: 'oncelog_group_held_records{job="oncelog",instance="a",group="held"}'
        values: '0+1000x120'
      - series: 'oncelog_transaction_open_age_seconds_max{job="oncelog",instance="a"}'
        values: '0+60x120'
      - series: 'oncelog_group_active{job="oncelog",instance="a",group="held"}'
        values: '1x120'
      - series: 'oncelog_group_active{job="oncelog",instance="a",group="slow"}'
        values: '1x120'
    alert_rule_test:
      - alertname: OncelogGroupFallingBehind
        eval_time: 1h
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
              group: slow
            exp_annotations:
              summary: Consumer group lag keeps growing
              description: >-
                a: group slow has at least 50k records to read, and has been falling behind for half an hour. Its
                consumers are too slow or stuck; no transaction blocks them.
              dashboard: /d/oncelog-consumers
              runbook_url: docs/runbooks/groups.md#onceloggroupfallingbehind
      - alertname: OncelogGroupFallingBehind
        eval_time: 1h11m
        exp_alerts: []

  - name: "OncelogGroupStuck: one group stands still for 20 minutes, and one commits every eight minutes"
    interval: 1m
    input_series:
      - series: 'oncelog_group_stalled_seconds{job="oncelog",instance="a",group="stuck"}'
        values: '0+60x20 0x20'
      - series: 'oncelog_group_diagnosis{job="oncelog",instance="a",group="stuck",diagnosis="retrying"}'
        values: '1x20'
      - series: 'oncelog_group_stalled_seconds{job="oncelog",instance="a",group="seldom"}'
        values: '0+60x8 0+60x8 0+60x8'
      - series: 'oncelog_group_diagnosis{job="oncelog",instance="a",group="seldom",diagnosis="unknown"}'
        values: '1x26'
    alert_rule_test:
      - alertname: OncelogGroupStuck
        eval_time: 11m
        exp_alerts: []
      - alertname: OncelogGroupStuck
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
              group: stuck
            exp_annotations:
              summary: Consumer group makes no progress
              description: >-
                a: group stuck has not moved an offset for 15m 0s, although it runs and records wait there. Its
                diagnosis is "retrying". "oncelog group show" names the partition and the offset.
              dashboard: /d/oncelog-transactions
              console: /#/groups/stuck
              runbook_url: docs/runbooks/groups.md#onceloggroupstuck
      - alertname: OncelogGroupStuck
        eval_time: 24m
        exp_alerts: []

  - name: "OncelogDown: a does not answer, b does"
    interval: 1m
    input_series:
      - series: 'up{job="oncelog",instance="a"}'
        values: '1 1 0x10'
      - series: 'up{job="oncelog",instance="b"}'
        values: '1x12'
    alert_rule_test:
      - alertname: OncelogDown
        eval_time: 2m
        exp_alerts: []
      - alertname: OncelogDown
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: Broker cannot be reached
              description: >-
                a does not respond to Prometheus: the broker is down, or its admin port cannot be reached.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/broker.md#oncelogdown

  - name: "OncelogDown: no broker is known any more: here there is no target at all"
    interval: 1m
    input_series:
      - series: 'up{job="other",instance="x"}'
        values: '1x10'
    alert_rule_test:
      - alertname: OncelogDown
        eval_time: 0m
        exp_alerts: []
      - alertname: OncelogDown
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
            exp_annotations:
              summary: Broker cannot be reached
              description: >-
                Prometheus has no broker to scrape: there is no target with job="oncelog".
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/broker.md#oncelogdown

  - name: "OncelogPartitionOffline: one damaged partition in a"
    interval: 1m
    input_series:
      - series: 'oncelog_partition_damaged{job="oncelog",instance="a",topic="payments",partition="3"}'
        values: '0 1x10'
      - series: 'oncelog_partition_damaged{job="oncelog",instance="b",topic="(other)"}'
        values: '0x11'
    alert_rule_test:
      - alertname: OncelogPartitionOffline
        eval_time: 1m
        exp_alerts: []
      - alertname: OncelogPartitionOffline
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
              topic: payments
              partition: "3"
            exp_annotations:
              summary: A partition's files are damaged
              description: >-
                a: partition 3 of topic payments is partly or wholly unreadable. /readyz names the file and the
                position of the damage, and the runbook explains the repair.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/damage.md#oncelogpartitionoffline

  - name: "OncelogDiskSpaceLow: a refuses records"
    interval: 1m
    input_series:
      - series: 'oncelog_disk_space_low{job="oncelog",instance="a"}'
        values: '0 1x10'
      - series: 'oncelog_disk_space_low{job="oncelog",instance="b"}'
        values: '0x11'
    alert_rule_test:
      - alertname: OncelogDiskSpaceLow
        eval_time: 1m
        exp_alerts: []
      - alertname: OncelogDiskSpaceLow
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk almost full, records are refused
              description: >-
                a refuses new records and new topics until there is enough free disk space again. Consumers can still
                read.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskspacelow

  - name: "OncelogDiskSpaceLow: goes on over a restart of the broker, and ends as soon as there is space"
    interval: 1m
    input_series:
      - series: 'oncelog_disk_space_low{job="oncelog",instance="a"}'
        values: '0 1x5 stale _ 1x3 0x10'
    alert_rule_test:
      - alertname: OncelogDiskSpaceLow
        eval_time: 6m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk almost full, records are refused
              description: >-
                a refuses new records and new topics until there is enough free disk space again. Consumers can still
                read.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskspacelow
      - alertname: OncelogDiskSpaceLow
        eval_time: 7m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk almost full, records are refused
              description: >-
                a refuses new records and new topics until there is enough free disk space again. Consumers can still
                read.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskspacelow
      - alertname: OncelogDiskSpaceLow
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk almost full, records are refused
              description: >-
                a refuses new records and new topics until there is enough free disk space again. Consumers can still
                read.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskspacelow
      - alertname: OncelogDiskSpaceLow
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk almost full, records are refused
              description: >-
                a refuses new records and new topics until there is enough free disk space again. Consumers can still
                read.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskspacelow
      - alertname: OncelogDiskSpaceLow
        eval_time: 13m
        exp_alerts: []

  - name: >-
      OncelogDiskFullSoon: a: 5 GB an hour, b: 50 MB an hour; records are refused after ten hours, the warning comes
      four hours before
    interval: 1m
    input_series:
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="a"}'
        values: '50268435456-83333333x720'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="a"}'
        values: '1000000000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="a"}'
        values: '268435456x900'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="b"}'
        values: '768435456-833333x720'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="b"}'
        values: '10000000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="b"}'
        values: '268435456x900'
    alert_rule_test:
      - alertname: OncelogDiskFullSoon
        eval_time: 5h40m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 6h15m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                a: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                3.8 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon
          - exp_labels:
              severity: warning
              job: oncelog
              instance: b
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                b: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                3.8 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon
      - alertname: OncelogDiskFullSoon
        eval_time: 9h59m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                a: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                0.0 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon
          - exp_labels:
              severity: warning
              job: oncelog
              instance: b
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                b: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                0.0 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon

  - name: >-
      OncelogDiskFullSoon: a new disk, full after 80 minutes at 5 GB (a) and 50 MB an hour (b): half an hour of
      history is enough when it is close
    interval: 1m
    input_series:
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="a"}'
        values: '6935102096-83333333x80'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="a"}'
        values: '20000000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="a"}'
        values: '268435456x900'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="b"}'
        values: '86666640-833333x80'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="b"}'
        values: '400000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="b"}'
        values: '20000000x900'
    alert_rule_test:
      - alertname: OncelogDiskFullSoon
        eval_time: 29m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 36m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                a: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                0.7 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon
          - exp_labels:
              severity: warning
              job: oncelog
              instance: b
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                b: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                0.7 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon
      - alertname: OncelogDiskFullSoon
        eval_time: 1h19m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                a: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                0.0 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon
          - exp_labels:
              severity: warning
              job: oncelog
              instance: b
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                b: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                0.0 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon

  - name: >-
      OncelogDiskFullSoon: retention gives space back, a: every 12 minutes, b: every hour, c: every two hours after
      the first two; d: the same as a, but a little less each time
    interval: 1m
    input_series:
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="a"}'
        values: >-
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
          4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11 4000000000-83333333x11
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="a"}'
        values: '100000000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="a"}'
        values: '268435456x900'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="b"}'
        values: >-
          11000000000-83333333x59 11000000000-83333333x59 11000000000-83333333x59 11000000000-83333333x59
          11000000000-83333333x59 11000000000-83333333x59 11000000000-83333333x59 11000000000-83333333x59
          11000000000-83333333x59 11000000000-83333333x59 11000000000-83333333x59 11000000000-83333333x59
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="b"}'
        values: '100000000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="b"}'
        values: '268435456x900'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="c"}'
        values: >-
          31000000000-83333333x119 31000000000-83333333x119 31000000000-83333333x119 31000000000-83333333x119
          31000000000-83333333x119 31000000000-83333333x119
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="c"}'
        values: '200000000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="c"}'
        values: '268435456x900'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="d"}'
        values: >-
          14000000000-83333333x11 13800000000-83333333x11 13600000000-83333333x11 13400000000-83333333x11
          13200000000-83333333x11 13000000000-83333333x11 12800000000-83333333x11 12600000000-83333333x11
          12400000000-83333333x11 12200000000-83333333x11 12000000000-83333333x11 11800000000-83333333x11
          11600000000-83333333x11 11400000000-83333333x11 11200000000-83333333x11 11000000000-83333333x11
          10800000000-83333333x11 10600000000-83333333x11 10400000000-83333333x11 10200000000-83333333x11
          10000000000-83333333x11 9800000000-83333333x11 9600000000-83333333x11 9400000000-83333333x11
          9200000000-83333333x11 9000000000-83333333x11 8800000000-83333333x11 8600000000-83333333x11
          8400000000-83333333x11 8200000000-83333333x11 8000000000-83333333x11 7800000000-83333333x11
          7600000000-83333333x11 7400000000-83333333x11 7200000000-83333333x11 7000000000-83333333x11
          6800000000-83333333x11 6600000000-83333333x11 6400000000-83333333x11 6200000000-83333333x11
          6000000000-83333333x11 5800000000-83333333x11 5600000000-83333333x11 5400000000-83333333x11
          5200000000-83333333x11 5000000000-83333333x11 4800000000-83333333x11 4600000000-83333333x11
          4400000000-83333333x11 4200000000-83333333x11 4000000000-83333333x11 3800000000-83333333x11
          3600000000-83333333x11 3400000000-83333333x11 3200000000-83333333x11 3000000000-83333333x11
          2800000000-83333333x11 2600000000-83333333x11 2400000000-83333333x11 2200000000-83333333x11
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="d"}'
        values: '100000000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="d"}'
        values: '268435456x900'
    alert_rule_test:
      - alertname: OncelogDiskFullSoon
        eval_time: 1h50m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 2h55m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 4h59m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 6h59m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 7h59m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 11h
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: d
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                d: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                1.7 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon
      - alertname: OncelogDiskFullSoon
        eval_time: 11h59m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: d
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                d: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                0.8 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon

  - name: >-
      OncelogDiskFullSoon: a: ten minutes of writing on a new disk, b: two minutes of writing after a quiet day, then
      rest
    interval: 1m
    input_series:
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="a"}'
        values: '11000000000-500000000x10 6000000000x300'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="a"}'
        values: '100000000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="a"}'
        values: '268435456x900'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="b"}'
        values: '17000000000x360 14500000000-2500000000x1 12000000000x300'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="b"}'
        values: '100000000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="b"}'
        values: '268435456x900'
    alert_rule_test:
      - alertname: OncelogDiskFullSoon
        eval_time: 15m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 30m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 36m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 45m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 1h
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 1h10m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 6h5m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 6h15m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 6h25m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 6h35m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 7h
        exp_alerts: []

  - name: >-
      OncelogDiskFullSoon: records were refused, space was made, and it falls again: a warns again; b was given space
      for good
    interval: 1m
    input_series:
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="a"}'
        values: '5268435456-83333333x62 10268435456-83333333x110'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="a"}'
        values: '100000000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="a"}'
        values: '268435456x900'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="b"}'
        values: '5268435456-83333333x62 50268435456x110'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="b"}'
        values: '100000000000x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="b"}'
        values: '268435456x900'
    alert_rule_test:
      - alertname: OncelogDiskFullSoon
        eval_time: 1h
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                a: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                0.0 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon
          - exp_labels:
              severity: warning
              job: oncelog
              instance: b
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                b: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                0.0 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon
      - alertname: OncelogDiskFullSoon
        eval_time: 1h4m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 1h20m
        exp_alerts: []
      - alertname: OncelogDiskFullSoon
        eval_time: 2h15m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk will soon be too full to accept records
              description: >-
                a: if free disk space keeps falling as in the last half hour, the broker refuses records in about
                0.8 hours.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskfullsoon

  - name: >-
      OncelogDiskNearlyFull: a: 14 % free; b: 16 %; c: 23 %, and records are refused below 20 %; d: 26 %, the same
    interval: 1m
    input_series:
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="a"}'
        values: '14x20'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="a"}'
        values: '100x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="a"}'
        values: '1x900'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="b"}'
        values: '16x20'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="b"}'
        values: '100x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="b"}'
        values: '1x900'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="c"}'
        values: '23x20'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="c"}'
        values: '100x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="c"}'
        values: '20x900'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="d"}'
        values: '26x20'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="d"}'
        values: '100x900'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="d"}'
        values: '20x900'
    alert_rule_test:
      - alertname: OncelogDiskNearlyFull
        eval_time: 4m
        exp_alerts: []
      - alertname: OncelogDiskNearlyFull
        eval_time: 6m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Disk nearly full
              description: >-
                a: 14% of the disk is free. Records are still accepted until free space falls below
                storage.low_free_bytes.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdisknearlyfull
          - exp_labels:
              severity: warning
              job: oncelog
              instance: c
            exp_annotations:
              summary: Disk nearly full
              description: >-
                c: 23% of the disk is free. Records are still accepted until free space falls below
                storage.low_free_bytes.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdisknearlyfull

  - name: "OncelogSyncSlow: a: every tenth sync takes more than half a second; b: none does"
    interval: 1m
    input_series:
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="a",file="log",le="0.005"}'
        values: '0+90x20'
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="a",file="log",le="0.5"}'
        values: '0+90x20'
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="a",file="log",le="1.0"}'
        values: '0+100x20'
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="a",file="log",le="+Inf"}'
        values: '0+100x20'
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="b",file="log",le="0.005"}'
        values: '0+100x20'
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="b",file="log",le="0.5"}'
        values: '0+100x20'
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="b",file="log",le="1.0"}'
        values: '0+100x20'
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="b",file="log",le="+Inf"}'
        values: '0+100x20'
    alert_rule_test:
      - alertname: OncelogSyncSlow
        eval_time: 5m
        exp_alerts: []
      - alertname: OncelogSyncSlow
        eval_time: 15m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
              file: log
            exp_annotations:
              summary: Disk is slow to write (fsync)
              description: >-
                a: the slowest 1 % of fsync calls on log files take 950ms or longer. Producers with acks=all and
                every commit wait for fsync.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogsyncslow

  - name: "OncelogCompactionBehind: a: one endless sweep; b: a failed partition; c: a short sweep"
    interval: 1m
    input_series:
      - series: 'oncelog_compaction_delay_seconds{job="oncelog",instance="a"}'
        values: '1700+60x10'
      - series: 'oncelog_compaction_failed_partitions{job="oncelog",instance="b"}'
        values: '1x10'
      - series: 'oncelog_compaction_delay_seconds{job="oncelog",instance="c"}'
        values: '0+60x10'
    alert_rule_test:
      - alertname: OncelogCompactionBehind
        eval_time: 4m
        exp_alerts: []
      - alertname: OncelogCompactionBehind
        eval_time: 9m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Compacted topics keep growing
              description: >-
                a has been compacting the same partitions for more than half an hour, or compaction fails on a
                partition. Superseded records stay on the disk.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogcompactionbehind
          - exp_labels:
              severity: warning
              job: oncelog
              instance: b
            exp_annotations:
              summary: Compacted topics keep growing
              description: >-
                b has been compacting the same partitions for more than half an hour, or compaction fails on a
                partition. Superseded records stay on the disk.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogcompactionbehind

  - name: "OncelogCertificateExpiring: a has three days and an expired one, restarts and renews both; b has eight days"
    interval: 1m
    input_series:
      - series: 'oncelog_certificate_expiry_timestamp_seconds{job="oncelog",instance="a",listener="external"}'
        values: '259200x6 stale 259200x2 7776000x5'
      - series: 'oncelog_certificate_expiry_timestamp_seconds{job="oncelog",instance="a",listener="admin"}'
        values: '60x6 stale 60x2 7776000x5'
      - series: 'oncelog_certificate_expiry_timestamp_seconds{job="oncelog",instance="b",listener="external"}'
        values: '691200x16'
    alert_rule_test:
      - alertname: OncelogCertificateExpiring
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, job: oncelog, instance: a, listener: external}
            exp_annotations:
              summary: A certificate expires within a week
              description: >-
                a: the certificate of the port external expires in 3.0 days. Clients cannot connect to a port whose
                certificate has expired.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/broker.md#oncelogcertificateexpiring
          - exp_labels: {severity: warning, job: oncelog, instance: a, listener: admin}
            exp_annotations:
              summary: A certificate expires within a week
              description: >-
                a: the certificate of the port admin has expired. Clients cannot connect to a port whose
                certificate has expired.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/broker.md#oncelogcertificateexpiring
      - alertname: OncelogCertificateExpiring
        eval_time: 12m
        exp_alerts: []

  - name: "OncelogOpenFilesHigh: a: 90 of 100; b: 10; c: 90, and is no broker"
    interval: 1m
    input_series:
      - series: 'process_open_fds{job="oncelog",instance="a"}'
        values: '90x10'
      - series: 'process_open_fds{job="oncelog",instance="b"}'
        values: '10x10'
      - series: 'process_open_fds{job="oncelog",instance="c"}'
        values: '90x10'
      - series: 'process_max_fds{job="oncelog",instance="a"}'
        values: '100x10'
      - series: 'process_max_fds{job="oncelog",instance="b"}'
        values: '100x10'
      - series: 'process_max_fds{job="oncelog",instance="c"}'
        values: '100x10'
      - series: 'oncelog_build_info{job="oncelog",instance="a",version="1"}'
        values: '1x10'
      - series: 'oncelog_build_info{job="oncelog",instance="b",version="1"}'
        values: '1x10'
    alert_rule_test:
      - alertname: OncelogOpenFilesHigh
        eval_time: 0m
        exp_alerts: []
      - alertname: OncelogOpenFilesHigh
        eval_time: 7m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: Broker is close to its limit of open files
              description: >-
                a has 90% of the files open that the operating system allows it. At 100 % it accepts no new
                connections and cannot open log segments.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogopenfileshigh

  - name: "OncelogClusterNoLeader: a and d have lost their leader, which is one alert; b follows c in another namespace, and then takes over"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a",namespace="shop"}'
        values: '1 1 0x8'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="d",namespace="shop"}'
        values: '0x9'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b",namespace="bank",pod="b"}'
        values: '0x4 1x5'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="c",namespace="bank",pod="c"}'
        values: '1x3 0x6'
    alert_rule_test:
      - alertname: OncelogClusterNoLeader
        eval_time: 2m
        exp_alerts: []
      - alertname: OncelogClusterNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              namespace: shop
            exp_annotations:
              summary: Cluster has no leader
              description: >-
                The cluster has no leader, so it serves no clients. Most likely the database or the bucket cannot be
                used. /readyz says why.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/database.md#oncelogclusternoleader

  - name: "OncelogNotReady: in cluster mode, a leads and is not ready; b follows"
    interval: 1m
    input_series:
      - series: 'oncelog_ready{job="oncelog",instance="a"}'
        values: '0x5'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a"}'
        values: '1x5'
      - series: 'oncelog_ready{job="oncelog",instance="b"}'
        values: '0x5'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b"}'
        values: '0x5'
    alert_rule_test:
      - alertname: OncelogNotReady
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: Broker is running but not ready
              description: >-
                a responds to Prometheus, but cannot serve all clients. /readyz on the same port says why.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/broker.md#oncelognotready

  - name: "OncelogDiskFullSoon: no forecast in cluster mode, where a rising load takes half of the journal"
    interval: 1m
    input_series:
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="a"}'
        values: '4000x40 1500x40'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="a"}'
        values: '4000x81'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="a"}'
        values: '200x81'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a"}'
        values: '1x81'
    alert_rule_test:
      - alertname: OncelogDiskFullSoon
        eval_time: 55m
        exp_alerts: []

  - name: "OncelogClusterHalted: a is halted; b only during a short restore"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_halted{job="oncelog",instance="a",namespace="a"}'
        values: '0 1x5'
      - series: 'oncelog_cluster_halted{job="oncelog",instance="b",namespace="b"}'
        values: '0 0 0 1 0 0'
    alert_rule_test:
      - alertname: OncelogClusterHalted
        eval_time: 1m
        exp_alerts: []
      - alertname: OncelogClusterHalted
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              namespace: a
            exp_annotations:
              summary: Cluster is halted and needs a restore
              description: >-
                The database has lost confirmed data, or a restore was not finished. No client is served
                until "oncelog cluster restore" has run.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/database.md#oncelogclusterhalted

  - name: "OncelogClusterDatabaseBehind: a has a rescue; b only a sign; c is repaired at once"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_database_behind{job="oncelog",instance="a",namespace="a"}'
        values: '0 1x5'
      - series: 'oncelog_cluster_waiting_rescue_frame{job="oncelog",instance="a",namespace="a"}'
        values: '0 4294967400x5'
      - series: 'oncelog_cluster_database_behind{job="oncelog",instance="b",namespace="b"}'
        values: '0 1x5'
      - series: 'oncelog_cluster_waiting_rescue_frame{job="oncelog",instance="b",namespace="b"}'
        values: '0x6'
      - series: 'oncelog_cluster_database_behind{job="oncelog",instance="c",namespace="c"}'
        values: '0 0 0 1 0 0'
    alert_rule_test:
      - alertname: OncelogClusterDatabaseBehind
        eval_time: 1m
        exp_alerts: []
      - alertname: OncelogClusterDatabaseBehind
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              namespace: a
            exp_annotations:
              summary: The database is behind the bucket
              description: >-
                The database is behind the bucket, and lacks commits that were acknowledged. A leader saved these
                commits to the bucket (the rescue of frame 4294967400), and a restore brings them back. After a
                failover, check that cluster.database points to the new primary.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/database.md#oncelogclusterdatabasebehind
          - exp_labels:
              severity: critical
              job: oncelog
              namespace: b
            exp_annotations:
              summary: The database is behind the bucket
              description: >-
                The database is behind the bucket, and lacks commits that were acknowledged. After a failover, check
                that cluster.database points to the new primary.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/database.md#oncelogclusterdatabasebehind

  - name: "OncelogClusterObjectLost: a: found before the first scrape, and until it restarts; b: unreadable for a while"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_lost_pieces_total{job="oncelog",instance="a"}'
        values: '1x90 0x5'
      - series: 'oncelog_cluster_lost_pieces_total{job="oncelog",instance="b"}'
        values: '0x95'
      - series: 'oncelog_cluster_unreadable_objects{job="oncelog",instance="b"}'
        values: '0x93 1'
    alert_rule_test:
      - alertname: OncelogClusterObjectLost
        eval_time: 90m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: a
            exp_annotations:
              summary: An object in the bucket is missing, wrong or unreadable
              description: >-
                a has found an object missing or changed, or the bucket keeps refusing to return an object. Consumers
                cannot read past the object's records, unless the leader's cache had them.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/damage.md#oncelogclusterobjectlost
      - alertname: OncelogClusterObjectLost
        eval_time: 92m
        exp_alerts: []
      - alertname: OncelogClusterObjectLost
        eval_time: 94m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              instance: b
            exp_annotations:
              summary: An object in the bucket is missing, wrong or unreadable
              description: >-
                b has found an object missing or changed, or the bucket keeps refusing to return an object. Consumers
                cannot read past the object's records, unless the leader's cache had them.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/damage.md#oncelogclusterobjectlost

  - name: "OncelogClusterCheckpointMissing: a: until the bucket is back; b: for one scrape"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_checkpoint_missing{job="oncelog",instance="a",namespace="a"}'
        values: '0 1x4 0x4'
      - series: 'oncelog_cluster_checkpoint_missing{job="oncelog",instance="b",namespace="b"}'
        values: '0 0 0 1 0x6'
    alert_rule_test:
      - alertname: OncelogClusterCheckpointMissing
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              namespace: a
            exp_annotations:
              summary: The bucket lacks the cluster's last checkpoint
              description: >-
                The bucket responds, but it is empty or an older copy. The leader cannot trim the journal, and will
                refuse new records once the journal is full. Do not restart the brokers.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/bucket.md#oncelogclustercheckpointmissing
      - alertname: OncelogClusterCheckpointMissing
        eval_time: 7m
        exp_alerts: []

  - name: "OncelogDiskSpaceLow: a cluster is sent to its bucket"
    interval: 1m
    input_series:
      - series: 'oncelog_disk_space_low{job="oncelog",instance="a"}'
        values: '1x5'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a"}'
        values: '1x5'
    alert_rule_test:
      - alertname: OncelogDiskSpaceLow
        eval_time: 4m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
            exp_annotations:
              summary: Disk almost full, records are refused
              description: >-
                The cluster refuses new records and new topics until there is enough free disk space again. Consumers
                can still read. In a cluster, this is the space in the journal and the cache, so check the bucket.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/disk.md#oncelogdiskspacelow

  - name: "OncelogClusterCommitsInDoubt: two brokers report one loss, restart, and end the report"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_possible_loss_timestamp_seconds{job="oncelog",instance="a"}'
        values: '0x4 180x4 0 180x9 0x10'
      - series: 'oncelog_cluster_possible_loss_timestamp_seconds{job="oncelog",instance="b"}'
        values: '0x4 180x4 stale 180x9 0x10'
    alert_rule_test:
      - alertname: OncelogClusterCommitsInDoubt
        eval_time: 4m
        exp_alerts: []
      - alertname: OncelogClusterCommitsInDoubt
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
            exp_annotations:
              summary: Acknowledged commits may be lost
              description: >-
                A leader failed together with its database. Unless a synchronous standby took over, commits that were
                acknowledged after 1970-01-01 00:03:00 +0000 UTC may be lost. This alert clears 24 hours after the
                failover.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/database.md#oncelogclustercommitsindoubt
      - alertname: OncelogClusterCommitsInDoubt
        eval_time: 27m
        exp_alerts: []

  - name: "OncelogClusterGroupsResent: a: once, which shows for an hour; b: never"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_resent_groups_total{job="oncelog",instance="a"}'
        values: '0x4 3x70'
      - series: 'oncelog_cluster_resent_groups_total{job="oncelog",instance="b"}'
        values: '0x75'
    alert_rule_test:
      - alertname: OncelogClusterGroupsResent
        eval_time: 4m
        exp_alerts: []
      - alertname: OncelogClusterGroupsResent
        eval_time: 6m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
            exp_annotations:
              summary: The database lost commits, and the broker repaired them
              description: >-
                a: within the last hour the database lost commits that it had confirmed. The broker still had them and
                wrote them again. The next such failover may lose acknowledged records.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/database.md#oncelogclustergroupsresent
      - alertname: OncelogClusterGroupsResent
        eval_time: 70m
        exp_alerts: []

  - name: "OncelogClusterLeaderChanges: a and b take turns; c is upgraded once; d restarts often, as a single node"
    interval: 1m
    input_series:
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="a"}'
        values: '10 10 0 0 240 240 0 0 480x40'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a"}'
        values: '1 1 0 0 1 1 0 0 1x40'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="b"}'
        values: '0 0 120 120 0 0 360 360 0x40'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b"}'
        values: '0 0 1 1 0 0 1 1 0x40'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="c",namespace="bank"}'
        values: '10x3 0 300x43'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="c",namespace="bank"}'
        values: '1x3 0 1x43'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="d",namespace="shop"}'
        values: '10+60x48'
    alert_rule_test:
      - alertname: OncelogClusterLeaderChanges
        eval_time: 7m
        exp_alerts: []
      - alertname: OncelogClusterLeaderChanges
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
            exp_annotations:
              summary: The cluster's leader changes often
              description: >-
                A broker of job oncelog has become the leader 4 times in half an hour. Each time, clients reconnect
                and wait for some seconds.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/members.md#oncelogclusterleaderchanges
      - alertname: OncelogClusterLeaderChanges
        eval_time: 40m
        exp_alerts: []

  - name: "OncelogClusterConfirmsSlow: a: all take between 0.1 and 0.5 s; b: all less"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_confirm_duration_seconds_bucket{job="oncelog",instance="a",namespace="a",le="0.1"}'
        values: '0x20'
      - series: 'oncelog_cluster_confirm_duration_seconds_bucket{job="oncelog",instance="a",namespace="a",le="0.5"}'
        values: '0+300x20'
      - series: 'oncelog_cluster_confirm_duration_seconds_bucket{job="oncelog",instance="a",namespace="a",le="+Inf"}'
        values: '0+300x20'
      - series: 'oncelog_cluster_confirm_duration_seconds_bucket{job="oncelog",instance="b",namespace="b",le="0.1"}'
        values: '0+300x20'
      - series: 'oncelog_cluster_confirm_duration_seconds_bucket{job="oncelog",instance="b",namespace="b",le="0.5"}'
        values: '0+300x20'
      - series: 'oncelog_cluster_confirm_duration_seconds_bucket{job="oncelog",instance="b",namespace="b",le="+Inf"}'
        values: '0+300x20'
    alert_rule_test:
      - alertname: OncelogClusterConfirmsSlow
        eval_time: 9m
        exp_alerts: []
      - alertname: OncelogClusterConfirmsSlow
        eval_time: 13m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              namespace: a
            exp_annotations:
              summary: The database is slow to commit
              description: >-
                The slowest 1 % of the database's commits take 496ms or longer. Producers with acks=all and
                every transaction wait for them.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/database.md#oncelogclusterconfirmsslow

  - name: "OncelogClusterNoStandby: a has none; b lacks it for three minutes"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_standby_missing{job="oncelog",instance="a",namespace="a"}'
        values: '1x10'
      - series: 'oncelog_cluster_standby_missing{job="oncelog",instance="b",namespace="b"}'
        values: '0x3 1x2 0x4'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a",namespace="a"}'
        values: '1x10'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b",namespace="b"}'
        values: '1x10'
    alert_rule_test:
      - alertname: OncelogClusterNoStandby
        eval_time: 4m
        exp_alerts: []
      - alertname: OncelogClusterNoStandby
        eval_time: 6m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              namespace: a
            exp_annotations:
              summary: The database has no synchronous standby
              description: >-
                The database confirms commits that only its own machine has. Losing that machine loses the
                acknowledged records since the last checkpoint.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/database.md#oncelogclusternostandby

  - name: "Service problems: both brokers see fsync off; a has a wrong password, and b had one for two minutes"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_service_problems{job="oncelog",instance="a",namespace="a",problem="fsync_off"}'
        values: '1x10'
      - series: 'oncelog_cluster_service_problems{job="oncelog",instance="b",namespace="a",problem="fsync_off"}'
        values: '1x10'
      - series: 'oncelog_cluster_service_problems{job="oncelog",instance="a",namespace="a",problem="standby_away"}'
        values: '1x10'
      - series: 'oncelog_cluster_service_problems{job="oncelog",instance="a",namespace="a",problem="database_login"}'
        values: '1x10'
      - series: 'oncelog_cluster_service_problems{job="oncelog",instance="b",namespace="a",problem="database_login"}'
        values: '0x3 1x2 0x4'
    alert_rule_test:
      - alertname: OncelogClusterDatabaseAtRisk
        eval_time: 4m
        exp_alerts: []
      - alertname: OncelogClusterDatabaseAtRisk
        eval_time: 6m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              namespace: a
              problem: fsync_off
            exp_annotations:
              summary: The database may lose commits or stop
              description: >-
                The brokers have found the problem fsync_off in their database. The database still works, but can lose
                commits in a power cut, fill its disk, or stop writing.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/database.md#oncelogclusterdatabaseatrisk
      - alertname: OncelogClusterSecretRefused
        eval_time: 4m
        exp_alerts: []
      - alertname: OncelogClusterSecretRefused
        eval_time: 6m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
              namespace: a
              problem: database_login
            exp_annotations:
              summary: A broker's secret does not work
              description: >-
                a has the problem database_login. The broker's existing database connections keep working, but its
                credentials for new connections or for the bucket do not work.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/database.md#oncelogclustersecretrefused

  - name: "OncelogClusterBucketFailing: a may list but not upload; b fails once while it is idle"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_bucket_requests_total{job="oncelog",instance="a",operation="put",result="failed"}'
        values: '0+60x15'
      - series: 'oncelog_cluster_bucket_requests_total{job="oncelog",instance="a",operation="put",result="ok"}'
        values: '5x15'
      - series: 'oncelog_cluster_bucket_requests_total{job="oncelog",instance="a",operation="list",result="failed"}'
        values: '0x15'
      - series: 'oncelog_cluster_bucket_requests_total{job="oncelog",instance="a",operation="list",result="ok"}'
        values: '0+600x15'
      - series: 'oncelog_cluster_bucket_requests_total{job="oncelog",instance="b",operation="put",result="failed"}'
        values: '0 0 1x13'
      - series: 'oncelog_cluster_bucket_requests_total{job="oncelog",instance="b",operation="put",result="ok"}'
        values: '5x15'
    alert_rule_test:
      - alertname: OncelogClusterBucketFailing
        eval_time: 6m
        exp_alerts: []
      - alertname: OncelogClusterBucketFailing
        eval_time: 7m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
              operation: put
            exp_annotations:
              summary: Calls to the bucket fail
              description: >-
                a: 100% of the put calls to the bucket fail. While this broker is the leader, the journal grows
                without checkpoints, and records that are not in the cache cannot be read.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/bucket.md#oncelogclusterbucketfailing
      - alertname: OncelogClusterBucketFailing
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              instance: a
              operation: put
            exp_annotations:
              summary: Calls to the bucket fail
              description: >-
                a: 100% of the put calls to the bucket fail. While this broker is the leader, the journal grows
                without checkpoints, and records that are not in the cache cannot be read.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/bucket.md#oncelogclusterbucketfailing

  - name: "OncelogClusterJournalFilling: a stays at 80 %; b is trimmed in time; c has not measured its limit yet"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_journal_bytes{job="oncelog",instance="a",namespace="a"}'
        values: '800x6'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="a",namespace="a"}'
        values: '1000x6'
      - series: 'oncelog_cluster_journal_bytes{job="oncelog",instance="b",namespace="b"}'
        values: '300 600 800 780 300 600 300'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="b",namespace="b"}'
        values: '1000x6'
      - series: 'oncelog_cluster_journal_bytes{job="oncelog",instance="c",namespace="c"}'
        values: '100x6'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="c",namespace="c"}'
        values: '0x6'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a",namespace="a"}'
        values: '1x6'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b",namespace="b"}'
        values: '1x6'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="c",namespace="c"}'
        values: '1x6'
    alert_rule_test:
      - alertname: OncelogClusterJournalFilling
        eval_time: 1m
        exp_alerts: []
      - alertname: OncelogClusterJournalFilling
        eval_time: 3m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              namespace: a
            exp_annotations:
              summary: The journal is close to its limit
              description: >-
                The journal in the database takes 80% of cluster.journal_bytes. Shortly before 100 % the
                broker refuses records.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/bucket.md#oncelogclusterjournalfilling

  - name: "OncelogClusterCheckpointOld: a takes none any more; b is idle, and takes one each hour; c follows; d has none yet"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_checkpoint_timestamp_seconds{job="oncelog",instance="a",namespace="a"}'
        values: '60x90'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a",namespace="a"}'
        values: '1x90'
      - series: 'oncelog_cluster_checkpoint_timestamp_seconds{job="oncelog",instance="b",namespace="b"}'
        values: '60x60 3660x29'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b",namespace="b"}'
        values: '1x90'
      - series: 'oncelog_cluster_checkpoint_timestamp_seconds{job="oncelog",instance="c",namespace="c"}'
        values: '60x90'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="c",namespace="c"}'
        values: '0x90'
      - series: 'oncelog_cluster_checkpoint_timestamp_seconds{job="oncelog",instance="d",namespace="d"}'
        values: '0x90'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="d",namespace="d"}'
        values: '1x90'
    alert_rule_test:
      - alertname: OncelogClusterCheckpointOld
        eval_time: 75m
        exp_alerts: []
      - alertname: OncelogClusterCheckpointOld
        eval_time: 81m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              namespace: a
            exp_annotations:
              summary: The newest checkpoint is old
              description: >-
                The newest checkpoint in the bucket is 1h 20m 0s old. Only the database has the records since
                then.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/bucket.md#oncelogclustercheckpointold

  - name: "OncelogClusterErasureLate: a is late from 10m to 30m; b follows it; c is in time"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_erasure_age_seconds{job="oncelog",instance="a",namespace="a"}'
        values: '3000+60x30 2000x10'
      - series: 'oncelog_cluster_erasure_deadline_seconds{job="oncelog",instance="a",namespace="a"}'
        values: '3600x41'
      - series: 'oncelog_cluster_erasure_age_seconds{job="oncelog",instance="b",namespace="a"}'
        values: '0x41'
      - series: 'oncelog_cluster_erasure_deadline_seconds{job="oncelog",instance="b",namespace="a"}'
        values: '0x41'
      - series: 'oncelog_cluster_erasure_age_seconds{job="oncelog",instance="c",namespace="c"}'
        values: '3000x41'
      - series: 'oncelog_cluster_erasure_deadline_seconds{job="oncelog",instance="c",namespace="c"}'
        values: '3600x41'
    alert_rule_test:
      - alertname: OncelogClusterErasureLate
        eval_time: 19m
        exp_alerts: []
      - alertname: OncelogClusterErasureLate
        eval_time: 32m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              namespace: a
            exp_annotations:
              summary: Deleted records may still be stored after their deadline
              description: The deadline for erasing deleted records from the bucket and the journal passed 20m 0s ago.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/bucket.md#oncelogclustererasurelate
      - alertname: OncelogClusterErasureLate
        eval_time: 39m
        exp_alerts: []

  - name: "OncelogClusterReplicaOld: a fails from 5m to 30m; b succeeds; c has never succeeded; d is another program's"
    interval: 5m
    input_series:
      - series: 'kube_cronjob_status_last_schedule_time{job="kube",namespace="a",cronjob="a-oncelog-replica"}'
        values: '1+300x8'
      - series: 'kube_cronjob_status_last_successful_time{job="kube",namespace="a",cronjob="a-oncelog-replica"}'
        values: '9x5 1809+300x2'
      - series: 'kube_cronjob_status_last_schedule_time{job="kube",namespace="b",cronjob="b-oncelog-replica"}'
        values: '1+300x8'
      - series: 'kube_cronjob_status_last_successful_time{job="kube",namespace="b",cronjob="b-oncelog-replica"}'
        values: '9+300x8'
      - series: 'kube_cronjob_status_last_schedule_time{job="kube",namespace="c",cronjob="c-oncelog-replica"}'
        values: '_x3 901+300x5'
      - series: 'kube_cronjob_status_last_schedule_time{job="kube",namespace="d",cronjob="d-replica"}'
        values: '1+300x8'
    alert_rule_test:
      - alertname: OncelogClusterReplicaOld
        eval_time: 19m
        exp_alerts: []
      - alertname: OncelogClusterReplicaOld
        eval_time: 21m
        exp_alerts:
          - exp_labels: {severity: warning, job: kube, namespace: a, cronjob: a-oncelog-replica}
            exp_annotations:
              summary: The replica in the second region is too old
              description: >-
                The checks of a-oncelog-replica fail. If this region were lost, you could lose the writes of a longer
                period than cluster.replica.maxAge.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/bucket.md#oncelogclusterreplicaold
      - alertname: OncelogClusterReplicaOld
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: warning, job: kube, namespace: c, cronjob: c-oncelog-replica}
            exp_annotations:
              summary: The replica in the second region is too old
              description: >-
                The checks of c-oncelog-replica fail. If this region were lost, you could lose the writes of a longer
                period than cluster.replica.maxAge.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/bucket.md#oncelogclusterreplicaold

  - name: >-
      OncelogClusterNoWarmFollower: shop loses both followers, and gets one back; bank has one broker; in lab, a
      second process replaces the only broker; in old, a standby with the same node id ends after 20 minutes
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1x30'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '0x30'
      - series: 'oncelog_cluster_members{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '3x2 1x16 2x10'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '10x30'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '0x2 stale _x15 0x10'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '1x2 stale _x15 1x10'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '0x2 stale'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '1x2 stale'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="d",pod="d",namespace="bank"}'
        values: '1x30'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="d",pod="d",namespace="bank"}'
        values: '0x30'
      - series: 'oncelog_cluster_members{job="oncelog",instance="d",pod="d",namespace="bank"}'
        values: '1x30'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="d",pod="d",namespace="bank"}'
        values: '10x30'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="e",pod="e",namespace="lab"}'
        values: '1x5 stale'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="e",pod="e",namespace="lab"}'
        values: '0x5 stale'
      - series: 'oncelog_cluster_members{job="oncelog",instance="e",pod="e",namespace="lab"}'
        values: '1x5 stale'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="e",pod="e",namespace="lab"}'
        values: '10x5 stale'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="f",pod="f",namespace="lab"}'
        values: '_x3 0x2 1x24'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="f",pod="f",namespace="lab"}'
        values: '_x3 1x2 0x24'
      - series: 'oncelog_cluster_members{job="oncelog",instance="f",pod="f",namespace="lab"}'
        values: '_x3 1x27'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="f",pod="f",namespace="lab"}'
        values: '_x6 360x24'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="g",pod="g",namespace="old"}'
        values: '1x30'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="g",pod="g",namespace="old"}'
        values: '0x30'
      - series: 'oncelog_cluster_members{job="oncelog",instance="g",pod="g",namespace="old"}'
        values: '1x30'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="g",pod="g",namespace="old"}'
        values: '10x30'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="h",pod="h",namespace="old"}'
        values: '0x20 stale'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="h",pod="h",namespace="old"}'
        values: '1x20 stale'
    alert_rule_test:
      - alertname: OncelogClusterNoWarmFollower
        eval_time: 7m
        exp_alerts: []
      - alertname: OncelogClusterNoWarmFollower
        eval_time: 18m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              namespace: shop
            exp_annotations:
              summary: No follower can take over at once
              description: >-
                The cluster has or recently had several brokers, and none of its followers is warm (up to date and
                ready for a failover). If the leader fails, clients wait until a broker has started and downloaded
                what it needs.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/members.md#oncelogclusternowarmfollower
      - alertname: OncelogClusterNoWarmFollower
        eval_time: 22m
        exp_alerts: []
      - alertname: OncelogClusterNoWarmFollower
        eval_time: 27m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              namespace: old
            exp_annotations:
              summary: No follower can take over at once
              description: >-
                The cluster has or recently had several brokers, and none of its followers is warm (up to date and
                ready for a failover). If the leader fails, clients wait until a broker has started and downloaded
                what it needs.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/members.md#oncelogclusternowarmfollower

  - name: >-
      OncelogClusterNoWarmFollower: ends six hours after a cluster was scaled down to one broker
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1x365'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '0x365'
      - series: 'oncelog_cluster_members{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '3 1x364'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '10x365'
    promql_expr_test:
      - expr: count by (alertname, namespace, instance) (ALERTS{alertstate="firing", alertname="OncelogClusterNoWarmFollower"})
        eval_time: 355m
        exp_samples:
          - {labels: '{alertname="OncelogClusterNoWarmFollower",namespace="shop"}', value: 1}
      - expr: count by (alertname, namespace, instance) (ALERTS{alertstate="firing", alertname="OncelogClusterNoWarmFollower"})
        eval_time: 362m
        exp_samples: []

  - name: >-
      OncelogClusterFollowerNotWarm and LeaderUnreachable: in shop, b stays cold and c does not reach the leader; bank
      loses its database, which is only OncelogClusterNoLeader
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1x20'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '0x20'
      - series: 'oncelog_cluster_members{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '3x20'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '10x20'
      - series: 'oncelog_cluster_leader_unreachable{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '0x20'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '0x20'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '0x17 1x2'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '0x20'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '1x20'
      - series: 'oncelog_cluster_leader_unreachable{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '0 1x17 0 0'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="d",pod="d",namespace="bank"}'
        values: '1 0x19'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="d",pod="d",namespace="bank"}'
        values: '0x20'
      - series: 'oncelog_cluster_members{job="oncelog",instance="d",pod="d",namespace="bank"}'
        values: '2x20'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="d",pod="d",namespace="bank"}'
        values: '10 stale'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="e",pod="e",namespace="bank"}'
        values: '0x20'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="e",pod="e",namespace="bank"}'
        values: '1 0x19'
      - series: 'oncelog_cluster_leader_unreachable{job="oncelog",instance="e",pod="e",namespace="bank"}'
        values: '0 1x19'
    alert_rule_test:
      - alertname: OncelogClusterFollowerNotWarm
        eval_time: 14m
        exp_alerts: []
      - alertname: OncelogClusterFollowerNotWarm
        eval_time: 17m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              namespace: shop
              instance: b
              pod: b
            exp_annotations:
              summary: A follower does not catch up
              description: >-
                b is running, but has not been warm (up to date and ready for a failover) for 15 minutes, so the
                cluster has one broker fewer to fall back on. /readyz on the same port says why.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/members.md#oncelogclusterfollowernotwarm
      - alertname: OncelogClusterFollowerNotWarm
        eval_time: 18m
        exp_alerts: []
      - alertname: OncelogClusterLeaderUnreachable
        eval_time: 2m
        exp_alerts: []
      - alertname: OncelogClusterLeaderUnreachable
        eval_time: 4m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              namespace: shop
              instance: c
              pod: c
            exp_annotations:
              summary: A follower cannot reach the leader
              description: >-
                c cannot forward requests to the leader, so its clients get no response and must try another broker.
                /readyz on the same port names the address and the error.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/members.md#oncelogclusterleaderunreachable
      - alertname: OncelogClusterLeaderUnreachable
        eval_time: 19m
        exp_alerts: []
      - alertname: OncelogClusterNoWarmFollower
        eval_time: 17m
        exp_alerts: []

  - name: Settings that differ fire once for their cluster, but not during a rolling restart
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_differences{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '2x33 0x3'
      - series: 'oncelog_cluster_differences{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '2x33 0x3'
      - series: 'oncelog_cluster_differences{job="oncelog",instance="c",pod="c",namespace="bank"}'
        values: '1x20 0x16'
    alert_rule_test:
      - alertname: OncelogClusterSettingsDiffer
        eval_time: 29m
        exp_alerts: []
      - alertname: OncelogClusterSettingsDiffer
        eval_time: 31m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: oncelog
              namespace: shop
            exp_annotations:
              summary: The brokers' settings differ
              description: >-
                The brokers of the cluster have had different settings for 30 minutes, so the next failover or
                handover can change permissions or data retention. `oncelog cluster status` names the settings.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/members.md#oncelogclustersettingsdiffer
      - alertname: OncelogClusterSettingsDiffer
        eval_time: 35m
        exp_alerts: []

  - name: >-
      A rolling upgrade of three brokers that moves the lead three times fires nothing. The last values of each leader
      look bad, and its successor has none of these problems
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_leader{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '1x2 0x5 1x11'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '0x3 1x4 0x11'
      - series: 'oncelog_cluster_members{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '3x20'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '10x2 stale _x5 540x11'
      - series: 'oncelog_ready{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '1x2 0 1x16'
      - series: 'oncelog_transaction_marker_oldest_pending_seconds{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '0x1 70 stale _x5 0x11'
      - series: 'oncelog_disk_space_low{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '0x1 1 stale _x5 0x11'
      - series: 'oncelog_partitions_with_late_transactions{job="oncelog",instance="c",pod="c",namespace="shop"}'
        values: '0x1 1 stale _x5 0x11'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '0x2 1x2 0x14'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '1x2 0x3 1x13'
      - series: 'oncelog_cluster_members{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '3x20'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: 'stale _x2 180x2 stale _x14'
      - series: 'oncelog_ready{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '1x5 0 1x13'
      - series: 'oncelog_transaction_marker_oldest_pending_seconds{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: 'stale _x2 0x1 70 stale _x14'
      - series: 'oncelog_disk_space_low{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: 'stale _x2 0x1 1 stale _x14'
      - series: 'oncelog_partitions_with_late_transactions{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: 'stale _x2 0x1 1 stale _x14'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '0x5 1x2 0x11'
      - series: 'oncelog_cluster_warm{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1x5 0x3 1x10'
      - series: 'oncelog_cluster_members{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '3x20'
      - series: 'oncelog_start_time_seconds{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: 'stale _x5 360x2 stale _x11'
      - series: 'oncelog_ready{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1x8 0 1x10'
      - series: 'oncelog_transaction_marker_oldest_pending_seconds{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: 'stale _x5 0x1 70 stale _x11'
      - series: 'oncelog_disk_space_low{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: 'stale _x5 0x1 1 stale _x11'
      - series: 'oncelog_partitions_with_late_transactions{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: 'stale _x5 0x1 1 stale _x11'
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing", alertname!="OncelogDown"}[20m])
        eval_time: 20m
        exp_samples: []

  - name: >-
      Alerts about the state and the load stay the same through a failover. In shop, a is killed after 95 minutes,
      nobody leads at one scrape, and b goes on with the same problems. The single node s has the labels of that
      cluster, and bank is a healthy cluster
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1x95 stale'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '0x96 1x13'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="d",pod="d",namespace="bank"}'
        values: '1x110'
      - series: 'oncelog_transaction_open_age_seconds_max{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '780x95 stale'
      - series: 'oncelog_transaction_open_age_seconds_max{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 780x13'
      - series: 'oncelog_transaction_max_timeout_seconds{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '900x95 stale'
      - series: 'oncelog_transaction_max_timeout_seconds{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '900x110'
      - series: 'oncelog_partitions_with_late_transactions{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1x95 stale'
      - series: 'oncelog_partitions_with_late_transactions{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 1x13'
      - series: 'oncelog_partition_lso_lag_seconds{job="oncelog",instance="a",pod="a",namespace="shop",topic="t"}'
        values: '400x95 stale'
      - series: 'oncelog_partition_lso_lag_seconds{job="oncelog",instance="b",pod="b",namespace="shop",topic="t"}'
        values: '_x97 400x13'
      - series: 'oncelog_transaction_marker_oldest_pending_seconds{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '70x95 stale'
      - series: 'oncelog_transaction_marker_oldest_pending_seconds{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 70x13'
      - series: 'oncelog_transaction_long_timeout_used_ratio{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '0.6x95 stale'
      - series: 'oncelog_transaction_long_timeout_used_ratio{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 0.6x13'
      - series: 'oncelog_lost_commits{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1x95 stale'
      - series: 'oncelog_lost_commits{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 1x13'
      - series: 'oncelog_producer_ids{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '100x55 2000+100x39 stale'
      - series: 'oncelog_producer_ids{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 6100+100x13'
      - series: 'oncelog_group_lag_records{job="oncelog",instance="a",pod="a",namespace="shop",group="g",to="last_stable_offset"}'
        values: '0+100x95 stale'
      - series: 'oncelog_group_lag_records{job="oncelog",instance="b",pod="b",namespace="shop",group="g",to="last_stable_offset"}'
        values: '_x97 9700+100x13'
      - series: 'oncelog_group_active{job="oncelog",instance="a",pod="a",namespace="shop",group="g"}'
        values: '1x95 stale'
      - series: 'oncelog_group_active{job="oncelog",instance="b",pod="b",namespace="shop",group="g"}'
        values: '_x97 1x13'
      - series: 'oncelog_partition_damaged{job="oncelog",instance="a",pod="a",namespace="shop",topic="t",partition="0"}'
        values: '1x95 stale'
      - series: 'oncelog_partition_damaged{job="oncelog",instance="b",pod="b",namespace="shop",topic="t",partition="0"}'
        values: '_x97 1x13'
      - series: 'oncelog_disk_space_low{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1x95 stale'
      - series: 'oncelog_disk_space_low{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 1x13'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '40x95 stale'
      - series: 'oncelog_disk_free_bytes{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 40x13'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1000x95 stale'
      - series: 'oncelog_disk_total_bytes{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 1000x13'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '50x95 stale'
      - series: 'oncelog_disk_low_free_bytes{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 50x13'
      - series: 'oncelog_compaction_failed_partitions{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1x95 stale'
      - series: 'oncelog_compaction_failed_partitions{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 1x13'
      - series: 'oncelog_cluster_journal_bytes{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '960x95 stale'
      - series: 'oncelog_cluster_journal_bytes{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 960x13'
      - series: 'oncelog_cluster_standby_missing{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '1x95 stale'
      - series: 'oncelog_cluster_standby_missing{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 1x13'
      - series: 'oncelog_cluster_checkpoint_timestamp_seconds{job="oncelog",instance="a",pod="a",namespace="shop"}'
        values: '60x95 stale'
      - series: 'oncelog_cluster_checkpoint_timestamp_seconds{job="oncelog",instance="b",pod="b",namespace="shop"}'
        values: '_x97 60x13'
      - series: 'oncelog_transaction_marker_writes_total{job="oncelog",instance="a",pod="a",namespace="shop",type="commit",result="error"}'
        values: '0+60x95 stale'
      - series: 'oncelog_transaction_marker_writes_total{job="oncelog",instance="b",pod="b",namespace="shop",type="commit",result="error"}'
        values: '0x96 60+60x13'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="a",pod="a",namespace="shop",reason="stale_epoch"}'
        values: '0+20x95 stale'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="b",pod="b",namespace="shop",reason="stale_epoch"}'
        values: '0x96 20+20x13'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="a",pod="a",namespace="shop",reason="timeout_bump"}'
        values: '0+1x95 stale'
      - series: 'oncelog_fencing_events_total{job="oncelog",instance="b",pod="b",namespace="shop",reason="timeout_bump"}'
        values: '0x96 1+1x13'
      - series: 'oncelog_transactions_completed_total{job="oncelog",instance="a",pod="a",namespace="shop",outcome="abort",reason="timeout"}'
        values: '0+300x95 stale'
      - series: 'oncelog_transactions_completed_total{job="oncelog",instance="b",pod="b",namespace="shop",outcome="abort",reason="timeout"}'
        values: '0x96 300+300x13'
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="a",pod="a",namespace="shop",file="ledger",le="1"}'
        values: '0+60x95 stale'
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="b",pod="b",namespace="shop",file="ledger",le="1"}'
        values: '0x96 60+60x13'
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="a",pod="a",namespace="shop",file="ledger",le="+Inf"}'
        values: '0+60x95 stale'
      - series: 'oncelog_fsync_duration_seconds_bucket{job="oncelog",instance="b",pod="b",namespace="shop",file="ledger",le="+Inf"}'
        values: '0x96 60+60x13'
      - series: 'oncelog_cluster_confirm_duration_seconds_bucket{job="oncelog",instance="a",pod="a",namespace="shop",le="1"}'
        values: '0+60x95 stale'
      - series: 'oncelog_cluster_confirm_duration_seconds_bucket{job="oncelog",instance="b",pod="b",namespace="shop",le="1"}'
        values: '0x96 60+60x13'
      - series: 'oncelog_cluster_confirm_duration_seconds_bucket{job="oncelog",instance="a",pod="a",namespace="shop",le="+Inf"}'
        values: '0+60x95 stale'
      - series: 'oncelog_cluster_confirm_duration_seconds_bucket{job="oncelog",instance="b",pod="b",namespace="shop",le="+Inf"}'
        values: '0x96 60+60x13'
      - series: 'oncelog_disk_space_low{job="oncelog",instance="d",pod="d",namespace="bank"}'
        values: '0x110'
      - series: 'oncelog_disk_space_low{job="oncelog",instance="s",pod="s",namespace="shop"}'
        values: '1x110'
      - series: 'oncelog_partitions_with_late_transactions{job="oncelog",instance="s",pod="s",namespace="shop"}'
        values: '0x110'
    promql_expr_test:
      # Each has fired at all 21 evaluations, and no other has fired at any.
      - expr: >-
          sum by (alertname, namespace, instance) (
          count_over_time(ALERTS{alertstate="firing", alertname!="OncelogDown"}[20m30s]) == bool 21)
        eval_time: 110m
        exp_samples:
          - {labels: '{alertname="OncelogTransactionOpenTooLong",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogLateTransactions",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogReadCommittedStalled",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogMarkerWritesRetrying",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogMarkersStuck",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogFencingStorm",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogFencingPersistent",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogAbortRatioHigh",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogTimeoutAborts",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogLongTransactionExpiring",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogCommitLost",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogProducerIdsExploding",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogGroupFallingBehind",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogPartitionOffline",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogDiskSpaceLow",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogDiskNearlyFull",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogSyncSlow",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogCompactionBehind",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogClusterConfirmsSlow",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogClusterNoStandby",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogClusterJournalFilling",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogClusterCheckpointOld",namespace="shop"}', value: 1}
          - {labels: '{alertname="OncelogDiskSpaceLow",namespace="shop",instance="s"}', value: 1}
    alert_rule_test:
      - alertname: OncelogLateTransactions
        eval_time: 97m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: oncelog
              namespace: shop
            exp_annotations:
              summary: A transaction is still open after its timeout
              description: >-
                The cluster: the broker should have aborted a transaction and has not. Partitions in which it blocks
                read_committed consumers: 1. "oncelog txn blocked" lists them.
              dashboard: /d/oncelog-transactions
              runbook_url: docs/runbooks/blocked-consumers.md#onceloglatetransactions

  - name: "OncelogGroupStopped: a service dies with a restart of the broker, a script has ended, and a job commits seldom"
    interval: 1m
    input_series:
      - series: 'oncelog_group_diagnosis{job="oncelog",instance="a",group="dead",diagnosis="well"}'
        values: '1x10'
      - series: 'oncelog_group_diagnosis{job="oncelog",instance="a",group="dead",diagnosis="stopped"}'
        values: '_x11 1x1500'
      - series: 'oncelog_group_longest_run_seconds{job="oncelog",instance="a",group="dead"}'
        values: '0+60x10 0x1500'
      - series: 'oncelog_group_diagnosis{job="oncelog",instance="a",group="script",diagnosis="stopped"}'
        values: '1x40'
      - series: 'oncelog_group_longest_run_seconds{job="oncelog",instance="a",group="script"}'
        values: '60x40'
      - series: 'oncelog_group_diagnosis{job="oncelog",instance="a",group="seldom",diagnosis="stopped"}'
        values: '1x40'
      - series: 'oncelog_group_diagnosis{job="oncelog",instance="a",group="seldom",diagnosis="well"}'
        values: '1x40'
      - series: 'oncelog_group_longest_run_seconds{job="oncelog",instance="a",group="seldom"}'
        values: '600x40'
    alert_rule_test:
      - alertname: OncelogGroupStopped
        eval_time: 16m
        exp_alerts: []
      - alertname: OncelogGroupStopped
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: oncelog, instance: a, group: dead}
            exp_annotations:
              summary: A service has stopped while its input waits
              description: >-
                a: group dead has records to read, and has had no consumer for eight minutes. Its program has died, or
                hangs and has left the group.
              dashboard: /d/oncelog-transactions
              console: /#/groups/dead
              runbook_url: docs/runbooks/groups.md#onceloggroupstopped
      - alertname: OncelogGroupStopped
        eval_time: 25h
        exp_alerts:
          - exp_labels: {severity: warning, job: oncelog, instance: a, group: dead}
            exp_annotations:
              summary: A service has stopped while its input waits
              description: >-
                a: group dead has records to read, and has had no consumer for eight minutes. Its program has died, or
                hangs and has left the group.
              dashboard: /d/oncelog-transactions
              console: /#/groups/dead
              runbook_url: docs/runbooks/groups.md#onceloggroupstopped

  - name: "OncelogGroupMissesInput: an offset lies beyond the end for a moment, and another group begins a replay"
    interval: 1m
    input_series:
      - series: 'oncelog_group_diagnosis{job="oncelog",instance="a",group="copied",diagnosis="ahead"}'
        values: '_x5 1'
      - series: 'oncelog_group_diagnosis{job="oncelog",instance="a",group="replay",diagnosis="expiring"}'
        values: '1x20'
    alert_rule_test:
      - alertname: OncelogGroupMissesInput
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: oncelog, instance: a, group: copied, diagnosis: ahead}
            exp_annotations:
              summary: A group has missed input, or is about to
              description: >-
                a: group copied has an offset beyond the end of its log. "oncelog group show" names the partition.
              dashboard: /d/oncelog-transactions
              console: /#/groups/copied
              runbook_url: docs/runbooks/groups.md#onceloggroupmissesinput
      - alertname: OncelogGroupMissesInput
        eval_time: 10m
        exp_alerts: []

  - name: "OncelogAuditFinding: results are missing through a failover, and are then repaired"
    interval: 1m
    input_series:
      - series: 'oncelog_cluster_leader{job="oncelog",instance="a"}'
        values: '1x6'
      - series: 'oncelog_cluster_leader{job="oncelog",instance="b"}'
        values: '0x6 1x20'
      - series: 'oncelog_audit_findings{job="oncelog",instance="a",group="a b/c",rule="default",verdict="missing"}'
        values: '0x2 2x3'
      - series: 'oncelog_audit_findings{job="oncelog",instance="b",group="a b/c",rule="default",verdict="missing"}'
        values: '_x8 2x4 0x10'
      - series: 'oncelog_audit_findings{job="oncelog",instance="b",group="a b/c",rule="default",verdict="extra"}'
        values: '_x8 0x15'
    alert_rule_test:
      - alertname: OncelogAuditFinding
        eval_time: 2m
        exp_alerts: []
      - alertname: OncelogAuditFinding
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: oncelog, group: a b/c, rule: default, verdict: missing}
            exp_annotations:
              summary: A service has lost or repeated a result
              description: >-
                The cluster: by its rule default, group a b/c has missing results: 2. "oncelog group audit" names
                them.
              dashboard: /d/oncelog-transactions
              console: /#/groups/a%20b%2Fc/audit
              runbook_url: docs/runbooks/audits.md#oncelogauditfinding
      - alertname: OncelogAuditFinding
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: oncelog, group: a b/c, rule: default, verdict: missing}
            exp_annotations:
              summary: A service has lost or repeated a result
              description: >-
                The cluster: by its rule default, group a b/c has missing results: 2. "oncelog group audit" names
                them.
              dashboard: /d/oncelog-transactions
              console: /#/groups/a%20b%2Fc/audit
              runbook_url: docs/runbooks/audits.md#oncelogauditfinding
      - alertname: OncelogAuditFinding
        eval_time: 16m
        exp_alerts: []

  - name: "OncelogAuditNotChecked: one check has stopped, and one waits for a long transaction"
    interval: 1m
    input_series:
      - series: 'oncelog_audit_age_seconds{job="oncelog",instance="a",group="billing",rule="default"}'
        values: '0+60x20 1200x10'
      - series: 'oncelog_audit_age_seconds{job="oncelog",instance="a",group="sink",rule="default"}'
        values: '0+60x15 0+60x15'
    alert_rule_test:
      - alertname: OncelogAuditNotChecked
        eval_time: 17m
        exp_alerts: []
      - alertname: OncelogAuditNotChecked
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: oncelog, instance: a, group: billing, rule: default}
            exp_annotations:
              summary: A stored audit rule is not checked
              description: >-
                a: the rule default of group billing has not been checked for 20m 0s or more. "oncelog group show"
                says why.
              dashboard: /d/oncelog-transactions
              console: /#/groups/billing/audit
              runbook_url: docs/runbooks/audits.md#oncelogauditnotchecked

  - name: "OncelogStateNearlyFull: transactional ids pile up, and open transactions do not count"
    interval: 1m
    input_series:
      - series: 'oncelog_state_used_ratio{job="oncelog",instance="a",kind="transactional_ids"}'
        values: '0.5x5 0.9x10'
      - series: 'oncelog_state_used_ratio{job="oncelog",instance="a",kind="groups"}'
        values: '0.7x15'
      - series: 'oncelog_state_used_ratio{job="oncelog",instance="a",kind="open_transactions"}'
        values: '1x15'
    alert_rule_test:
      - alertname: OncelogStateNearlyFull
        eval_time: 9m
        exp_alerts: []
      - alertname: OncelogStateNearlyFull
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: oncelog, instance: a, kind: transactional_ids}
            exp_annotations:
              summary: The broker nears a limit on what clients may create
              description: >-
                a: the state of the kind transactional_ids has taken 90% of its limit. At the limit, the broker
                refuses more of it.
              dashboard: /d/oncelog-broker
              runbook_url: docs/runbooks/broker.md#oncelogstatenearlyfull
