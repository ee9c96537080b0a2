//! The objects of one cluster: `ID/data/…` holds pieces, `ID/checkpoints/…` and `ID/rescues/…` manifests, `ID/tails/…` the
//! frames before a deletion, and `ID/signs/…` the leaders' signs of life. None of these ever changes.

use std::sync::Arc;

use bytes::Bytes;

use oncelog_store::StoreError;

use super::Setup;
use super::backend::{Objects, Position, Unavailable};
use super::format::{FORMAT, ObjectName, Piece, Retained, numbers};
use super::manifest::Manifest;
use super::signs::Sign;
use super::tails::{TailName, reaches};

const CHECKPOINTS: &str = "checkpoints";
const RESCUES: &str = "rescues";

#[derive(Clone)]
pub struct Bucket {
    objects: Arc<dyn Objects>,
    id: String,
    /// The highest format that this process knows.
    pub(super) known_format: u8,
}

/// What a cluster keeps in the bucket.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BucketUsage {
    /// The retained checkpoints, oldest first.
    pub checkpoints: Vec<Retained>,
    /// The size of the newest one's files.
    pub live_bytes: u64,
    /// The size of all objects with pieces.
    pub stored_bytes: u64,
    /// The number of objects that the newest checkpoint names and the bucket lacks.
    pub missing: usize,
}

impl BucketUsage {
    /// Whether a journal that reached `last` before the bucket was read has been trimmed after a checkpoint that the bucket
    /// lacks. A lap begins only after a checkpoint in the lap before.
    pub fn lacks_checkpoint_of(&self, last: Position) -> bool {
        last.lap > self.checkpoints.last().map_or(0, |newest| newest.at.lap + 1)
    }
}

fn position_text(at: &Position) -> String {
    format!("{:020}-{:020}-{:020}", at.number, at.writer, at.lap)
}

impl Bucket {
    pub fn new(objects: Arc<dyn Objects>, id: &str) -> Self {
        Self { objects, id: id.to_owned(), known_format: FORMAT }
    }

    pub(super) fn of(setup: &Setup, id: &str) -> Self {
        Self { known_format: setup.format, ..Self::new(Arc::clone(&setup.objects), id) }
    }

    pub fn id(&self) -> &str {
        &self.id
    }

    pub(super) fn data_name(&self, name: &ObjectName) -> String {
        format!("{}/data/{name}", self.id)
    }

    pub(super) fn checkpoint_name(&self, at: &Position) -> String {
        self.manifest_name(CHECKPOINTS, at)
    }

    fn manifest_name(&self, folder: &str, at: &Position) -> String {
        format!("{}/{folder}/{}", self.id, position_text(at))
    }

    fn draft_name(&self) -> String {
        format!("{}/draft", self.id)
    }

    /// Takes the whole name of an object, and downloads nothing.
    pub(super) fn has(&self, name: &str) -> Result<bool, Unavailable> {
        Ok(self.objects.get(name, Some(0..0))?.is_some())
    }

    /// Whether the checkpoints are those of an adoption that is not final. This holds whatever database is used.
    pub(super) fn is_draft(&self) -> Result<bool, Unavailable> {
        Ok(self.objects.get(&self.draft_name(), None)?.is_some())
    }

    pub(super) fn mark_draft(&self) -> Result<(), Unavailable> {
        self.objects.put(&self.draft_name(), Bytes::from_static(b"An adoption is not final yet.\n"))
    }

    pub(super) fn end_draft(&self) -> Result<(), Unavailable> {
        self.objects.delete(&[self.draft_name()])
    }

    fn left_name(&self) -> String {
        format!("{}/left", self.id)
    }

    /// Notes that the checkpoint `at` has all that the cluster's halted database had.
    pub(super) fn note_leaving(&self, at: Position) -> Result<(), Unavailable> {
        self.objects.put(&self.left_name(), position_text(&at).into())
    }

    pub(super) fn has_left_at(&self, at: Position) -> Result<bool, Unavailable> {
        Ok(self.objects.get(&self.left_name(), None)?.is_some_and(|noted| noted == position_text(&at)))
    }

    pub(super) fn forget_leaving(&self) -> Result<(), Unavailable> {
        self.objects.delete(&[self.left_name()])
    }

    fn copying_name(&self) -> String {
        format!("{}/copying", self.id)
    }

    /// Notes whose objects this folder gets, so that an interrupted copy can go on.
    pub(super) fn begin_copy_of(&self, original: &Self) -> Result<(), Unavailable> {
        self.objects.put(&self.copying_name(), original.id.clone().into())
    }

    pub(super) fn is_copy_of(&self, original: &Self) -> Result<bool, Unavailable> {
        Ok(self.objects.get(&self.copying_name(), None)?.is_some_and(|noted| noted == original.id))
    }

