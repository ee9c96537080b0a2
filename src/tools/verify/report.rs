//! The report of `oncelog verify`, as text or JSON.

use std::io::{self, Write};
use std::time::Duration;

use serde::Serialize;

use oncelog_clock::Clock;
use oncelog_engine::log::loss::{EndCertainty, RestoreGapSize};
use oncelog_store::log::{FileFinding, FindingKind};

use crate::backup::{declared, effect_on_clients, effect_on_offsets};
use crate::size;

/// Findings beyond this number are not listed, but damage is still counted.
const MAX_LISTED: usize = 1_000;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Default, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each one is a field of the JSON report")]
pub(super) struct Report {
    pub(super) partitions: usize,
    pub(super) records: u64,
    pub(super) bytes: u64,
    /// Whether the last shutdown was clean.
    pub(super) stopped_in_order: bool,
    /// The number of findings that are damage.
    pub(super) damaged: usize,
    /// The reason why startup refuses the directory.
    pub(super) refused: Option<String>,
    /// Whether `--accept-copy` has lifted that refusal.
    pub(super) accepted: bool,
    /// Whether the next startup fences all clients.
    pub(super) restored: bool,
    /// Whether the text says so, as it does for `--accept-copy` and for the copy of a stopped broker.
    #[serde(skip)]
    pub(super) tells_effect: bool,
    /// Whether there is damage of the kind that `oncelog repair` mends.
    #[serde(skip)]
    pub(super) has_damaged_logs: bool,
    found: Vec<FindingView>,
}

/// A finding as it appears in the report.
#[derive(Debug, Serialize)]
struct FindingView {
    file: String,
    byte: Option<u64>,
    damage: bool,
    #[serde(skip)]
    line: String,
    what: String,
}

impl Report {
    pub(super) fn add(&mut self, findings: impl IntoIterator<Item = FileFinding>) {
        for finding in findings {
            let (damage, kind) = match finding.kind {
                FindingKind::Damage => (true, "damaged"),
                FindingKind::Unfinished => (false, "after a crash"),
                FindingKind::Remark => (false, "remark"),
            };
            self.damaged = self.damaged.saturating_add(usize::from(damage));
            if self.found.len() < MAX_LISTED || damage && self.damaged == 1 {
                let line = format!("{kind}: {finding}\n");
                let file = finding.path.display().to_string();
                let byte = finding.byte;
                let what = finding.what;
                self.found.push(FindingView { file, byte, damage, line, what });
            }
        }
    }

    /// The listed findings that are damage.
    pub(super) fn damage(&self) -> Vec<String> {
        self.found.iter().filter(|finding| finding.damage).map(|finding| finding.line.trim_end().to_owned()).collect()
    }

    pub(super) fn json(&self) -> io::Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        self.found.iter().for_each(|finding| text.push_str(&finding.line));
        if self.is_sound() {
            text.push_str(&format!("{}: all sound\n", self.totals()));
        }
        if self.accepted {
            text.push_str(
                "The copy is accepted, and a broker may start on it. The files do not show whether they are from the same point in time.\n",
            );
        }
        if self.tells_effect {
            text.push_str(effect_on_clients(declared(!self.restored)));
            text.push('\n');
            if self.restored {
                text.push_str(&format!("{}\n", effect_on_offsets(RestoreGapSize::Automatic, EndCertainty::Estimated)));
            }
        }
        text
    }

    /// Fails with a summary if the directory is damaged or refused.
    pub(super) fn verdict(&self, root: &str) -> Result<(), String> {
        let advice = if self.has_damaged_logs { "; `oncelog repair --dry-run` shows what can be done" } else { "" };
        match (self.damaged, &self.refused) {
            (0, Some(refused)) if !self.accepted => Err(refused.clone()),
            (0, _) => Ok(()),
            (1, _) => Err(format!("{root}: {}: 1 place is damaged{advice}", self.totals())),
            (many, _) => Err(format!("{root}: {}: {many} places are damaged{advice}", self.totals())),
        }
    }

    fn is_sound(&self) -> bool {
        self.damaged == 0
    }

    pub(super) fn totals(&self) -> String {
        let plural = |count: u64| if count == 1 { "" } else { "s" };
        let partitions = u64::try_from(self.partitions).unwrap_or(u64::MAX);
        format!(
            "{} partition{}, {} record{}, {}",
            grouped(partitions),
            plural(partitions),
            grouped(self.records),
            plural(self.records),
            size::decimal(self.bytes)
        )
    }
}

/// Prints the progress of a long run to standard error.
pub(crate) struct Progress<'a> {
    clock: &'a Clock,
    last_printed: Duration,
    read: u64,
    total: u64,
}

impl<'a> Progress<'a> {
    pub(super) fn new(clock: &'a Clock, total: u64) -> Self {
        Self { clock, last_printed: clock.exact(), read: 0, total }
    }

    pub(super) fn read(&mut self, bytes: u64) {
        self.read = self.read.saturating_add(bytes);
        let now = self.clock.exact();
        if now.saturating_sub(self.last_printed) > PROGRESS_INTERVAL {
            self.last_printed = now;
            // A failure to print progress does not affect the report.
            drop(writeln!(io::stderr(), "{} of {} read", size::decimal(self.read), size::decimal(self.total)));
        }
    }
}

/// Formats a number with thousands separators.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.char_indices() {
        if at > 0 && digits.len().saturating_sub(at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted() {
        let numbers = [0, 999, 1_000, 1_234_567].map(grouped);
        assert_eq!(numbers, ["0", "999", "1,000", "1,234,567"]);
    }
}
