//! Random changes of files and rows on a leader, compared with a model.
//!
//! The leader must read what it wrote, whatever is evicted. A new leader must have a state that the old one had sent, and
//! none older than its last confirm. Each retained checkpoint alone must give the state at its cut.

mod rescues;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_cluster::{CheckpointRun, ClusterDisk, ClusterRows, FinishedCheckpoint, LeaderWriter};
use oncelog_engine::Now;
use oncelog_engine::coordinator::rows::{ChangedRows, IdCounters, RowKey, RowValue};
use oncelog_engine::quota::{EntityName, QuotaEntity, QuotaRates as Quota};
use oncelog_store::StoreError;
use oncelog_store::disk::{Disk, File, read_file};
use oncelog_store::meta::CoordinatorStore;

use super::{Cluster, Did, Rates, moving};
use crate::dice::Dice;
use crate::vfs;
use rescues::Rescues;

const STEPS: usize = 1_500;
const DIRS: [&str; 3] = ["a-0", "b-0", "c-0"];
const NAMES: [&str; 5] = ["0.log", "1.log", "0.index", "1.snapshot", "x.tmp"];

/// What the journal's entries say.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct State {
    dirs: BTreeSet<String>,
    files: BTreeMap<String, Arc<Vec<u8>>>,
    /// One row that a single node's journal holds, and one that it omits.
    counter: i64,
    quota: Option<i64>,
}

/// A file with its unsent bytes, and the handle that wrote them.
type Written = (Vec<u8>, Option<Arc<dyn File>>);

struct Model {
    cluster: Cluster,
    dice: Dice,
    now: Now,
    writer: Arc<LeaderWriter>,
    disk: ClusterDisk,
    rows: ClusterRows,
    written: BTreeMap<String, Written>,
    /// The states since the last confirm, the current one last.
    sent: Vec<State>,
    /// The state at each cut, by its time.
    cuts: BTreeMap<i64, State>,
    retained: Vec<i64>,
    exported: Option<moving::Files>,
    /// `None` if no leader saves its state in this run.
    rescues: Option<Rescues>,
}

/// Runs one seed, and panics on a violation. Returns the number of checkpoints that it has restored and compared.
pub fn run(seed: u64) -> usize {
    play(seed, None).0
}

/// The same with leaders that save their confirmed state. Returns the number of rescues that it has restored and compared.
pub fn run_with_rescues(seed: u64) -> usize {
    play(seed, Some(Rescues::default())).1.map_or(0, |rescues| rescues.restored)
}

fn play(seed: u64, rescues: Option<Rescues>) -> (usize, Option<Rescues>) {
    vfs::begin_again();
    let mut dice = Dice::new(seed);
    let rates = Rates { checkpoints: dice.pick(&[1, 3]), ..Rates::new(&mut dice) };
    // The model does the restores itself, because it must know their state.
    let mut cluster = Cluster::new(dice.draw(), Rates { restores: 0, ..rates });
    cluster.has_sound_caches = true;
    let (writer, _) = cluster.take_over();
    let (disk, rows) = (ClusterDisk::new(Arc::clone(&writer)), ClusterRows::open(&writer).unwrap().0);
    let (written, sent, cuts, retained) = (BTreeMap::new(), vec![State::default()], BTreeMap::new(), Vec::new());
    let mut model = Model {
        cluster,
        dice,
        now: Now::default(),
        writer,
        disk,
        rows,
        written,
        sent,
        cuts,
        retained,
        exported: None,
        rescues,
    };
    let (mut restored, take_overs) = (0, model.dice.pick(&[60, 200, 600]));
    for _ in 0..STEPS {
        model.tick();
        let stepped = match model.dice.roll(8) {
            0..=3 => model.step_cluster().map(|count| restored += count),
            4 if model.dice.once_in(3) => {
                model.writer.confirm().map(|()| drop(model.sent.drain(..model.sent.len() - 1)))
            }
            5 if seed % 4 == 1 && model.dice.once_in(30) => {
                model.move_out_and_in();
                Ok(())
            }
            6 if model.rescues.is_some() && model.dice.once_in(6) => model.step_rescue(),
            _ => model.change(),
        };
        if model.dice.once_in(take_overs * 2) {
            let entries = model.dice.index(8);
            model.cluster.leader().process.die_after(Some(entries));
        }
        if stepped.is_err() || model.dice.once_in(take_overs) {
            model.take_over(rates.restores);
        }
    }
    model.take_over(0);
    (restored, model.rescues)
}

