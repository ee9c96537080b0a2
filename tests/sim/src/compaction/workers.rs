//! The members of a share group with `read_committed`, and a model of what they may and must get.
//!
//! They send the commands that ShareFetch does, one at a time. Replies are judged in the order of their requests, which
//! is the order in which the coordinator has decided them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use oncelog_engine::group::share::ShareSessionKey;

use oncelog_config::Config;
use oncelog_engine::batch::samples::assemble;
use oncelog_engine::batch::thin::each_record;
use oncelog_engine::catalog::{ChangeConfigs, ConfigChange, ResourceKind};
use oncelog_engine::coordinator::share_fetches::SessionRequest;
use oncelog_engine::coordinator::share_groups::ShareStartOffset;
use oncelog_engine::group::share::letters::{COPY_CONFIG, TOPIC_CONFIG};
use oncelog_engine::group::share::{
    AckBatch, AcquireAllowance, AcquiredRange, ShareFetchTicket, ShareHeartbeat, ShareOffer, SharePosition,
    ShareSessionEpoch, ShareSessionView,
};
use oncelog_engine::{Offset, PartitionId, ReplyTo};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::messages::{Command, Reply, ShareCommand, ShareReply};
use oncelog_runtime::owners::partition::published::Availability;
use oncelog_store::log::ReadMode;

use super::{Records, Totals};
use crate::dice::Dice;

const GROUP: &str = "workers";
const WORKERS: usize = 3;
const LOCK_MS: i64 = 1_000;
const DELIVERY_LIMIT: i16 = 3;

const ACCEPT: u8 = 1;
const RELEASE: u8 = 2;
const REJECT: u8 = 3;

/// What a worker does next.
#[derive(Debug, Clone)]
enum Phase {
    Join,
    Open,
    /// It waits for a reply.
    Asking,
    Read(ShareFetchTicket, ShareSessionView),
    /// It has read these records, and others may acquire them first.
    Offer(ShareFetchTicket, ShareOffer, BTreeSet<Offset>),
    Parked(ShareFetchTicket, Arc<ShareSessionView>, ReplyTo),
    /// It holds these records, with their delivery counts.
    Process(Vec<(Offset, i16)>),
}

enum Asked {
    Join,
    /// With the verdict on each record, and its delivery count.
    Begin(Vec<(Offset, u8, i16)>),
    Look(ShareFetchTicket),
    /// With the committed records in the offer, and the time.
    Acquire(BTreeSet<Offset>, i64),
}

/// What is known of one record.
#[derive(Debug, Default)]
struct Fate {
    /// Its deliveries, and the requests that may have been one.
    attempts: i16,
    /// The delivery count at its last acknowledged release.
    released_at: i16,
    /// The worker that has it, and until when that is certain.
    holder: Option<(usize, i64)>,
    /// Whether it was accepted or rejected in a request, and whether that was acknowledged.
    finished: Option<bool>,
    /// The same for accepting it, and for giving it up: rejecting it, or releasing it at the delivery limit.
    accepted: Option<bool>,
    given_up: Option<bool>,
}

pub(super) struct Workers {
    part: PartitionId,
    /// Each worker's phase, and the epoch of its next request.
    workers: Vec<(Phase, i32)>,
    asked: VecDeque<(ReplyTo, usize, Asked)>,
    fates: BTreeMap<Offset, Fate>,
    /// Calm workers accept every record at once.
    pub(super) is_calm: bool,
}

/// Sets the configs of a group.
pub(super) fn configure(harness: &mut Harness, group: &str, configs: &[(&str, &str)]) {
    configure_as(harness, ResourceKind::GROUP, group, configs);
}

pub(super) fn configure_as(harness: &mut Harness, kind: i8, name: &str, configs: &[(&str, &str)]) {
    let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), Some((*value).to_owned()))).collect();
    let resources = vec![ChangeConfigs { kind, name: name.to_owned(), change: ConfigChange::All(configs) }];
    let to = harness.send(Command::ChangeConfigs { resources, validate_only: false });
    harness.run_until_idle();
    let reply = harness.take_reply(to);
    assert!(matches!(&reply, Reply::Changed(results) if results.iter().all(Result::is_ok)), "{reply:?}");
}

