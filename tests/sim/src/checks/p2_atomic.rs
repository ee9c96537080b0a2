//! P2: all batches of a transaction share one outcome, which agrees with the request and the response.

use oncelog_engine::Outcome;
use oncelog_runtime::harness::Harness;

use super::FinalState;
use super::end_to_end::is_kept;
use crate::history::{Attempt, History};

pub fn check(harness: &Harness, history: &History, found: &FinalState) {
    for attempt in &history.attempts {
        let visible = |number: &u64| found.visible.contains(number);
        let any = attempt.batches.iter().any(visible);
        // Batches removed by topic deletion or retention are skipped.
        let kept = |number: &&u64| is_kept(harness, history.of(**number).part, history.ever_acked(**number));
        let lost: Vec<&u64> = attempt.batches.iter().filter(kept).filter(|number| !visible(number)).collect();
        let context = || context(attempt, history, found);
        assert!(!(attempt.aborted && any), "P2, P3: aborted by an operator, and visible: {}", context());
        match attempt.reported {
            Some(Outcome::Commit) => assert!(lost.is_empty(), "P1, P2: committed, without {lost:?}: {}", context()),
            Some(Outcome::Abort) => assert!(!any, "P2, P3: aborted, and visible: {}", context()),
            None if any => {
                assert_eq!(attempt.asked, Some(Outcome::Commit), "P2: nobody asked for a commit: {}", context());
                assert!(lost.is_empty(), "P2: torn, without {lost:?}: {}", context());
            }
            None => {}
        }
    }
}

fn context(attempt: &Attempt, history: &History, found: &FinalState) -> String {
    let batch = |number: &u64| {
        let (stored, visible) = (found.stored.get(number), found.visible.contains(number));
        format!("{number}: {:?} stored {stored:?} visible {visible}", history.of(*number))
    };
    format!("{attempt:#?} {:#?}", attempt.batches.iter().map(batch).collect::<Vec<_>>())
}