impl Model {
    fn tick(&mut self) {
        self.now.wall_ms += 1 + self.dice.ms(20);
        self.cluster.set_time(self.now);
    }

    fn state(&self) -> &State {
        self.sent.last().unwrap()
    }

    fn send(&mut self, change: impl FnOnce(&mut State)) {
        let mut next = self.state().clone();
        change(&mut next);
        self.sent.push(next);
    }

    fn step_cluster(&mut self) -> Result<usize, StoreError> {
        let writer = Arc::clone(&self.writer);
        let manifests_follow_entries = move |name: &str| {
            let is_own = name.contains("checkpoints") && writer.is_author_of(name);
            assert!(!is_own || writer.queued_pieces() == 0, "a manifest is uploaded before its pieces are confirmed");
        };
        self.cluster.objects.before_put(Some(Arc::new(manifests_follow_entries)));
        let did = self.cluster.step();
        self.cluster.objects.before_put(None);
        match did? {
            Did::Cut => drop(self.cuts.insert(self.now.wall_ms, self.state().clone())),
            Did::Collect(finished, _) => {
                self.check_collected_rescues(&finished);
                return Ok(self.check_checkpoints(&finished));
            }
            Did::Other => {}
        }
        Ok(0)
    }

    /// Restores the oldest retained checkpoint and another one, each from the bucket alone.
    fn check_checkpoints(&mut self, finished: &FinishedCheckpoint) -> usize {
        self.retained = finished.checkpoints.iter().map(|checkpoint| checkpoint.wall_ms).collect();
        if !self.dice.once_in(3) {
            return 0;
        }
        // A later checkpoint may have dropped some of them while their garbage was being collected.
        let history = self.history();
        let chosen = [self.retained[0], self.dice.pick(&self.retained)];
        let is_dropped = |wall_ms: &i64| history.last() > self.retained.last() && !history.contains(wall_ms);
        let kept: Vec<i64> = chosen.into_iter().filter(|wall_ms| !is_dropped(wall_ms)).collect();
        for &wall_ms in &kept {
            assert_eq!(Some(&self.state_at(wall_ms)), self.cuts.get(&wall_ms), "the checkpoint of {wall_ms}");
        }
        kept.len()
    }

    fn state_at(&self, wall_ms: i64) -> State {
        let mut alone = self.cluster.fork_bucket();
        alone.restore(Some(wall_ms)).unwrap();
        state_of(&alone.take_over().0)
    }

    /// Exports the cluster while its leader runs, and adopts the result, often over a draft of an earlier export.
    fn move_out_and_in(&mut self) {
        let Some(exported) = moving::export(&mut self.cluster) else { return };
        let draft = self.exported.replace(exported.clone()).filter(|_| !self.dice.once_in(3));
        let found = state_of(&moving::adopt(self.dice.draw(), draft.as_ref(), &exported));
        // A directory without files is left out.
        let with_dirs = |sent: &State| State { dirs: sent.dirs.clone(), ..found.clone() };
        let is_sent = self.sent.iter().any(|sent| self.is_sent(&with_dirs(sent)));
        assert!(is_sent, "an export has a state that was never sent, or is older than the last confirm: {found:?}");
    }

    fn is_sent(&self, found: &State) -> bool {
        self.sent.contains(found) || self.sent.windows(2).any(|pair| is_between(&pair[0], found, &pair[1]))
    }

    fn take_over(&mut self, restores: u64) {
        self.tick();
        // A checkpoint that was unfinished at the last collection may have changed the list, so only the newest is safe.
        if self.dice.once_in(restores)
            && let Some(wall_ms) = self.restorable()
        {
            let undo_wall_ms = self.cluster.restore(Some(wall_ms)).unwrap().undo_wall_ms.unwrap();
            let replaced = self.state_at(undo_wall_ms);
            assert!(self.is_sent(&replaced), "a restore cannot be undone: {replaced:?}");
            self.sent = vec![self.cuts[&wall_ms].clone()];
            self.now.wall_ms = self.history().pop().unwrap();
            self.cuts.extend([(undo_wall_ms, replaced), (self.now.wall_ms, self.state().clone())]);
            self.tick();
        }
        (self.writer, _) = self.cluster.take_over();
        self.cluster.objects.clear_faults();
        let found = state_of(&self.writer);
        assert!(
            self.is_sent(&found),
            "the new leader has a state that was never sent, or is older than the last confirm: {found:?}"
        );
        self.written = found.files.iter().map(|(path, bytes)| (path.clone(), (bytes.to_vec(), None))).collect();
        (self.disk, self.rows) =
            (ClusterDisk::new(Arc::clone(&self.writer)), ClusterRows::open(&self.writer).unwrap().0);
        self.sent = vec![found];
    }

