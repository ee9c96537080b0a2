//! Compares `group audit` with `consume --json` of the same topics, for a right service and for one that has lost everything.

use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::child::{Server, now};
use crate::figures::{figure, heading};
use crate::raw::batch::Batch;
use crate::raw::txn::Member;

const PARTITIONS: i32 = 1_000;
const PRODUCERS: i32 = 8;
const ORDERS_PER_BATCH: usize = 100;
const ABORT_EVERY: i32 = 50;

pub(crate) fn run(program: &Path, transactions: i32, records: i32) {
    heading(&format!(
        "the audit of {PARTITIONS} partitions, in which one transaction in {ABORT_EVERY} is aborted and repeated"
    ));
    // The raw client's timestamps are older than the default retention.
    let topics = ["orders", "invoices", "empty"].map(|topic| format!("{topic}:{PARTITIONS}:1:retention.ms=-1"));
    let server = Server::of(program, &["durability=relaxed", &format!("create_topics={}", topics.join(","))]);
    let fetched = || {
        server
            .metrics()
            .unwrap()
            .iter()
            .filter(|(name, _)| name.starts_with("oncelog_fetched_bytes_total"))
            .map(|(_, bytes)| bytes)
            .sum::<f64>()
    };
    let mut done = 0;
    for each in [transactions / 10 / PARTITIONS, transactions / PARTITIONS] {
        std::thread::scope(|scope| {
            for first in 0..PRODUCERS {
                let server = &server;
                let partitions = (first..PARTITIONS).step_by(PRODUCERS as usize);
                scope.spawn(move || partitions.for_each(|partition| process(server, partition, done..each, records)));
            }
        });
        done = each;
        for (results, code) in [("invoices", 0), ("empty", 1)] {
            let before = fetched();
            let plain_s: f64 = ["orders", results]
                .map(|topic| measure(program, &server, &format!("consume {topic} --json"), 0).0)
                .iter()
                .sum();
            let between = fetched();
            figure(
                &format!("{} inputs, consume --json of orders and {results}", each * PARTITIONS * records),
                &format!("{plain_s:.2} s"),
            );
            let line = format!("group audit billing --match key --results {results}");
            let (seconds, mib) = measure(program, &server, &line, code);
            let bytes = (fetched() - between) / (between - before);
            figure(
                &line,
                &format!(
                    "{seconds:.2} s, {:.2} times as long, {bytes:.2} times the bytes, {mib} MiB",
                    seconds / plain_s
                ),
            );
        }
    }
}

/// Returns the seconds and the peak memory in MiB of a command that must end with this code.
fn measure(program: &Path, server: &Server, line: &str, code: i32) -> (f64, u64) {
    let began = now();
    let mut command = Command::new("/usr/bin/time");
    command
        .args(["--format", "%M"])
        .arg(program)
        .args(line.split(' '))
        .args(["--bootstrap", &server.address().to_string()]);
    let ended = command.stdout(Stdio::null()).output().expect("GNU time");
    let said = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(code), "{line}: {said}");
    (began.elapsed().as_secs_f64(), said.lines().last().unwrap().parse::<u64>().unwrap() >> 10)
}

fn process(server: &Server, partition: i32, transactions: Range<i32>, records: i32) {
    let id = format!("billing-{partition}");
    let mut client = server.connect().named(Some("billing"));
    let owner = client.patient_owner(&id);
    let record = |order: i32| (Some(format!("order-{partition}-{order}").into_bytes()), Some(vec![b'v'; 100]));
    let orders = transactions.start * records..transactions.end * records;
    for some in orders.collect::<Vec<_>>().chunks(ORDERS_PER_BATCH) {
        let batch = Batch { records: some.iter().copied().map(record).collect(), ..Batch::plain(0) };
        assert_eq!(client.produce("orders", partition, None, &batch).code, 0, "Produce");
    }
    let tries = transactions
        .flat_map(|number| (number % ABORT_EVERY == 1).then_some((number, false)).into_iter().chain([(number, true)]));
    for (done, (number, commits)) in (0..).zip(tries) {
        let orders = number * records..(number + 1) * records;
        assert_eq!(client.add_partitions(&id, owner, &[("invoices", partition)]), [0], "AddPartitionsToTxn");
        let batch =
            Batch { records: orders.clone().map(record).collect(), ..Batch::transactional(owner, done * records, 0) };
        assert_eq!(client.produce("invoices", partition, Some(&id), &batch).code, 0, "Produce");
        assert_eq!(client.add_offsets(&id, owner, "billing"), 0, "AddOffsetsToTxn");
        let offset = ("orders", partition, i64::from(orders.end));
        assert_eq!(client.txn_offset_commit(&id, owner, "billing", &Member::default(), offset), 0, "TxnOffsetCommit");
        client.end_txn_surely(&id, owner, commits);
    }
}
