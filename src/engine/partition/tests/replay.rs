use crate::batch::marker::TxnMarker;
use crate::batch::samples;
use crate::batch::{BatchHeader, marker};
use crate::partition::TxnProtocol;
use crate::partition::tests::{Expected, Sent, answer, header, now};
use crate::partition::{AbortedTxn, MarkerRequest, MarkerStep, OpenTransaction, PartitionState, WriteGrant};
use crate::{Epoch, Now, Offset, Outcome, Producer, TransactionalId};
use proptest::prelude::*;

/// Each entry has a batch's header, the marker's bytes if it is one, and when it arrived.
type Log = Vec<(BatchHeader, Option<Vec<u8>>, Now)>;

fn replayed(log: &Log, from: PartitionState) -> (PartitionState, Vec<AbortedTxn>) {
    let mut partition = from;
    let aborted =
        log.iter().filter_map(|(header, control, now)| partition.replay(header, control.as_deref(), *now)).collect();
    (partition, aborted)
}

fn seen(partition: &PartitionState) -> (Vec<u8>, Offset, Option<Offset>, Vec<OpenTransaction>) {
    let open = partition.open_transactions().collect();
    (partition.snapshot(), partition.log_end(), partition.first_unstable(), open)
}

fn data(offset: Offset, epoch: Epoch, sequence: i32, count: i32) -> BatchHeader {
    let sent = Sent { id: 7, epoch, sequence, count, txn: Some("t") };
    BatchHeader { base_offset: offset, ..header(&sent) }
}

fn mark(offset: Offset, outcome: Outcome) -> (BatchHeader, Vec<u8>) {
    let marker = TxnMarker { producer: Producer { id: 7, epoch: 0 }, outcome, coordinator_epoch: 2 };
    let bytes = marker::write(&marker, offset, 0, 0, false).to_vec();
    (BatchHeader::read(&bytes).unwrap(), bytes)
}

/// T-714: replay accepts batches that Produce would refuse.
#[test]
fn nothing_is_refused() {
    let mut partition = PartitionState::new(0, 0);
    assert_eq!(partition.replay(&data(0, 3, 9, 2), None, now(0)), None);
    partition.replay(&data(2, 3, 50, 2), None, now(0));
    assert_eq!(partition.describe()[0].last_sequence, 51);
    // Epochs are not checked either.
    partition.replay(&data(4, 1, 0, 1), None, now(0));
    assert_eq!((partition.describe()[0].epoch, partition.first_unstable()), (1, Some(0)));

    // Emptied and unknown control batches end nothing.
    let emptied =
        BatchHeader { attributes: 0x30, base_offset: 5, producer_id: 7, producer_epoch: 1, ..samples::header(0) };
    let emptied = BatchHeader { last_offset_delta: 0, ..emptied };
    assert_eq!(partition.replay(&emptied, Some(&samples::assemble(&emptied, &[])), now(0)), None);
    assert_eq!((partition.log_end(), partition.first_unstable()), (6, Some(0)));
    let (header, bytes) = mark(6, Outcome::Abort);
    let aborted = AbortedTxn { producer_id: 7, first_offset: 0, last_offset: 6, last_stable_offset: 7 };
    assert_eq!(partition.replay(&header, Some(&bytes), now(0)), Some(aborted));
    assert_eq!((partition.log_end(), partition.first_unstable()), (7, None));
    assert_eq!(partition.describe()[0].coordinator_epoch, 2);

    // T-555: a batch that compaction has emptied keeps sequence and epoch and opens nothing.
    let emptied = BatchHeader { count: 0, ..data(7, 4, 40, 3) };
    partition.replay(&emptied, None, now(0));
    let known = partition.describe()[0];
    assert_eq!((known.epoch, known.last_sequence, known.current_txn_start), (4, 42, None));
    assert_eq!(partition.log_end(), 10);
}

