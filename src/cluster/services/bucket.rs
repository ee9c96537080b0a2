//! The objects of one cluster: `ID/data/…` holds pieces and pages, `ID/checkpoints/…` and `ID/rescues/…` manifests, `ID/tails/…` the
//! frames before a deletion, and `ID/signs/…` the leaders' signs of life. None of these ever changes.

mod data;
pub(crate) mod faulty;
mod unreadable;
mod usage;

use std::sync::Arc;

use bytes::Bytes;

use oncelog_store::StoreError;

pub(crate) use data::PAGES_AT_ONCE;
use faulty::{FaultyObjects, WHOLE};
use unreadable::IfUnreadable;
pub use usage::BucketUsage;

use crate::checkpoints::manifest::Manifest;
use crate::checkpoints::tails::{TailName, reaches};
use crate::journal::format::{FORMAT, ObjectName, Page, RetainedCheckpoint, numbers};
use crate::restore::heartbeat_objects::HeartbeatObject;
use crate::services::backend::{BucketObjects, FramePosition, Outage, Unavailable};
use crate::{ClusterSetup, ClusterSizes};

const CHECKPOINTS: &str = "checkpoints";
const RESCUES: &str = "rescues";
const RECEIPTS: &str = "restores";
/// The content of the mark of a draft, by which it differs from a foreign key with its name.
const DRAFT: &[u8] = b"An adoption is not final yet.\n";

/// `data` has its methods for pieces and pages, `unreadable` tells one failing object from an outage, and `usage` compares a
/// manifest with the objects.
#[derive(Clone)]
pub struct Bucket {
    objects: Arc<dyn BucketObjects>,
    id: String,
    /// The highest format that this process knows.
    pub(crate) known_format: u8,
    pub(crate) sizes: ClusterSizes,
    /// How many requests one call may make side by side.
    threads: usize,
    pub(crate) faulty: Arc<FaultyObjects>,
    if_unreadable: IfUnreadable,
}

fn position_text(at: &FramePosition) -> String {
    format!("{:020}-{:020}-{:020}", at.number, at.writer, at.lap)
}

/// No cluster id begins with a dot, and the back ends refuse to list such a name.
fn may_be_id(folder: &str) -> bool {
    !folder.starts_with('.')
}

impl Bucket {
    pub fn new(objects: Arc<dyn BucketObjects>, id: &str) -> Self {
        let threads = oncelog_store::StoreSizes::REAL.threads;
        Self {
            objects,
            id: id.to_owned(),
            known_format: FORMAT,
            sizes: ClusterSizes::REAL,
            threads,
            faulty: Arc::default(),
            if_unreadable: IfUnreadable::Busy,
        }
    }

    /// Returns those of the prefix's `folders` that have a checkpoint. The others hold no cluster that could be restored.
    pub fn clusters_among(objects: &Arc<dyn BucketObjects>, folders: &[String]) -> Result<Vec<String>, Unavailable> {
        let mut clusters = Vec::new();
        let mut refusal = None;
        for folder in folders.iter().filter(|folder| may_be_id(folder)) {
            match Self::new(Arc::clone(objects), folder).manifests() {
                Ok(manifests) if manifests.is_empty() => {}
                Ok(_) => clusters.push(folder.clone()),
                Err(error) if error.outage == Outage::Lasting => refusal = Some(error),
                Err(error) => return Err(error),
            }
        }
        // Beside a cluster, a folder that may not be listed is somebody else's. Without one, it may be the cluster.
        match refusal {
            Some(error) if clusters.is_empty() => Err(error),
            Some(_) | None => Ok(clusters),
        }
    }

    /// Returns those of the prefix's `folders` in which a cluster, an adoption or a copy has left anything that counts.
    pub fn used_among(objects: &Arc<dyn BucketObjects>, folders: &[String]) -> Result<Vec<String>, Unavailable> {
        let mut used = Vec::new();
        for folder in folders.iter().filter(|folder| may_be_id(folder)) {
            if Self::new(Arc::clone(objects), folder).is_used()? {
                used.push(folder.clone());
            }
        }
        Ok(used)
    }

