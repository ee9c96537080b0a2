//! What a cluster remembers about its leaders. Each *note* is an empty directory, whose name has the facts.
//!
//! Earlier releases keep and ignore such directories, so notes need no format of their own. No export has them.

use oncelog_store::StoreError;

use crate::journal::format::Entry;
use crate::journal::writer::Writer;
use crate::services::backend::Position;
use crate::state::directory::Directory;

const TERM: &str = "term.";
/// A rescue of an earlier leader than these is kept, unless the journal or a checkpoint still shows its frame.
const MAX_TERMS: usize = 8;

/// The name has no hyphen, so that it is never a partition's.
fn name_of(kind: &str, numbers: [i64; 2]) -> String {
    format!("{kind}{}.{}", numbers[0].cast_unsigned(), numbers[1].cast_unsigned())
}

fn numbers_of(kind: &str, name: &str) -> Option<[i64; 2]> {
    let (first, second) = name.strip_prefix(kind)?.split_once('.')?;
    Some([first.parse::<u64>().ok()?.cast_signed(), second.parse::<u64>().ok()?.cast_signed()])
}

/// The last frame of a former leader in this journal. All its earlier frames were in the journal too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Term {
    last: i64,
    writer: i64,
}

impl Term {
    pub(crate) fn ending_with(at: Position) -> Self {
        Self { last: at.number, writer: at.writer }
    }

    pub(crate) fn named(dir: &str) -> Option<Self> {
        numbers_of(TERM, dir).map(|[last, writer]| Self { last, writer })
    }

    fn name(self) -> String {
        name_of(TERM, [self.last, self.writer])
    }

    pub(crate) fn includes(self, at: Position) -> bool {
        at.writer == self.writer && at.number <= self.last
    }
}

impl Directory {
    fn notes(&self, kind: &'static str) -> impl Iterator<Item = &str> {
        let names = self.dirs().range(kind.to_owned()..).map(|(name, _)| name.as_str());
        names.take_while(move |name| name.starts_with(kind))
    }

    /// Oldest first.
    pub(crate) fn terms(&self) -> Vec<Term> {
        let mut terms: Vec<Term> = self.notes(TERM).filter_map(Term::named).collect();
        terms.sort_unstable();
        terms
    }
}

fn unsent(error: std::io::Error) -> StoreError {
    StoreError::from_write("a note about the cluster's leaders", &error)
}

impl Writer {
    /// Notes the frame that this leader's claim follows. The last leader may upload a rescue after that frame is trimmed.
    pub fn note_predecessor(&self, last: Position) -> Result<(), StoreError> {
        let mut state = self.mirror.state.lock();
        for old in state.directory.terms().iter().rev().skip(MAX_TERMS - 1) {
            state.send(Entry::RemoveDir(old.name())).map_err(unsent)?;
        }
        state.send(Entry::CreateDir(Term::ending_with(last).name())).map_err(unsent)
    }
}
