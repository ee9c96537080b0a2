//! What the check of stored audit rules costs a broker, beside a service that passes 2,000 inputs a second.

use std::path::Path;
use std::time::Duration;

use crate::child::{Server, now};
use crate::figures::{figure, heading, peak_kib};
use crate::raw::batch::Batch;
use crate::raw::txn::Member;

const RECORDS: i32 = 20;
const PERIOD: Duration = Duration::from_millis(10);
/// They take 40 s, in which each rule has four rounds.
const TRANSACTIONS: i32 = 4_000;
const GROUP: i8 = 32;

pub(crate) fn run(program: &Path) {
    heading("stored audit rules beside 100 transactions a second, each of 20 inputs");
    for (what, rules, results) in [
        ("no rule", 0, ""),
        ("one rule", 1, "payments"),
        ("no rule", 0, ""),
        ("one rule", 1, "payments"),
        ("no rule", 0, ""),
        ("one rule", 1, "payments"),
        ("100 rules", 100, "payments"),
        ("one rule, all missing", 1, "empty"),
        ("100 rules, all missing", 100, "empty"),
    ] {
        figure(what, &measure(program, rules, results));
    }
}

fn measure(program: &Path, rules: i32, results: &str) -> String {
    // The raw client's timestamps are older than the default retention.
    let topics = ["orders", "payments", "empty"].map(|topic| format!("{topic}:1:1:retention.ms=-1"));
    let server = Server::of(program, &[&format!("create_topics={}", topics.join(","))]);
    let mut client = server.connect();
    // A group has at most eight rules, and one without an offset has passed nothing.
    let groups: Vec<String> = (0..=rules / 8).map(|number| format!("billing-{number}")).collect();
    let rule = format!("--match key --inputs orders --results {results} --within 0");
    for (number, group) in (0..rules).zip(groups.iter().cycle()) {
        assert_eq!(client.alter_keys((GROUP, group), &[(&format!("audit.rule.{number}"), 0, Some(&rule))]), 0);
    }
    let sum = |prefix: &str| -> f64 {
        server.metrics().unwrap().iter().filter(|(name, _)| name.starts_with(prefix)).map(|(_, value)| value).sum()
    };
    let owner = client.patient_owner("billing");
    let (began, cpu_s) = (now(), sum("process_cpu_seconds_total"));
    let mut commits = Vec::new();
    for number in 0..TRANSACTIONS {
        std::thread::sleep((began + PERIOD * number.unsigned_abs()).saturating_duration_since(now()));
        let orders = number * RECORDS..(number + 1) * RECORDS;
        let records: Vec<_> =
            orders.clone().map(|id| (Some(format!("order-{id}").into()), Some(vec![b'v'; 100]))).collect();
        assert_eq!(client.produce("orders", 0, None, &Batch { records: records.clone(), ..Batch::plain(0) }).code, 0);
        assert_eq!(client.add_partitions("billing", owner, &[("payments", 0)]), [0]);
        let batch = Batch { records, ..Batch::transactional(owner, orders.start, 0) };
        assert_eq!(client.produce("payments", 0, Some("billing"), &batch).code, 0);
        for group in groups.iter().take(if number % 100 == 99 { usize::MAX } else { 1 }) {
            assert_eq!(client.add_offsets("billing", owner, group), 0);
            let offset = ("orders", 0, i64::from(orders.end));
            assert_eq!(client.txn_offset_commit("billing", owner, group, &Member::default(), offset), 0);
        }
        let asked = now();
        client.end_txn_surely("billing", owner, true);
        commits.push(asked.elapsed());
    }
    commits.sort();
    let seconds = began.elapsed().as_secs_f64();
    format!(
        "{:.0} inputs a second, {:.3} cores, {} MiB at the peak, commits' p99 {:.2?}, {} findings",
        f64::from(TRANSACTIONS * RECORDS) / seconds,
        (sum("process_cpu_seconds_total") - cpu_s) / seconds,
        peak_kib(server.pid()) >> 10,
        commits[commits.len() * 99 / 100],
        sum("oncelog_audit_findings").abs(),
    )
}
