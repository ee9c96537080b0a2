use oncelog_engine::group::share::DeliveryTally;
use oncelog_engine::{GroupId, Outcome, Refusal, SortedMap, SortedSet, TopicName};

use super::topics::{CAP, OTHER};
use super::*;

const VERSION_LABEL: &str = concat!("version=\"", env!("CARGO_PKG_VERSION"), "\"");

const APIS: &[(i16, &str)] = &[(0, "Produce"), (26, "EndTxn")];

fn metrics() -> Metrics {
    Metrics::new(&Config::builtin(), APIS).unwrap()
}

fn text(metrics: &Metrics) -> String {
    String::from_utf8(metrics.render().unwrap()).unwrap()
}

/// Returns the value of each exported series.
fn series(metrics: &Metrics) -> SortedMap<String, f64> {
    let text = text(metrics);
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines
        .map(|line| line.rsplit_once(' ').unwrap())
        .map(|(name, value)| (name.to_owned(), value.parse().unwrap()))
        .collect()
}

#[test]
fn every_series_of_a_closed_set_is_there_from_the_start() {
    let series = series(&metrics());
    let zero = [
        "oncelog_partition_lso_lag_records{topic=\"(other)\"}",
        "oncelog_partition_lso_lag_seconds{topic=\"(other)\"}",
        "oncelog_transaction_oldest_open_start_timestamp_seconds",
        "oncelog_transaction_open_age_seconds_max",
        "oncelog_fencing_events_total{reason=\"init_producer_id\"}",
        "oncelog_fencing_events_total{reason=\"stale_epoch\"}",
        "oncelog_fencing_events_total{reason=\"stale_coordinator_epoch\"}",
        "oncelog_fencing_events_total{reason=\"timeout_bump\"}",
        "oncelog_fencing_events_total{reason=\"id_expired\"}",
        "oncelog_fencing_events_total{reason=\"admin\"}",
        "oncelog_transaction_marker_write_retries_total{error=\"storage_full\"}",
        "oncelog_transaction_marker_write_retries_total{error=\"partition_damaged\"}",
        "oncelog_transaction_marker_writes_total{result=\"ok\",type=\"commit\"}",
        "oncelog_transaction_marker_writes_total{result=\"error\",type=\"abort\"}",
        "oncelog_transaction_commit_phase_seconds_count{phase=\"prepare\"}",
        "oncelog_transaction_verifications_total{result=\"refused\"}",
        "oncelog_invariant_violations_total{invariant=\"orphan_transaction\"}",
        "oncelog_operator_actions_total{action=\"abort\"}",
        "oncelog_faults_total{fault=\"reset\"}",
        "oncelog_pending_transactional_offset_commits",
        "oncelog_produced_bytes_total{topic=\"(other)\"}",
        "oncelog_group_lag_records{group=\"(other)\",to=\"last_stable_offset\"}",
        "oncelog_groups{state=\"stable\"}",
        "oncelog_fetch_sessions",
        "oncelog_ready",
        "oncelog_sample_age_seconds{part=\"coordinator\"}",
        "oncelog_requests_total{api=\"Produce\"}",
        "oncelog_requests_total{api=\"EndTxn\"}",
        "oncelog_requests_total{api=\"unknown\"}",
        "oncelog_request_duration_seconds_count{api=\"EndTxn\"}",
        "oncelog_transactions_completed_total{outcome=\"commit\",reason=\"client\"}",
        "oncelog_transactions_completed_total{outcome=\"abort\",reason=\"timeout\"}",
        "oncelog_transactions_completed_total{outcome=\"abort\",reason=\"failover\"}",
        "oncelog_transaction_duration_seconds_count{outcome=\"abort\"}",
        "oncelog_transactions{state=\"ongoing\"}",
        "oncelog_transactions{state=\"prepare_commit\"}",
        "oncelog_transaction_markers_pending",
        "oncelog_transaction_marker_oldest_pending_seconds",
        "oncelog_producer_duplicate_batches_total",
        "oncelog_producer_sequence_errors_total{error=\"out_of_order\"}",
        "oncelog_connections{listener=\"external\"}",
        "oncelog_connections{listener=\"internal\"}",
        "oncelog_fsync_duration_seconds_count{file=\"log\"}",
        "oncelog_fsync_duration_seconds_count{file=\"ledger\"}",
        "oncelog_partitions_offline",
        "oncelog_log_verified_bytes_total",
        "oncelog_partitions_with_late_transactions",
        "oncelog_disk_free_bytes",
        "oncelog_disk_low_free_bytes",
        "oncelog_disk_space_low",
        "oncelog_disk_reserve_spent_total",
        "oncelog_trace_spans_dropped_total",
    ];
    for name in zero {
        assert_eq!(series.get(name), Some(&0.0), "{name}");
    }
    assert_eq!(series.get("oncelog_durability_info{durability=\"strict\",marker_sync=\"answer\"}"), Some(&1.0));
    assert!(series.keys().any(|name| name.starts_with("oncelog_build_info{") && name.contains(VERSION_LABEL)));
    assert!(series.contains_key("process_resident_memory_bytes"));
}