fn send(harness: &mut Harness, command: ShareCommand) -> ReplyTo {
    harness.send(Command::Share(Box::new(command)))
}

impl Workers {
    pub(super) fn new(harness: &mut Harness, part: PartitionId, letter_topic: &str) -> Self {
        let configs = [
            ("share.isolation.level", "read_committed"),
            ("share.record.lock.duration.ms", &LOCK_MS.to_string()),
            ("share.delivery.count.limit", &DELIVERY_LIMIT.to_string()),
            ("share.partition.max.record.locks", "100"),
            (TOPIC_CONFIG, letter_topic),
            (COPY_CONFIG, "true"),
        ];
        configure(harness, GROUP, &configs);
        Self {
            part,
            workers: vec![(Phase::Join, 0); WORKERS],
            asked: VecDeque::new(),
            fates: BTreeMap::new(),
            is_calm: false,
        }
    }

    /// The broker has restarted, which ends all sessions and locks.
    pub(super) fn disconnect(&mut self) {
        self.asked.clear();
        self.workers.fill((Phase::Join, 0));
        self.fates.values_mut().for_each(|fate| fate.holder = None);
    }

    /// Lets one worker take its next step. `truth` must have all committed records below the last stable offset.
    pub(super) fn act(&mut self, harness: &mut Harness, truth: &Records, dice: &mut Dice) {
        let number = dice.index(WORKERS);
        let name = format!("w{number}");
        let (command, asked) = match std::mem::replace(&mut self.workers[number].0, Phase::Asking) {
            Phase::Asking => return,
            Phase::Join => {
                let (client_id, client_host) = (name.clone(), "/127.0.0.1".to_owned());
                let names = Some(Arc::new(["table".into()].into()));
                let join = ShareHeartbeat { member: name.into(), epoch: 0, rack: None, client_id, client_host, names };
                (ShareCommand::Heartbeat(GROUP.into(), join), Asked::Join)
            }
            Phase::Open => {
                self.workers[number].1 = 0;
                self.begin(number, Vec::new())
            }
            Phase::Read(ticket, view) => match self.read(harness, ticket, view, truth, dice) {
                Ok(next) => return self.workers[number].0 = next,
                Err((ticket, placements)) => {
                    (ShareCommand::Look { ticket: ticket.clone(), placements }, Asked::Look(ticket))
                }
            },
            Phase::Offer(ticket, offer, records) => {
                records.iter().for_each(|offset| self.fates.entry(*offset).or_default().attempts += 1);
                let allowance = AcquireAllowance::of(dice.pick(&[1, 4, 50]), dice.once_in(2));
                let offers = vec![(self.part, offer)];
                (ShareCommand::Acquire { ticket, offers, allowance }, Asked::Acquire(records, harness.now.wall_ms))
            }
            Phase::Parked(ticket, _, to) if harness.has_reply(to) || dice.once_in(6) => {
                (ShareCommand::Look { ticket: ticket.clone(), placements: Vec::new() }, Asked::Look(ticket))
            }
            parked @ Phase::Parked(..) => return self.workers[number].0 = parked,
            Phase::Process(_) if !self.is_calm && dice.once_in(25) => {
                send(harness, ShareCommand::Disconnected(number as u64));
                return self.start_over(number);
            }
            Phase::Process(held) => {
                let verdicts: &[u8] =
                    if self.is_calm { &[ACCEPT] } else { &[ACCEPT, ACCEPT, ACCEPT, RELEASE, RELEASE, REJECT, 0] };
                let judged = held.into_iter().map(|(offset, deliveries)| (offset, dice.pick(verdicts), deliveries));
                // A record without a verdict is forgotten, and its lock times out.
                self.begin(number, judged.filter(|(_, verdict, _)| *verdict != 0).collect())
            }
        };
        self.asked.push_back((send(harness, command), number, asked));
    }

    fn start_over(&mut self, number: usize) {
        self.workers[number].0 = Phase::Join;
        for fate in self.fates.values_mut() {
            fate.holder.take_if(|(holder, _)| *holder == number);
        }
    }

