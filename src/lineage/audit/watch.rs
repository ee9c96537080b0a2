//! Checks a stored rule in rounds. Each round counts what is new since the last, as the command counts a window, and `ledger` carries
//! over what does not balance.
//!
//! A round keeps the command's order: the group's offsets, the ends of the results, and then those of the inputs. It never waits for
//! an open transaction, because other rules want their turn. It is called again instead.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use oncelog_client::PartitionName;
use oncelog_engine::group::audits::{
    AuditAcceptance, AuditState, AuditStatus, FindingVerdict, FoundRecord, LastFoundOffsets, StoredAudit,
};
use oncelog_engine::{Offset, RecordLocation, SortedMap};

use super::counting::DEFAULT_WITHIN;
use super::ledger::{AuditLedger, LedgerPartition, RoundTerms};
use super::partitions::{AuditSide, AuditedPartition};
use super::past::GroupPast;
use super::rule::AuditRule;
use super::tallies::TallySorter;
use super::{AuditQuestion, GroupAudit};
use crate::reader::{LineageReader, UnreadCause};
use crate::{LineageCaller, LineageError};

const MAX_PARTITIONS: usize = 1_024;
/// The most offsets that are read beyond the new ones: the logs before a new rule, the waiting input, or older results.
const SEARCHED_OFFSETS: i64 = 1_000_000;
/// Beyond one of these, a round is given up, and the check goes on at the present ends.
const ROUND_OFFSETS: i64 = 4_000_000;
const ROUND_TIME: Duration = Duration::from_secs(120);
/// A transaction that holds a round back for longer is named.
const HELD_MS: i64 = 60_000;
const LISTED_FINDINGS: usize = 40;

/// What the caller gives one step of a check.
#[derive(Clone, Copy)]
pub struct WatchTerms<'a> {
    pub wall_ms: &'a dyn Fn() -> i64,
    /// The key of the hashes, if the check begins.
    pub random: [u8; 16],
    /// How many open ids a rule may have in memory, and how many of them are stored.
    pub most_ids: usize,
    pub stored_ids: usize,
}

/// The check of one stored rule.
pub struct RuleWatch {
    group: String,
    rule: Result<AuditRule, String>,
    ledger: Option<AuditLedger>,
    status: AuditStatus,
    cut: Option<RoundCut>,
    /// When the waiting input was last read.
    looked_ahead_ms: i64,
    /// When the results of earlier rounds were last read again.
    looked_back_ms: i64,
}

/// The beginning of a round that waits for open transactions.
struct RoundCut {
    committed: SortedMap<PartitionName, Offset>,
    /// The first offset of the latest transaction that was open in each partition.
    last_open: SortedMap<PartitionName, Offset>,
    taken_ms: i64,
}

impl RuleWatch {
    /// Goes on from what is stored. With a ledger that this release cannot read, the check fails and keeps its findings.
    pub fn new(group: &str, stored: &StoredAudit, ledger: &str, wall_ms: i64) -> Self {
        let (rule, ledger) = match serde_json::from_str(ledger) {
            Ok(ledger) => (stored.rule.parse(), ledger),
            Err(_) => {
                (Err("the check cannot read what it has stored, so delete the rule and store it again".into()), None)
            }
        };
        Self {
            group: group.to_owned(),
            rule,
            ledger,
            status: stored.status.clone().unwrap_or(AuditStatus { checked_unix_ms: wall_ms, ..AuditStatus::default() }),
            cut: None,
            looked_ahead_ms: 0,
            looked_back_ms: 0,
        }
    }

    pub fn status(&self) -> &AuditStatus {
        &self.status
    }

    pub fn is_in_round(&self) -> bool {
        self.cut.is_some()
    }

    /// Returns the ledger as it is stored, if the check has one.
    pub fn checkpoint(&self, terms: &WatchTerms<'_>) -> Option<String> {
        let (ledger, rule) = self.ledger.as_ref().zip(self.rule.as_ref().ok())?;
        Some(serde_json::json!(ledger.checkpoint(terms.stored_ids, rule.expect, within_ms(rule, ledger))).to_string())
    }

