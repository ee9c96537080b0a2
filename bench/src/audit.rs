//! Compares `group audit` with `consume --json` of the same topics. A transaction with one record is the audit's worst case.

use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::child::{Server, now};
use crate::figures::{figure, heading};
use crate::raw::batch::Batch;
use crate::raw::txn::Member;

const PRODUCERS: i32 = 16;
const ORDERS_PER_BATCH: usize = 100;
const ABORT_EVERY: i32 = 50;

pub(crate) fn run(program: &Path, transactions: i32, records: i32) {
    heading(&format!("the audit of {PRODUCERS} producers, which abort one transaction in {ABORT_EVERY} and repeat it"));
    // The raw client's timestamps are older than the default retention.
    let topics = format!("create_topics=orders:{PRODUCERS}:1:retention.ms=-1,invoices:{PRODUCERS}:1:retention.ms=-1");
    let server = Server::of(program, &["durability=relaxed", &topics]);
    let mut done = 0;
    for each in [transactions / 10 / PRODUCERS, transactions / PRODUCERS] {
        std::thread::scope(|scope| {
            for partition in 0..PRODUCERS {
                let server = &server;
                scope.spawn(move || process(server, partition, done..each, records));
            }
        });
        done = each;
        let measure = |line: &str| measure(program, &server, line);
        let plain_s: f64 =
            ["orders", "invoices"].map(|topic| measure(&format!("consume {topic} --json")).0).iter().sum();
        figure(&format!("{} transactions, consume --json", each * PRODUCERS), &format!("{plain_s:.2} s"));
        for line in ["group audit billing", "group audit billing --match key"] {
            let (seconds, mib) = measure(line);
            figure(line, &format!("{seconds:.2} s, {:.1} times as long, {mib} MiB", seconds / plain_s));
        }
    }
}

/// Returns the seconds and the peak memory in MiB of a command that must succeed.
fn measure(program: &Path, server: &Server, line: &str) -> (f64, u64) {
    let began = now();
    let mut command = Command::new("/usr/bin/time");
    command
        .args(["--format", "%M"])
        .arg(program)
        .args(line.split(' '))
        .args(["--bootstrap", &server.address().to_string()]);
    let ended = command.stdout(Stdio::null()).output().expect("GNU time");
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success(), "{line}: {said}");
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