    fn begin(&mut self, number: usize, verdicts: Vec<(Offset, u8, i16)>) -> (ShareCommand, Asked) {
        let mut batches = Vec::new();
        for (offset, verdict, _) in &verdicts {
            let fate = self.fates.entry(*offset).or_default();
            fate.holder.take_if(|(holder, _)| *holder == number);
            fate.finished = fate.finished.or((*verdict != RELEASE).then_some(false));
            fate.accepted = fate.accepted.or((*verdict == ACCEPT).then_some(false));
            fate.given_up = fate.given_up.or((*verdict == REJECT).then_some(false));
            batches.push(AckBatch { first: *offset, last: *offset, codes: Bytes::from(vec![*verdict]) });
        }
        let request = SessionRequest {
            key: ShareSessionKey { group: GROUP.into(), member: format!("w{number}").into() },
            epoch: ShareSessionEpoch::of(self.workers[number].1),
            connection: number as u64,
            added: vec![self.part],
            forgotten: Vec::new(),
            acks: if batches.is_empty() { Vec::new() } else { vec![(self.part, batches)] },
        };
        self.workers[number].1 += 1;
        (ShareCommand::Begin(request), Asked::Begin(verdicts))
    }

    /// Returns the next phase, or the placements with which to look again.
    fn read(
        &self,
        harness: &mut Harness,
        ticket: ShareFetchTicket,
        view: ShareSessionView,
        truth: &Records,
        dice: &mut Dice,
    ) -> Result<Phase, (ShareFetchTicket, Vec<ShareStartOffset>)> {
        let (part, log) = (self.part, harness.published(self.part));
        let position = match view.position(part) {
            _ if log.availability != Availability::Open => return Ok(Phase::Read(ticket, view)),
            Some(seen @ SharePosition::Unstarted) => {
                return Err((ticket, vec![ShareStartOffset { part, seen, offset: log.log_start }]));
            }
            Some(SharePosition::At(position)) if position < log.last_stable => position,
            Some(SharePosition::Blocked) if self.start(harness).is_none() => return Ok(Phase::Process(Vec::new())),
            Some(SharePosition::At(_) | SharePosition::Blocked) | None => {
                let seen = Arc::new(view);
                let to = send(harness, ShareCommand::Wait { ticket: ticket.clone(), seen: Arc::clone(&seen) });
                return Ok(Phase::Parked(ticket, seen, to));
            }
        };
        let from = position.max(log.log_start);
        let (mut bytes, mut records, mut end) = (Vec::new(), BTreeSet::new(), from);
        for batch in harness.read_span(part, from, log.last_stable).into_iter().take(1 + dice.index(8)) {
            let whole = assemble(&batch.header, &batch.payload);
            each_record(&whole, &batch.header, |record| {
                records.extend(truth.contains_key(&record.offset).then_some(record.offset))
            })
            .unwrap();
            bytes.extend(whole);
            end = batch.header.next_offset();
        }
        let reader = harness.parts[&part].shared.reader().unwrap();
        let aborted = harness.without_faults(|| reader.aborted_entries(from, end, ReadMode::Block)).unwrap().unwrap();
        let bytes = ShareOffer::without_aborted(bytes.into(), &aborted, end);
        Ok(Phase::Offer(ticket, ShareOffer::of(position..end, from, &bytes).unwrap(), records))
    }

    /// Judges the replies that have arrived.
    pub(super) fn collect(&mut self, harness: &mut Harness, totals: &mut Totals) {
        while let Some((to, number, asked)) = self.asked.pop_front_if(|(to, ..)| harness.has_reply(*to)) {
            let reply = match harness.take_reply(to) {
                Reply::Share(reply) => *reply,
                _refused => {
                    self.start_over(number);
                    continue;
                }
            };
            self.workers[number].0 = match (asked, reply) {
                (Asked::Join, ShareReply::Heartbeat(Ok(_))) => Phase::Open,
                (Asked::Begin(verdicts), ShareReply::Begun(begun)) => {
                    verdicts.into_iter().filter(|_| begun.acks == [Ok(())]).for_each(|one| self.acknowledged(one));
                    Phase::Read(begun.ticket, begun.view)
                }
                (Asked::Look(ticket), ShareReply::View(view)) => Phase::Read(ticket, view),
                (Asked::Acquire(offered, sent_ms), ShareReply::Acquired(acquired)) => {
                    let held = self.delivered(offered, &acquired[0], (number, sent_ms + LOCK_MS), harness.now.wall_ms);
                    totals.deliveries += held.len() as u64;
                    totals.redeliveries += held.iter().filter(|(_, deliveries)| *deliveries > 1).count() as u64;
                    Phase::Process(held)
                }
                (_, reply) => panic!("worker {number} gets {reply:?}"),
            };
        }
    }