    pub(super) fn end_copy(&self) -> Result<(), Unavailable> {
        self.objects.delete(&[self.copying_name()])
    }

    /// Writes and deletes an object. A failure leaves at most one for each node id.
    pub(super) fn probe(&self, node: i32) -> Result<(), Unavailable> {
        let name = format!("{}/probes/{node}", self.id);
        self.objects.put(&name, Bytes::from_static(b"A follower tests its access.\n"))?;
        self.objects.delete(&[name])
    }

    fn sign_name(&self, name: &ObjectName) -> String {
        format!("{}/signs/{name}", self.id)
    }

    pub(super) fn put_sign(&self, name: ObjectName, bytes: Bytes) -> Result<(), Unavailable> {
        self.objects.put(&self.sign_name(&name), bytes)
    }

    /// Returns the names of all signs. The last is the last leader's newest.
    pub(super) fn signs(&self) -> Result<Vec<ObjectName>, Unavailable> {
        let listed = self.objects.list(&format!("{}/signs", self.id))?;
        Ok(listed.iter().filter_map(|object| ObjectName::parse(&object.name)).collect())
    }

    /// Returns the last leader's newest sign. A damaged one counts as none, which makes a restore more careful.
    pub fn last_sign(&self) -> Result<Option<Sign>, StoreError> {
        let mut replaced = None;
        while let Some(name) = self.signs()?.pop().filter(|name| Some(*name) != replaced) {
            match self.objects.get(&self.sign_name(&name), None)?.map(|bytes| Sign::decode(&bytes, name)) {
                Some(Err(StoreError::Damaged(_))) => break,
                Some(decoded) => return decoded.map(Some),
                None => replaced = Some(name),
            }
        }
        Ok(None)
    }

    pub(super) fn delete_signs(&self, names: &[ObjectName]) -> Result<(), Unavailable> {
        self.objects.delete(&names.iter().map(|name| self.sign_name(name)).collect::<Vec<String>>())
    }

