//! Measures the disk space of the history at several rates. Entries that are written together compress together.

use std::path::Path;
use std::time::Duration;

use crate::child::{Server, now};
use crate::figures::{figure, heading};
use crate::raw::batch::Batch;
use crate::raw::txn::Member;

const HISTORY: &str = "__transactions";
const RATES: [u32; 3] = [5, 50, 500];
const PRODUCERS: i32 = 8;
const DEFAULT_BYTES: f64 = (1_u64 << 30) as f64;

pub(crate) fn run(program: &Path, time: Duration) {
    heading(&format!("the history of {PRODUCERS} producers, which each read one partition and write one"));
    for rate in RATES {
        let server = Server::of(program, &["create_topics=orders:8,invoices:8"]);
        let began = now();
        let transactions: i32 = std::thread::scope(|scope| {
            let server = &server;
            let start = |number| scope.spawn(move || produce(server, number, rate, time));
            (0..PRODUCERS).map(start).collect::<Vec<_>>().into_iter().map(|thread| thread.join().unwrap()).sum()
        });
        let reached = f64::from(transactions) / began.elapsed().max(time).as_secs_f64();
        while server.metrics().unwrap()["oncelog_history_waiting_bytes"] > 0.0 {
            std::thread::sleep(Duration::from_millis(100));
        }
        let sizes = server.connect().log_dirs(2, Some(&[(HISTORY, &[0])]));
        let bytes = sizes.results[0].topics[0].partitions[0].partition_size as f64 / f64::from(transactions);
        let days = DEFAULT_BYTES / (bytes * reached * 86_400.0);
        figure(
            &format!("{reached:.0} transactions a second"),
            &format!("{bytes:.0} bytes each, {days:.1} days in 1 GiB"),
        );
    }
}

/// Takes every eighth transaction of the rate, and returns how many it has committed.
fn produce(server: &Server, number: i32, rate: u32, time: Duration) -> i32 {
    let id = format!("billing-{number}");
    let mut client = server.connect().named(Some("billing"));
    let owner = client.patient_owner(&id);
    let began = now();
    let mut count = 0;
    loop {
        let due = Duration::from_secs(1) * (count * PRODUCERS + number).unsigned_abs() / rate;
        if due >= time {
            return count;
        }
        std::thread::sleep(due.saturating_sub(began.elapsed()));
        assert_eq!(client.add_partitions(&id, owner, &[("invoices", number)]), [0], "AddPartitionsToTxn");
        let batch = Batch::transactional(owner, count, 1);
        assert_eq!(client.produce("invoices", number, Some(&id), &batch).code, 0, "Produce");
        count += 1;
        assert_eq!(client.add_offsets(&id, owner, "billing"), 0, "AddOffsetsToTxn");
        let offset = ("orders", number, count.into());
        assert_eq!(client.txn_offset_commit(&id, owner, "billing", &Member::default(), offset), 0, "TxnOffsetCommit");
        client.end_txn_surely(&id, owner, true);
    }
}
