//! Known limitations, where a full disk ends the process although it should not. Remove an entry when it is fixed, so
//! that a regression is reported.

use oncelog_runtime::harness::flushes::is_journal_full;

use super::play::Phase;

/// Each entry has the phase, a fragment of the error, and a description.
const KNOWN: [(Phase, &str, &str); 2] = [
    // Startup must write its incarnation and the pending markers before serving. The server releases its disk reserve
    // for that. The harness has no reserve, like a server that has used it up.
    (Phase::Starting, "meta.db", "a start on a full disk fails, until there is room"),
    // The same holds for acknowledged batches that are only in the journal.
    (Phase::Starting, ".log", "a replay on a full disk fails, until there is room"),
];

/// Returns the known limitation, if any, that explains an exit on a full disk.
pub(super) fn limitation(phase: Phase, why: &str) -> Option<&'static str> {
    if phase == Phase::Serving && is_journal_full(why) {
        return Some("a copy-on-write file system refuses to overwrite the journal");
    }
    KNOWN.iter().find(|(when, words, _)| *when == phase && why.contains(words)).map(|(_, _, reason)| *reason)
}