/// One step of a random history.
#[derive(Debug, Clone, Copy)]
enum Action {
    /// Producer, distance from the next sequence, records, transactional.
    Send(i64, i32, i32, bool),
    /// The producer sends its last batch once more.
    Resend(i64),
    Add(i64),
    /// Ends the producer's transaction; whether its epoch rises.
    End(i64, Outcome, bool),
    /// A new epoch of a producer that has no transaction.
    Bump(i64),
}

fn action() -> impl Strategy<Value = Action> {
    let id = 0_i64..4;
    let outcome = prop_oneof![Just(Outcome::Commit), Just(Outcome::Abort)];
    prop_oneof![
        8 => (id.clone(), prop_oneof![9 => Just(0), 1 => -2..3], 1..5_i32, any::<bool>())
            .prop_map(|(id, off, count, txn)| Action::Send(id, off, count, txn)),
        2 => id.clone().prop_map(Action::Resend),
        3 => id.clone().prop_map(Action::Add),
        3 => (id.clone(), outcome, any::<bool>()).prop_map(|(id, outcome, bump)| Action::End(id, outcome, bump)),
        1 => id.prop_map(Action::Bump),
    ]
}

/// A producer as it sees itself.
#[derive(Debug, Clone, Copy, Default)]
struct Client {
    epoch: Epoch,
    next: i32,
    last: Option<(i32, i32, bool)>,
    txn_no: u64,
    added: bool,
    /// The state of the last batch's transaction, if it has one.
    fate: Option<Fate>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fate {
    Open,
    Ended(Outcome),
}

struct Model {
    partition: PartitionState,
    log: Log,
    aborted: Vec<AbortedTxn>,
    clients: [Client; 4],
    ms: i64,
}

impl Model {
    fn new() -> Self {
        // The first producer's sequences wrap early on (T-351).
        let mut clients = [Client::default(); 4];
        clients[0].next = i32::MAX - 3;
        Self { partition: PartitionState::new(0, 0), log: Vec::new(), aborted: Vec::new(), clients, ms: 0 }
    }

    fn client(&mut self, id: i64) -> &mut Client {
        &mut self.clients[usize::try_from(id).unwrap()]
    }

    fn send(&mut self, id: i64, sequence: i32, count: i32, transactional: bool) -> Expected {
        let client = *self.client(id);
        let sent = Sent { id, epoch: client.epoch, sequence, count, txn: transactional.then_some("t") };
        let (header, now) = (header(&sent), now(self.ms));
        let txn = sent.txn.map(TransactionalId::from);
        let answer = answer(self.partition.admit(&header, txn.as_ref(), TxnProtocol::Classic, now));
        if let Expected::At(base_offset) = answer {
            self.log.push((BatchHeader { base_offset, ..header }, None, now));
            let client = self.client(id);
            client.next = header.last_sequence().wrapping_add(1) & i32::MAX;
            client.last = Some((sequence, count, transactional));
            client.fate = transactional.then_some(Fate::Open);
        }
        answer
    }

    fn end(&mut self, id: i64, outcome: Outcome, bump: bool) {
        let client = *self.client(id);
        let epoch = if bump { client.epoch + 1 } else { client.epoch };
        let producer = Producer { id, epoch };
        self.partition.seal(id, client.txn_no);
        let sealed_end = self.partition.log_end();
        let request = MarkerRequest {
            producer,
            outcome,
            coordinator_epoch: 1,
            sealed_end,
            txn_no: Some(client.txn_no),
            redo: false,
        };
        let MarkerStep::Write(written) = self.partition.apply_marker(&request, now(self.ms)) else {
            panic!("{request:?} was not written");
        };
        let marker = TxnMarker { producer, outcome, coordinator_epoch: 1 };
        let bytes = marker::write(&marker, written.offset, 0, now(self.ms).wall_ms, false).to_vec();
        self.log.push((BatchHeader::read(&bytes).unwrap(), Some(bytes), now(self.ms)));
        self.aborted.extend(written.aborted);
        let again = MarkerRequest { redo: true, ..request };
        assert_eq!(
            self.partition.apply_marker(&again, now(self.ms)),
            MarkerStep::AlreadyDone,
            "a marker is written once"
        );
        let client = self.client(id);
        if client.fate == Some(Fate::Open) {
            client.fate = Some(Fate::Ended(outcome));
        }
        client.added = false;
        if bump {
            self.bump(id);
        }
    }