type Update = fn(&Metrics);

/// Checks that each update brings its series to 1.
fn moved(table: &[(Update, &str)]) {
    for (update, name) in table {
        let metrics = metrics();
        update(&metrics);
        assert_eq!(series(&metrics).get(*name), Some(&1.0), "{name}");
    }
}

#[test]
fn each_event_updates_its_series() {
    let table: &[(Update, &str)] = &[
        (|m| m.fenced(FencingReason::InitProducerId), "oncelog_fencing_events_total{reason=\"init_producer_id\"}"),
        (|m| m.throttled(QuotaLabel::Fetch, 1), "oncelog_throttle_seconds_count{quota=\"consumer_byte_rate\"}"),
        (
            |m| m.deliveries_ended(DeliveryTally { exhausted: 1, ..DeliveryTally::default() }),
            "oncelog_share_deliveries_total{outcome=\"exhausted\"}",
        ),
        (|m| m.records_given_up(GivenUpFate::Dropped, 1), "oncelog_share_given_up_total{fate=\"dropped\"}"),
        (|m| m.set_owed_letters(1), "oncelog_share_dead_letters_waiting"),
        (|m| m.set_group_types(&[0, 0, 1]), "oncelog_groups_by_type{type=\"share\"}"),
        (Metrics::duplicate_batch, "oncelog_producer_duplicate_batches_total"),
        (Metrics::transaction_overtaken, "oncelog_transactions_overtaken_total"),
        (Metrics::history_entry_dropped, "oncelog_history_entries_dropped_total"),
        (|m| m.set_oldest_entry_age(Some(1_000)), "oncelog_history_oldest_entry_age_seconds"),
        (|m| m.set_waiting_history_bytes(1), "oncelog_history_waiting_bytes"),
        (Metrics::round_ran, "oncelog_rounds_total"),
        (|m| m.set_rounds_offloaded(true), "oncelog_rounds_offloaded"),
        (Metrics::round_stalled, "oncelog_round_stalls_total"),
        (|m| m.paused(oncelog_engine::pauses::PauseCause::Disk), "oncelog_pauses_total{cause=\"disk\"}"),
        (Metrics::coordinator_turned, "oncelog_coordinator_turns_total"),
        (
            |m| m.sequence_error(SequenceError::Concurrent),
            "oncelog_producer_sequence_errors_total{error=\"concurrent\"}",
        ),
        (
            |m| m.transaction_completed(Outcome::Abort, EndReason::Fenced, Some(Duration::ZERO)),
            "oncelog_transactions_completed_total{outcome=\"abort\",reason=\"fenced\"}",
        ),
        (
            |m| m.marker_retried(MarkerError::StorageFull),
            "oncelog_transaction_marker_write_retries_total{error=\"storage_full\"}",
        ),
        (
            |m| m.marker_written(Outcome::Commit, MarkerResult::Ok),
            "oncelog_transaction_marker_writes_total{result=\"ok\",type=\"commit\"}",
        ),
        (
            |m| m.phase(CommitPhase::Markers, Duration::ZERO),
            "oncelog_transaction_commit_phase_seconds_count{phase=\"markers\"}",
        ),
        (
            |m| m.verified(VerifyResult::Refused, Duration::ZERO),
            "oncelog_transaction_verifications_total{result=\"refused\"}",
        ),
        (|m| m.request_queued(Duration::ZERO), "oncelog_request_queue_seconds_count"),
        (|m| m.coordinator_refused(), "oncelog_transaction_log_append_retries_total"),
        (
            |m| m.invariant_violated(InvariantLabel::WatermarkMovedBack),
            "oncelog_invariant_violations_total{invariant=\"watermark_moved_back\"}",
        ),
        (|m| m.fault(FaultKind::LoseAnswer), "oncelog_faults_total{fault=\"lose_answer\"}"),
        (|m| m.operator_acted(OperatorAction::Fence), "oncelog_operator_actions_total{action=\"fence\"}"),
    ];
    moved(table);
}

