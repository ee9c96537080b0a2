//! Beside each root, a restore leaves a *receipt* of what it has found and chosen.
//!
//! A root has the time of its restore, and hides the states before it. With the receipt, a restore that is repeated before any
//! broker has run names the same times and losses as the first, and the same state that undoes it.

use bytes::Bytes;

use oncelog_engine::fields::{RowReader, RowWriter};
use oncelog_store::StoreError;

use super::EmergencySnapshotUse;
use super::plan::FORKED;
use crate::journal::format::{decode_list, seal, unseal};
use crate::services::backend::FramePosition;

const VERSION: u8 = 1;

/// Where the latest state has come from, and what even that lacks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Provenance {
    pub(super) has_journal: bool,
    pub(super) rescue: EmergencySnapshotUse,
    pub(super) led_until_wall_ms: Option<i64>,
    pub(super) given_up: Vec<String>,
}

/// The earlier state that `--at` has chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Earlier {
    pub(super) at_wall_ms: i64,
    pub(super) wall_ms: i64,
}

/// Later releases may add fields at the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Receipt {
    /// The checkpoint that has the latest state.
    pub(super) latest: FramePosition,
    pub(super) provenance: Provenance,
    /// `None` if the root has the latest state.
    pub(super) earlier: Option<Earlier>,
}

impl Receipt {
    pub(super) fn encode(&self, root: FramePosition) -> Bytes {
        let Self { latest, provenance, earlier } = self;
        let mut out = RowWriter::versioned(VERSION);
        out.i64(latest.number).i64(latest.writer).i64(latest.lap).u8(provenance.has_journal.into());
        out.u8(match provenance.rescue {
            EmergencySnapshotUse::None => 0,
            EmergencySnapshotUse::Used => 1,
            EmergencySnapshotUse::PassedOver(_) => 2,
        });
        match provenance.led_until_wall_ms {
            Some(wall_ms) => out.u8(1).i64(wall_ms),
            None => out.u8(0),
        };
        out.count(provenance.given_up.len());
        provenance.given_up.iter().for_each(|damage| _ = out.text(damage));
        match earlier {
            Some(earlier) => out.u8(1).i64(earlier.at_wall_ms).i64(earlier.wall_ms),
            None => out.u8(0),
        };
        seal(out, root)
    }

    pub(super) fn decode(bytes: &[u8], root: FramePosition) -> Result<Self, StoreError> {
        let what = || format!("the receipt of restore {} in the bucket", root.number);
        unseal(bytes, root, VERSION, &what, |_, mut from| Self::decode_fields(&mut from))
    }

    fn decode_fields(from: &mut RowReader<'_>) -> Option<Self> {
        let latest = FramePosition { number: from.i64()?, writer: from.i64()?, lap: from.i64()? };
        let has_journal = from.u8()? != 0;
        let rescue = match from.u8()? {
            0 => EmergencySnapshotUse::None,
            1 => EmergencySnapshotUse::Used,
            _ => EmergencySnapshotUse::PassedOver(FORKED),
        };
        let led_until_wall_ms = if from.u8()? == 0 { None } else { Some(from.i64()?) };
        let given_up = decode_list(from, |from| from.text().map(str::to_owned))?;
        let earlier =
            if from.u8()? == 0 { None } else { Some(Earlier { at_wall_ms: from.i64()?, wall_ms: from.i64()? }) };
        Some(Self { latest, provenance: Provenance { has_journal, rescue, led_until_wall_ms, given_up }, earlier })
    }
}
