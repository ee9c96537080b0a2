//! The latest offset of each key, within a fixed amount of memory.

use std::hash::{DefaultHasher, Hasher};

use crate::Offset;
use crate::batch::thin::KeyId;

const OFFSET_BYTES: usize = size_of::<Offset>();
const SLOT_BYTES: usize = size_of::<u32>();
const FIRST_SLOTS: usize = 4;

/// This holds one key of any length, so every pass makes progress.
const MIN_BYTES: usize = 64;

/// A hash table that stores and compares the keys themselves. A hash only says where to start looking, so a collision
/// costs time and never a record.
pub struct CompactionKeyMap {
    seed: u64,
    /// The position of an entry plus one, or 0 for a free slot. The length is a power of two.
    slots: Vec<u32>,
    max_slots: usize,
    /// An offset and a key id for each key.
    entries: Vec<u8>,
    max_entry_bytes: usize,
    keys: usize,
}

/// A key's slot and the position of its entry, or the free slot that it would get.
struct Found {
    slot: usize,
    entry: Option<usize>,
}

impl CompactionKeyMap {
    /// Creates a map that grows to at most `max_bytes`. With a random `seed`, a producer cannot choose keys that collide.
    pub fn new(max_bytes: usize, seed: u64) -> Self {
        let max_bytes = max_bytes.clamp(MIN_BYTES, usize::try_from(u32::MAX).unwrap_or(usize::MAX));
        let max_slots = 1_usize << (max_bytes / 4 / SLOT_BYTES).ilog2();
        let max_entry_bytes = max_bytes.saturating_sub(max_slots.saturating_mul(SLOT_BYTES));
        // Growing would copy the entries and briefly need their memory twice. Untouched pages cost nothing.
        let entries = Vec::with_capacity(max_entry_bytes);
        Self { seed, slots: vec![0; FIRST_SLOTS], max_slots, entries, max_entry_bytes, keys: 0 }
    }

    /// Sets a key's offset. Returns false, and changes nothing, if the key is new and the map is full.
    pub fn insert(&mut self, key: &KeyId, offset: Offset) -> bool {
        let key = key.bytes();
        if let Some(stored) = self.find(key).entry.and_then(|at| self.entries.get_mut(at..)?.first_chunk_mut()) {
            *stored = offset.to_ne_bytes();
            return true;
        }
        let at = self.entries.len();
        if at.saturating_add(OFFSET_BYTES).saturating_add(key.len()) > self.max_entry_bytes {
            return false;
        }
        if self.keys >= (self.slots.len() / 4).saturating_mul(3) {
            if self.slots.len() >= self.max_slots {
                return false;
            }
            self.grow();
        }
        self.entries.extend_from_slice(&offset.to_ne_bytes());
        self.entries.extend_from_slice(key);
        self.link(at);
        self.keys = self.keys.saturating_add(1);
        true
    }

    pub fn get(&self, key: &KeyId) -> Option<Offset> {
        self.offset_at(self.find(key.bytes()).entry?)
    }

    /// Passes the encoded keys and their offsets to `take` in the order of the keys, and empties the map.
    pub fn drain<E>(&mut self, mut take: impl FnMut(&[u8], Offset) -> Result<(), E>) -> Result<(), E> {
        let mut used = std::mem::replace(&mut self.slots, vec![0; FIRST_SLOTS]);
        used.retain(|slot| *slot != 0);
        let entry = |slot: &u32| usize::try_from(*slot).unwrap_or(0).saturating_sub(1);
        used.sort_unstable_by_key(|slot| self.key_at(entry(slot)));
        let taken = used.iter().map(entry).try_for_each(|at| take(self.key_at(at), self.offset_at(at).unwrap_or(0)));
        self.entries.clear();
        self.keys = 0;
        taken
    }

    fn offset_at(&self, at: usize) -> Option<Offset> {
        self.entries.get(at..)?.first_chunk().copied().map(Offset::from_ne_bytes)
    }

    /// The memory in use.
    pub fn bytes(&self) -> usize {
        self.entries.len().saturating_add(self.slots.len().saturating_mul(SLOT_BYTES))
    }

    fn find(&self, key: &[u8]) -> Found {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.seed);
        hasher.write(key);
        let mask = self.slots.len().saturating_sub(1);
        let mut slot = usize::try_from(hasher.finish() >> 32).unwrap_or_default() & mask;
        loop {
            match self.slots.get(slot).and_then(|stored| usize::try_from(*stored).ok()?.checked_sub(1)) {
                Some(at) if self.key_at(at) != key => slot = slot.wrapping_add(1) & mask,
                entry => return Found { slot, entry },
            }
        }
    }

    fn key_at(&self, at: usize) -> &[u8] {
        KeyId::at_front(self.entries.get(at.saturating_add(OFFSET_BYTES)..).unwrap_or_default())
    }

    fn link(&mut self, at: usize) {
        let slot = self.find(self.key_at(at)).slot;
        if let Some(slot) = self.slots.get_mut(slot) {
            *slot = u32::try_from(at.saturating_add(1)).unwrap_or_default();
        }
    }

    /// Doubles the slots. The old ones are freed first, because the entries are enough to fill the new ones.
    fn grow(&mut self) {
        let slots = std::mem::take(&mut self.slots).len().saturating_mul(2);
        self.slots = vec![0; slots];
        let mut at = 0_usize;
        while at < self.entries.len() {
            self.link(at);
            at = at.saturating_add(OFFSET_BYTES).saturating_add(self.key_at(at).len());
        }
    }
}
