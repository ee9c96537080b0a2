//! What a checkpoint, a broker's memory and a new follower cost with much data and many rows.

use std::ops::Range;

use kafka_protocol::messages::OffsetCommitRequest;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use tempfile::TempDir;

use super::distant_bucket::batch_of;
use super::stand_ins::{self, PARTITIONS};
use super::{Bench, CACHE, LONG_LEASE, WAIT, await_checkpoint, await_warm, metric, requests};
use crate::child::Server;
use crate::figures::{anonymous_kib, figure, heading, mib, peak_kib};
use crate::raw::batch::Batch;
use crate::raw::text;
use crate::restart::TOPIC;

const CONNECTIONS: i32 = 16;
const CHECKPOINTS: u32 = 5;

/// Adds offsets and transactional ids with these numbers.
fn add_rows(server: &Server, numbers: &Range<i32>) {
    let add = |connection| {
        let mut client = server.connect();
        for number in numbers.clone().filter(|number| number % CONNECTIONS == connection) {
            client.owner(&format!("application-{number:06}"));
        }
    };
    std::thread::scope(|scope| (0..CONNECTIONS).for_each(|connection| drop(scope.spawn(move || add(connection)))));
    let mut client = server.connect();
    for group in numbers.start / PARTITIONS..numbers.end / PARTITIONS {
        let offsets = (0..PARTITIONS).map(|part| OffsetCommitRequestPartition::default().with_partition_index(part));
        let topic =
            OffsetCommitRequestTopic::default().with_name(text(TOPIC).into()).with_partitions(offsets.collect());
        let request = OffsetCommitRequest::default()
            .with_group_id(text(&format!("application-{group:06}")).into())
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic]);
        assert!(client.call(8, &request).topics[0].partitions.iter().all(|part| part.error_code == 0), "OffsetCommit");
    }
}

/// Returns the mean size of the checkpoints that follow one commit each.
fn checkpoint_bytes(leader: &Server) -> f64 {
    let mut client = leader.connect();
    let mut commit = || {
        let owner = client.owner("id");
        assert_eq!(client.add_partitions("id", owner, &[(TOPIC, 0)]), [0], "AddPartitionsToTxn");
        assert_eq!(client.produce(TOPIC, 0, Some("id"), &Batch::transactional(owner, 0, 1)).code, 0, "Produce");
        client.end_txn_surely("id", owner, true);
        await_checkpoint(leader);
        metric(leader, "oncelog_cluster_uploaded_bytes_total")
    };
    // A leader's first checkpoint uploads all of `meta.db`.
    commit();
    let before = commit();
    ((0..CHECKPOINTS).map(|_| commit()).fold(before, f64::max) - before) / f64::from(CHECKPOINTS)
}

impl Bench<'_> {
    pub(super) fn age(&self) {
        for pieces in [100_000, 1_000_000, 10_000_000] {
            heading(&format!("{pieces} pieces of 128 KiB in {PARTITIONS} partitions, with a memory limit of 256 MB"));
            let folder = TempDir::new().unwrap();
            let bucket = format!("cluster.bucket=file://{}", folder.path().display());
            // The scrub would read the stand-ins.
            let settings = [
                &bucket,
                CACHE,
                LONG_LEASE,
                "cluster.checkpoint_interval_ms=1000",
                "cluster.history_ms=60000",
                "memory.limit_bytes=256000000",
                // Its default of 3/8 has room for about 78,000 transactional ids.
                "memory.state_bytes=160000000",
                "storage.scrub_interval_ms=0",
            ];
            let mut first = self.cluster(&settings);
            let mut client = first.connect();
            assert_eq!(client.create_topic_with(TOPIC, PARTITIONS, &[("retention.ms", "-1")]), 0, "CreateTopics");
            let batch = batch_of(stand_ins::PIECE_BYTES as usize);
            (0..PARTITIONS).for_each(|part| assert_eq!(client.produce(TOPIC, part, None, &batch).code, 0));
            assert!(first.terminate().success());
            stand_ins::build(self.url(&self.servers.database.hosts()), folder.path(), pieces);
            for rows in [0..0, 0..10_000, 10_000..100_000] {
                self.measure_age(&settings, &rows);
            }
        }
    }

    fn measure_age(&self, settings: &[&str], rows: &Range<i32>) {
        let mut leader = self.member(self.plan.program, settings);
        add_rows(&leader, rows);
        await_checkpoint(&leader);
        assert!(leader.terminate().success());
        leader.start_again();
        let mut client = leader.connect_again();
        (0..PARTITIONS).for_each(|part| assert_eq!(client.produce(TOPIC, part, None, &Batch::plain(1)).code, 0));
        // Its first collection reads every page.
        WAIT.until("a collection", || metric(&leader, "oncelog_cluster_bucket_bytes{state=\"stored\"}") > 0.0);
        let uploaded = checkpoint_bytes(&leader);
        let mut follower = self.member(self.plan.program, &[settings, &["cluster.node_id=2"]].concat());
        await_warm(&follower);
        let memory = |server: &Server| mib(anonymous_kib(server.pid()) << 10);
        figure(
            &format!("{} offsets and transactional ids", rows.end),
            &format!(
                "checkpoint {:.0} KB; leader {}, its peak {}; follower {}, warm after {} requests",
                uploaded / 1e3,
                memory(&leader),
                mib(peak_kib(leader.pid()) << 10),
                memory(&follower),
                requests(&follower)
            ),
        );
        assert!(follower.terminate().success() && leader.terminate().success());
    }
}
