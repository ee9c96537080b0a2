//! The scripts of the sweep. Each has steps that prepare the data, and steps whose calls fail.

use std::path::Path;
use std::time::Duration;

use oncelog_engine::Outcome::{Abort, Commit};
use oncelog_engine::compaction::CompactionConfig;
use oncelog_engine::log::RetentionLimits;
use oncelog_engine::log::segments::{FileKind, deleted_dir, file_name, parse_file_name};
use oncelog_runtime::background::compaction::{CompactionJob, JobStep};
use oncelog_runtime::harness::invariants::{all_idle, nothing_hangs};
use oncelog_runtime::messages::{Outgoing, PartitionMessage, Reply};
use oncelog_runtime::owners::backup::BackupFiles;
use oncelog_store::disk::Disk;
use oncelog_store::log::PassLimits;
use oncelog_store::mem_disk::{MemDisk, PowerCut};

use super::Script;
use super::broker::{Broker, PAUSE_MS, PAUSES_MAX};
use super::client::Client;

/// A record that goes through the journal, and one that is flushed in its segment. Two large ones fill a segment.
const SMALL: usize = 20;
const LARGE: usize = 600;

pub(super) const SCRIPTS: [Script; 9] = [
    ("commit", |_| {}, commit),
    ("restart", open_transaction, restart),
    ("replay", journaled, replay),
    ("settle", |client| client.create_topic(3), settle),
    ("erasure", journaled, erasure),
    ("retention", segments, retention),
    ("compaction", segments, compaction),
    ("deletion", open_transaction, deletion),
    ("backup", segments, backup),
];

/// Ends the fault. Everything that was promised must be there, also after a power cut, and the client can go on.
pub(super) fn epilogue(client: &mut Client) {
    client.broker.end_fault();
    client.check_everything();
    client.transact(&[(0, SMALL), (1, SMALL)], Commit);
    client.broker.wait(2_000);
    nothing_hangs(&client.broker.harness);
    all_idle(&client.broker.harness);
    cut_power(client);
    client.check_everything();
}

fn cut_power(client: &mut Client) {
    client.broker.restart_on(client.broker.harness.disk.crash(PowerCut::LoseAll));
}

/// Creates a topic, and commits and aborts transactions that roll a segment and store a recovery point.
fn commit(client: &mut Client) {
    client.create_topic(2);
    client.transact(&[(0, SMALL), (1, LARGE), (1, LARGE)], Abort);
    client.begin(1, LARGE);
    client.produce(0, SMALL);
    client.stage();
    client.end(Commit);
    client.consume(1);
}

fn open_transaction(client: &mut Client) {
    client.create_topic(2);
    client.transact(&[(0, LARGE), (0, LARGE), (1, SMALL)], Abort);
    client.begin(0, SMALL);
    client.produce(1, SMALL);
    client.stage();
}

/// Commits a transaction that was open over a clean shutdown, without writing to it again.
fn restart(client: &mut Client) {
    client.broker.stop_and_start();
    client.end(Commit);
    client.consume(0);
    client.consume(1);
}

/// Leaves a commit and an open transaction whose records are only in the journal.
fn journaled(client: &mut Client) {
    client.create_topic(2);
    client.transact(&[(0, SMALL), (1, SMALL)], Abort);
    client.begin(0, SMALL);
    client.stage();
    client.end(Commit);
    client.begin(0, SMALL);
    client.produce(1, SMALL);
}

fn replay(client: &mut Client) {
    cut_power(client);
    client.consume(0);
    client.end(Commit);
    client.consume(1);
}

/// Writes to the third partition while the other two are settled, and then settles until the journal has forgotten that.
fn settle(client: &mut Client) {
    client.begin(2, SMALL);
    for round in 0..3 {
        client.broker.harness.settle();
        client.broker.recover();
        client.produce(0, SMALL);
        client.produce(1, SMALL);
        if round == 0 {
            client.broker.harness.take_settlement();
            client.produce(2, SMALL);
            client.broker.harness.flush_settlement();
            client.broker.recover();
            client.produce(0, SMALL);
        } else if round == 1 {
            client.produce(0, SMALL);
            client.produce(0, SMALL);
            client.broker.harness.write_back();
            client.broker.harness.take_settlement();
            client.broker.harness.flush_next_log();
            client.broker.recover();
        }
    }
    cut_power(client);
    client.end(Commit);
}

fn erasure(client: &mut Client) {
    client.broker.harness.erase_all();
    client.broker.recover();
    client.end(Commit);
}

/// Fills several segments of the first partition, with an aborted transaction among them.
fn segments(client: &mut Client) {
    client.create_topic(2);
    client.transact(&[(0, 300), (0, 300), (0, 300), (1, SMALL)], Commit);
    client.transact(&[(0, 300), (0, 300)], Abort);
    client.transact(&[(0, 300), (0, 300), (0, 300)], Commit);
}