    /// Returns the times of the checkpoints that the newest manifest retains.
    fn history(&self) -> Vec<i64> {
        let bucket = oncelog_cluster::Bucket::new(Arc::new(self.cluster.objects.fork()), super::ID);
        bucket.usage().unwrap().checkpoints.iter().map(|checkpoint| checkpoint.wall_ms).collect()
    }

    fn restorable(&mut self) -> Option<i64> {
        let history = self.history();
        (!history.is_empty()).then(|| self.dice.pick(&history))
    }

    fn change(&mut self) -> Result<(), StoreError> {
        let (dir, other) = (self.dice.pick(&DIRS), self.dice.pick(&DIRS));
        let (path, to) = (format!("{dir}/{}", self.dice.pick(&NAMES)), format!("{dir}/{}", self.dice.pick(&NAMES)));
        let (has_dir, exists) = (self.state().dirs.contains(dir), self.written.contains_key(&path));
        let done = match self.dice.roll(40) {
            _ if !has_dir => {
                self.disk.create_dir(Path::new(dir)).map(|()| self.send(|state| _ = state.dirs.insert(dir.to_owned())))
            }
            0 if !self.state().dirs.contains(other) => self.rename(dir, other),
            0 if self.dice.once_in(4) => self.remove_dir(dir),
            1..=3 => return self.commit(),
            4 => self.create(&path),
            _ if !exists => self.create(&path),
            5 => self.remove(&path),
            6 if path != to => self.rename(&path, &to),
            7..=9 => self.truncate(&path),
            10..=15 => self.read(&path),
            16..=25 => self.flush(&path),
            _ => self.append(&path),
        };
        match done.map_err(|error| StoreError::from_write(&path, &error)) {
            Ok(()) | Err(StoreError::Busy(_)) => Ok(()),
            Err(error) => Err(self.writer.check().expect_err(&format!("only a dead leader fails: {error}"))),
        }
    }

    fn commit(&mut self) -> Result<(), StoreError> {
        let (mut rows, counter, has_quota) = (ChangedRows::default(), self.state().counter + 1, self.dice.once_in(3));
        let ids = IdCounters { producer_ids_end: counter, next_producer_id: counter, next_part: 0 };
        if has_quota {
            let entity = QuotaEntity { user: EntityName::Default, client_id: EntityName::Absent };
            rows.put(RowKey::Quota(entity), Some(RowValue::Quota(Quota { produce: Some(counter), fetch: None })));
        }
        rows.put(RowKey::IdCounters, Some(RowValue::IdCounters(ids)));
        self.rows.commit(&rows)?;
        self.send(|state| (state.counter, state.quota) = (counter, has_quota.then_some(counter).or(state.quota)));
        Ok(())
    }

    fn create(&mut self, path: &str) -> io::Result<()> {
        let is_bulk = self.dice.once_in(3);
        let file = if is_bulk { self.disk.create_bulk(Path::new(path)) } else { self.disk.create(Path::new(path)) }?;
        self.written.insert(path.to_owned(), (Vec::new(), Some(file)));
        self.send(|state| drop(state.files.insert(path.to_owned(), Arc::default())));
        Ok(())
    }

    fn remove(&mut self, path: &str) -> io::Result<()> {
        self.disk.remove(Path::new(path))?;
        self.written.remove(path);
        self.send(|state| drop(state.files.remove(path)));
        Ok(())
    }

