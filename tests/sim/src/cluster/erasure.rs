//! Runs the server's own [`Checkpointer`] while marked segments are written and deleted, through idle times, take-overs, failing
//! calls of the bucket, times without any broker, and restores of earlier states.
//!
//! - After the deadline, no object, frame or cache has the mark of a deleted segment.
//! - The metrics never call a mark erased, or younger than it is, and report no missed deadline without a cause.
//! - Each state within the history can be restored with all its bytes.
//! - An object that cannot be repacked shows as a missed deadline.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use oncelog_cluster::memory::BucketFault;
use oncelog_cluster::{ClusterDisk, LeaderWriter, PendingUploadObject};
use oncelog_config::Config;
use oncelog_engine::Now;
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{CheckpointSchedule, Checkpointer, Leadership};
use oncelog_store::disk::{Disk, read_file};
use oncelog_store::names::CHUNKS;

use super::{Cluster, Rates};
use crate::vfs;

const TICK_MS: i64 = 1_000;
const HISTORY_MS: i64 = 60_000;
const SCHEDULE: CheckpointSchedule =
    CheckpointSchedule { interval_ms: 3_000, journal_bytes: 1 << 30, history_ms: HISTORY_MS };
const LOGS: usize = 4;
/// A segment consists of this and its number, again and again.
const MARK: &[u8] = b"<mark ";

struct Leader {
    writer: Arc<LeaderWriter>,
    disk: ClusterDisk,
    checkpointer: Checkpointer,
    metrics: Arc<Metrics>,
    /// An upload that is under way.
    pack: Option<PendingUploadObject>,
}

struct Deletion {
    wall_ms: i64,
    /// On the clock that stands still while no broker runs. A restore sets it again.
    deadline_began_ms: i64,
}

struct World {
    cluster: Cluster,
    now: Now,
    leader: Leader,
    /// How many marks each segment has, by its number.
    segments: BTreeMap<usize, usize>,
    next_segment: usize,
    deleted: BTreeMap<usize, Deletion>,
    /// The segments at each checkpoint since the last restore or outage, by its time.
    states: BTreeMap<i64, BTreeMap<usize, usize>>,
    cuts: BTreeSet<i64>,
    /// When each time without a broker ended.
    outages_mono_ms: Vec<i64>,
}

/// Panics on a violation. Returns how often a check has found a deleted mark before its deadline.
pub fn run(seed: u64) -> usize {
    vfs::begin_again();
    // One cluster in four stays in format 1.
    let mut cluster = Cluster::new(seed, Rates { upgrades: seed.is_multiple_of(4).into(), ..Rates::default() });
    cluster.limits.history_ms = HISTORY_MS;
    let now = Now { mono_ms: 0, wall_ms: 1_000_000 };
    let leader = lead(&mut cluster, now);
    for log in 0..LOGS {
        leader.disk.create_dir(Path::new(&format!("t-{log}"))).unwrap();
    }
    let (segments, deleted, states, cuts, outages_mono_ms) = Default::default();
    let mut world = World { cluster, now, leader, segments, next_segment: 0, deleted, states, cuts, outages_mono_ms };
    let mut found = 0;
    for round in 0..10 {
        let is_busy = round == 0 || world.cluster.dice.once_in(2);
        let ms = 10 * TICK_MS + world.cluster.dice.ms(if is_busy { HISTORY_MS / 2 } else { 3 * HISTORY_MS });
        found += world.run_for(ms, is_busy);
        world.check_history();
        match world.cluster.dice.roll(8) {
            0 | 1 => world.take_over(),
            2 => world.restore(),
            3 => world.stop_for_a_weekend(),
            _ => world.delete_any(),
        }
    }
    found += world.run_for(SCHEDULE.erasure_deadline_ms(), false);
    assert_eq!(world.stored_marks(), world.segments.keys().copied().collect(), "the marks that are left");
    world.check_missed_deadline();
    found
}

fn lead(cluster: &mut Cluster, now: Now) -> Leader {
    cluster.set_time(now);
    let (writer, _) = cluster.take_over();
    let mut config = Config::builtin();
    config.cluster.is_enabled = true;
    let metrics = Arc::new(Metrics::new(&config, &[]).unwrap());
    let leadership = Arc::new(Leadership::new(Arc::clone(&writer), cluster.membership(), &config.cluster));
    let checkpointer = Checkpointer::new(leadership, SCHEDULE, Arc::clone(&metrics), now);
    let follower = cluster.followers.is_empty().then(|| cluster.start_follower());
    cluster.followers.extend(follower.flatten());
    Leader { disk: ClusterDisk::new(Arc::clone(&writer)), writer, checkpointer, metrics, pack: None }
}

fn path(segment: usize) -> String {
    format!("t-{}/{segment:04}.log", segment % LOGS)
}

fn marks(segment: usize, count: usize) -> Vec<u8> {
    [MARK, format!("{segment:04}>").as_bytes()].concat().repeat(count)
}

