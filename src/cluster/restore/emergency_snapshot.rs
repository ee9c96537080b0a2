//! A leader without its database saves the state after its last confirmed frame to the bucket. Stored names and messages
//! call this emergency snapshot a *rescue*.
//!
//! A rescue has the form of a checkpoint, but no journal entry names its objects and no broker starts from it. Only a
//! restore reads it. Its objects have names above the floor of every earlier cut, so garbage collection leaves them until
//! a checkpoint has passed the rescue. `checkpoints/emergency_snapshots.rs` decides from then on.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use crate::ClusterSizes;
use crate::checkpoints::cut::{Origin, Part, copy_meta, unreadable, upload};
use crate::checkpoints::manifest::{ListedFile, Manifest};
use crate::checkpoints::packing::{into_objects, new_ranges};
use crate::journal::format::{FileNumber, RetainedCheckpoint};
use crate::journal::writer::LeaderWriter;
use crate::services::backend::FramePosition;
use crate::state::file::{Content, read_held};
use crate::state::spans::length;

/// A rescue under way. It never calls the database, and can go on after its leader has ended.
pub struct EmergencySnapshot {
    own: RetainedCheckpoint,
    manifest: Manifest,
    /// The contents of the objects that are still to be uploaded.
    objects: Vec<Vec<Part>>,
}

impl EmergencySnapshot {
    /// Holds all that the bucket lacks of the confirmed state.
    pub fn begin(writer: &LeaderWriter) -> Result<Self, StoreError> {
        let replicated_state = &writer.replicated_state;
        let mut replica = replicated_state.replica.lock();
        let mut state = replicated_state.state.lock();
        let commits = state.take_confirmed_commits();
        let mut confirmed = state.confirmed();
        let next_file = state.directory.next_file;
        drop(state);
        replica.apply(&commits)?;
        replica.verify()?;
        let mut objects = copy_meta(replicated_state).map_err(unreadable)?;
        drop(replica);

        let own =
            RetainedCheckpoint { at: confirmed.at, wall_ms: confirmed.wall_ms, floor: writer.floor(), is_root: false };
        let mut manifest =
            Manifest { format: confirmed.format, checkpoints: vec![own], next_file, ..Manifest::default() };
        let mut parts = Vec::new();
        for (dir, names) in confirmed.dirs {
            for (name, number) in names {
                let path = format!("{dir}/{name}");
                let content = confirmed.files.remove(&number);
                let content = content.ok_or_else(|| StoreError::Broken(format!("the confirmed {path} is unknown")))?;
                parts.extend(list_file(&mut manifest, path, number, &content, replicated_state.sizes())?);
            }
            manifest.dirs.push(dir);
        }
        objects.extend(into_objects(parts, |part| length(&part.range), replicated_state.sizes()));
        Ok(Self { own, manifest, objects })
    }

    /// The last frame that it includes.
    pub fn at(&self) -> FramePosition {
        self.own.at
    }

    /// Uploads the next objects, or at last the manifest, and returns whether the rescue is in the bucket. After `Busy` the
    /// step can be repeated.
    pub fn step(&mut self, writer: &LeaderWriter) -> Result<bool, StoreError> {
        if self.objects.is_empty() {
            writer
                .replicated_state
                .witnessed(&|| writer.replicated_state.bucket.put_rescue(self.own.at, &self.manifest))?;
            writer.replicated_state.counters.rescue_wall_ms.store(self.own.wall_ms, Ordering::Relaxed);
            return Ok(true);
        }
        let next = self.objects.split_off(self.objects.len().saturating_sub(writer.replicated_state.sizes().uploads));
        let mut outcome = Ok(false);
        for (uploaded, parts) in writer
            .replicated_state
            .in_parallel(next, |parts| (upload(&writer.replicated_state, writer.open_name().name, &parts), parts))
        {
            match uploaded {
                Ok(pieces) => pieces.into_iter().for_each(|(file, piece)| self.manifest.put(file, piece)),
                Err(error) => {
                    if !is_in(Bug::RescueSkipsFailedUpload) {
                        self.objects.push(parts);
                    }
                    outcome = Err(error);
                }
            }
        }
        outcome
    }
}

/// Adds a file to the manifest, and returns the parts that the bucket lacks of it.
fn list_file(
    manifest: &mut Manifest,
    path: String,
    number: FileNumber,
    content: &Content,
    sizes: &ClusterSizes,
) -> Result<Vec<Part>, StoreError> {
    let mut inline = Vec::new();
    let mut parts = Vec::new();
    if content.sent < sizes.inline_bytes && content.pieces.all().is_empty() {
        read_held(&content.local, &(0..content.sent), &mut inline).map_err(unreadable)?;
    } else {
        let file = Some(manifest.files.len());
        let part = |range| Part { file, from: Origin::Held(content.local.part(&range)), range };
        parts.extend(new_ranges(content, sizes).into_iter().map(part));
    }
    let pieces = Arc::clone(&content.pieces);
    manifest.files.push(ListedFile { path, number, modified_ms: content.modified_ms, inline: inline.into(), pieces });
    Ok(parts)
}