    fn acknowledged(&mut self, (offset, verdict, deliveries): (Offset, u8, i16)) {
        let fate = self.fates.entry(offset).or_default();
        if verdict == ACCEPT {
            fate.accepted = Some(true);
        } else if verdict == REJECT || deliveries == DELIVERY_LIMIT {
            fate.given_up = Some(true);
        }
        if verdict == RELEASE {
            fate.released_at = fate.released_at.max(deliveries);
        } else {
            fate.finished = Some(true);
        }
    }

    fn delivered(
        &mut self,
        mut offered: BTreeSet<Offset>,
        acquired: &[AcquiredRange],
        holder: (usize, i64),
        now_ms: i64,
    ) -> Vec<(Offset, i16)> {
        let held: Vec<_> =
            acquired.iter().flat_map(|run| run.offsets.clone().map(|offset| (offset, run.deliveries))).collect();
        for (offset, deliveries) in &held {
            assert!(offered.remove(offset), "offset {offset} is acquired, and has no committed record");
            let fate = self.fates.entry(*offset).or_default();
            assert_ne!(fate.finished, Some(true), "the record at {offset} is delivered after it was finished");
            assert!(
                fate.holder.is_none_or(|(_, until_ms)| until_ms <= now_ms),
                "the record at {offset} is locked twice: {fate:?}"
            );
            let counts = fate.released_at + 1..=fate.attempts.min(DELIVERY_LIMIT);
            assert!(counts.contains(deliveries), "the record at {offset} has delivery {deliveries}: {fate:?}");
            fate.holder = Some(holder);
        }
        offered.iter().for_each(|offset| self.fates.entry(*offset).or_default().attempts -= 1);
        held
    }

    pub(super) fn start(&self, harness: &Harness) -> Option<Offset> {
        harness
            .coordinator()
            .share_progress(&GROUP.into(), &Config::builtin().groups.config())
            .first()
            .map(|(_, progress)| progress.start)
    }

    /// The group may have passed a record that is still in the log only if that was finished or reached its limit.
    pub(super) fn check_passed(&self, harness: &Harness, records: &Records) {
        for offset in records.range(..self.start(harness).unwrap_or(0)).map(|(offset, _)| offset) {
            let fate = self.fates.get(offset);
            let is_over = fate.is_some_and(|fate| fate.finished.is_some() || fate.attempts >= DELIVERY_LIMIT);
            assert!(is_over, "the share group has skipped the record at {offset}: {fate:?}");
        }
    }

    /// Exactly the records that were given up have letters, by the time that the group has passed them (G-709).
    /// `lettered` says whether each letter has a copy.
    pub(super) fn check_letters(&self, harness: &Harness, records: &Records, lettered: &BTreeMap<Offset, bool>) {
        for (offset, has_copy) in lettered {
            let fate = &self.fates[offset];
            let may_be_given_up = fate.given_up.is_some() || fate.attempts >= DELIVERY_LIMIT;
            assert!(may_be_given_up && fate.accepted != Some(true), "the record at {offset} has a letter: {fate:?}");
            assert!(*has_copy || !records.contains_key(offset), "the letter of {offset} lacks its record");
        }
        for (offset, fate) in self.fates.range(..self.start(harness).unwrap_or(0)) {
            let is_given_up = fate.given_up == Some(true) || fate.accepted.is_none() && records.contains_key(offset);
            assert!(
                !is_given_up || lettered.contains_key(offset),
                "G-709: the record at {offset} has no letter: {fate:?}"
            );
        }
    }

    /// In an idle broker, no fetch may sleep whose view has changed.
    pub(super) fn check_parked(&self, harness: &Harness) {
        for (phase, _) in &self.workers {
            if let Phase::Parked(ticket, seen, to) = phase
                && !harness.has_reply(*to)
            {
                let view = harness.coordinator().session_view(ticket, &Config::builtin().groups.config());
                assert_eq!(view.positions, seen.positions, "a parked fetch is not woken");
            }
        }
    }
}