fn number_of(mark: &[u8]) -> Option<usize> {
    String::from_utf8_lossy(mark.strip_prefix(MARK)?.strip_suffix(b">")?).parse().ok()
}

fn marks_in(bytes: &[u8]) -> impl Iterator<Item = usize> {
    // The halves of two marks can look like one at the border of two pieces, but not like two in a row.
    let length = marks(0, 1).len();
    bytes
        .windows(2 * length)
        .filter_map(move |two| number_of(&two[..length]).filter(|_| two[..length] == two[length..]))
}

impl World {
    fn run_for(&mut self, ms: i64, is_busy: bool) -> usize {
        let mut found = 0;
        for _ in 0..ms / TICK_MS {
            self.tick(is_busy);
            if self.cluster.dice.once_in(10) {
                found += self.check_marks();
            }
        }
        self.flush();
        found
    }

    fn pass_time(&mut self) {
        self.now = Now { mono_ms: self.now.mono_ms + TICK_MS, wall_ms: self.now.wall_ms + TICK_MS };
        self.cluster.set_time(self.now);
    }

    fn tick(&mut self, is_busy: bool) {
        self.pass_time();
        if is_busy {
            self.change();
        } else if let Some(pack) = self.leader.pack.take() {
            pack.upload().unwrap();
        }
        self.states.insert(self.now.wall_ms, self.segments.clone());
        self.leader.writer.confirm().unwrap();
        if self.cluster.dice.once_in(20) {
            (0..self.cluster.dice.roll(12)).for_each(|_| self.cluster.objects.inject(BucketFault::Pass));
            self.cluster.objects.inject(self.cluster.dice.pick(&[BucketFault::Refused, BucketFault::AnswerLost]));
        }
        while self.leader.checkpointer.step(self.now).unwrap() == 0 {}
        self.cluster.objects.clear_faults();
        let replicated_state = self.leader.writer.replicated_state();
        self.cuts
            .extend(replicated_state.counts().last_checkpoint.filter(|last| !last.is_root).map(|last| last.wall_ms));
        replicated_state.tidy().unwrap();
        self.cluster.poll_follower();
    }

    /// The newest segments grow. Their bytes go through the journal or the bucket, or through both if the upload is slow.
    fn change(&mut self) {
        if self.cluster.dice.once_in(2) {
            self.create();
        }
        for segment in self.segments.keys().rev().take(LOGS).copied().collect::<Vec<_>>() {
            // Every third stays small enough for the manifest.
            let count = if segment % 3 == 0 { 0 } else { self.cluster.dice.index(8) };
            self.append(segment, count);
        }
        if self.leader.pack.is_none() && self.cluster.dice.once_in(2) {
            self.leader.pack = PendingUploadObject::of(&self.leader.writer, &self.leader.writer.bulk_files()).unwrap();
        }
        if let Some(pack) = self.leader.pack.take_if(|_| self.cluster.dice.once_in(2)) {
            pack.upload().unwrap();
        }
        self.flush();
        if self.cluster.dice.once_in(3) {
            self.delete_any();
        }
    }

    fn create(&mut self) -> usize {
        self.next_segment += 1;
        self.leader.disk.create(Path::new(&path(self.next_segment))).unwrap();
        self.append(self.next_segment, 5);
        self.next_segment
    }

    fn append(&mut self, segment: usize, count: usize) {
        let file = self.leader.disk.open(Path::new(&path(segment))).unwrap();
        file.write_at(&[IoSlice::new(&marks(segment, count))], file.size().unwrap()).unwrap();
        *self.segments.entry(segment).or_default() += count;
    }

    fn flush(&self) {
        for segment in self.segments.keys() {
            self.leader.disk.open(Path::new(&path(*segment))).unwrap().sync_data().unwrap();
        }
        self.leader.writer.confirm().unwrap();
    }

    fn delete_any(&mut self) {
        let chosen = self.cluster.dice.index(self.segments.len() + 1);
        if let Some(segment) = self.segments.keys().nth(chosen) {
            self.delete(*segment);
        }
    }

    fn delete(&mut self, segment: usize) {
        self.leader.disk.remove(Path::new(&path(segment))).unwrap();
        self.segments.remove(&segment);
        self.deleted.insert(segment, Deletion { wall_ms: self.now.wall_ms, deadline_began_ms: self.now.mono_ms });
    }

    fn take_over(&mut self) {
        self.leader = lead(&mut self.cluster, self.now);
    }

    fn stop_for_a_weekend(&mut self) {
        self.now.wall_ms += 3_000 * HISTORY_MS;
        self.outages_mono_ms.push(self.now.mono_ms);
        self.take_over();
    }

    fn cuts_in_history(&self) -> Vec<i64> {
        self.cuts.range(self.now.wall_ms - HISTORY_MS..).copied().collect()
    }

