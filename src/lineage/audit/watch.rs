//! Checks a stored rule in rounds. Each round counts what is new since the last, as the command counts a window, and `ledger` carries
//! over what does not balance.
//!
//! A round keeps the command's order: the group's offsets, the ends of the results, and then those of the inputs. It never waits for
//! an open transaction, because other rules want their turn. It is called again instead.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use oncelog_client::PartitionName;
use oncelog_engine::group::audits::{
    AuditAcceptance, AuditState, AuditStatus, FindingVerdict, FoundRecord, StoredAudit,
};
use oncelog_engine::{Offset, RecordLocation, SortedMap};

use super::counting::DEFAULT_WITHIN;
use super::ledger::{AuditLedger, LedgerPartition, RoundTerms};
use super::partitions::{AuditSide, AuditedPartition};
use super::past::GroupPast;
use super::rule::{AuditRule, IdMatch};
use super::tallies::TallySorter;
use super::{AuditQuestion, GroupAudit};
use crate::reader::{LineageReader, UnreadCause};
use crate::{LineageCaller, LineageError};

const MAX_PARTITIONS: usize = 1_024;
/// A new rule counts the logs from their beginning if they have no more offsets than this.
const FIRST_ROUND_OFFSETS: i64 = 1_000_000;
/// Beyond one of these, a round is given up, and the check goes on at the present ends.
const ROUND_OFFSETS: i64 = 4_000_000;
const ROUND_TIME: Duration = Duration::from_secs(120);
/// So few deleted offsets may all have been markers, before which a consumer stands when it has read everything.
const FEW_OFFSETS: i64 = 16;
/// A transaction that holds a round back for longer is named.
const HELD_MS: i64 = 60_000;
const LISTED_FINDINGS: usize = 50;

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
    /// The partitions of the ledger by name, once a round has looked them up.
    names: Vec<PartitionName>,
    cut: Option<RoundCut>,
    /// When the waiting input was last read.
    looked_ahead_ms: i64,
}

/// The beginning of a round that waits for open transactions.
struct RoundCut {
    committed: SortedMap<PartitionName, Offset>,
    /// The first offset of the latest transaction that was open in each partition.
    last_open: SortedMap<PartitionName, Offset>,
    taken_ms: i64,
}

impl RuleWatch {
    /// Goes on from what is stored. Without a ledger that this release can read, the check begins again.
    pub fn new(group: &str, stored: &StoredAudit, ledger: Option<&str>, wall_ms: i64) -> Self {
        Self {
            group: group.to_owned(),
            rule: stored.rule.parse(),
            ledger: ledger.and_then(|text| serde_json::from_str(text).ok()),
            status: stored.status.clone().unwrap_or(AuditStatus { checked_unix_ms: wall_ms, ..AuditStatus::default() }),
            names: Vec::new(),
            cut: None,
            looked_ahead_ms: 0,
        }
    }

    pub fn status(&self) -> &AuditStatus {
        &self.status
    }

    pub fn is_in_round(&self) -> bool {
        self.cut.is_some()
    }

    /// Returns the ledger as it is stored.
    pub fn checkpoint(&self, terms: &WatchTerms<'_>) -> String {
        let shrunk = self
            .ledger
            .as_ref()
            .zip(self.rule.as_ref().ok())
            .map(|(ledger, rule)| ledger.checkpoint(terms.stored_ids, rule.expect, within_ms(rule, ledger)));
        serde_json::json!(shrunk).to_string()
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
        if self.cut.is_none() || trouble.is_some() {
            self.report(accepted, trouble);
        }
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
        let matching = audit.matching().map_err(LineageError::Unanswerable)?;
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
        let Some(mut ledger) = self.ledger.as_ref().and_then(|ledger| fitted(ledger, &all)) else {
            self.ledger = Some(first_ledger(&all, audit.reader, &self.group, accepted, terms).await?);
            self.names = all.into_iter().map(|one| one.name).collect();
            return Ok(None);
        };
        let mut ends = Vec::new();
        for (one, kept) in all.iter_mut().zip(&ledger.partitions) {
            let end = if one.side == AuditSide::Inputs { one.bounds.committed.min(one.log.end) } else { one.log.end };
            one.bounds.committed = if is_in_gap(one, end) { kept.position } else { end.max(kept.position) };
            one.read_from = kept.position.max(one.log.start);
            ends.push((one.bounds.committed, one.log.end));
        }
        let backlog: i64 = all.iter().map(|one| one.unused.used_in(one.bounds.committed..one.log.end)).sum();
        // So the waiting input costs at most a thousand offsets a second.
        let has_waiting =
            backlog <= (now_ms - self.looked_ahead_ms).min(FIRST_ROUND_OFFSETS) && ledger.has_lasting_surplus();
        all.iter_mut().filter(|_| !has_waiting).for_each(|one| one.log.end = one.bounds.committed);
        let mut tallies = tally_round(&mut audit, &mut all, &matching, &mut ledger).await?;
        let trouble = match &tallies {
            Some(_) => absent.map(|topic| (AuditState::Waiting, format!("there is no topic {topic}"))),
            None => Some((AuditState::Behind, "records come faster than they can be checked".to_owned())),
        };
        note_losses(&all, &mut ledger, tallies.is_some(), now_ms);
        let (expect, within_ms) = (audit.rule.expect, within_ms(&audit.rule, &ledger));
        let has_waiting = has_waiting && tallies.is_some();
        let mut round = ledger.begin_round(RoundTerms {
            expect,
            within_ms,
            now_ms,
            ends: &ends,
            has_waiting,
            most_ids: terms.most_ids,
        });
        let mut sorted = tallies.take().map(TallySorter::finish).transpose()?;
        while let Some((hash, tally)) = sorted.as_mut().map_or(Ok(None), |sorted| sorted.next())? {
            round.add(hash.try_into().map_or(0, u64::from_be_bytes), tally);
            caller.tell(tally.offset, &(0..0));
        }
        self.ledger = Some(round.finish());
        self.names = all.into_iter().map(|one| one.name).collect();
        if has_waiting {
            self.looked_ahead_ms = now_ms;
        }
        if sorted.is_some() {
            self.status.checked_unix_ms = now_ms;
        }
        Ok(trouble)
    }

