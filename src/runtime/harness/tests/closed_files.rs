//! Partitions that give their file back, and open it again at its next use.

use oncelog_engine::{Outcome, PartitionId, Refusal};
use oncelog_store::disk::Disk;
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::mem_disk::PowerCut;

use super::journal::{JOURNALS, with};
use super::ordering::ready;
use crate::harness::Harness;
use crate::messages::{Outgoing, PartitionMessage};

impl Harness {
    fn give_file_back(&mut self, part: PartitionId) {
        self.deliver(Outgoing::Partition(part, PartitionMessage::CloseFile));
        self.run_until_idle();
    }
}

#[test]
fn a_closed_log_needs_no_copy_in_the_journal() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, ..) = ready(with(journal_bytes));
        for _ in 0..3 {
            harness.plain("x", p).unwrap();
        }
        let segment = harness.log_dir(p).join("00000000000000000000.log");
        let bytes = harness.disk.size(&segment).unwrap();
        harness.give_file_back(p);
        assert_eq!(harness.disk.crash(PowerCut::LoseAll).size(&segment).unwrap(), bytes);
    }
}

#[test]
fn without_a_free_file_appends_wait_and_open_transactions_end() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, q, a) = ready(with(journal_bytes));
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        let first = harness.plain("x", q).unwrap();
        harness.give_file_back(p);
        harness.give_file_back(q);
        harness.disk.faults().add(DiskFaultRule::always(Operation::Open, ".log", DiskFault::TooManyFiles));
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
        assert_eq!(harness.plain("y", q), Err(Refusal::KafkaStorageError));
        harness.disk.faults().clear();
        assert_eq!(harness.plain("y", q), Ok(first + 1));
        harness.give_file_back(q);
        harness.disk.faults().add(DiskFaultRule::always(Operation::Open, ".log", DiskFault::TooManyFiles));
        harness.stop();
        assert_eq!(harness.broken, None);
    }
}
