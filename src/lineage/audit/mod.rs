//! Checks a service against the rule that its user states, by counting the committed records of both sides for each id.
//!
//! 1. `past` reads the history, if there is one, for the group's topics and positions.
//! 2. `partitions` takes the ends, and puts each record's id into `tallies`, which sorts them.
//! 3. `window` finds the offsets between which both sides are whole.
//! 4. `counting` goes through the ids, `balance` judges each, and `report` lists those that are wrong.
//! 5. `explain` adds what the history says of them.
//!
//! Without a rule, `offsets` checks what it can, and `suggest` proposes one. `watch` checks a stored rule all the time.
//! Nothing here infers what a program means.

mod balance;
mod counting;
mod explain;
mod ledger;
mod offsets;
mod partitions;
mod past;
mod probed;
mod repair;
mod report;
mod rule;
mod suggest;
mod tallies;
mod watch;
mod window;

use tokio::time::Instant;

use oncelog_client::PartitionName;
use oncelog_engine::access::ResourceType;
use oncelog_engine::group::GroupType;
pub use oncelog_engine::group::audits::FindingVerdict;
use oncelog_engine::group::audits::{AuditAcceptance, StoredAudit};
use oncelog_engine::{Offset, RecordLocation, SortedMap, SortedSet};

use crate::reader::{LineageReader, UnreadCause};
use crate::{LineageCaller, LineageError, instant};
use partitions::AuditSide;
use past::GroupPast;
pub use probed::{ChaosAbort, audit_probed};
pub use repair::{RepairCounts, RepairScope, missing_inputs};
pub use report::{AuditFinding, AuditReport, SuggestedRule};
pub use rule::{AuditRule, ExpectedResults, IdMatch, within_ms};
pub use watch::{RuleWatch, WatchTerms};

/// Passes the id of each result to its argument.
pub type ResultLister<'a> = dyn Fn(&mut dyn FnMut(&[u8]) -> Result<(), LineageError>) -> Result<(), LineageError> + 'a;

#[derive(Clone)]
pub struct AuditQuestion<'a> {
    pub group: String,
    pub rule: AuditRule,
    /// Stands for the result topics. It is called after the offsets are taken, and again if results may come late.
    pub listed_results: Option<&'a ResultLister<'a>>,
    pub since_unix_ms: Option<i64>,
    pub until_unix_ms: Option<i64>,
    /// Whether a check of the offsets is all that is wanted.
    pub is_offsets_only: bool,
    pub accepted: AuditAcceptance,
}

impl AuditQuestion<'_> {
    pub fn new(group: &str, rule: AuditRule) -> Self {
        Self {
            group: group.to_owned(),
            rule,
            listed_results: None,
            since_unix_ms: None,
            until_unix_ms: None,
            is_offsets_only: false,
            accepted: AuditAcceptance::default(),
        }
    }

    /// Returns the group's stored rules, or the one with this name. There are none for a question that states anything of a rule.
    pub async fn stored_rules(
        &self,
        reader: &mut LineageReader,
        name: Option<&str>,
    ) -> Result<Vec<StoredAudit>, LineageError> {
        if self.rule != AuditRule::default() || self.is_offsets_only || self.listed_results.is_some() {
            return Ok(Vec::new());
        }
        let mut all = reader.cluster.stored_audits(&self.group).await?;
        all.retain(|stored| name.is_none_or(|name| name == stored.name));
        match name.filter(|_| all.is_empty()) {
            Some(name) => {
                Err(LineageError::Unanswerable(format!("the group has no stored rule {name:?} that you may see")))
            }
            None => Ok(all),
        }
    }

    /// Returns the same question for a stored rule, without what is accepted.
    pub fn by_stored(&self, stored: &StoredAudit) -> Result<Self, LineageError> {
        let invalid = |why| LineageError::Unanswerable(format!("the stored rule {:?} is invalid: {why}", stored.name));
        Ok(Self { rule: stored.rule.parse().map_err(invalid)?, accepted: stored.accepted.clone(), ..self.clone() })
    }
}

/// One audit while it is made. Each file that the module's steps name adds its methods.
struct GroupAudit<'a> {
    reader: &'a mut LineageReader,
    caller: LineageCaller<'a>,
    question: &'a AuditQuestion<'a>,
    /// The question's rule with its topics.
    rule: AuditRule,
    committed: SortedMap<PartitionName, Offset>,
    offsets_taken: Instant,
    past: GroupPast,
}

