//! Injected faults, and the verdicts of the probe.

use serde::{Deserialize, Serialize};

use crate::{ActionReport, ListPage};

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum FaultResponse {
    /// A transaction was timed out, or its producer was fenced.
    Acted(Box<ActionReport>),
    Added(FaultView),
    Lifted(ListPage<FaultView>),
    /// The broker was reset.
    Emptied(BrokerResetReport),
    Armed(ProbeReport),
}

/// The counts of what a reset deleted.
#[derive(Debug, Serialize, Deserialize)]
pub struct BrokerResetReport {
    pub topics: usize,
    pub partitions: usize,
    pub groups: usize,
    pub open_transactions: usize,
    pub took_ms: f64,
}

/// An active fault.
#[derive(Debug, Serialize, Deserialize)]
pub struct FaultView {
    /// The number with which the fault can be lifted.
    pub number: u64,
    /// The name of the fault, as in the request path.
    pub fault: String,
    /// The API whose requests are affected.
    pub api: Option<String>,
    /// The error that those requests receive.
    pub error: Option<String>,
    /// The affected transactional id, or `null` for all.
    pub transactional_id: Option<String>,
    /// The affected client, or `null` for all.
    pub client_id: Option<String>,
    /// How many more times the fault triggers.
    pub left: u32,
    /// The time until the fault expires, even if it has not triggered.
    pub ends_in_ms: i64,
    pub operator: String,
}

#[derive(Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent fields of the JSON response")]
pub struct ProbeReport {
    /// Whether any finding fails the run.
    pub failed: bool,
    /// False if the probe has reached its memory limit.
    pub is_complete: bool,
    pub findings: Vec<ProbeFinding>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ProbeFinding {
    pub kind: ProbeFindingKind,
    /// Whether it shows that the application can lose input or write a result twice.
    #[serde(default)]
    pub fails: bool,
    pub group_id: String,
    pub client_id: Option<String>,
    pub offsets: Vec<ProbedOffset>,
    /// The finding and its remedy, for people.
    pub message: String,
}

/// The four verdicts, the warning and the two hints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProbeFindingKind {
    Retried,
    Skipped,
    Stopped,
    Untested,
    Overtaken,
    AutomaticCommits,
    MissingPlusOne,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ProbedOffset {
    pub topic: String,
    pub partition: i32,
    /// The offset that the client has sent.
    pub offset: i64,
    /// The group's offset at that time.
    pub committed_offset: i64,
}

impl ProbeReport {
    /// Whether the probe has made any group abort.
    pub fn has_probed(&self) -> bool {
        use ProbeFindingKind::{Retried, Skipped, Stopped};
        self.findings.iter().any(|found| matches!(found.kind, Retried | Skipped | Stopped))
    }

    pub fn lines(&self) -> Vec<&str> {
        let mut lines: Vec<&str> = self.findings.iter().map(|found| found.message.as_str()).collect();
        if lines.is_empty() {
            lines.push("untested: no group sent offsets in a transaction.");
        }
        if !self.is_complete {
            lines.push("untested: the probe reached its memory limit, and left later groups and partitions alone.");
        }
        lines
    }
}
