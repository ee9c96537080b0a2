//! Describes injected faults, and what the probe has found, for `/v1/faults` and `oncelog run`.

use std::sync::Arc;

use oncelog_admin_api::{FaultView, ProbeFinding, ProbeFindingKind, ProbeReport, ProbedOffset};
use oncelog_engine::group::GroupType;
use oncelog_engine::probe::{AbortProbe, ProbeTrial, ProbeVerdict, SentOffset};
use oncelog_engine::{GroupId, Now, Refusal};
use oncelog_runtime::broker::Broker;
use oncelog_runtime::owners::faults::{ActiveFault, InjectedFault, RequestPattern};
use oncelog_runtime::waiting::futures::blocking;
use oncelog_wire::{Api, codes};

/// A sentence names at most this many partitions.
const MAX_NAMED: usize = 4;

pub fn fault_view(active: ActiveFault, now: Now) -> FaultView {
    let ActiveFault { number, fault, left, until_mono_ms, operator, .. } = active;
    let name = fault.name();
    let (requests, code) = match fault {
        InjectedFault::HoldMarkers { id, .. } => (Err(id), None),
        InjectedFault::LoseAnswer(requests) => (Ok(requests), None),
        InjectedFault::Error(requests, code) => (Ok(requests), Some(code)),
        InjectedFault::DiskFull | InjectedFault::FailMarkers => (Err(None), None),
    };
    let (api, transactional_id, client_id) = match requests {
        Ok(RequestPattern { api, transactional_id, client_id }) => (Api::from_key(api), transactional_id, client_id),
        Err(id) => (None, id.map(|id| id.to_string()), None),
    };
    FaultView {
        number,
        fault: name.to_owned(),
        api: api.map(|api| api.name().to_owned()),
        error: code.map(|code| codes::name_of(code).unwrap_or_else(|| code.to_string())),
        transactional_id,
        client_id,
        left,
        ends_in_ms: until_mono_ms.saturating_sub(now.mono_ms).max(0),
        operator,
    }
}

/// Returns `None` if the probe is not armed.
pub async fn probe_report(broker: &Arc<Broker>) -> Result<Option<ProbeReport>, Refusal> {
    let groups = broker.list_groups().await?;
    let probe = broker.faults().and_then(|faults| faults.probe().as_deref().cloned());
    let Some(mut probe) = probe else { return Ok(None) };
    let broker = Arc::clone(broker);
    let judge = move || {
        for (id, listing) in groups {
            if listing.group_type != GroupType::Share
                && !probe.exempt.contains(&id)
                && probe.closed.iter().all(|(closed, _)| *closed != id)
            {
                probe.open.entry(id).or_default();
            }
        }
        judge(&broker, probe)
    };
    blocking(judge).await.map(Some).map_err(|_stopping| Refusal::NotCoordinator)
}

/// This function blocks on disk reads.
fn judge(broker: &Broker, probe: AbortProbe) -> ProbeReport {
    let is_complete = !probe.is_full();
    let mut findings = Vec::new();
    for (group, trial) in probe.closed.into_iter().chain(probe.open) {
        let mut add =
            |kind, fails, offsets: &[SentOffset]| findings.push(finding(kind, fails, &group, &trial, offsets));
        let (verdict, fails) = match trial.verdict() {
            ProbeVerdict::Retried => (ProbeFindingKind::Retried, false),
            ProbeVerdict::Skipped => (ProbeFindingKind::Skipped, true),
            ProbeVerdict::Stopped => (ProbeFindingKind::Stopped, false),
            ProbeVerdict::RestartSkips => (ProbeFindingKind::Stopped, true),
            ProbeVerdict::Untested => (ProbeFindingKind::Untested, false),
        };
        add(verdict, fails, &trial.aborted_work());
        if trial.overtaken.is_some() {
            add(ProbeFindingKind::Overtaken, true, trial.overtaken.as_slice());
        } else if trial.echoed.is_some() {
            add(ProbeFindingKind::AutomaticCommits, false, trial.echoed.as_slice());
        }
        let staged: Vec<SentOffset> = trial.staged.values().cloned().collect();
        if !staged.is_empty() && staged.iter().all(|sent| broker.is_last_record(sent.part, sent.offset)) {
            add(ProbeFindingKind::MissingPlusOne, trial.wrote_again, &staged);
        }
    }
    let failed = findings.iter().any(|found| found.fails);
    ProbeReport { failed, is_complete, findings }
}