    /// Loads the newest of `positions` for which neither the manifest nor `load` finds damage, or reports the damage of the
    /// newest.
    pub(super) fn newest_whole<T>(
        &self,
        positions: &[Position],
        mut load: impl FnMut(Position, Manifest) -> Result<T, StoreError>,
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

    pub(super) fn put_data(&self, name: &ObjectName, bytes: Bytes) -> Result<(), Unavailable> {
        self.objects.put(&self.data_name(name), bytes)
    }

    /// Downloads and verifies a piece. An object that is missing or wrong is `Damaged`.
    pub(super) fn piece(&self, piece: &Piece) -> Result<Bytes, StoreError> {
        let range = u64::from(piece.offset)..u64::from(piece.offset) + u64::from(piece.length);
        self.verified(piece, self.objects.get(&self.data_name(&piece.object), Some(range))?)
    }

    pub(super) fn object(&self, name: &ObjectName) -> Result<Option<Bytes>, Unavailable> {
        self.objects.get(&self.data_name(name), None)
    }

    pub(super) fn verified(&self, piece: &Piece, bytes: Option<Bytes>) -> Result<Bytes, StoreError> {
        let damaged = |why| Err(StoreError::damaged(format!("object {} {why}", self.data_name(&piece.object))));
        match bytes {
            Some(bytes) if u32::try_from(bytes.len()) == Ok(piece.length) && crc32c::crc32c(&bytes) == piece.crc => {
                Ok(bytes)
            }
            Some(_) => damaged("in the bucket does not match its checksum"),
            None => damaged("is missing from the bucket"),
        }
    }

    /// Returns the objects with pieces, each with its size. Names of another form are not ours.
    pub(super) fn data(&self) -> Result<Vec<(ObjectName, u64)>, Unavailable> {
        let listed = self.objects.list(&format!("{}/data", self.id))?;
        Ok(listed.iter().filter_map(|object| Some((ObjectName::parse(&object.name)?, object.bytes))).collect())
    }

    pub(super) fn delete_data(&self, names: &[ObjectName]) -> Result<(), Unavailable> {
        self.objects.delete(&names.iter().map(|name| self.data_name(name)).collect::<Vec<String>>())
    }

    /// Returns the positions of all manifests, oldest first.
    pub fn manifests(&self) -> Result<Vec<Position>, Unavailable> {
        self.positions(CHECKPOINTS)
    }

    /// Returns the positions of all rescues, oldest first.
    pub fn rescues(&self) -> Result<Vec<Position>, Unavailable> {
        self.positions(RESCUES)
    }

    fn positions(&self, folder: &str) -> Result<Vec<Position>, Unavailable> {
        let listed = self.objects.list(&format!("{}/{folder}", self.id))?;
        let positions = listed.iter().filter_map(|object| numbers(&object.name));
        Ok(positions.map(|[number, writer, lap]| Position { number, writer, lap }).collect())
    }

    pub(super) fn manifest(&self, at: Position) -> Result<Manifest, StoreError> {
        self.manifest_in(CHECKPOINTS, at)
    }

    pub(super) fn rescue(&self, at: Position) -> Result<Manifest, StoreError> {
        self.manifest_in(RESCUES, at)
    }

    /// Returns the time of the newest rescue, if it is beyond the newest checkpoint.
    pub fn rescued_wall_ms(&self) -> Result<Option<i64>, StoreError> {
        let newest = self.manifests()?.pop().unwrap_or_default();
        let Some(at) = self.rescues()?.pop().filter(|at| at.number > newest.number) else { return Ok(None) };
        Ok(self.rescue(at)?.checkpoints.last().map(|own| own.wall_ms))
    }

    /// A missing manifest is `Busy`, because garbage collection may have deleted it since it was listed.
    fn manifest_in(&self, folder: &str, at: Position) -> Result<Manifest, StoreError> {
        let name = self.manifest_name(folder, &at);
        let bytes = self.objects.get(&name, None)?;
        Manifest::decode(
            &bytes.ok_or_else(|| StoreError::Busy(format!("object {name} is missing from the bucket")))?,
            at,
            self.known_format,
        )
    }

    pub(super) fn put_manifest(&self, at: Position, manifest: &Manifest) -> Result<(), Unavailable> {
        self.objects.put(&self.manifest_name(CHECKPOINTS, &at), manifest.encode(at))
    }

    pub(super) fn put_rescue(&self, at: Position, manifest: &Manifest) -> Result<(), Unavailable> {
        self.objects.put(&self.manifest_name(RESCUES, &at), manifest.encode(at))
    }

    pub(super) fn delete_rescues(&self, positions: &[Position]) -> Result<(), Unavailable> {
        self.objects.delete(&positions.iter().map(|at| self.manifest_name(RESCUES, at)).collect::<Vec<String>>())
    }

    pub(super) fn delete_manifests(&self, positions: &[Position]) -> Result<(), Unavailable> {
        self.objects.delete(&positions.iter().map(|at| self.manifest_name(CHECKPOINTS, at)).collect::<Vec<String>>())
    }

    pub(super) fn tail_name(&self, name: &TailName) -> String {
        format!("{}/tails/{name}", self.id)
    }

    /// Returns the objects of all tails in order, each with its size.
    pub(super) fn tails(&self) -> Result<Vec<(TailName, u64)>, Unavailable> {
        let listed = self.objects.list(&format!("{}/tails", self.id))?;
        Ok(listed.iter().filter_map(|object| Some((TailName::parse(&object.name)?, object.bytes))).collect())
    }

    /// Returns the time of the last state that each of these checkpoints' tails has, which is just before a deletion.
    pub fn times_before_deletions(&self, checkpoints: &[Retained]) -> Result<Vec<i64>, Unavailable> {
        let reaches = reaches(&self.tails()?);
        Ok(checkpoints.iter().filter_map(|base| reaches.get(&base.at.number).copied()).collect())
    }

    pub(super) fn tail(&self, name: &TailName) -> Result<Option<Bytes>, Unavailable> {
        self.objects.get(&self.tail_name(name), None)
    }

    pub(super) fn put_tail(&self, name: &TailName, bytes: Bytes) -> Result<(), Unavailable> {
        self.objects.put(&self.tail_name(name), bytes)
    }

    pub(super) fn delete_tails(&self, names: &[TailName]) -> Result<(), Unavailable> {
        self.objects.delete(&names.iter().map(|name| self.tail_name(name)).collect::<Vec<String>>())
    }

    /// Compares a manifest with the objects that are there.
    pub(super) fn usage_of(&self, manifest: &Manifest) -> Result<BucketUsage, Unavailable> {
        let data = self.data()?;
        let mut named = manifest.objects();
        data.iter().for_each(|(name, _)| _ = named.remove(name));
        Ok(BucketUsage {
            checkpoints: manifest.checkpoints.clone(),
            live_bytes: manifest.live_bytes(),
            stored_bytes: data.iter().map(|(_, bytes)| bytes).sum(),
            missing: named.len(),
        })
    }

    /// Reads the newest manifest and lists all objects.
    pub fn usage(&self) -> Result<BucketUsage, StoreError> {
        let Some(newest) = self.manifests()?.pop() else { return Ok(BucketUsage::default()) };
        Ok(self.usage_of(&self.manifest(newest)?)?)
    }
}