    fn bump(&mut self, id: i64) {
        let client = self.client(id);
        (client.epoch, client.next, client.last) = (client.epoch + 1, 0, None);
    }

    fn apply(&mut self, action: Action) {
        self.ms += 1;
        let before = (seen(&self.partition), self.log.len());
        match action {
            Action::Send(id, off, count, transactional) => {
                let client = *self.client(id);
                let sequence = client.next.wrapping_add(off) & i32::MAX;
                let answer = self.send(id, sequence, count, transactional);
                let unverified = transactional && !client.added;
                assert_eq!(answer == Expected::Unverified, unverified, "{action:?}");
                let gap = off != 0 && client.last.is_some();
                assert!(!gap || !matches!(answer, Expected::At(_)), "{action:?}: T-354");
            }
            Action::Resend(id) => {
                let client = *self.client(id);
                let Some((sequence, count, transactional)) = client.last else {
                    return;
                };
                let answer = self.send(id, sequence, count, transactional);
                let wanted_repeat = !transactional || client.added && client.fate != Some(Fate::Ended(Outcome::Abort));
                assert_eq!(matches!(answer, Expected::Repeat(_)), wanted_repeat, "{action:?}: P5");
            }
            Action::Add(id) => {
                let client = self.client(id);
                if !client.added {
                    (client.added, client.txn_no) = (true, client.txn_no + 1);
                    let producer = Producer { id, epoch: client.epoch };
                    let grant = WriteGrant {
                        txn: "t".into(),
                        producer,
                        txn_no: client.txn_no,
                        started_wall_ms: i64::MAX,
                        carrier: Default::default(),
                    };
                    self.partition.grant(grant);
                }
            }
            Action::End(id, outcome, bump) => {
                if self.client(id).added {
                    self.end(id, outcome, bump);
                }
            }
            Action::Bump(id) => {
                if !self.client(id).added {
                    self.bump(id);
                }
            }
        }
        if self.log.len() == before.1 {
            assert_eq!(seen(&self.partition), before.0, "{action:?}: nothing stored, nothing changed");
        }
    }
}

proptest! {
    /// Replay rebuilds the live state, from the log start or from a snapshot at any offset.
    #[test]
    fn log_is_the_state(actions in proptest::collection::vec(action(), 1..120), cut in 0_usize..120) {
        let mut model = Model::new();
        let mut snapshot = None;
        for (at, action) in actions.iter().enumerate() {
            if at == cut {
                let partition = &model.partition;
                snapshot = Some((partition.snapshot(), partition.log_end(), model.log.len(), model.aborted.len()));
            }
            model.apply(*action);
        }
        let (from_start, aborted) = replayed(&model.log, PartitionState::new(0, 0));
        prop_assert_eq!(seen(&from_start), seen(&model.partition));
        prop_assert_eq!(&aborted, &model.aborted);

        let Some((bytes, log_end, at, aborted_before)) = snapshot else { return Ok(()) };
        let mut loaded = PartitionState::new(0, log_end);
        loaded.restore(&bytes, now(model.ms)).unwrap();
        prop_assert_eq!(loaded.snapshot(), bytes, "a snapshot survives a round trip");
        let (loaded, aborted) = replayed(&model.log.split_off(at), loaded);
        prop_assert_eq!(&aborted[..], &model.aborted[aborted_before..]);
        prop_assert_eq!(loaded.log_end(), model.partition.log_end());
        prop_assert_eq!(loaded.first_unstable(), model.partition.first_unstable());
        prop_assert_eq!(loaded.describe(), model.partition.describe());
    }
}
