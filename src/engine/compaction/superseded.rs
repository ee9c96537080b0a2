//! The records that a later one replaces, for a log with more keys than the [`CompactionKeyMap`](super::CompactionKeyMap) holds.

const WORD_BITS: i64 = u64::BITS as i64;

/// One bit for each record. Records are numbered from 0, because the offsets of an old log are sparse.
#[derive(Debug, Default)]
pub struct SupersededRecords {
    words: Vec<u64>,
    max_words: usize,
}

impl SupersededRecords {
    pub fn new(max_bytes: usize) -> Self {
        let max_words = max_bytes / 8;
        Self { words: Vec::with_capacity(max_words), max_words }
    }

    /// Whether the records below this number have a bit.
    pub fn holds(&self, records: i64) -> bool {
        records <= i64::try_from(self.max_words).unwrap_or(i64::MAX).saturating_mul(WORD_BITS)
    }

    pub fn insert(&mut self, record: i64) {
        let (at, bit) = place(record);
        if (self.words.len()..self.max_words).contains(&at) {
            self.words.resize(at.saturating_add(1), 0);
        }
        if let Some(word) = self.words.get_mut(at) {
            *word |= bit;
        }
    }

    pub fn contains(&self, record: i64) -> bool {
        let (at, bit) = place(record);
        self.words.get(at).is_some_and(|word| word & bit != 0)
    }
}

fn place(record: i64) -> (usize, u64) {
    (usize::try_from(record.div_euclid(WORD_BITS)).unwrap_or(usize::MAX), 1 << record.rem_euclid(WORD_BITS))
}
