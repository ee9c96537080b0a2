//! A transaction's time with a distant database, in commits of that database.

use std::time::Duration;

use oncelog_test_support::dice::Dice;

use super::{Bench, LONG_LEASE, latency, median, metric};
use crate::child::{Server, now};
use crate::figures::{figure, heading};
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::txn::Member;
use crate::restart::TOPIC;

const DELAY: Duration = Duration::from_millis(20);
const PARTITIONS: i32 = 6;
/// The longest pause of a producer that arrives at random times.
const PAUSE_MS: u64 = 200;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Work {
    Records,
    RecordsAndOffsets,
    RecordsAtRandomTimes,
}

struct Producer {
    client: Client,
    id: String,
    owner: Pid,
    part: i32,
    sequence: i32,
}

impl Producer {
    fn commit_classic(&mut self, work: Work) {
        let Self { client, id, owner, part, sequence } = self;
        assert_eq!(client.add_partitions(id, *owner, &[(TOPIC, *part)]), [0], "AddPartitionsToTxn");
        assert_eq!(client.produce(TOPIC, *part, Some(id), &Batch::transactional(*owner, *sequence, 1)).code, 0);
        if work == Work::RecordsAndOffsets {
            assert_eq!(client.add_offsets(id, *owner, id), 0, "AddOffsetsToTxn");
            assert_eq!(client.txn_offset_commit(id, *owner, id, &Member::default(), (TOPIC, *part, 1)), 0);
        }
        assert_eq!(client.end_txn(id, *owner, true), 0, "EndTxn");
        *sequence += 1;
    }

    fn commit_in_version_2(&mut self, work: Work) {
        let Self { client, id, owner, part, .. } = self;
        assert_eq!(client.produce_in(12, (TOPIC, *part), Some(id), &Batch::transactional(*owner, 0, 1)).code, 0);
        if work == Work::RecordsAndOffsets {
            let request =
                crate::raw::txn::txn_offset_commit_request(id, *owner, id, &Member::default(), (TOPIC, *part, 1));
            assert_eq!(client.call(5, &request).topics[0].partitions[0].error_code, 0, "TxnOffsetCommit");
        }
        assert_eq!(client.end_in(5, id, *owner, true), 0, "EndTxn");
        owner.epoch += 1;
    }
}

/// Returns the median time of a transaction in seconds. The first quarter of `time` does not count.
fn measure(server: &Server, version: u8, work: Work, producers: i32, time: Duration) -> f64 {
    let run = |number: i32| {
        let mut client = server.connect();
        let id = format!("id-{number}");
        let owner = client.owner(&id);
        let mut producer = Producer { client, id, owner, part: number % PARTITIONS, sequence: 0 };
        let mut dice = Dice::new(number.unsigned_abs().into());
        let began = now();
        let mut seconds = Vec::new();
        while began.elapsed() < time {
            if work == Work::RecordsAtRandomTimes {
                std::thread::sleep(Duration::from_millis(dice.roll(PAUSE_MS)));
            }
            let opened = now();
            if version == 1 {
                producer.commit_classic(work)
            } else {
                producer.commit_in_version_2(work)
            }
            seconds.extend((opened > began + time / 4).then(|| opened.elapsed().as_secs_f64()));
        }
        seconds
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..producers).map(|number| scope.spawn(move || run(number))).collect();
        median(threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect())
    })
}

impl Bench<'_> {
    pub(super) fn commits(&self) {
        let host = latency::delayed(self.servers.database.primary.port(), DELAY).to_string();
        let time = 2 * self.plan.time;
        for version in [1, 2] {
            self.create_database();
            let own = [format!("cluster.database={}", self.url(&host)), format!("transactions.version={version}")];
            let server = self.member(self.plan.program, &[&own[0], &own[1], LONG_LEASE]);
            assert_eq!(server.connect_again().create_topic(TOPIC, PARTITIONS), 0, "CreateTopics");
            let confirms = || {
                ["sum", "count"].map(|of| metric(&server, &format!("oncelog_cluster_confirm_duration_seconds_{of}")))
            };
            let before = confirms();
            measure(&server, version, Work::Records, 1, time / 2);
            let after = confirms();
            let commit = (after[0] - before[0]) / (after[1] - before[1]);
            heading(&format!(
                "a transaction's median time with version {version}, in commits of {:.1} ms",
                commit * 1e3
            ));
            for (what, work) in [
                ("records", Work::Records),
                ("records and offsets", Work::RecordsAndOffsets),
                ("records at random times", Work::RecordsAtRandomTimes),
            ] {
                let of = |producers| format!("{:.2}", measure(&server, version, work, producers, time) / commit);
                figure(&format!("{what}, with 1, 16 and 64 producers"), &[1, 16, 64].map(of).join(", "));
            }
        }
    }
}
