//! The parameters of a run. Each run enables only some faults and client behaviors (swarm testing), because a fault
//! that is always on hides the bugs that occur only without it.

use oncelog_config::Durability;
use oncelog_engine::partition::TxnProtocol;
use oncelog_runtime::harness::build::HarnessOptions;

use crate::dice::Dice;
use crate::sizes::small_options;

/// Sizes of the journal: none, halves that never grow, and halves that grow in one step or in several.
pub const JOURNAL_BYTES: [u64; 8] = [0, 48 << 10, 48 << 10, 96 << 10, 96 << 10, 192 << 10, 192 << 10, 384 << 10];

/// A rate of n means once in n turns, and 0 means never.
#[derive(Debug, Clone)]
pub struct Swarm {
    pub how: HarnessOptions,
    /// The number of turns before the faults stop.
    pub turns: u64,
    /// `kill -9`, between two steps or inside one.
    pub kill: u64,
    /// Power cuts.
    pub cut: u64,
    /// A crash follows one in this many risky windows: a marker written before its group, or a group during a flush.
    pub aimed: u64,
    /// Clean shutdowns.
    pub stop: u64,
    /// Whether bits may flip in unsynced data.
    pub flips: bool,
    /// Whether a crash comes in the middle of a step, between two disk changes.
    pub inside: bool,
    /// Whether the broker can crash again during startup.
    pub while_starting: bool,
    /// Disk-full errors on a write to a log or to `meta.db`.
    pub no_space: u64,
    pub write_error: u64,
    pub sync_error: u64,
    /// `EMFILE`, `EIO` or `ENOMEM` at any kind of call, once or for a while, also during a start.
    pub failed_calls: u64,
    /// How much more often other things happen than a step of the journal's writer.
    pub slow_writer: u64,
    /// The same for a flush of a log's own file.
    pub slow_syncs: u64,
    /// The same for settling and growing the journal.
    pub slow_settler: u64,
    /// Whether each start draws another size for the journal.
    pub switches_journal: bool,
    /// The transactions' timeout, in milliseconds.
    pub timeout_ms: i32,
    /// Requests that arrive twice.
    pub twice: u64,
    /// Requests or answers that never arrive.
    pub lost: u64,
    /// The maximum network delay.
    pub delay_ms: i64,
    /// Client pauses that the client does not notice.
    pub stall: u64,
    /// A second process that takes over an id while the first goes on.
    pub takeover: u64,
    /// One in this many transactions is sent without waiting for responses.
    pub pipelined: u64,
    /// One in this many transactions is aborted by its client.
    pub abort: u64,
    /// One in this many batches without a response is given up for other records with the same sequence, as by KafkaJS.
    pub reused: u64,
    /// Topic creation and deletion.
    pub topics: u64,
    /// Aborts by an operator, by id or with a marker in one partition.
    pub operator: u64,
    /// Record deletion, by retention or on request.
    pub trims: u64,
    /// Clock jumps long enough to trigger timeouts.
    pub leap: u64,
    /// Idle-time maintenance of `meta.db`.
    pub tidy: u64,
}

impl Swarm {
    #[must_use]
    pub fn new(dice: &mut Dice) -> Self {
        let mut some = |chances: &[u64]| if dice.once_in(2) { dice.pick(chances) } else { 0 };
        let (kill, cut, stop) = (some(&[150, 400, 900]), some(&[150, 400, 900]), some(&[400, 900]));
        let (no_space, write_error, sync_error) = (some(&[60, 200, 500]), some(&[300, 1_000]), some(&[200, 800]));
        let (twice, lost, stall) = (some(&[4, 12, 30]), some(&[15, 40]), some(&[60, 200]));
        let (takeover, pipelined, topics) = (some(&[150, 500]), some(&[2, 4]), some(&[80, 250]));
        let (leap, tidy, trims) = (some(&[100, 400]), some(&[20, 100]), some(&[40, 150]));
        let (operator, failed_calls) = (some(&[3, 30]), some(&[80, 300, 800]));
        Self {
            how: HarnessOptions {
                durability: Durability::Strict,
                journal_bytes: dice.pick(&JOURNAL_BYTES),
                segment_bytes: dice.pick(&[400, 1_500, 6_000, 1 << 20]),
                recovery_point_bytes: dice.pick(&[300, 2_000, 64 << 20]),
                protocol: dice.pick(&[TxnProtocol::Classic, TxnProtocol::EpochPerTransaction]),
                ..small_options()
            },
            turns: dice.pick(&[300, 1_000, 3_000]),
            kill,
            cut,
            aimed: if cut > 0 { dice.pick(&[0, 5, 15]) } else { 0 },
            stop,
            flips: dice.once_in(3),
            inside: dice.once_in(2),
            while_starting: dice.once_in(3),
            no_space,
            write_error,
            sync_error,
            failed_calls,
            slow_writer: dice.pick(&[1, 1, 6, 20]),
            slow_syncs: dice.pick(&[1, 1, 6, 20]),
            slow_settler: dice.pick(&[1, 10, 60, 200]),
            switches_journal: dice.once_in(4),
            timeout_ms: dice.pick(&[2_000, 3_000, 10_000]),
            twice,
            lost,
            delay_ms: dice.pick(&[1, 5, 40, 400]),
            stall,
            takeover,
            pipelined,
            abort: dice.pick(&[3, 6, 20]),
            reused: 0,
            topics,
            operator,
            trims,
            leap,
            tidy,
        }
    }

    /// Returns the protocol of a client. One in three keeps to the classic protocol even if the other is offered.
    #[must_use]
    pub fn protocol_of(&self, who: usize) -> TxnProtocol {
        if who.is_multiple_of(3) { TxnProtocol::Classic } else { self.how.protocol }
    }

    /// Returns parameters without faults or pipelining.
    #[must_use]
    pub fn calm() -> Self {
        Self {
            how: small_options(),
            turns: 0,
            kill: 0,
            cut: 0,
            aimed: 0,
            stop: 0,
            flips: false,
            inside: false,
            while_starting: false,
            no_space: 0,
            write_error: 0,
            sync_error: 0,
            failed_calls: 0,
            slow_writer: 1,
            slow_syncs: 1,
            slow_settler: 1,
            switches_journal: false,
            timeout_ms: 3_000,
            twice: 0,
            lost: 0,
            delay_ms: 1,
            stall: 0,
            takeover: 0,
            pipelined: 0,
            abort: 0,
            reused: 0,
            topics: 0,
            operator: 0,
            trims: 0,
            leap: 0,
            tidy: 0,
        }
    }
}