#[test]
fn each_measurement_updates_its_series() {
    let table: &[(Update, &str)] = &[
        (|m| m.compaction_read(1), "oncelog_compaction_read_bytes_total"),
        (|m| m.segments_compacted(3, 2), "oncelog_compaction_removed_bytes_total"),
        (|m| m.compaction_finished(), "oncelog_compaction_passes_total"),
        (|m| m.set_compaction_delay(1_000), "oncelog_compaction_delay_seconds"),
        (|m| m.set_state_bytes(&[0, 0, 1], 0), "oncelog_state_bytes{kind=\"offsets\"}"),
        (|m| m.set_state_shares(&[0, 1_000]), "oncelog_state_used_ratio{kind=\"groups\"}"),
        (|m| m.set_state_bytes(&[], 1), "oncelog_state_limit_bytes"),
        (|m| m.set_dirty_bytes(1), "oncelog_compaction_dirty_bytes"),
        (|m| m.set_uncleanable_partitions(1), "oncelog_compaction_failed_partitions"),
        (|m| m.fetch_held(), "oncelog_read_committed_fetches_held_total"),
        (|m| m.aborted_ranges(1), "oncelog_aborted_ranges_sent_total"),
        (|m| m.set_fetch_sessions(1, 0), "oncelog_fetch_sessions"),
        (|m| m.set_fetch_sessions(0, 1), "oncelog_fetch_sessions_evicted_total"),
        (|m| m.set_groups(&[(GroupState::Stable, 1)], 0), "oncelog_groups{state=\"stable\"}"),
        (|m| m.set_groups(&[], 1), "oncelog_group_members"),
        (|m| m.set_ready(true), "oncelog_ready"),
        (|m| m.started(Duration::from_secs(1), 0), "oncelog_start_duration_seconds"),
        (|m| m.started(Duration::ZERO, 1_000), "oncelog_start_time_seconds"),
        (|m| m.set_catalog(1, 0), "oncelog_topics"),
        (|m| m.set_catalog(0, 1), "oncelog_partitions"),
        (
            |m| m.set_held_back(&HeldBackGauges { partitions: 1, ..HeldBackGauges::default() }),
            "oncelog_partitions_held_back",
        ),
        (
            |m| m.set_held_back(&HeldBackGauges { late: 1, ..HeldBackGauges::default() }),
            "oncelog_partitions_with_late_transactions",
        ),
        (|m| m.set_held_back(&HeldBackGauges { producers: 1, ..HeldBackGauges::default() }), "oncelog_producer_ids"),
        (|m| m.set_log_sizes(&LogSizes { bytes: 1, ..LogSizes::default() }), "oncelog_log_bytes"),
        (|m| m.set_log_sizes(&LogSizes { segments: 1, ..LogSizes::default() }), "oncelog_log_segments"),
        (
            |m| m.set_log_sizes(&LogSizes { unverified_bytes: 1, ..LogSizes::default() }),
            "oncelog_checkpoint_debt_bytes",
        ),
        (|m| m.topic(&TopicName::from("t")).produced(1, 7), "oncelog_produced_records_total{topic=\"t\"}"),
        (|m| m.topic(&TopicName::from("t")).fetched(1), "oncelog_fetched_bytes_total{topic=\"t\"}"),
        (|m| m.topic(&TopicName::from("t")).aborted(1, 7), "oncelog_aborted_batches_total{topic=\"t\"}"),
        (|m| m.request_answered(26, Duration::ZERO), "oncelog_requests_total{api=\"EndTxn\"}"),
        (|m| m.request_answered(999, Duration::ZERO), "oncelog_requests_total{api=\"unknown\"}"),
        (
            |m| m.request_refused(26, Refusal::ConcurrentTransactions),
            "oncelog_request_errors_total{api=\"EndTxn\",error=\"concurrent_transactions\"}",
        ),
        (|m| m.late_request(26), "oncelog_late_requests_total{api=\"EndTxn\"}"),
        (|m| m.connection_opened(&ListenerName::Internal), "oncelog_connections{listener=\"internal\"}"),
        (|m| m.synced(SyncedFile::MetaDb, Duration::ZERO), "oncelog_fsync_duration_seconds_count{file=\"ledger\"}"),
        (|m| m.set_partitions_offline(1), "oncelog_partitions_offline"),
        (|m| m.scrubbed(1), "oncelog_scrub_bytes_total"),
        (|m| m.set_scrub_finished(Some(1_000)), "oncelog_scrub_finished_timestamp_seconds"),
        (|m| m.set_journal_erased_until(1_000), "oncelog_journal_erased_until_timestamp_seconds"),
        (|m| m.log_verified(1), "oncelog_log_verified_bytes_total"),
        (|m| m.set_disk(&DiskGauges { total_bytes: 1, ..DiskGauges::default() }), "oncelog_disk_total_bytes"),
        (|m| m.set_disk(&DiskGauges { free_bytes: 1, ..DiskGauges::default() }), "oncelog_disk_free_bytes"),
        (|m| m.set_disk(&DiskGauges { low_free_bytes: 1, ..DiskGauges::default() }), "oncelog_disk_low_free_bytes"),
        (|m| m.set_disk(&DiskGauges { is_low: true, ..DiskGauges::default() }), "oncelog_disk_space_low"),
        (|m| m.set_reclaiming_bytes(1), "oncelog_disk_reclaiming_bytes"),
        (Metrics::disk_reserve_spent, "oncelog_disk_reserve_spent_total"),
        (|m| m.trace_spans_dropped(1), "oncelog_trace_spans_dropped_total"),
        (|m| m.set_transactions(&[(TransactionState::Ongoing, 1)]), "oncelog_transactions{state=\"ongoing\"}"),
    ];
    moved(table);
}