    /// Begins a round, or goes on with one. A failure changes only the status.
    pub async fn step(
        &mut self,
        reader: &mut LineageReader,
        caller: &LineageCaller<'_>,
        accepted: &AuditAcceptance,
        terms: &WatchTerms<'_>,
    ) {
        let trouble = match Box::pin(self.try_round(reader, caller, accepted, terms)).await {
            Ok(trouble) => trouble,
            Err(failure) => Some((AuditState::Failing, failure.to_string())),
        };
        let status = &self.status;
        let unchanged = self.cut.as_ref().and(status.why.clone()).map(|why| (status.state, why));
        self.report(accepted, trouble.or(unchanged), (terms.wall_ms)());
    }

    /// Returns what the status must say beside the findings.
    async fn try_round(
        &mut self,
        reader: &mut LineageReader,
        caller: &LineageCaller<'_>,
        accepted: &AuditAcceptance,
        terms: &WatchTerms<'_>,
    ) -> Result<Option<(AuditState, String)>, LineageError> {
        let waiting = self.cut.take();
        let rule = self.rule.clone().map_err(LineageError::Unanswerable)?;
        let question = AuditQuestion::new(&self.group, rule.clone());
        let committed = match &waiting {
            Some(cut) => cut.committed.clone(),
            None => reader.cluster.all_committed(&self.group).await?,
        };
        let past = GroupPast::unknown(0);
        let mut audit = GroupAudit {
            reader,
            caller: *caller,
            question: &question,
            rule,
            committed,
            offsets_taken: Instant::now(),
            past,
        };
        let now_ms = (terms.wall_ms)();
        let mut all = audit.open_side(AuditSide::Results, Duration::ZERO).await?;
        all.extend(audit.open_side(AuditSide::Inputs, Duration::ZERO).await?);
        // A dead-letter topic is often created by its first record.
        let absent = all.iter().find(|one| one.unread == Some(UnreadCause::Deleted)).map(|one| one.name.topic.clone());
        all.retain(|one| one.unread != Some(UnreadCause::Deleted));
        refuse_unread(&all)?;
        let last_open = || all.iter().filter_map(|one| Some((one.name.clone(), one.last_open?))).collect();
        let cut = waiting.unwrap_or_else(|| RoundCut {
            committed: audit.committed.clone(),
            last_open: last_open(),
            taken_ms: now_ms,
        });
        if let Some(held) = all.iter().find(|one| cut.last_open.get(&one.name) >= Some(&one.log.end)) {
            let why = format!("an open transaction holds the check back at {}", held.location(held.log.end));
            return Ok((now_ms - self.cut.insert(cut).taken_ms >= HELD_MS).then_some((AuditState::Behind, why)));
        }
        let Some(ledger) = self.ledger.as_ref().and_then(|ledger| fitted(ledger, &all)) else {
            self.ledger = Some(first_ledger(&all, audit.reader, &self.group, accepted, terms).await?);
            return Ok(None);
        };
        let unchecked = self.status.unchecked;
        // What is written while a round waits is not read in full, so the round has the time of its cut.
        let ledger = self.count(&mut audit, &mut all, ledger, cut.taken_ms, terms.most_ids).await?;
        if self.ledger.insert(ledger).unchecked > unchecked {
            let why = "the check passes over records that are deleted, or for which it has no time or no room";
            return Ok(Some((AuditState::Behind, why.to_owned())));
        }
        self.status.checked_unix_ms = cut.taken_ms;
        Ok(absent.map(|topic| (AuditState::Waiting, format!("there is no topic {topic}"))))
    }