pub async fn audit(
    reader: &mut LineageReader,
    question: &AuditQuestion<'_>,
    caller: &LineageCaller<'_>,
) -> Result<AuditReport, LineageError> {
    let mut audit = GroupAudit::open(reader, question, caller).await?;
    let Ok(matching) = audit.matching() else { return audit.check_offsets().await };
    let mut sides = audit.count(&matching).await?;
    let mut report = audit.report_counts(&matching, &mut sides).await?;
    audit.explain(&mut report.findings).await?;
    Ok(report)
}

/// Returns the question's rule with all its topics, as it is stored.
pub async fn complete_rule(
    reader: &mut LineageReader,
    question: &AuditQuestion<'_>,
    caller: &LineageCaller<'_>,
) -> Result<AuditRule, LineageError> {
    let mut rule = question.rule.clone();
    // A service may be given its rule before it has run, and before its topics exist.
    if rule.inputs.is_empty() || rule.results.is_empty() {
        let audit = GroupAudit::open(reader, question, caller).await?;
        audit.matching().map_err(LineageError::Unanswerable)?;
        rule = audit.rule;
    }
    rule.check_topics().map_err(LineageError::Unanswerable)?;
    Ok(rule)
}

/// What an audit finds for the id of one record.
pub(crate) struct AuditedId {
    pub(crate) verdict: Option<FindingVerdict>,
    pub(crate) why: String,
    pub(crate) is_passed: bool,
    pub(crate) inputs: Vec<RecordLocation>,
    pub(crate) results: Vec<RecordLocation>,
}

/// Returns `None` if the rule does not count this record, or the id has many later ones.
pub(crate) async fn audit_record(
    reader: &mut LineageReader,
    question: &AuditQuestion<'_>,
    caller: &LineageCaller<'_>,
    record: &RecordLocation,
) -> Result<Option<AuditedId>, LineageError> {
    let mut audit = GroupAudit::open(reader, question, caller).await?;
    let matching = audit.matching().map_err(LineageError::Unanswerable)?;
    if !audit.rule.inputs.contains(&record.topic) && !audit.rule.results.contains(&record.topic) {
        return Ok(None);
    }
    let mut sides = audit.count(&matching).await?;
    let is_its = |(_, one): &(usize, &partitions::AuditedPartition)| one.location(record.offset) == *record;
    let indexes: Vec<usize> = sides.partitions.iter().enumerate().filter(is_its).map(|(index, _)| index).collect();
    let (mut found, terms) = (None, sides.terms);
    sides.each_id(&mut |counts, _| {
        let mut places = counts.input_places.iter().chain(&counts.result_places);
        if places.any(|tally| tally.offset == record.offset && indexes.contains(&tally.partition)) {
            // Of a record with several ids, one that is wrong matters most.
            found.take_if(|(_, balance)| *balance == balance::Balance::Even);
            found.get_or_insert_with(|| (counts.clone(), counts.whole_balance(&terms)));
        }
        Ok(())
    })?;
    let is_passed = audit.committed.get(&PartitionName::new(&record.topic, record.partition)) > Some(&record.offset);
    let places = |all: &[balance::Tally]| all.iter().filter_map(|tally| sides.place(tally)).collect();
    Ok(found.map(|(counts, balance)| AuditedId {
        verdict: balance.verdict().map(|(verdict, _)| verdict),
        why: sides.finding(&counts, balance).map_or_else(|| report::describe(&counts), |finding| finding.why),
        is_passed,
        inputs: places(&counts.input_places),
        results: places(&counts.result_places),
    }))
}

impl<'a> GroupAudit<'a> {
    async fn open(
        reader: &'a mut LineageReader,
        question: &'a AuditQuestion<'a>,
        caller: &LineageCaller<'a>,
    ) -> Result<Self, LineageError> {
        let AuditQuestion { group, rule, .. } = question;
        let committed = reader.cluster.all_committed(group).await?;
        if committed.is_empty() && reader.cluster.group(group).await.is_ok_and(|it| it.kind == GroupType::Share) {
            let why = format!("{group:?} is a share group, and an audit covers only groups that commit offsets");
            return Err(LineageError::Unanswerable(why));
        }
        let offsets_taken = Instant::now();
        let read: SortedSet<String> = committed.keys().map(|part| part.topic.to_string()).collect();
        let named = rule.inputs.iter().chain(&rule.results);
        let topics = read.iter().chain(named.clone()).cloned().collect();
        let past = GroupPast::read(reader, caller, group, topics, question.since_unix_ms.unwrap_or(0).max(0)).await?;
        let is_absent =
            |name: &&String| past.topics.get(*name).is_some_and(|topic| topic.id == Err(UnreadCause::Deleted));
        if let Some(name) = named.clone().find(is_absent) {
            return Err(LineageError::Unanswerable(format!("there is no topic {name:?}")));
        }
        let mut audit = Self { reader, caller: *caller, question, rule: rule.clone(), committed, offsets_taken, past };
        audit.choose_topics(&read).map_err(LineageError::Unanswerable)?;
        Ok(audit)
    }