    fn is_used(&self) -> Result<bool, Unavailable> {
        Ok(!self.manifests()?.is_empty()
            || !self.rescues()?.is_empty()
            || !self.signs()?.is_empty()
            || !self.tails()?.is_empty()
            || !self.data_from(ObjectName::default(), self.sizes.listed_objects)?.objects.is_empty()
            || self.is_draft()?)
    }

    pub(crate) fn of(setup: &ClusterSetup, id: &str) -> Self {
        Self::new(Arc::clone(&setup.objects), id).used_by(setup)
    }

    pub(crate) fn used_by(self, setup: &ClusterSetup) -> Self {
        Self { known_format: setup.format, sizes: setup.sizes, threads: setup.cache.sizes().threads, ..self }
    }

    pub fn id(&self) -> &str {
        &self.id
    }

    pub(crate) fn data_name(&self, name: &ObjectName) -> String {
        format!("{}/data/{name}", self.id)
    }

    /// The reverse of [`data_name`](Self::data_name).
    fn data_in(name: &str) -> Option<ObjectName> {
        ObjectName::parse(name.split_once("/data/")?.1)
    }

    /// Whether this is the whole name of an object with pieces or pages.
    pub fn is_data(name: &str) -> bool {
        Self::data_in(name).is_some()
    }

    pub fn is_sign(name: &str) -> bool {
        name.contains("/signs/")
    }

    pub(crate) fn checkpoint_name(&self, at: &FramePosition) -> String {
        self.manifest_name(CHECKPOINTS, at)
    }

    fn manifest_name(&self, folder: &str, at: &FramePosition) -> String {
        format!("{}/{folder}/{}", self.id, position_text(at))
    }

    fn draft_name(&self) -> String {
        format!("{}/draft", self.id)
    }

    /// Downloads all of an object that has no pieces.
    fn whole(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        let found = self.get(name, None).map_err(|unread| self.error_of(unread))?;
        self.faulty.note_sound(name, &WHOLE);
        Ok(found)
    }

    /// Whether the checkpoints are those of an adoption that is not final. This holds whatever database is used.
    pub(crate) fn is_draft(&self) -> Result<bool, Unavailable> {
        Ok(self.objects.get(&self.draft_name(), None)?.is_some_and(|text| text == DRAFT))
    }

    pub(crate) fn mark_draft(&self) -> Result<(), Unavailable> {
        self.objects.put(&self.draft_name(), Bytes::from_static(DRAFT))
    }

    pub(crate) fn end_draft(&self) -> Result<(), Unavailable> {
        self.objects.delete(&[self.draft_name()])
    }

    fn left_name(&self) -> String {
        format!("{}/left", self.id)
    }

    /// Notes that the checkpoint `at` has all that the cluster's halted database had.
    pub(crate) fn note_leaving(&self, at: FramePosition) -> Result<(), Unavailable> {
        self.objects.put(&self.left_name(), position_text(&at).into())
    }

    pub(crate) fn has_left_at(&self, at: FramePosition) -> Result<bool, Unavailable> {
        Ok(self.objects.get(&self.left_name(), None)?.is_some_and(|noted| noted == position_text(&at)))
    }

    pub(crate) fn forget_leaving(&self) -> Result<(), Unavailable> {
        self.objects.delete(&[self.left_name()])
    }

    /// Returns the receipt of the restore that has written this root.
    pub(crate) fn receipt(&self, root: FramePosition) -> Result<Option<Bytes>, Unavailable> {
        self.objects.get(&self.manifest_name(RECEIPTS, &root), None)
    }

    pub(crate) fn put_receipt(&self, root: FramePosition, bytes: Bytes) -> Result<(), Unavailable> {
        self.objects.put(&self.manifest_name(RECEIPTS, &root), bytes)
    }