    /// Returns the ledger with the records that are new in these partitions.
    async fn count(
        &mut self,
        audit: &mut GroupAudit<'_>,
        all: &mut [AuditedPartition],
        mut ledger: AuditLedger,
        now_ms: i64,
        most_ids: usize,
    ) -> Result<AuditLedger, LineageError> {
        let mut ends = Vec::new();
        for (one, kept) in all.iter_mut().zip(&ledger.partitions) {
            let end = if one.side == AuditSide::Inputs { one.bounds.committed.min(one.log.end) } else { one.log.end };
            one.read_from = kept.position.max(one.log.start);
            one.bounds.committed = if is_in_gap(one, end) { one.read_from } else { end.max(one.read_from) };
            ends.push((one.bounds.committed, one.log.end));
        }
        // So the waiting input costs at most a thousand offsets a second, and the older results ten thousand.
        let backlog: i64 = all.iter().map(|one| one.unused.used_in(one.bounds.committed..one.log.end)).sum();
        let mut has_waiting =
            backlog <= (now_ms - self.looked_ahead_ms).min(SEARCHED_OFFSETS) && ledger.has_lasting_surplus();
        let share =
            SEARCHED_OFFSETS / all.iter().map(|one| i64::from(one.side == AuditSide::Results)).sum::<i64>().max(1);
        let older = |one: &AuditedPartition| match one.side {
            AuditSide::Results => one.unused.back_from(one.read_from, share).max(one.log.start)..one.read_from,
            AuditSide::Inputs => one.read_from..one.read_from,
        };
        let mut has_older = all.iter().map(|one| one.unused.used_in(older(one))).sum::<i64>() / 10
            <= now_ms - self.looked_back_ms
            && ledger.needs_older_results(now_ms - within_ms(&audit.rule, &ledger));
        let unread: i64 = all.iter().map(|one| one.unused.used_in(one.read_from..one.bounds.committed)).sum();
        for one in all.iter_mut() {
            one.log.end = if has_waiting { one.log.end } else { one.bounds.committed };
            one.read_from = if has_older { older(one).start } else { one.read_from };
        }
        let tallies = if unread <= ROUND_OFFSETS { tally_round(audit, all, ledger.key).await? } else { None };
        if tallies.is_none() {
            ledger.unchecked += unread.unsigned_abs();
            has_waiting = false;
            has_older = false;
        }
        note_losses(all, &mut ledger, tallies.is_some(), now_ms);
        self.looked_ahead_ms = if has_waiting { now_ms } else { self.looked_ahead_ms };
        self.looked_back_ms = if has_older { now_ms } else { self.looked_back_ms };
        let (expect, within_ms) = (audit.rule.expect, within_ms(&audit.rule, &ledger));
        let terms = RoundTerms { expect, within_ms, now_ms, ends: &ends, has_waiting, has_older, most_ids };
        let mut round = ledger.begin_round(terms);
        if let Some(mut sorted) = tallies.map(TallySorter::finish).transpose()? {
            while let Some((hash, tally)) = sorted.next()? {
                round.add(hash.try_into().map_or(0, u64::from_be_bytes), tally);
                audit.caller.tell(tally.offset, &(0..0));
            }
        }
        Ok(round.finish())
    }

    fn report(&mut self, accepted: &AuditAcceptance, trouble: Option<(AuditState, String)>, wall_ms: i64) {
        let status = &mut self.status;
        let (trouble, mut why) = trouble.unzip();
        if let Some(ledger) = &mut self.ledger {
            let partitions = ledger.partitions.clone();
            let place = |at: usize, offset| {
                let LedgerPartition { topic, topic_id, index, .. } = partitions.get(at)?;
                Some((RecordLocation { topic: topic.clone(), partition: *index, offset }.to_string(), topic_id.clone()))
            };
            let is_accepted = |(record, topic_id): (String, String)| {
                accepted.records.iter().any(|it| it.record == record && it.topic_id == topic_id)
            };
            // Nobody can accept a finding that is still to come.
            ledger.accept(accepted.until_unix_ms.filter(|ms| *ms <= wall_ms), &|at, offset| {
                !accepted.records.is_empty() && place(at, offset).is_some_and(is_accepted)
            });
            let found = |(verdict, at, offset, count)| {
                place(at, offset).map(|(record, topic_id)| FoundRecord { verdict, record, topic_id, count })
            };
            *status = AuditStatus {
                since_unix_ms: ledger.since_ms,
                passed: ledger.passed,
                missing: ledger.total(FindingVerdict::Missing),
                extra: ledger.total(FindingVerdict::Extra),
                unverified: ledger.total(FindingVerdict::Unverified),
                unchecked: ledger.unchecked,
                findings: ledger.findings(LISTED_FINDINGS).into_iter().filter_map(found).collect(),
                found_unix_ms: ledger.found_ms,
                last_found: last_found(&partitions),
                ..std::mem::take(status)
            };
            if !ledger.has_pairs && ledger.has_results && status.missing > 0 && status.extra > 0 {
                status.unverified += std::mem::take(&mut status.missing) + std::mem::take(&mut status.extra);
                status.findings.iter_mut().for_each(|finding| finding.verdict = FindingVerdict::Unverified);
                why.get_or_insert("no result has the id of any input, so the rule does not fit".to_owned());
            }
        }
        status.state = match trouble {
            _ if status.missing + status.extra > 0 => AuditState::Broken,
            Some(state @ (AuditState::Behind | AuditState::Failing)) => state,
            _ if status.unverified > 0 => AuditState::Unverified,
            _ if status.passed == 0 => AuditState::Waiting,
            _ => AuditState::Holds,
        };
        status.why = why;
    }
}