#[test]
fn open_transaction_gauges_reset_when_none_is_open() {
    let metrics = metrics();
    let (oldest_start_ms, oldest_age_ms) = (Some(1_700_000_000_500), 2_500);
    metrics.set_open(&OpenTxnGauges {
        markers_pending: 2,
        oldest_marker_ms: 250,
        oldest_start_ms,
        oldest_age_ms,
        ..Default::default()
    });
    let open = series(&metrics);
    for (name, want) in [
        ("oncelog_transaction_oldest_open_start_timestamp_seconds", 1_700_000_000.5),
        ("oncelog_transaction_open_age_seconds_max", 2.5),
        ("oncelog_transaction_markers_pending", 2.0),
        ("oncelog_transaction_marker_oldest_pending_seconds", 0.25),
    ] {
        assert_eq!(open.get(name), Some(&want), "{name}");
    }
    metrics.set_open(&OpenTxnGauges { oldest_age_ms: 77, ..Default::default() });
    let over = series(&metrics);
    assert_eq!(over.get("oncelog_transaction_open_age_seconds_max"), Some(&0.0));
    assert_eq!(over.get("oncelog_transaction_oldest_open_start_timestamp_seconds"), Some(&0.0));
}

#[test]
fn a_topic_keeps_its_counters_while_it_exists_and_late_ones_share_one_series() {
    let metrics = metrics();
    let names: Vec<TopicName> = (0..=CAP).map(|i| TopicName::from(format!("t-{i}"))).collect();
    names.iter().for_each(|name| metrics.topic(name).produced(2, 30));
    let full = series(&metrics);
    let of = |series: &SortedMap<String, f64>, topic: &str| {
        series.get(&format!("oncelog_produced_records_total{{topic=\"{topic}\"}}")).copied()
    };
    assert_eq!((of(&full, "t-0"), of(&full, "t-199"), of(&full, "t-200")), (Some(2.0), Some(2.0), None));
    assert_eq!(of(&full, OTHER), Some(2.0));
    metrics.keep_topics(|name| *name != names[3]);
    metrics.topic(&names[CAP]).produced(5, 1);
    let after = series(&metrics);
    assert_eq!((of(&after, "t-3"), of(&after, "t-200")), (None, Some(5.0)));
}

