//! Table-driven tests of Kafka's transaction rules at the protocol level, with one table per rule.

mod add;
mod back_to_back;
mod crash;
mod duplicates;
mod end;
mod epoch_exhaustion;
mod failures;
mod fenced;
mod init;
mod offset_commit;
mod produce;
mod reading;
mod sequences;
mod timeouts;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use oncelog_clock::Clock;
use oncelog_config::Config;
use oncelog_server::BrokerDependencies;
use oncelog_store::faults::{DiskFault, DiskFaultRule, DiskFaults, FaultyDisk, Operation};
use oncelog_test_support::error_codes::CONCURRENT_TRANSACTIONS;

use crate::broker::TestBroker;
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};

/// A topic whose markers can be delayed.
pub(crate) const HELD: &str = "held";
/// A topic whose markers are never delayed.
pub(crate) const FREE: &str = "free";
/// The number of partitions in each topic.
pub(crate) const PARTS: i32 = 4;

/// Prevents rolling by age. A Fetch reads only one segment, and the test batches are older than the default age limit.
pub(crate) const ONE_SEGMENT: [(&str, &str); 1] = [("segment.ms", "9000000000000000")];

/// A broker with both topics and disk fault injection.
pub(crate) struct Scene {
    pub(crate) broker: TestBroker,
    faults: DiskFaults,
    ids: AtomicU32,
}

/// The state of a transactional id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// The id was never initialized.
    Unknown,
    /// The id is initialized and has had no transaction.
    Empty,
    /// A transaction is open, with partition 0 of both topics and the group `group`.
    Ongoing,
    /// The outcome is decided (true for a commit), and markers are pending.
    Deciding(bool),
    /// The transaction is complete (true for a commit).
    Over(bool),
}

/// The sender of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Claim {
    /// The current producer id and epoch.
    Owner,
    /// The right producer id with the previous epoch.
    Lower,
    /// The right producer id with a future epoch.
    Higher,
    /// Another producer.
    Other,
}

impl Claim {
    fn of(self, owner: Pid) -> Pid {
        match self {
            Self::Owner => owner,
            Self::Lower => Pid { epoch: owner.epoch - 1, ..owner },
            Self::Higher => Pid { epoch: owner.epoch + 1, ..owner },
            Self::Other => Pid { id: owner.id + 1_000_000, ..owner },
        }
    }
}

impl Scene {
    pub(crate) fn new() -> Self {
        Self::on(|_| {}, |_| {})
    }

    /// Creates a scene with a manual clock.
    pub(crate) fn by_hand() -> (Self, Clock) {
        let clock = Clock::manual(1_700_000_000_000);
        let own = clock.clone();
        (Self::on(|_| {}, move |parts| parts.clock = own), clock)
    }

    pub(crate) fn on(change: impl FnOnce(&mut Config), rebuild: impl FnOnce(&mut BrokerDependencies)) -> Self {
        let faults = DiskFaults::default();
        let disk = faulty(&faults);
        let broker = TestBroker::on(change, |parts| {
            disk(parts);
            rebuild(parts);
        });
        let mut client = broker.connect();
        for topic in [HELD, FREE] {
            assert_eq!(client.create_topic_with(topic, PARTS, &ONE_SEGMENT), 0);
            // Create the partitions' files before any fault is injected.
            for part in 0..PARTS {
                assert_eq!(client.produce(topic, part, None, &Batch::plain(1).values("first", 1)).code, 0);
            }
        }
        Self { broker, faults, ids: AtomicU32::new(0) }
    }

    pub(crate) fn connect(&self) -> Client {
        self.broker.connect()
    }

    /// Makes all writes to [`HELD`] fail, including markers.
    pub(crate) fn hold(&self) {
        self.faults.add(DiskFaultRule::always(Operation::Write, &format!("{HELD}-"), DiskFault::NoSpace));
    }

    pub(crate) fn release(&self) {
        self.faults.clear();
    }

    /// Crashes the broker, clears the faults and restarts it with the dependencies that `rebuild` sets.
    pub(crate) fn crash_and_start(&mut self, rebuild: impl FnOnce(&mut BrokerDependencies)) {
        self.broker.crash();
        self.release();
        let disk = faulty(&self.faults);
        self.broker.start_again(|parts| {
            disk(parts);
            rebuild(parts);
        });
    }

    fn fresh_id(&self) -> String {
        format!("id-{}", self.ids.fetch_add(1, Ordering::Relaxed))
    }

    /// Puts `id` into this state with epoch 1, so that a lower epoch exists. For a state with pending markers, the
    /// caller must call `hold` first.
    fn bring(&self, client: &mut Client, id: &str, standing: Standing) -> Pid {
        if standing == Standing::Unknown {
            return Pid { id: 5, epoch: 1 };
        }
        let _: Pid = client.owner(id);
        let owner = client.owner(id);
        assert_eq!(owner.epoch, 1, "T-122");
        match standing {
            Standing::Unknown | Standing::Empty => {}
            Standing::Ongoing => {
                assert_eq!(client.add_partitions(id, owner, &[(HELD, 0), (FREE, 0)]), [0, 0]);
                assert_eq!(client.add_offsets(id, owner, "group"), 0);
            }
            Standing::Deciding(commit) => {
                assert_eq!(client.add_partitions(id, owner, &[(HELD, 0), (FREE, 0)]), [0, 0]);
                assert_eq!(client.add_offsets(id, owner, "group"), 0);
                assert_eq!(
                    client.end_txn(id, owner, commit),
                    CONCURRENT_TRANSACTIONS,
                    "markers that cannot be written"
                );
            }
            Standing::Over(commit) => {
                assert_eq!(client.add_partitions(id, owner, &[(FREE, 0)]), [0]);
                assert_eq!(client.add_offsets(id, owner, "group"), 0);
                client.end_txn_surely(id, owner, commit);
            }
        }
        owner
    }

    /// Runs `check` on all rows concurrently, each on its own connection. The rows share only the broker.
    fn check_all<T: Sync>(&self, lines: &[T], check: impl Fn(&Self, &mut Client, &T) + Sync) {
        std::thread::scope(|scope| {
            for line in lines {
                scope.spawn(|| check(self, &mut self.connect(), line));
            }
        });
    }
}

fn faulty(faults: &DiskFaults) -> impl FnOnce(&mut BrokerDependencies) + use<> {
    let faults = faults.clone();
    move |parts| parts.wrap_disk = Box::new(move |disk| Arc::new(FaultyDisk::new(disk, faults)))
}
