//! Maps ranges of a file to where their bytes are.

use std::ops::Range;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ByteSpan<T> {
    pub(crate) range: Range<u64>,
    pub(crate) value: T,
}

/// Ranges that are sorted, not empty, and do not overlap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ByteSpans<T>(Vec<ByteSpan<T>>);

impl<T> Default for ByteSpans<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

pub(crate) fn length(range: &Range<u64>) -> u64 {
    range.end.saturating_sub(range.start)
}

/// The result is empty if they do not overlap.
pub(crate) fn intersection(one: &Range<u64>, other: &Range<u64>) -> Range<u64> {
    let start = one.start.max(other.start);
    start..one.end.min(other.end).max(start)
}

impl<T: Clone> ByteSpans<T> {
    pub(crate) fn all(&self) -> &[ByteSpan<T>] {
        &self.0
    }

    fn indexes(&self, range: &Range<u64>) -> Range<usize> {
        let first = self.0.partition_point(|span| span.range.end <= range.start);
        first..self.0.partition_point(|span| span.range.start < range.end).max(first)
    }

    pub(crate) fn overlapping(&self, range: &Range<u64>) -> &[ByteSpan<T>] {
        self.0.get(self.indexes(range)).unwrap_or_default()
    }

    pub(crate) fn find(&self, pos: u64) -> Option<&ByteSpan<T>> {
        self.overlapping(&(pos..pos.saturating_add(1))).first()
    }

    /// Returns the parts of `range` that no span covers.
    pub(crate) fn gaps(&self, range: &Range<u64>) -> Vec<Range<u64>> {
        let mut gaps = Vec::new();
        let mut reached = range.start;
        for span in self.overlapping(range) {
            if reached < span.range.start {
                gaps.push(reached..span.range.start);
            }
            reached = span.range.end;
        }
        if reached < range.end {
            gaps.push(reached..range.end);
        }
        gaps
    }

    pub(crate) fn covers(&self, range: &Range<u64>) -> bool {
        self.gaps(range).is_empty()
    }

    /// Replaces whatever covers `range`.
    pub(crate) fn put(&mut self, range: Range<u64>, value: T) {
        self.replace(range, Some(value));
    }

    pub(crate) fn remove(&mut self, range: Range<u64>) {
        self.replace(range, None);
    }

    /// Removes everything from `length` on.
    pub(crate) fn cut(&mut self, length: u64) {
        self.replace(length..u64::MAX, None);
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.0.shrink_to_fit();
    }

    /// Returns the parts of the spans that lie within `range`.
    pub(crate) fn within(&self, range: &Range<u64>) -> impl Iterator<Item = ByteSpan<T>> + use<'_, T> {
        let spans = if range.is_empty() { &[] } else { self.overlapping(range) };
        let range = range.clone();
        spans.iter().map(move |span| ByteSpan { range: intersection(&span.range, &range), value: span.value.clone() })
    }

    /// Returns a copy of the spans that overlap `range`.
    pub(crate) fn part(&self, range: &Range<u64>) -> Self {
        Self(self.overlapping(range).to_vec())
    }

    fn replace(&mut self, range: Range<u64>, value: Option<T>) {
        if range.is_empty() {
            return;
        }
        let old = self.overlapping(&range);
        let rest = |span: &ByteSpan<T>, range: Range<u64>| {
            (!range.is_empty()).then(|| ByteSpan { range, value: span.value.clone() })
        };
        let before = old.first().and_then(|first| rest(first, first.range.start..range.start));
        let after = old.last().and_then(|last| rest(last, range.end..last.range.end));
        let replaced = self.indexes(&range);
        self.0.splice(replaced, [before, value.map(|value| ByteSpan { range, value }), after].into_iter().flatten());
    }
}