    fn report(&mut self, accepted: &AuditAcceptance, trouble: Option<(AuditState, String)>) {
        let Self { status, names, .. } = self;
        let (trouble, mut why) = trouble.unzip();
        // After a start, the stored findings stand until the partitions have been looked up.
        if let Some(ledger) = self.ledger.as_mut().filter(|ledger| ledger.partitions.len() == names.len()) {
            let ids: Vec<String> = ledger.partitions.iter().map(|one| one.topic_id.clone()).collect();
            let place = |at: usize, offset| {
                let name = names.get(at)?;
                let location = RecordLocation { topic: name.topic.to_string(), partition: name.index, offset };
                Some((location.to_string(), ids.get(at)?.clone()))
            };
            let is_accepted = |(record, topic_id): (String, String)| {
                accepted.records.iter().any(|it| it.record == record && it.topic_id == topic_id)
            };
            ledger.accept(accepted.until_unix_ms, &|at, offset| {
                !accepted.records.is_empty() && place(at, offset).is_some_and(is_accepted)
            });
            let found = |(verdict, at, offset, count)| {
                place(at, offset).map(|(record, topic_id)| FoundRecord { verdict, record, topic_id, count })
            };
            status.findings = ledger.findings(LISTED_FINDINGS).into_iter().filter_map(found).collect();
            status.missing = ledger.total(FindingVerdict::Missing);
            status.extra = ledger.total(FindingVerdict::Extra);
            status.unverified = ledger.total(FindingVerdict::Unverified);
            status.since_unix_ms = ledger.since_ms;
            status.passed = ledger.passed;
            status.unchecked = ledger.unchecked;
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

/// Returns the ledger for these partitions, or `None` if it has counted records that a deleted topic or a restore has taken back.
fn fitted(ledger: &AuditLedger, all: &[AuditedPartition]) -> Option<AuditLedger> {
    let index: SortedMap<_, usize> = all.iter().map(|one| (one.side, &one.topic_id, one.name.index)).zip(0..).collect();
    let mut partitions: Vec<LedgerPartition> = all.iter().map(|one| kept(one, 0, 0)).collect();
    let mut new_index = Vec::new();
    for old in &ledger.partitions {
        let at = *index.get(&(old.side, &old.topic_id, old.index))?;
        all.get(at)
            .filter(|one| old.position <= one.unused.next_offset(one.log.end) && !is_in_gap(one, old.position))?;
        *partitions.get_mut(at)? = old.clone();
        new_index.push(at);
    }
    let mut ledger = ledger.clone();
    ledger.widen(partitions, &new_index);
    Some(ledger)
}

fn kept(one: &AuditedPartition, position: Offset, owed_from: Offset) -> LedgerPartition {
    LedgerPartition {
        side: one.side,
        topic_id: one.topic_id.clone(),
        index: one.name.index,
        position,
        owed_from,
        safe_from: 0,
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
    if is_whole && offsets <= FIRST_ROUND_OFFSETS && accepted.until_unix_ms.is_none() {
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

/// Returns `None` if the round has too much to read.
async fn tally_round(
    audit: &mut GroupAudit<'_>,
    all: &mut [AuditedPartition],
    matching: &IdMatch,
    ledger: &mut AuditLedger,
) -> Result<Option<TallySorter>, LineageError> {
    let offsets = |all: &[AuditedPartition], end: fn(&AuditedPartition) -> Offset| -> i64 {
        all.iter().map(|one| one.unused.used_in(one.read_from..end(one))).sum()
    };
    let mut tallies = TallySorter::keyed(&audit.reader.limits, ledger.key);
    if offsets(all, |one| one.log.end) <= ROUND_OFFSETS {
        match timeout(ROUND_TIME, audit.tally(all, matching, &mut tallies)).await {
            // The sorter refuses what its files have no room for.
            Err(_) | Ok(Err(LineageError::Unanswerable(_))) => {}
            Ok(tallied) => return tallied.and_then(|()| refuse_unread(all)).map(|()| Some(tallies)),
        }
    }
    ledger.unchecked += offsets(all, |one| one.bounds.committed).unsigned_abs();
    Ok(None)
}

/// Tells the ledger of the records that the round could not count under their ids.
fn note_losses(all: &[AuditedPartition], ledger: &mut AuditLedger, is_read: bool, now_ms: i64) {
    for (at, one) in all.iter().enumerate() {
        let position = ledger.partitions.get(at).map_or(0, |kept| kept.position);
        let deleted = one.unused.used_in(position..one.log.start.min(one.bounds.committed));
        if deleted > FEW_OFFSETS {
            ledger.unchecked += deleted.unsigned_abs();
        }
        ledger.has_plain_results |= one.side == AuditSide::Results && one.has_plain_records;
        let unidentified = one.unidentified.as_ref().filter(|_| is_read);
        let last = unidentified.and_then(|some| Some((some.due, some.last_due.as_ref()?.0)));
        if let Some((count, offset)) = last {
            ledger.add_unverified(count, (at, offset), now_ms);
        }
        if !is_read || deleted > 0 || one.hole_end.is_some() || unidentified.is_some() {
            ledger.lose(one.side);
        }
    }
}