    /// How long the audit waits for open transactions.
    fn patience(&self) -> std::time::Duration {
        self.reader.cluster.request_timeout()
    }

    fn is_listed(&self) -> bool {
        self.question.listed_results.is_some()
    }

    /// Fails unless the rule is complete. Among several topics, one result could hide that another is missing.
    fn matching(&self) -> Result<IdMatch, String> {
        if self.question.rule.results.is_empty() && !self.is_listed() && self.rule.results.len() != 1 {
            let names: Vec<String> = self.rule.results.iter().map(|name| self.caller.topic(name)).collect();
            let shown = if names.is_empty() { "no topic".to_owned() } else { names.join(" and ") };
            return Err(format!("the history shows the group to write {shown}: name its results with --results"));
        }
        self.rule.matching.clone().ok_or_else(|| "there is no rule: give --match".to_owned())
    }

    /// `read` has the topics in which the group has offsets.
    fn choose_topics(&mut self, read: &SortedSet<String>) -> Result<(), String> {
        let Self { rule, past, question, .. } = self;
        let topics = || past.topics.iter().filter(|(_, topic)| topic.id != Err(UnreadCause::Deleted));
        let is_read =
            |name: &String, topic: &past::TopicPast| read.contains(name) || topic.read.is_used && topic.id.is_err();
        if rule.inputs.is_empty() {
            let is_input = |(name, topic): &(&String, &past::TopicPast)| {
                is_read(name, topic)
                    && (rule.matching.is_none() || !topic.written.is_used && !rule.results.contains(name))
            };
            rule.inputs = topics().filter(is_input).map(|(name, _)| name.clone()).collect();
        }
        if rule.inputs.is_empty() {
            let why = if read.is_empty() { "has no offsets" } else { "writes every topic that it reads" };
            return Err(format!("the group {:?} {why}: name its topics with --inputs", question.group));
        }
        if rule.results.is_empty() && question.listed_results.is_none() {
            let written = topics()
                .filter(|(name, topic)| topic.written.is_used && !is_read(name, topic) && !rule.inputs.contains(name));
            rule.results = written.map(|(name, _)| name.clone()).collect();
        }
        rule.check_topics()
    }

    /// The rule's flags, without the topics that the caller may not see.
    fn visible_rule(&self) -> AuditRule {
        let visible =
            |all: &[String]| all.iter().filter_map(|name| self.caller.name(ResourceType::Topic, name)).collect();
        AuditRule { inputs: visible(&self.rule.inputs), results: visible(&self.rule.results), ..self.rule.clone() }
    }

    async fn check_offsets(&mut self) -> Result<AuditReport, LineageError> {
        let inputs = self.open_side(AuditSide::Inputs, self.patience()).await?;
        let mut report = self.report_offsets(&inputs).await?;
        let unread =
            inputs.iter().filter_map(|one| Some(format!("Records of {} {}.", one.name.topic, one.unread?.predicate())));
        report.doubts = Vec::from_iter(unread.collect::<SortedSet<String>>());
        let lacking = self.matching().err().filter(|_| self.rule.matching.is_some());
        report.doubts.extend(lacking.map(|why| format!("The rule is not complete, because {why}.")));
        let since_ms = self.question.since_unix_ms;
        if let Some((why, _)) = self.past.gap.as_ref().filter(|(_, next_ms)| Some(*next_ms) >= since_ms) {
            report.doubts.push(format!("A reset may be missing from the history, because {why}."));
        } else if since_ms.is_some() && self.past.oldest_ms > since_ms {
            report.doubts.push("The history does not go back to the beginning of the audited time.".to_owned());
        }
        report.since_unix_ms = since_ms.max(self.past.oldest_ms);
        let since = report.since_unix_ms.map(|ms| format!(" since {}", instant(ms))).unwrap_or_default();
        report.summary.push(if self.past.first_commit_ms.is_some() {
            format!("Only the offsets were checked, for resets{since} and for deleted input. No result was counted.")
        } else {
            "Only the offsets were checked, for deleted input. No history has this group's resets, and no result was counted.".to_owned()
        });
        report.conclude(self.question.is_offsets_only);
        if !self.question.is_offsets_only {
            report.suggestions = self.suggest(&inputs).await?;
        }
        Ok(report)
    }
}