fn last_found(partitions: &[LedgerPartition]) -> LastFoundOffsets {
    let mut all = LastFoundOffsets::new();
    for one in partitions {
        let Some((offset, index)) = one.last_found.zip(usize::try_from(one.index).ok()) else { continue };
        let offsets = all.entry(one.topic_id.clone()).or_default();
        offsets.resize(offsets.len().max(index + 1), -1);
        offsets.get_mut(index).into_iter().for_each(|last| *last = offset.max(*last));
    }
    all
}

fn within_ms(rule: &AuditRule, ledger: &AuditLedger) -> i64 {
    let default = if ledger.has_results && !ledger.has_plain_results { Duration::ZERO } else { DEFAULT_WITHIN };
    i64::try_from(rule.within_ms.map_or(default, Duration::from_millis).as_millis()).unwrap_or(i64::MAX).min(1 << 50)
}

/// A damaged partition or a registry that is down may come back, so nothing is passed over for them.
fn refuse_unread(all: &[AuditedPartition]) -> Result<(), LineageError> {
    let unread = all.iter().find_map(|one| Some((one, one.unread?)));
    let why = match unread {
        _ if all.len() > MAX_PARTITIONS => format!("the rule's topics have more than {MAX_PARTITIONS} partitions"),
        _ if all.iter().any(|one| one.unidentified.as_ref().is_some_and(|it| it.lacks_answer)) => {
            "the schema registry does not answer".to_owned()
        }
        Some((one, cause)) => format!("records of {}-{} {}", one.name.topic, one.name.index, cause.predicate()),
        None => return Ok(()),
    };
    Err(LineageError::Unanswerable(why))
}

fn is_in_gap(one: &AuditedPartition, offset: Offset) -> bool {
    offset > one.log.start && one.unused.used_in(offset - 1..offset + 1) == 0
}

/// Returns the ledger for these partitions, or `None` if it has counted records that a restore has taken back.
fn fitted(ledger: &AuditLedger, all: &[AuditedPartition]) -> Option<AuditLedger> {
    let index: SortedMap<_, usize> = all.iter().map(|one| (one.side, &one.topic_id, one.name.index)).zip(0..).collect();
    let mut partitions: Vec<LedgerPartition> = all.iter().map(|one| kept(one, 0, 0)).collect();
    let mut new_index = Vec::new();
    for old in &ledger.partitions {
        let at = index.get(&(old.side, &old.topic_id, old.index)).copied();
        if let Some((one, new)) = at.and_then(|at| all.get(at).zip(partitions.get_mut(at))) {
            if old.position > one.unused.next_offset(one.log.end) || is_in_gap(one, old.position) {
                return None;
            }
            new.clone_from(old);
        }
        new_index.push(at);
    }
    let mut ledger = ledger.clone();
    ledger.refit(partitions, &new_index);
    Some(ledger)
}

