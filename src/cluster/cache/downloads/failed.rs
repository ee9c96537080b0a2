//! Remembers for a moment which downloads have failed through a fault of their object.
//!
//! A scan reads ahead from each batch, so it would ask for the object after the last sound one again and again.

use oncelog_engine::SortedMap;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::error::DataDamage;

use crate::journal::format::{ObjectName, Piece};

/// An object that is put back is read again after this time.
const REMEMBERED_MS: i64 = 5_000;
/// An entry takes less than 1 KiB.
const MAX_DOWNLOADS: usize = 4_096;

/// By object and offset, each with its time.
#[derive(Default)]
pub(super) struct Failed(SortedMap<(ObjectName, u32), (DataDamage, i64)>);

impl Failed {
    pub(super) fn note(&mut self, piece: &Piece, damage: &DataDamage, now_mono_ms: i64) {
        self.0.retain(|_, (_, mono_ms)| now_mono_ms - *mono_ms < REMEMBERED_MS);
        if self.0.len() < MAX_DOWNLOADS && !is_in(Bug::FailedDownloadRepeated) {
            self.0.insert((piece.object, piece.offset), (damage.clone(), now_mono_ms));
        }
    }

    pub(super) fn recent(&self, piece: &Piece, now_mono_ms: i64) -> Option<DataDamage> {
        let (damage, mono_ms) = self.0.get(&(piece.object, piece.offset))?;
        (now_mono_ms - mono_ms < REMEMBERED_MS).then(|| damage.clone())
    }
}