#[test]
fn groups_beyond_the_cap_share_one_sum() {
    let metrics = metrics();
    let lag = |n: usize| {
        let lag = Some(GroupLag { to_stable: 1, to_high_watermark: u64::try_from(n).unwrap() });
        GroupGauges { lag, held_records: 0, is_active: true }
    };
    let many = (0..CAP + 3).map(|n| (GroupId::from(format!("g-{n}").as_str()), lag(n))).collect();
    metrics.set_group_lag(many).unwrap();
    let full = series(&metrics);
    let of = |group: &str, to: &str| {
        full.get(&format!("oncelog_group_lag_records{{group=\"{group}\",to=\"{to}\"}}")).copied()
    };
    assert_eq!((of("g-202", "watermark"), of("g-2", "watermark")), (Some(202.0), None));
    assert_eq!((of(OTHER, "watermark"), of(OTHER, "last_stable_offset")), (Some(3.0), Some(3.0)));
}

#[test]
fn an_unknown_lag_is_omitted_along_with_its_sum() {
    let known =
        GroupGauges { lag: Some(GroupLag { to_stable: 1, to_high_watermark: 5 }), held_records: 0, is_active: true };
    for (count, other) in [(3, Some(0.0)), (CAP, None)] {
        let groups = (0..count).map(|n| (GroupId::from(format!("g-{n}").as_str()), known));
        let metrics = metrics();
        metrics.set_group_lag(groups.chain([("x".into(), GroupGauges::default())]).collect()).unwrap();
        let shown = series(&metrics);
        let lag = |group: &str| {
            shown.get(&format!("oncelog_group_lag_records{{group=\"{group}\",to=\"watermark\"}}")).copied()
        };
        assert_eq!((lag("g-0"), lag("x"), lag(OTHER)), (Some(5.0), None, other), "{count} groups");
    }
}

/// The admin port serves scrapes during startup, when a 0 would falsely look healthy.
#[test]
fn state_gauges_are_hidden_until_they_are_set() {
    let metrics = metrics();
    let names = || series(&metrics).into_keys().collect::<SortedSet<_>>();
    let all = names();
    metrics.hide_state();
    let few = names();
    assert!(few.is_subset(&all));
    for (name, stays) in [
        ("oncelog_ready", true),
        ("oncelog_fencing_events_total{reason=\"admin\"}", true),
        ("oncelog_partitions_held_back", false),
        ("oncelog_transaction_open_age_seconds_max", false),
        ("oncelog_group_lag_records{group=\"(other)\",to=\"watermark\"}", false),
    ] {
        assert!(all.contains(name) && few.contains(name) == stays, "{name}");
    }
    metrics.show_state();
    assert_eq!(names(), all);
}

