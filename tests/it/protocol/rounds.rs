//! What small requests share in a round, counted in a real process. A busy machine can split a round, so each test
//! checks the lowest count of several tries.

use kafka_protocol::messages::{AddPartitionsToTxnRequest, EndTxnRequest};
use oncelog_test_support::error_codes::CONCURRENT_TRANSACTIONS;
use procfs::process::Process;
use rustix::process::{Pid as ProcessId, Signal, kill_process};

use crate::process::child::{Server, eventually};
use crate::process::serve;
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation;
use crate::raw::txn::{add_partitions_request, end_txn_request};

const PARTS: [(&str, i32); 1] = [("t", 0)];
const TRIES: i32 = 10;

struct Producer {
    client: Client,
    id: String,
    owner: Pid,
}

impl Producer {
    fn new(server: &Server, number: usize) -> Self {
        let (mut client, id) = (server.connect(), format!("id-{number}"));
        Self { owner: client.owner(&id), client, id }
    }

    fn write(&mut self, sequence: i32) {
        assert_eq!(self.client.add_partitions(&self.id, self.owner, &PARTS), [0]);
        assert_eq!(self.client.produce("t", 0, Some(&self.id), &Batch::transactional(self.owner, sequence, 1)).code, 0);
    }
}

fn broker() -> (Server, Process) {
    let server = serve(&["storage.reserve_bytes=0", "net.offload=never"]);
    assert_eq!(server.connect().create_topic("t", 1), 0);
    let process = Process::new(server.pid().try_into().unwrap()).unwrap();
    (server, process)
}

/// Returns the coordinator's turns and the calls of the write family during `work`.
fn counted(server: &Server, process: &Process, work: impl FnOnce()) -> (f64, u64) {
    let turns = || server.metrics().unwrap()["oncelog_coordinator_turns_total"];
    let scrapes = [turns(), turns(), turns(), turns()];
    let of_scrape = scrapes.windows(2).map(|pair| pair[1] - pair[0]).fold(f64::MAX, f64::min);
    let writes_before = process.io().unwrap().syscw;
    work();
    let writes = process.io().unwrap().syscw - writes_before;
    (turns() - scrapes[3] - of_scrape, writes)
}

fn lowest(counts: impl Iterator<Item = (f64, u64)>) -> (f64, u64) {
    counts.reduce(|one, other| (one.0.min(other.0), one.1.min(other.1))).unwrap()
}

#[test]
fn a_transaction_alone_stays_within_its_budget() {
    let (server, process) = broker();
    let mut producer = Producer::new(&server, 0);
    let mut commit = |sequence| {
        producer.write(sequence);
        producer.client.end_txn_surely(&producer.id, producer.owner, true);
    };
    // The first commits create the slots of `meta.db` that later ones overwrite.
    for sequence in 0..8 * TRIES {
        commit(sequence);
    }
    let (turns, _) = lowest((8 * TRIES..10 * TRIES).map(|sequence| counted(&server, &process, || commit(sequence))));
    // Writes are counted without scrapes between the transactions, which leave a slow machine's broker idle for long.
    let count_writes = |sequence| {
        let before = process.io().unwrap().syscw;
        commit(sequence);
        process.io().unwrap().syscw - before
    };
    let writes = (10 * TRIES..40 * TRIES).map(count_writes).min().unwrap();
    assert!(turns <= 3.0 && writes <= 13, "{turns} turns, {writes} writes");
}

#[test]
fn requests_that_arrive_together_share_their_turns_and_writes() {
    const EACH: usize = 8;
    let (server, process) = broker();
    let signal = |signal| kill_process(ProcessId::from_raw(process.pid).unwrap(), signal).unwrap();
    let mut producers: Vec<Producer> = (0..2 * EACH).map(|number| Producer::new(&server, number)).collect();
    let (ending, adding) = producers.split_at_mut(EACH);
    let (turns, writes) = lowest((0..TRIES).map(|sequence| {
        ending.iter_mut().for_each(|one| one.write(sequence));
        let counts = counted(&server, &process, || {
            signal(Signal::STOP);
            let is_stopped = || process.tasks().unwrap().all(|task| task.unwrap().stat().unwrap().state == 'T');
            eventually("a stopped broker", || is_stopped().then_some(()));
            let end = |one: &mut Producer| one.client.send(3, &end_txn_request(&one.id, one.owner, true));
            let add = |one: &mut Producer| one.client.send(3, &add_partitions_request(&one.id, one.owner, &PARTS));
            let added: Vec<_> = adding.iter_mut().map(add).collect();
            let ended: Vec<_> = ending.iter_mut().map(end).collect();
            signal(Signal::CONT);
            for (one, sent) in ending.iter_mut().zip(ended) {
                match one.client.receive::<EndTxnRequest>(sent).error_code {
                    CONCURRENT_TRANSACTIONS => one.client.end_txn_surely(&one.id, one.owner, true),
                    code => assert_eq!(code, 0),
                }
            }
            for (one, sent) in adding.iter_mut().zip(added) {
                let topics = one.client.receive::<AddPartitionsToTxnRequest>(sent).results_by_topic_v3_and_below;
                assert_eq!(topics[0].results_by_partition[0].partition_error_code, 0);
            }
        });
        adding.iter_mut().for_each(|one| one.client.end_txn_surely(&one.id, one.owner, false));
        counts
    }));
    // Besides the responses, a commit for each request would need 48 writes.
    assert!(turns <= 2.0 && writes <= 2 * EACH as u64 + 18, "{turns} turns, {writes} writes");
    assert_eq!(server.connect().read_all("t", 0, Isolation::ReadCommitted).len(), EACH * TRIES as usize);
}