fn retention(client: &mut Client) {
    let part = client.parts[0];
    // Retention keeps at least the last two records, and DeleteRecords then removes the first of them.
    let end = client.broker.harness.high_watermark(part);
    client.promises.may_start_at.insert(part, end - 3);
    client.consume(0);
    for pauses in 0.. {
        assert!(pauses < PAUSES_MAX, "P6: retention is stuck");
        client.broker.harness.retain(part, RetentionLimits { bytes: Some(1_500), age_ms: None });
        client.broker.wait(PAUSE_MS);
        if client.broker.harness.published(part).log_start > 0 {
            break;
        }
    }
    client.consume(0);
    client.promises.may_start_at.insert(part, end - 2);
    let deleted = client.broker.ask(|harness| {
        let to = harness.next_reply_to();
        harness.deliver(Outgoing::Partition(part, PartitionMessage::DeleteRecords { offset: end - 2, to }));
        to
    });
    assert!(matches!(deleted, Ok(Reply::LogStart(start)) if start == end - 2), "DeleteRecords: {deleted:?}");
    client.consume(0);
}

fn compaction(client: &mut Client) {
    let part = client.parts[0];
    client.promises.is_compacted = true;
    for pauses in 0.. {
        assert!(pauses < PAUSES_MAX, "P6: compaction is stuck");
        let is_done = clean(client);
        if client.consume(0) && is_done && client.broker.harness.read_committed(part).len() <= 4 {
            break;
        }
        client.broker.wait(PAUSE_MS);
    }
}

/// Runs one job of the cleaner, and returns whether it ended without an error.
fn clean(client: &mut Client) -> bool {
    let settings = CompactionConfig {
        min_dirty_ratio: 0.0,
        min_lag_ms: 0,
        max_lag_ms: None,
        delete_retention_ms: 0,
        follow_up_ms: 0,
        segment_bytes: 2_000,
        segment_ms: i64::MAX,
        merge_span_ms: None,
    };
    let limits = PassLimits { map_bytes: 4_096, seed: 0, step_bytes: u64::MAX, low_free_bytes: 0 };
    let (mut job, restarts) = (CompactionJob::new(settings, limits, true), client.broker.restarts);
    while client.broker.restarts == restarts {
        match job.step(client.broker.harness.now, Duration::ZERO) {
            Ok(JobStep::Send(message)) => client.broker.harness.deliver(Outgoing::Partition(client.parts[0], message)),
            Ok(JobStep::Read(_) | JobStep::Swapped(..)) => {}
            Ok(JobStep::Finished | JobStep::Abandoned) => return true,
            Ok(JobStep::Waiting | JobStep::Postponed) | Err(_) => return false,
        }
        client.broker.wait(0);
    }
    // The job has died with its process.
    client.broker.faults.suspended(|| drop(job));
    false
}

/// Deletes a topic under an open transaction, and creates it again.
fn deletion(client: &mut Client) {
    client.delete_topic();
    client.end(Commit);
    client.create_topic(2);
    client.transact(&[(0, SMALL), (1, SMALL)], Commit);
    client.consume(0);
}

/// Takes a backup of one open and one unopened partition. The topic is deleted while its files are being copied.
fn backup(client: &mut Client) {
    client.broker.stop_and_start();
    client.consume(0);
    let mut pauses = 0;
    let listed = loop {
        match client.broker.harness.begin_backup() {
            Ok(listed) => break listed,
            Err(why) => assert!(pauses < PAUSES_MAX, "P6: no backup begins: {why}"),
        }
        pauses += 1;
        client.broker.wait(PAUSE_MS);
    };
    let (copy, restarts) = (client.broker.harness.disk.killed(), client.broker.restarts);
    let (parts, promises) = (client.parts.clone(), client.promises.clone());
    client.delete_topic();
    // A restart makes the backup fail.
    if client.broker.restarts == restarts {
        client.broker.faults.suspended(|| keep_listed(&copy, &client.broker.harness.disk, &listed));
        client.broker.harness.end_backup();
        // The restored broker has its own thread, because a thread mounts one disk at a time.
        let restore = || Client::of(Broker::on(copy, false), parts, promises).check_everything();
        let restored = std::thread::scope(|scope| scope.spawn(restore).join());
        restored.unwrap_or_else(|why| std::panic::resume_unwind(why));
    }
    client.create_topic(2);
}

/// Reduces `copy`, the disk at the backup point, to the segments that were listed. `live` must still have those.
fn keep_listed(copy: &MemDisk, live: &MemDisk, listed: &[BackupFiles]) {
    for dir in ["t-0", "t-1"] {
        let files = listed.iter().find(|files| files.dir == Path::new(dir));
        let names = copy.list(Path::new(dir)).unwrap();
        for (base, _) in
            names.iter().filter_map(|name| parse_file_name(name)).filter(|(_, kind)| *kind == FileKind::Log)
        {
            let name = file_name(base, FileKind::Log);
            let path = Path::new(dir).join(&name);
            let Some(files) = files.filter(|files| (files.span.first..=files.span.active).contains(&base)) else {
                copy.remove(&path).unwrap();
                continue;
            };
            if base == files.span.active {
                copy.open(&path).unwrap().truncate(files.span.bytes).unwrap();
            }
            let condemned = Path::new(&deleted_dir(dir, u128::from_be_bytes(files.topic.0))).join(&name);
            let kept = live.content(&condemned).or_else(|_| live.content(&path)).expect("a backup keeps its files");
            assert!(kept.starts_with(&copy.content(&path).unwrap()), "{} changed during the backup", path.display());
        }
    }
}