#[test]
fn labels_that_spell_alike_have_series_of_their_own() {
    let metrics = metrics();
    metrics.set_damaged_partitions(&[("t".into(), 11), ("t1".into(), 1)]).unwrap();
    metrics.aborted_records_read(Some((&"t".into(), "11")), 1);
    metrics.aborted_records_read(Some((&"t1".into(), "1")), 1);
    let ones =
        |name: &str| series(&metrics).iter().filter(|(key, value)| key.starts_with(name) && **value > 0.0).count();
    assert_eq!([ones("oncelog_partition_damaged"), ones("oncelog_aborted_records_read_total")], [2, 2]);
    metrics.forget_aborted_reader(&"t".into(), "11");
    metrics.set_damaged_partitions(&[("t1".into(), 1)]).unwrap();
    assert_eq!([ones("oncelog_partition_damaged"), ones("oncelog_aborted_records_read_total")], [1, 1]);
}

#[test]
fn topics_beyond_the_cap_share_one_series() {
    let metrics = metrics();
    let lag = |records: i64| StableLag { records, seconds: 0.5 };
    let many = (0..CAP + 3).map(|i| (TopicName::from(format!("t-{i}")), lag(i64::try_from(i).unwrap()))).collect();
    metrics.set_stable_lag(many).unwrap();
    let full = series(&metrics);
    let of = |series: &SortedMap<String, f64>, topic: &str| {
        series.get(&format!("oncelog_partition_lso_lag_records{{topic=\"{topic}\"}}")).copied()
    };
    assert_eq!(of(&full, "t-202"), Some(202.0));
    assert_eq!((of(&full, "t-2"), of(&full, OTHER)), (None, Some(2.0)));
    assert_eq!(full.get("oncelog_metrics_series_dropped_total"), Some(&3.0));
    assert_eq!(full.keys().filter(|name| name.starts_with("oncelog_partition_lso_lag_records")).count(), CAP + 1);
    metrics.set_stable_lag(vec![(TopicName::from("a"), lag(7))]).unwrap();
    let few = series(&metrics);
    assert_eq!((of(&few, "a"), of(&few, "t-202"), of(&few, OTHER)), (Some(7.0), None, Some(0.0)));
}

/// Each family appears once, with HELP and TYPE before its series. Counters end in `_total`, and names use only valid
/// characters.
#[test]
fn the_text_is_what_prometheus_reads() {
    let metrics = metrics();
    metrics.set_stable_lag(vec![(TopicName::from("a\"b\\"), StableLag::default())]).unwrap();
    metrics.request_refused(0, Refusal::NotCoordinator);
    let text = text(&metrics);
    assert!(text.ends_with('\n'));
    let (mut helped, mut typed) = (SortedSet::new(), SortedMap::new());
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            let (name, help) = rest.split_once(' ').unwrap();
            assert!(helped.insert(name), "{name} twice");
            assert!(help.len() > 8, "{line}");
        } else if let Some(rest) = line.strip_prefix("# TYPE ") {
            let (name, kind) = rest.split_once(' ').unwrap();
            assert!(helped.contains(name) && typed.insert(name, kind).is_none(), "{line}");
            assert_eq!(kind == "counter", name.ends_with("_total"), "{line}");
        } else {
            let name = line.split(['{', ' ']).next().unwrap();
            let family = ["_bucket", "_sum", "_count"].iter().find_map(|part| name.strip_suffix(part)).unwrap_or(name);
            assert!(typed.contains_key(name) || typed.get(family) == Some(&"histogram"), "{line}");
            assert!(name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_'), "{line}");
            assert!(name.starts_with("oncelog_") || name.starts_with("process_"), "{line}");
        }
    }
}