fn kept(one: &AuditedPartition, position: Offset, owed_from: Offset) -> LedgerPartition {
    LedgerPartition {
        side: one.side,
        topic: one.name.topic.to_string(),
        topic_id: one.topic_id.clone(),
        index: one.name.index,
        position,
        owed_from,
        safe_from: 0,
        last_found: None,
    }
}

/// Begins with the logs if all results are there and the first round is short, and otherwise with the input that arrives from now on.
async fn first_ledger(
    all: &[AuditedPartition],
    reader: &mut LineageReader,
    group: &str,
    accepted: &AuditAcceptance,
    terms: &WatchTerms<'_>,
) -> Result<AuditLedger, LineageError> {
    // With offsets that are taken after the ends, every input that waits has its transaction's results ahead.
    let committed = reader.cluster.all_committed(group).await?;
    let offset = |one: &AuditedPartition| match one.side {
        AuditSide::Inputs => committed.get(&one.name).map(|offset| one.log.end.min(*offset)),
        AuditSide::Results => Some(one.log.end),
    };
    let offsets: i64 = all.iter().map(|one| one.unused.used_in(one.log.start..offset(one).unwrap_or(0))).sum();
    let is_whole = all.iter().all(|one| one.side == AuditSide::Inputs || one.unused.used_in(0..one.log.start) == 0);
    if is_whole && offsets <= SEARCHED_OFFSETS && accepted.until_unix_ms.is_none() {
        let partitions = all.iter().map(|one| kept(one, one.log.start, offset(one).unwrap_or(one.log.end)));
        let mut ledger = AuditLedger::new(terms.random, partitions.collect());
        if all.iter().any(|one| one.unused.used_in(0..one.log.start) > 0) {
            ledger.lose(AuditSide::Inputs);
        }
        return Ok(ledger);
    }
    let start = |one: &AuditedPartition| offset(one).filter(|offset| !is_in_gap(one, *offset)).unwrap_or(one.log.start);
    let partitions = all.iter().map(|one| LedgerPartition { safe_from: one.log.end, ..kept(one, start(one), 0) });
    let mut ledger = AuditLedger::new(terms.random, partitions.collect());
    ledger.since_ms = Some((terms.wall_ms)());
    ledger.lose(AuditSide::Inputs);
    Ok(ledger)
}

/// Returns `None` if reading takes too long, or the sorter's files have no room.
async fn tally_round(
    audit: &mut GroupAudit<'_>,
    all: &mut [AuditedPartition],
    key: [u8; 16],
) -> Result<Option<TallySorter>, LineageError> {
    let matching = audit.matching().map_err(LineageError::Unanswerable)?;
    let mut tallies = TallySorter::keyed(&audit.reader.limits, key);
    match timeout(ROUND_TIME, audit.tally(all, &matching, &mut tallies)).await {
        Err(_) | Ok(Err(LineageError::Unanswerable(_))) => Ok(None),
        Ok(tallied) => tallied.and_then(|()| refuse_unread(all)).map(|()| Some(tallies)),
    }
}

/// Tells the ledger of the records that the round could not count under their ids.
fn note_losses(all: &[AuditedPartition], ledger: &mut AuditLedger, is_read: bool, now_ms: i64) {
    for (at, one) in all.iter().enumerate() {
        let position = ledger.partitions.get(at).map_or(0, |kept| kept.position);
        let deleted = one.unused.used_in(position..one.log.start) + i64::from(one.hole_end > Some(position));
        ledger.unchecked += deleted.unsigned_abs();
        ledger.has_plain_results |= one.side == AuditSide::Results && one.has_plain_records;
        let unidentified = one.unidentified.as_ref().filter(|_| is_read);
        let last = unidentified.and_then(|some| Some((some.due, some.last_due.as_ref()?.0)));
        if let Some((count, offset)) = last.filter(|(_, offset)| *offset >= position) {
            ledger.add_unverified(count, (at, offset), now_ms);
        }
        if !is_read || deleted > 0 || unidentified.is_some() && one.side == AuditSide::Inputs {
            ledger.lose(one.side);
        }
    }
}