fn finding(
    kind: ProbeFindingKind,
    fails: bool,
    group: &GroupId,
    trial: &ProbeTrial,
    offsets: &[SentOffset],
) -> ProbeFinding {
    let client_id = trial.client.as_ref().and_then(|client| client.client_id.clone());
    let who = match &client_id {
        Some(client_id) => format!("group {group:?} (client {client_id:?})"),
        None => format!("group {group:?}"),
    };
    let found = |sent: &SentOffset| ProbedOffset {
        topic: sent.topic.to_string(),
        partition: sent.index,
        offset: sent.offset,
        committed_offset: sent.committed,
    };
    let message = message(kind, fails, trial, &who, offsets);
    ProbeFinding {
        kind,
        fails,
        group_id: group.to_string(),
        client_id,
        offsets: offsets.iter().map(found).collect(),
        message,
    }
}

fn message(kind: ProbeFindingKind, fails: bool, trial: &ProbeTrial, who: &str, offsets: &[SentOffset]) -> String {
    let at = places(offsets, |sent| format!("offset {}", sent.offset));
    let input = places(offsets, |sent| match sent.offset.saturating_sub(1) {
        last if last == sent.committed => format!("offset {last}"),
        last => format!("offsets {} to {last}", sent.committed),
    });
    match kind {
        ProbeFindingKind::Retried => {
            format!("retried: {who} went back to the input of an aborted transaction: {input}.")
        }
        ProbeFindingKind::Skipped if trial.lacks_results() => format!(
            "skipped: {who} committed the offsets of an aborted transaction without all of its results: {input}. After an \
             abort, seek back to the committed offsets, and send an offset only with or after the results of its input."
        ),
        ProbeFindingKind::Skipped => format!(
            "skipped: {who} went on without the input of an aborted transaction: {input}. After an abort, seek back to \
             the committed offsets. If the consumer cannot seek, as in Sarama's groups, end its session and consume again."
        ),
        ProbeFindingKind::Stopped if fails => format!(
            "stopped: {who} did not go on after an aborted transaction, and a restart would skip its input: {input}. The \
             group has no committed offset there, and began at the end. Set auto.offset.reset=earliest."
        ),
        ProbeFindingKind::Stopped => format!(
            "stopped: {who} did not go on after an aborted transaction: {input}. That is safe if something restarts \
             the program; otherwise, seek back to the committed offsets after an abort."
        ),
        ProbeFindingKind::Untested => format!(
            "untested: {who} moved no offset in a transaction. If it writes results to Kafka, send its offsets in \
             their transaction."
        ),
        ProbeFindingKind::Overtaken => format!(
            "warning: in {who}, a plain commit overtook the transaction with {at}, so a crash would have lost input. \
             Set enable.auto.commit=false, and commit offsets only in the transaction."
        ),
        ProbeFindingKind::AutomaticCommits => format!(
            "hint: automatic commits seem to be on in {who}, which committed {at} again outside its transaction. Set \
             enable.auto.commit=false."
        ),
        ProbeFindingKind::MissingPlusOne if fails => format!(
            "warning: the +1 is missing in {who}, which committed results without moving its offsets, and would read its \
             last records again: {at}. Send the offset of the last processed record plus one."
        ),
        ProbeFindingKind::MissingPlusOne => format!(
            "hint: the +1 seems to be missing in {who}, which would read its last records again: {at}. Send the \
             offset of the last processed record plus one."
        ),
    }
}

fn places(offsets: &[SentOffset], words: fn(&SentOffset) -> String) -> String {
    let mut named = Vec::new();
    for sent in offsets.iter().take(MAX_NAMED) {
        named.push(format!("{} of {}-{}", words(sent), sent.topic, sent.index));
    }
    if offsets.len() > MAX_NAMED {
        named.push(format!("and {} more", offsets.len() - MAX_NAMED));
    }
    named.join(", ")
}