    /// The segments that the restore loses must go too.
    fn restore(&mut self) {
        let Some(at) = self.cuts_in_history().first().copied() else { return };
        // Within the last checkpoint's millisecond, the restore would be dated in the future.
        self.pass_time();
        self.cluster.restore(Some(at)).unwrap();
        self.cluster.followers.clear();
        for lost in std::mem::replace(&mut self.segments, self.states[&at].clone()).into_keys() {
            self.deleted.insert(lost, Deletion { wall_ms: self.now.wall_ms, deadline_began_ms: 0 });
        }
        self.deleted.retain(|segment, _| !self.segments.contains_key(segment));
        self.deleted.values_mut().for_each(|deletion| deletion.deadline_began_ms = self.now.mono_ms);
        self.cuts.clear();
        self.take_over();
    }

    fn check_history(&mut self) {
        let cuts = self.cuts_in_history();
        for at in [cuts.first(), cuts.get(self.cluster.dice.index(cuts.len() + 1))].into_iter().flatten() {
            let mut alone = self.cluster.fork_bucket();
            alone.restore(Some(*at)).unwrap();
            let disk = ClusterDisk::new(alone.take_over().0);
            for (segment, count) in &self.states[at] {
                let read = read_file(&disk, Path::new(&path(*segment)), u64::MAX).unwrap();
                assert_eq!(read, marks(*segment, *count), "segment {segment} at {at}");
            }
        }
    }

    fn stored_marks(&self) -> BTreeSet<usize> {
        let mut places = self.cluster.journal.bodies();
        self.cluster.objects.with(|objects| places.extend(objects.values().cloned()));
        let followers = self.cluster.followers.iter().map(|(_, process)| process);
        for process in followers.chain(self.cluster.leader.iter().map(|leader| &leader.process)) {
            for name in process.cache.list(Path::new(CHUNKS)).unwrap() {
                places.push(process.cache.content(&Path::new(CHUNKS).join(name)).unwrap().into());
            }
        }
        places.iter().flat_map(|bytes| marks_in(bytes)).collect()
    }

    /// Returns until when the leader calls everything erased, and the age that it reports.
    fn reported_ms(&self) -> [i64; 2] {
        let text = String::from_utf8(self.leader.metrics.render().unwrap()).unwrap();
        ["oncelog_cluster_erased_until_timestamp_seconds ", "oncelog_cluster_erasure_age_seconds "].map(|name| {
            let seconds: f64 = text.lines().find_map(|line| line.strip_prefix(name)).unwrap().parse().unwrap();
            (seconds * 1_000.0).round() as i64
        })
    }

    fn check_marks(&self) -> usize {
        let [until_ms, reported_age_ms] = self.reported_ms();
        let deadline_ms = SCHEDULE.erasure_deadline_ms();
        // On the history's clock an outage takes half a history, in which nobody can purge.
        let outages = self.outages_mono_ms.iter().filter(|end_ms| self.now.mono_ms - **end_ms < deadline_ms).count();
        let allowed_ms = deadline_ms + outages as i64 * HISTORY_MS / 2;
        assert!(reported_age_ms <= allowed_ms, "the deadline is reported as missed, with {reported_age_ms} ms");
        let stored = self.stored_marks();
        let left: Vec<_> = self.deleted.iter().filter(|(segment, _)| stored.contains(segment)).collect();
        for (segment, deletion) in &left {
            let age_ms = self.now.mono_ms - deletion.deadline_began_ms;
            assert!(age_ms <= deadline_ms, "segment {segment} is stored {age_ms} ms after its deletion");
            assert!(deletion.wall_ms >= until_ms, "segment {segment} is stored, and is reported as erased");
            assert!(until_ms == 0 || age_ms <= reported_age_ms, "segment {segment} is older than {reported_age_ms} ms");
        }
        left.len()
    }

    /// The only copy of a kept segment is damaged, and its object also has a deleted segment.
    fn check_missed_deadline(&mut self) {
        let [kept, deleted] = [self.create(), self.create()];
        PendingUploadObject::of(&self.leader.writer, &self.leader.writer.bulk_files())
            .unwrap()
            .unwrap()
            .upload()
            .unwrap();
        self.leader.writer.replicated_state().evict_down_to(0);
        self.cluster.objects.with(|objects| {
            let object = objects.values_mut().find(|bytes| marks_in(bytes).any(|mark| mark == kept)).unwrap();
            *object = marks(deleted, 10).into();
        });
        self.delete(deleted);
        (0..=SCHEDULE.erasure_deadline_ms() / TICK_MS).for_each(|_| self.tick(false));
        let [until_ms, age_ms] = self.reported_ms();
        assert!(self.stored_marks().contains(&deleted));
        assert!(until_ms <= self.deleted[&deleted].wall_ms, "a segment that is stored is reported as erased");
        assert!(age_ms > SCHEDULE.erasure_deadline_ms(), "a missed deadline is not reported");
    }
}
