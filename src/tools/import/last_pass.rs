//! The end of an import. Logs, offsets and transactional ids fit together only if nobody changes them, so it names
//! the clients that still do instead of finishing.

use std::time::Duration;

use oncelog_client::{Isolation, OffsetSpec, PartitionName, TransactionDetails};
use oncelog_config::Config;
use oncelog_engine::coordinator::OffsetKey;
use oncelog_engine::coordinator::rows::{ChangedRows, PartitionRow, RowKey, RowValue};
use oncelog_engine::{Offset, SortedMap, SortedSet};

use super::failure::Failure;
use super::passes::{Copier, Depth};
use super::source_rows::{self, SourceState, listed};
use super::target::end_of;
use crate::size;

/// How long nothing may change.
const QUIET: Duration = Duration::from_secs(2);
/// How many obstacles a message names.
const NAMED: usize = 20;
/// The states of a transactional id whose transaction has not ended in all partitions.
const UNFINISHED: [&str; 4] = ["Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];

/// Returns the report.
pub(super) async fn run(mut copier: Copier<'_>, config: &Config, even_active: bool) -> Result<String, Failure> {
    copier.display.stage("making sure that the source is at rest");
    copier.pass(Depth::Thorough).await?;
    let before = read_state(&mut copier, config).await?;
    tokio::time::sleep(QUIET).await;
    copier.pass(Depth::Quick).await?;
    let mut state = read_state(&mut copier, config).await?;
    let mut obstacles = activity(&copier, &before, &state);
    obstacles.extend(vanished(&before, &state));
    let repeated = state.resume_share_groups(&|part| copier.copied.get(part).map(|copied| copied.offsets.end));
    if obstacles.is_empty() || even_active {
        let rows = store(&mut copier, &state)?;
        obstacles.extend(differences(&mut copier, &rows).await?);
    }
    if !obstacles.is_empty() && !even_active {
        let advice = "stop its clients, end these transactions, and run this command again";
        return Err(Failure::Final(format!("the source is still in use: {advice}\n{}", lines(&obstacles).trim_end())));
    }
    let gaps = hidden_gaps(&mut copier).await?;
    let report = report(&copier, &state, config)? + &gaps + &repeated_jobs(&repeated) + &verdict(&obstacles);
    let positions = state.groups.values().flat_map(|group| group.positions.values());
    let epochs = copier.copied.values().map(|copied| copied.epoch).chain(positions.map(|it| it.leader_epoch));
    let highest = epochs.max().unwrap_or(0);
    // The topics follow these defaults where the source has the same.
    let mut rows = ChangedRows::default();
    for (key, value) in config.lifetimes() {
        rows.put(RowKey::Lifetime(key), Some(RowValue::Lifetime(value)));
    }
    copier.target.commit(&rows)?;
    copier.target.finish(highest)?;
    Ok(report)
}

async fn read_state(copier: &mut Copier<'_>, config: &Config) -> Result<SourceState, Failure> {
    let mut retries = copier.retries();
    loop {
        match Box::pin(SourceState::read(&mut copier.source, copier.selection, config)).await {
            Ok(state) => return Ok(state),
            Err(failure) => retries.wait(failure, &copier.display).await?,
        }
    }
}

/// Names what the second of two answers lacks. It was deleted in between, or that answer was not complete.
fn vanished(before: &SourceState, state: &SourceState) -> Vec<String> {
    let groups = before.groups.keys().filter(|name| !state.groups.contains_key(*name));
    let mut found: Vec<String> = groups.map(|name| format!("the group {name} is no longer listed")).collect();
    let ids: SortedSet<&str> = state.transactions.iter().map(|it| it.id.as_str()).collect();
    let gone = before.transactions.iter().filter(|it| !ids.contains(it.id.as_str()));
    found.extend(gone.map(|it| format!("the transactional id {} is no longer listed", it.id)));
    if before.acls != state.acls {
        found.push("the ACLs are changing".to_owned());
    }
    if before.quotas != state.quotas {
        found.push("the quotas are changing".to_owned());
    }
    found
}

fn activity(copier: &Copier<'_>, before: &SourceState, state: &SourceState) -> Vec<String> {
    let ids: SortedMap<i64, &str> = state.transactions.iter().map(|it| (it.producer.id, it.id.as_str())).collect();
    let producer = |id: i64| match (id, ids.get(&id)) {
        (..0, _) => "a producer without an id".to_owned(),
        (_, Some(name)) => format!("the transactional id {name}"),
        (_, None) => format!("the producer {id}"),
    };
    let mut found = Vec::new();
    for (PartitionName { topic, index }, copied) in &copier.copied {
        for open in &copied.open {
            let who = producer(open.producer.id);
            let offset = open.first_offset;
            found.push(format!("{who} has an open transaction in {topic}-{index} from offset {offset}"));
        }
        if !copied.writers.is_empty() {
            found.push(format!(
                "{topic}-{index} is being written by {}",
                listed(copied.writers.iter().map(|id| producer(*id)))
            ));
        }
    }
    let selection = copier.selection;
    let concerns = |it: &&TransactionDetails| {
        selection.has_transactional_id(&it.id) || it.topics.iter().any(|it| selection.has_topic(it))
    };
    let open: SortedSet<i64> =
        copier.copied.values().flat_map(|copied| &copied.open).map(|open| open.producer.id).collect();
    for TransactionDetails { id, state, producer, .. } in state.transactions.iter().filter(concerns) {
        if UNFINISHED.contains(&state.as_str()) && !open.contains(&producer.id) {
            found.push(format!("the transactional id {id} has a transaction in the state {state}"));
        }
    }
    for (name, group) in &state.groups {
        found.extend(match (&group.active_state, before.groups.get(name)) {
            (Some(state), _) => Some(format!("the group {name} has members, and is {state}")),
            (None, Some(earlier)) if earlier == group => None,
            (None, Some(earlier)) if earlier.positions == group.positions => {
                Some(format!("the group {name} is changing"))
            }
            (None, _) => Some(format!("the group {name} is committing offsets")),
        });
    }
    found
}

/// Stores the state and the log starts in one commit, and returns its rows.
fn store(copier: &mut Copier<'_>, state: &SourceState) -> Result<ChangedRows, Failure> {
    let target = &mut copier.target;
    target.reserve_producer_id(state.transactions.iter().map(|it| it.producer.id).max().unwrap_or(0))?;
    let mut rows = state.rows(&target.stored()?, &target.catalog, copier.selection, copier.clock.now().wall_ms);
    for (name, copied) in &copier.copied {
        let (part, row) = target.row(name)?;
        rows.put(RowKey::Part(part), Some(RowValue::Part(PartitionRow { log_start: copied.offsets.start, ..row })));
    }
    target.commit(&rows)?;
    Ok(rows)
}

/// Reads `meta.db` back, and compares it with the rows that it must have and with the source's ends of this moment.
async fn differences(copier: &mut Copier<'_>, rows: &ChangedRows) -> Result<Vec<String>, Failure> {
    let stored = copier.target.stored()?;
    let written = rows.changes().filter(|(key, value)| value.is_some() && !matches!(key, RowKey::Part(_)));
    let is_same = |(OffsetKey { group, part }, offset): &(OffsetKey, _)| matches!(rows.get(&RowKey::Offset(group.clone(), *part)), Some(RowValue::Offset(it)) if it == offset);
    if !written.map(|(key, _)| key).eq(&source_rows::keys(&stored).collect::<SortedSet<_>>())
        || !stored.offsets.iter().all(is_same)
    {
        return Err(Failure::Final("meta.db does not hold what was written to it: check the disk".to_owned()));
    }
    let parts: Vec<PartitionName> = copier.copied.keys().cloned().collect();
    let ends = copier.source.offsets(&parts, Isolation::ReadUncommitted, OffsetSpec::End).await?;
    let stored: SortedMap<_, _> = stored.parts.into_iter().collect();
    let differs = |name: &PartitionName| {
        let ours =
            copier.target.catalog.part_id(&name.topic, name.index).and_then(|part| stored.get(&part)).map(end_of);
        difference(ours, ends.get(name).copied()).map(|problem| format!("{}-{} {problem}", name.topic, name.index))
    };
    Ok(parts.iter().filter_map(differs).collect())
}

/// Compares the two ends of a partition. An end that is not known equals no other.
fn difference(copy: Option<Offset>, source: Option<Offset>) -> Option<String> {
    match (copy, source) {
        (Some(copy), Some(source)) if copy == source => None,
        (Some(copy), Some(source)) => Some(format!("ends at offset {source}, and its copy at {copy}")),
        (None, _) => Some("is missing from the copy".to_owned()),
        (_, None) => Some("has no end offset at the source".to_owned()),
    }
}

fn report(copier: &Copier<'_>, state: &SourceState, config: &Config) -> Result<String, Failure> {
    let stored = copier.target.stored()?;
    let groups: SortedSet<_> = stored
        .offsets
        .iter()
        .map(|(key, _)| &key.group)
        .chain(stored.windows.iter().map(|(key, _)| &key.group))
        .collect();
    let mut report = format!(
        "imported into {}, {} of it in this run:\n{}",
        copier.target.root.display(),
        size::decimal(copier.bytes),
        lines(&[
            format!("topics: {}, with {} partitions", stored.topics.len(), stored.parts.len()),
            format!("groups: {}, with {} offsets", groups.len(), stored.offsets.len() + stored.windows.len()),
            format!("transactional ids: {}", stored.txns.len()),
            format!("ACLs: {}", stored.acls.len()),
            format!("quotas: {}", stored.quotas.len()),
        ])
    );
    let configs = copier.refused_configs.iter().filter(|(_, refused)| !refused.is_empty());
    let configs =
        configs.map(|(topic, refused)| format!("{} of the topic {topic}, which is not supported", refused.join(", ")));
    let hiding = copier.target.catalog.iter().filter(|topic| copier.hides_aborted(topic.name.as_str()));
    let hidden = hiding.map(|topic| format!("the aborted records of the topic {}, which hides them", topic.name));
    let left_out: Vec<String> = configs.chain(hidden).chain(state.left_out.iter().cloned()).collect();
    if !left_out.is_empty() {
        report += &format!("not brought:\n{}", left_out.iter().map(|line| format!("  {line}\n")).collect::<String>());
    }
    report += &format!("the copy gets a cluster id of its own; the source's is {}\n", copier.target.source_id);
    if !stored.acls.is_empty() && !config.acl.enabled {
        report += "start the broker with acl.enabled = true, which enforces the ACLs\n";
    }
    Ok(report)
}

/// Warns if the source is an oncelog with logs that end in the hidden gap of a restore, which no Fetch shows.
async fn hidden_gaps(copier: &mut Copier<'_>) -> Result<String, Failure> {
    let parts: Vec<PartitionName> = copier.copied.keys().cloned().collect();
    let mut widest = 0;
    for (part, unused) in copier.source.unused_offsets(&parts).await? {
        if let Some(copied) = copier.copied.get(&part) {
            widest = widest.max(unused.next_offset(copied.offsets.end).saturating_sub(copied.offsets.end));
        }
    }
    if widest == 0 {
        return Ok(String::new());
    }
    Ok(format!(
        "warning: some partitions have had no record since the source was restored, and the copy would use their lost offsets \
         again. Before its first start, run `oncelog mark-restored {} --gap {widest}`\n",
        copier.target.root.display()
    ))
}

fn repeated_jobs(groups: &[String]) -> String {
    match groups {
        [] => String::new(),
        _ => {
            format!("warning: the source does not tell which jobs of an unfinished queue are done:\n{}", lines(groups))
        }
    }
}

fn verdict(obstacles: &[String]) -> String {
    match obstacles {
        [] => {
            "every partition ends at the same offset on both sides, and nobody used the source meanwhile\n".to_owned()
        }
        _ => {
            format!("warning: use this copy only for a rehearsal, because the source was in use:\n{}", lines(obstacles))
        }
    }
}

pub(super) fn lines(all: &[String]) -> String {
    let more = (all.len() > NAMED).then(|| format!("and {} more", all.len() - NAMED));
    all.iter().take(NAMED).chain(&more).map(|line| format!("  {line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::difference;

    #[test]
    fn only_two_known_and_equal_ends_agree() {
        assert_eq!(difference(Some(7), Some(7)), None);
        for (copy, source) in [(Some(6), Some(7)), (None, Some(7)), (Some(7), None), (None, None)] {
            assert!(difference(copy, source).is_some(), "{copy:?} and {source:?}");
        }
    }
}
