//! Ends a run with `--chaos` with an audit of each probed group.

use std::time::Duration;

use oncelog_client::{ClusterClient, PartitionName};
use oncelog_config::Config;
use oncelog_engine::access::Principal;
use oncelog_engine::history::READER_CLIENT_ID;
use oncelog_engine::probe::{ProbeVerdict, SentOffset};
use oncelog_lineage::audit::{self, AuditFinding, AuditQuestion, AuditRule, ChaosAbort};
use oncelog_lineage::{LineageCaller, LineageError, LineageReader};
use oncelog_server::RunningBroker;

use crate::audit::{finding_cells, lineage_reader};
use crate::table::warn;

const PIPE_BYTES: usize = 64 << 10;
/// It is also the wait for a transaction that the tests have left open.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const SHOWN_FINDINGS: usize = 5;

/// Says what fails the run, and returns whether anything does. With `allows_untested`, only a finding does.
pub(super) async fn report(running: &RunningBroker, config: &Config, rule: &AuditRule, allows_untested: bool) -> bool {
    let aborts = probed_aborts(running);
    let Some((network, (listener, address))) = running.network.upgrade().zip(running.listening.first()) else {
        return true;
    };
    let (stream, served) = tokio::io::duplex(PIPE_BYTES);
    let auditing = async {
        let cluster = ClusterClient::over(stream, READER_CLIENT_ID, REQUEST_TIMEOUT)
            .await
            .map_err(|failure| failure.to_string())?;
        let mut reader = lineage_reader(cluster, config.console.registry.as_ref())?;
        let mut has_failed = false;
        for (abort, has_stopped) in &aborts {
            let (lines, is_finding) = check(&mut reader, abort, *has_stopped, rule)
                .await
                .unwrap_or_else(|failure| (vec![failure.to_string()], false));
            lines.iter().for_each(|line| warn(&format!("audit: group {:?}: {line}", abort.group)));
            has_failed |= is_finding || !lines.is_empty() && !allows_untested;
        }
        Ok(has_failed)
    };
    let serving = network.serve_local(served, *address, listener.clone(), Principal::operator());
    tokio::join!(Box::pin(auditing), Box::pin(serving)).0.unwrap_or_else(|why: String| {
        warn(&format!("audit: {why}"));
        true
    })
}

/// The probe has refused the commits of a group that it calls `skipped`, so its offsets are not the program's.
/// Each abort comes with whether the group has neither read that input again nor sent any offset since.
fn probed_aborts(running: &RunningBroker) -> Vec<(ChaosAbort, bool)> {
    let Some(probe) = running.broker.faults().and_then(|faults| faults.probe()) else { return Vec::new() };
    let trials =
        probe.open.iter().filter(|(_, trial)| matches!(trial.verdict(), ProbeVerdict::Retried | ProbeVerdict::Stopped));
    let input = |sent: SentOffset| (PartitionName::new(sent.topic.as_str(), sent.index), sent.committed..sent.offset);
    let aborts = trials.filter_map(|(group, trial)| {
        let (id, unix_ms) = trial.first_refusal.as_ref()?;
        let inputs = trial.aborted_work().into_iter().map(input).collect();
        let abort =
            ChaosAbort { group: group.to_string(), transactional_id: id.to_string(), unix_ms: *unix_ms, inputs };
        Some((abort, trial.verdict() == ProbeVerdict::Stopped && trial.staged.is_empty()))
    });
    aborts.collect()
}

/// Returns what is wrong or not shown, and whether that includes a finding.
async fn check(
    reader: &mut LineageReader,
    abort: &ChaosAbort,
    has_stopped: bool,
    rule: &AuditRule,
) -> Result<(Vec<String>, bool), LineageError> {
    let lines = |findings: &[AuditFinding]| -> Vec<String> {
        findings.iter().take(SHOWN_FINDINGS).map(|finding| finding_cells(finding).join("  ")).collect()
    };
    if has_stopped {
        let why = "it has committed no input since the abort, so the run has not shown that it repeats that work. \
            Let the tests wait for its results, or give --allow-untested.";
        return Ok((vec![why.to_owned()], false));
    } else if rule.matching.is_some() {
        let report =
            audit::audit(reader, &AuditQuestion::new(&abort.group, rule.clone()), &LineageCaller::QUIET).await?;
        let summary =
            (report.exit_code != 0).then(|| [report.doubts.clone(), report.summary.clone()].concat().join(" "));
        return Ok((lines(&report.findings).into_iter().chain(summary).collect(), report.exit_code == 1));
    }
    Ok(match audit::audit_probed(reader, abort).await? {
        Some((rule, findings)) if !findings.is_empty() => {
            let sum = format!(
                "{} of the aborted inputs did not get one result each, by {rule}. After an abort, seek back to the committed offsets.",
                findings.len()
            );
            (lines(&findings).into_iter().chain([sum]).collect(), true)
        }
        Some(_) | None => (Vec::new(), false),
    })
}