    pub(crate) fn delete_receipts_except(&self, roots: &[FramePosition]) -> Result<(), Unavailable> {
        let old = self.positions(RECEIPTS)?.into_iter().filter(|at| !roots.contains(at));
        self.objects.delete(&old.map(|at| self.manifest_name(RECEIPTS, &at)).collect::<Vec<String>>())
    }

    fn copying_name(&self) -> String {
        format!("{}/copying", self.id)
    }

    /// Notes whose objects this folder gets, so that an interrupted copy can go on.
    pub(crate) fn begin_copy_of(&self, original: &Self) -> Result<(), Unavailable> {
        self.objects.put(&self.copying_name(), original.id.clone().into())
    }

    pub(crate) fn is_copy_of(&self, original: &Self) -> Result<bool, Unavailable> {
        Ok(self.objects.get(&self.copying_name(), None)?.is_some_and(|noted| noted == original.id))
    }

    pub(crate) fn end_copy(&self) -> Result<(), Unavailable> {
        self.objects.delete(&[self.copying_name()])
    }

    /// Writes and deletes an object. A failure leaves at most one for each node id.
    pub(crate) fn probe(&self, node: i32) -> Result<(), Unavailable> {
        let name = format!("{}/probes/{node}", self.id);
        self.objects.put(&name, Bytes::from_static(b"A follower tests its access.\n"))?;
        self.objects.delete(&[name])
    }

    fn sign_name(&self, name: &ObjectName) -> String {
        format!("{}/signs/{name}", self.id)
    }

    pub(crate) fn put_sign(&self, name: ObjectName, bytes: Bytes) -> Result<(), Unavailable> {
        self.objects.put(&self.sign_name(&name), bytes)
    }

    /// Returns the names of all signs. The last is the last leader's newest.
    pub(crate) fn signs(&self) -> Result<Vec<ObjectName>, Unavailable> {
        let listed = self.objects.list(&format!("{}/signs", self.id))?;
        Ok(listed.iter().filter_map(|object| ObjectName::parse(&object.name)).collect())
    }

    /// Returns the last leader's newest sign. A damaged one counts as none, which makes a restore more careful.
    pub fn last_sign(&self) -> Result<Option<HeartbeatObject>, StoreError> {
        let mut replaced = None;
        while let Some(name) = self.signs()?.pop().filter(|name| Some(*name) != replaced) {
            let read = self.whole(&self.sign_name(&name)).transpose();
            match read.map(|bytes| HeartbeatObject::decode(&bytes?, name)) {
                Some(Err(StoreError::Damaged(_))) => break,
                Some(decoded) => return decoded.map(Some),
                None => replaced = Some(name),
            }
        }
        Ok(None)
    }

    pub(crate) fn delete_signs(&self, names: &[ObjectName]) -> Result<(), Unavailable> {
        self.objects.delete(&names.iter().map(|name| self.sign_name(name)).collect::<Vec<String>>())
    }

    /// Loads the newest of `positions` for which neither the manifest nor `load` finds damage, or reports the damage of the
    /// newest.
    pub(crate) fn newest_whole<T>(
        &self,
        positions: &[FramePosition],
        mut load: impl FnMut(FramePosition, Manifest) -> Result<T, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        let mut damage = None;
        for at in positions.iter().rev() {
            match self.manifest(*at).and_then(|manifest| load(*at, manifest)) {
                Err(error @ StoreError::Damaged(_)) => damage = damage.or(Some(error)),
                loaded => return loaded.map(Some),
            }
        }
        damage.map_or(Ok(None), Err)
    }

    /// Returns the positions of all manifests, oldest first.
    pub fn manifests(&self) -> Result<Vec<FramePosition>, Unavailable> {
        self.positions(CHECKPOINTS)
    }

    /// Returns the positions of all rescues, oldest first.
    pub fn rescues(&self) -> Result<Vec<FramePosition>, Unavailable> {
        self.positions(RESCUES)
    }

    fn positions(&self, folder: &str) -> Result<Vec<FramePosition>, Unavailable> {
        let listed = self.objects.list(&format!("{}/{folder}", self.id))?;
        let positions = listed.iter().filter_map(|object| numbers(&object.name));
        Ok(positions.map(|[number, writer, lap]| FramePosition { number, writer, lap }).collect())
    }

