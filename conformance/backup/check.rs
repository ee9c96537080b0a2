//! Compares a restored broker with what was acknowledged before the backup began.

use std::collections::BTreeMap;

use crate::child::{Server, eventually};
use crate::load::{RECORDS, TOPICS, Writer};
use crate::raw::Client;
use crate::raw::data::Isolation;

#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Violations {
    /// Partially present transactions.
    pub(crate) torn: usize,
    /// Missing acknowledged transactions, and group offsets that do not match their records.
    pub(crate) lost: usize,
    /// Records of transactions that were aborted.
    pub(crate) aborted: usize,
}

impl Violations {
    pub(crate) fn nothing(&self) -> bool {
        self.torn + self.lost + self.aborted == 0
    }

    pub(crate) fn and(self, other: Self) -> Self {
        Self { torn: self.torn + other.torn, lost: self.lost + other.lost, aborted: self.aborted + other.aborted }
    }
}

/// Checks each writer's transactions. `before` holds its last acknowledged one when the backup began.
pub(crate) fn check(server: &Server, writers: &[Writer], before: &[u32]) -> Violations {
    let mut client = server.connect();
    // Aborts open transactions so that they do not hide committed ones.
    for writer in writers {
        client.owner(&writer.name);
    }
    let mut wrong = Violations::default();
    for (writer, before) in writers.iter().zip(before) {
        wrong = wrong.and(of(&mut client, writer, *before));
    }
    wrong
}

fn of(client: &mut Client, writer: &Writer, before: u32) -> Violations {
    let mut found: BTreeMap<u32, [usize; TOPICS.len()]> = BTreeMap::new();
    for (at, (topic, part)) in writer.places().into_iter().enumerate() {
        eventually("a last stable offset at the log's end", || {
            let ends = [Isolation::ReadCommitted, Isolation::ReadUncommitted];
            let [stable, end] = ends.map(|isolation| client.list_offsets(topic, part, -1, isolation).1);
            (stable == end).then_some(())
        });
        for value in client.read_all(topic, part, Isolation::ReadCommitted) {
            let Some(rest) = value.strip_prefix(&format!("{}/", writer.name)) else { continue };
            let number: u32 = rest.split_once('/').unwrap().0.parse().unwrap();
            found.entry(number).or_default()[at] += 1;
        }
    }
    let mut wrong = Violations::default();
    let whole = [RECORDS; TOPICS.len()];
    for (transaction, records) in &found {
        if !Writer::commits(*transaction) {
            eprintln!("WRONG: {} shows {transaction}, which was aborted", writer.name);
            wrong.aborted += 1;
        } else if *records != whole {
            eprintln!("WRONG: {} has {records:?} records of {transaction} instead of {whole:?}", writer.name);
            wrong.torn += 1;
        }
    }
    let last = found.keys().last().copied().unwrap_or(0);
    // A writer's transactions are sequential, so all commits before the last visible one must be present.
    for transaction in (1..=last.max(before)).filter(|number| Writer::commits(*number) && !found.contains_key(number)) {
        eprintln!(
            "WRONG: {} lacks {transaction}; {before} was answered before the backup, {last} is there",
            writer.name
        );
        wrong.lost += 1;
    }
    let (code, offset) = client.offset_fetch(&writer.name, TOPICS[0], 0, true);
    if (code, offset) != (0, if last == 0 { -1 } else { i64::from(last) }) {
        eprintln!("WRONG: {} has offset {offset} (code {code}) and records up to {last}", writer.name);
        wrong.lost += 1;
    }
    wrong
}