    fn remove_dir(&mut self, dir: &str) -> io::Result<()> {
        self.disk.list(Path::new(dir))?.iter().try_for_each(|name| self.remove(&format!("{dir}/{name}")))?;
        self.disk.remove_dir(Path::new(dir)).map(|()| self.send(|state| _ = state.dirs.remove(dir)))
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        fn moved<T>(files: &mut BTreeMap<String, T>, from: &str, to: &str) {
            let moved: Vec<(String, T)> = files.extract_if(.., |path, _| path.starts_with(from)).collect();
            files.extend(moved.into_iter().map(|(path, value)| (path.replacen(from, to, 1), value)));
        }
        self.disk.rename(Path::new(from), Path::new(to))?;
        moved(&mut self.written, from, to);
        self.send(|state| {
            moved(&mut state.files, from, to);
            if state.dirs.remove(from) {
                state.dirs.insert(to.to_owned());
            }
        });
        Ok(())
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn File>> {
        self.written[path].1.clone().map_or_else(|| self.disk.open(Path::new(path)), Ok)
    }

    fn append(&mut self, path: &str) -> io::Result<()> {
        let (file, most) = (self.open(path)?, self.dice.pick(&[30, 200, 1_200]));
        let bytes: Vec<u8> = (0..self.dice.roll(most)).map(|_| self.dice.draw().to_le_bytes()[0]).collect();
        let (written, (head, rest)) = (&mut self.written.get_mut(path).unwrap().0, bytes.split_at(bytes.len() / 3));
        assert!(file.write_at(&[IoSlice::new(&[0])], written.len() as u64 + 1).is_err(), "a write leaves a hole");
        file.write_at(&[IoSlice::new(head), IoSlice::new(rest)], written.len() as u64).map(|()| written.extend(&bytes))
    }

    fn truncate(&mut self, path: &str) -> io::Result<()> {
        let length = self.dice.index(self.written[path].0.len() + 1);
        self.open(path)?.truncate(length as u64)?;
        self.written.get_mut(path).unwrap().0.truncate(length);
        self.send(|state| Arc::make_mut(state.files.get_mut(path).unwrap()).truncate(length));
        Ok(())
    }

    fn read(&mut self, path: &str) -> io::Result<()> {
        let (file, written) = (self.open(path)?, &self.written[path].0);
        let (start, mut bytes) = (self.dice.index(written.len() + 1), vec![0; self.dice.index(2_000)]);
        let expected = &written[start..written.len().min(start + bytes.len())];
        let cached = file.read_at_nowait(&mut bytes, start as u64)?.unwrap_or(0);
        assert!(expected.starts_with(&bytes[..cached]), "{path} from {start}, without waiting");
        let read = file.read_at(&mut bytes, start as u64)?;
        assert_eq!((&bytes[..read], file.size()?), (expected, written.len() as u64), "{path} from {start}");
        Ok(())
    }

    /// Sometimes takes a cut in the middle of a bulk file's upload.
    fn flush(&mut self, path: &str) -> io::Result<()> {
        let (file, writer, cut) = (self.open(path)?, Arc::clone(&self.writer), Arc::new(Mutex::new(None)));
        if self.cluster.leader().checkpoint.is_none() && self.dice.once_in(2) {
            let cut = Arc::clone(&cut);
            let take_cut = move |_: &str| _ = cut.lock().get_or_insert_with(|| CheckpointRun::begin(&writer).ok());
            self.cluster.objects.before_put(Some(Arc::new(take_cut)));
        }
        let flushed = file.sync_data();
        self.cluster.objects.before_put(None);
        if let Some(checkpoint) = cut.lock().take().flatten() {
            self.cluster.leader().checkpoint = Some(checkpoint);
            self.cuts.insert(self.now.wall_ms, self.state().clone());
        }
        let sent = self.disk.sent_bytes(path).unwrap() as usize;
        let bytes = Arc::new(self.written[path].0[..sent].to_vec());
        assert!(flushed.is_err() || sent == self.written[path].0.len(), "a flush leaves bytes unsent");
        self.send(|state| drop(state.files.insert(path.to_owned(), bytes)));
        flushed
    }
}

/// Whether `found` lies within the flush that has led from one state to the next.
fn is_between(before: &State, found: &State, after: &State) -> bool {
    let has_grown = |from: &State, to: &State| {
        from.files.keys().eq(to.files.keys())
            && from.files.values().zip(to.files.values()).all(|(from, to)| to.starts_with(from))
    };
    has_grown(before, found)
        && has_grown(found, after)
        && State { files: after.files.clone(), ..found.clone() } == *after
}

/// Reads everything, with as little of it in the cache as may be.
fn state_of(writer: &Arc<LeaderWriter>) -> State {
    writer.replicated_state().evict_down_to(0);
    let (disk, rows) = (ClusterDisk::new(Arc::clone(writer)), writer.replicated_state().rows().unwrap());
    let dirs: BTreeSet<String> =
        disk.list(Path::new("")).unwrap().into_iter().filter(|name| name.contains('-')).collect();
    let paths = dirs
        .iter()
        .flat_map(|dir| disk.list(Path::new(dir)).unwrap().into_iter().map(move |name| format!("{dir}/{name}")));
    let read = |path: String| {
        let bytes =
            read_file(&disk, Path::new(&path), u64::MAX).unwrap_or_else(|error| panic!("{path} is lost: {error}"));
        (path, Arc::new(bytes))
    };
    let (files, quota) = (paths.map(read).collect(), rows.quotas.first().and_then(|(_, quota)| quota.produce));
    State { dirs, files, counter: rows.id_counters.producer_ids_end, quota }
}