    pub(crate) fn manifest(&self, at: FramePosition) -> Result<Manifest, StoreError> {
        self.manifest_in(CHECKPOINTS, at)
    }

    pub(crate) fn rescue(&self, at: FramePosition) -> Result<Manifest, StoreError> {
        self.manifest_in(RESCUES, at)
    }

    /// Returns the time of the newest rescue, if it is beyond the newest checkpoint.
    pub fn rescued_wall_ms(&self) -> Result<Option<i64>, StoreError> {
        let newest = self.manifests()?.pop().unwrap_or_default();
        let Some(at) = self.rescues()?.pop().filter(|at| at.number > newest.number) else { return Ok(None) };
        Ok(self.rescue(at)?.checkpoints.last().map(|own| own.wall_ms))
    }

    /// A missing manifest is `Busy`, because garbage collection may have deleted it since it was listed.
    fn manifest_in(&self, folder: &str, at: FramePosition) -> Result<Manifest, StoreError> {
        let name = self.manifest_name(folder, &at);
        let bytes = self.whole(&name)?;
        Manifest::decode(
            &bytes.ok_or_else(|| StoreError::Busy(format!("object {name} is missing from the bucket")))?,
            at,
            self.known_format,
            &|page| self.page(page),
        )
    }

    /// See [`Manifest::encode`].
    pub(crate) fn put_manifest(
        &self,
        at: FramePosition,
        manifest: &Manifest,
        layers: &[Page],
    ) -> Result<(), Unavailable> {
        self.objects.put(&self.manifest_name(CHECKPOINTS, &at), manifest.encode(at, layers))
    }

    pub(crate) fn put_rescue(&self, at: FramePosition, manifest: &Manifest) -> Result<(), Unavailable> {
        self.objects.put(&self.manifest_name(RESCUES, &at), manifest.encode(at, &[]))
    }

    pub(crate) fn delete_rescues(&self, positions: &[FramePosition]) -> Result<(), Unavailable> {
        self.objects.delete(&positions.iter().map(|at| self.manifest_name(RESCUES, at)).collect::<Vec<String>>())
    }

    pub(crate) fn delete_manifests(&self, positions: &[FramePosition]) -> Result<(), Unavailable> {
        self.objects.delete(&positions.iter().map(|at| self.manifest_name(CHECKPOINTS, at)).collect::<Vec<String>>())
    }

    pub(crate) fn tail_name(&self, name: &TailName) -> String {
        format!("{}/tails/{name}", self.id)
    }

    /// Returns the objects of all tails in order, each with its size.
    pub(crate) fn tails(&self) -> Result<Vec<(TailName, u64)>, Unavailable> {
        let listed = self.objects.list(&format!("{}/tails", self.id))?;
        Ok(listed.iter().filter_map(|object| Some((TailName::parse(&object.name)?, object.bytes))).collect())
    }

    /// Returns the time of the last state that each of these checkpoints' tails has, which is just before a deletion.
    pub fn times_before_deletions(&self, checkpoints: &[RetainedCheckpoint]) -> Result<Vec<i64>, Unavailable> {
        let reaches = reaches(&self.tails()?);
        Ok(checkpoints.iter().filter_map(|base| reaches.get(&base.at.number).copied()).collect())
    }

    pub(crate) fn tail(&self, name: &TailName) -> Result<Option<Bytes>, Unavailable> {
        self.objects.get(&self.tail_name(name), None)
    }

    pub(crate) fn put_tail(&self, name: &TailName, bytes: Bytes) -> Result<(), Unavailable> {
        self.objects.put(&self.tail_name(name), bytes)
    }

    pub(crate) fn delete_tails(&self, names: &[TailName]) -> Result<(), Unavailable> {
        self.objects.delete(&names.iter().map(|name| self.tail_name(name)).collect::<Vec<String>>())
    }
}
