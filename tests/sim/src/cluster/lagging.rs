//! The database and the bucket are set back independently, and the bucket gets later objects in any order.
//!
//! The leader makes numbered *transfers*: an append to each of two logs, and then a commit. Whatever a restore gives without
//! missing objects must be a prefix of them, with all that was confirmed before the time that it names. A dry run, a
//! restore, and a restore that is interrupted and repeated must all say the same.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use oncelog_cluster::backend::BucketObjects;
use oncelog_cluster::memory::{BucketFault, JournalFault, MemJournal, MemObjects};
use oncelog_cluster::{
    Bucket, ClusterDisk, ClusterRows, EmergencySnapshot, HeartbeatWriter, LeaderIntervals, LeaderWriter,
    RestoreFencing, RestorePoint, RestorePointKind, RestorePreview, RestoreRequest, RestoreResult, inspect_replica,
    preview, reachable_states, restore, timestamp,
};
use oncelog_engine::access::{Acl, Operation, PatternType, Permission, ResourceType};
use oncelog_engine::catalog::TopicSettings;
use oncelog_engine::coordinator::rows::{ChangedRows, IdCounters, RowKey, RowValue};
use oncelog_engine::{Now, TopicId};
use oncelog_store::StoreError;
use oncelog_store::disk::{Disk, read_file};
use oncelog_store::meta::CoordinatorStore;

use super::{Cluster, Did, ID, Rates};
use crate::vfs;

const STEPS: usize = 400;
const DAY_MS: i64 = 86_400_000;
const TRIALS: usize = 10;
const LOGS: [&str; 2] = ["debits-0/0.log", "credits-0/0.log"];
const PACE: LeaderIntervals = LeaderIntervals { checkpoint_interval_ms: 1_000, lease_ms: 100 };
const PLAIN: RestoreRequest = RestoreRequest {
    at_wall_ms: None,
    skips_leader_check: false,
    accepts_loss: false,
    is_final: false,
    lease_ms: 0,
    checkpoint_interval_ms: 0,
    chosen: &[],
    gap_size: oncelog_engine::log::loss::RestoreGapSize::Automatic,
    changelogs: &[],
};
const FORCED: RestoreRequest = RestoreRequest { skips_leader_check: true, accepts_loss: true, ..PLAIN };

struct Transfer {
    /// The length of each log after it.
    ends: [usize; 2],
    wall_ms: i64,
}

/// Both sides at one moment.
struct Snapshot {
    journal: MemJournal,
    objects: MemObjects,
    /// How many transfers were confirmed.
    transfers: usize,
}

/// What is left after a disaster.
struct Remains {
    journal: MemJournal,
    objects: MemObjects,
    /// Some whole state has at least this many transfers. `None` if there may be no whole state.
    certain: Option<usize>,
}

/// What the trials have met.
#[derive(Debug, Default)]
pub struct Totals {
    /// The restores with the journal of a database that was ahead of the bucket.
    pub from_journals: usize,
    pub offers: usize,
    pub repeated: usize,
    pub undone: usize,
}

struct World {
    cluster: Cluster,
    now: Now,
    disk: ClusterDisk,
    rows: ClusterRows,
    heartbeat_writer: HeartbeatWriter,
    /// Whether some appends go straight to the bucket, so that no frame has their bytes.
    has_large_appends: bool,
    has_deletions: bool,
    logs: [Vec<u8>; 2],
    transfers: Vec<Transfer>,
    snapshots: Vec<Snapshot>,
}

/// Each transfer revokes the ACL of the one before.
fn acl_of(transfer: usize) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        pattern: PatternType::Literal,
        name: format!("t{transfer}"),
        principal: "User:a".to_owned(),
        host: "*".to_owned(),
        operation: Operation::Write,
        permission: Permission::Allow,
    }
}

fn acls_after(transfers: usize) -> Vec<Acl> {
    (transfers > 0).then(|| acl_of(transfers)).into_iter().collect()
}

/// What an operator acts on, which a repeated restore must not change.
fn essence(restored: &RestoreResult) -> RestoreResult {
    RestoreResult { live_bytes: 0, whole_wall_ms: None, later_wall_ms: None, ..restored.clone() }
}

/// Panics on a violation.
pub fn run(seed: u64, totals: &mut Totals) {
    vfs::begin_again();
    let mut cluster = Cluster::new(seed, Rates::default());
    let dice = &mut cluster.dice;
    let (checkpoints, restores, upgrades) = (dice.pick(&[2, 8]), dice.pick(&[0, 3]), dice.pick(&[0, 0, 30]));
    let (has_large_appends, has_deletions) = (dice.once_in(2), dice.once_in(3));
    cluster.limits.history_ms = dice.pick(&[0, DAY_MS, DAY_MS]);
    cluster.rates = Rates { checkpoints, restores, upgrades, evictions: 10, ..Rates::default() };
    let (writer, _) = cluster.take_over();
    let disk = ClusterDisk::new(Arc::clone(&writer));
    for path in LOGS.map(Path::new) {
        disk.create_dir(path.parent().unwrap()).and_then(|()| disk.create(path)).unwrap();
    }
    let mut world = World {
        cluster,
        now: Now::default(),
        disk,
        rows: ClusterRows::open(&writer).unwrap().0,
        heartbeat_writer: HeartbeatWriter::new(PACE),
        has_large_appends,
        has_deletions,
        logs: Default::default(),
        transfers: Vec::new(),
        snapshots: Vec::new(),
    };
    // A broker serves only once there is a checkpoint.
    while !matches!(world.cluster.step().unwrap(), Did::Collect(..)) {}
    world.heartbeat_writer.sign(&writer, false).unwrap();
    world.snapshot();
    (0..STEPS).for_each(|_| world.step());
    for _ in 0..TRIALS {
        world.pass();
        let remains = world.disaster();
        world.try_restores(&remains, totals);
        world.check_age(&remains.objects);
    }
}

impl World {
    /// A restore's times may be a millisecond later than their states.
    fn pass(&mut self) {
        self.now.wall_ms += self.cluster.dice.pick(&[10, 10, 10, 100_000]);
        self.cluster.set_time(self.now);
    }

    fn writer(&mut self) -> Arc<LeaderWriter> {
        Arc::clone(&self.cluster.leader().writer)
    }

    fn step(&mut self) {
        self.pass();
        let writer = self.writer();
        match self.cluster.dice.roll(100) {
            0 => {
                let (writer, _) = self.cluster.take_over();
                self.rows = ClusterRows::open(&writer).unwrap().0;
                self.heartbeat_writer = HeartbeatWriter::new(PACE);
                self.heartbeat_writer.sign(&writer, false).unwrap();
                self.disk = ClusterDisk::new(writer);
            }
            1 | 2 => {
                let mut rescue = EmergencySnapshot::begin(&writer).unwrap();
                while !rescue.step(&writer).unwrap() {}
            }
            3..=5 => self.heartbeat_writer.sign(&writer, false).unwrap(),
            6..=8 => drop(writer.save_deletions().unwrap()),
            9..=20 => self.transfer(),
            21..=32 => self.snapshot(),
            _ => drop(self.cluster.step().unwrap()),
        }
    }

    fn snapshot(&mut self) {
        let Cluster { journal, objects, .. } = &self.cluster;
        self.snapshots.push(Snapshot {
            journal: journal.fork(),
            objects: objects.fork(),
            transfers: self.transfers.len(),
        });
    }

    fn transfer(&mut self) {
        for (path, log) in LOGS.iter().zip(&mut self.logs) {
            let dice = &mut self.cluster.dice;
            let bytes: Vec<u8> = (0..=dice.roll(400)).map(|_| dice.draw().to_le_bytes()[0]).collect();
            let file = self.disk.open(Path::new(path)).unwrap();
            file.write_at(&[IoSlice::new(&bytes)], log.len() as u64).unwrap();
            if self.has_large_appends && self.cluster.dice.once_in(3) {
                self.cluster.step_upload();
            }
            file.sync_data().unwrap();
            log.extend(bytes);
        }
        let number = self.transfers.len() + 1;
        let mut rows = ChangedRows::default();
        let ids = IdCounters { producer_ids_end: 0, next_producer_id: 0, next_part: number as i64 };
        rows.put(RowKey::IdCounters, Some(RowValue::IdCounters(ids)));
        rows.put(RowKey::Acl(Arc::new(acl_of(number))), Some(RowValue::Acl));
        rows.put(RowKey::Acl(Arc::new(acl_of(number - 1))), None);
        // Its table comes with its first row, so some copies lack it. The checksum of each restored replica covers it.
        if number > 3 && self.writer().replicated_state().format() == oncelog_cluster::FORMAT {
            rows.put(RowKey::Declaration(TopicId([2; 16])), Some(RowValue::Declaration(TopicSettings::default())));
            let declared = oncelog_engine::access::DeclaredAccess::of([], [&acl_of(number)]);
            rows.put(RowKey::DeclaredAccess, Some(RowValue::DeclaredAccess(declared)));
            rows.put(RowKey::Lifetime("topics.retention_ms".into()), Some(RowValue::Lifetime(number.to_string())));
        }
        self.rows.commit(&rows).unwrap();
        self.writer().confirm().unwrap();
        self.transfers.push(Transfer { ends: self.logs.each_ref().map(Vec::len), wall_ms: self.now.wall_ms });
        if self.has_deletions && self.cluster.dice.once_in(5) {
            self.pass();
            let mut rows = ChangedRows::default();
            rows.put(RowKey::Topic(TopicId([1; 16])), None);
            self.rows.commit(&rows).unwrap();
            self.writer().confirm().unwrap();
        }
    }

    fn confirmed_before(&self, wall_ms: i64) -> usize {
        self.transfers.partition_point(|transfer| transfer.wall_ms < wall_ms)
    }

    fn disaster(&mut self) -> Remains {
        let dice = &mut self.cluster.dice;
        let last = self.snapshots.len() - 1;
        let first = dice.index(last + 1);
        let copied = &self.snapshots[first];
        let original = &self.snapshots[last.min(first + dice.index(12))];
        let database =
            (!dice.once_in(3)).then(|| &self.snapshots[last.min((first + dice.index(10)).saturating_sub(2))]);
        let objects = copied.objects.fork();
        let later = original.objects.with(|all| all.clone());
        let (gaps, deletes, loses) = (dice.pick(&[1, 2, 8]), dice.once_in(5), dice.once_in(6));
        objects.with(|all| {
            all.extend(later.iter().filter(|_| !dice.once_in(gaps)).map(|(name, bytes)| (name.clone(), bytes.clone())));
            all.retain(|name, _| !deletes || later.contains_key(name) || dice.once_in(2));
            if loses {
                let name = all.keys().nth(dice.index(all.len())).unwrap().clone();
                all.remove(&name);
            }
        });
        let saved = Bucket::new(Arc::new(copied.objects.clone()), ID).usage().unwrap().checkpoints.pop().unwrap();
        let of_database = database.filter(|it| it.journal.positions().contains(&saved.at) && !self.has_large_appends);
        let certain = self.confirmed_before(saved.wall_ms).max(of_database.map_or(0, |it| it.transfers));
        let journal = database.map_or_else(MemJournal::default, |database| database.journal.fork());
        Remains { journal, objects, certain: (!deletes && !loses).then_some(certain) }
    }

    fn site(&self, journal: &MemJournal, objects: &MemObjects) -> Cluster {
        // Each process must have a number of its own.
        let processes = self.cluster.processes + 1_000;
        Cluster { journal: journal.fork(), objects: objects.fork(), processes, ..self.cluster.fork_bucket() }
    }

    fn try_restores(&mut self, remains: &Remains, totals: &mut Totals) {
        let mut site = self.site(&remains.journal, &remains.objects);
        let plain = agreed(&mut site, PLAIN);
        let mut site = self.site(&remains.journal, &remains.objects);
        let Ok(latest) = agreed(&mut site, FORCED) else {
            return assert_eq!(remains.certain, None, "a forced restore is refused: {plain:?}");
        };
        let mut request = FORCED;
        let mut whole = latest.clone();
        if latest.missing_objects > 0 {
            let refusal = plain.expect_err("a restore without --accept-loss gives up objects");
            let Some(wall_ms) = latest.whole_wall_ms else {
                return assert_eq!(remains.certain, None, "no whole state is offered");
            };
            assert!(refusal.contains(&format!("--at {}", timestamp(wall_ms))), "nothing is offered: {refusal}");
            request.at_wall_ms = Some(wall_ms);
            site = self.site(&remains.journal, &remains.objects);
            whole = agreed(&mut site, request).expect("the offered state");
            assert_eq!((whole.missing_objects, whole.wall_ms), (0, wall_ms), "the offered state is not whole");
            totals.offers += 1;
        }
        let transfers = self.check_state(&mut site, &whole);
        assert!(Some(transfers) >= remains.certain, "{transfers} transfers are restored, of {:?}", remains.certain);
        totals.from_journals += usize::from(whole.has_journal && !is_last_checkpoint_in(remains));

        let listed = self.listed_time(remains, latest.wall_ms);
        request = self.cluster.dice.pick(&[request, RestoreRequest { at_wall_ms: Some(listed), ..FORCED }]);
        self.interrupt_and_repeat(remains, request, &latest, totals);
    }

    /// A restore from the replica alone must lose no more than its check has said.
    fn check_age(&self, replica: &MemObjects) {
        let objects: Arc<dyn BucketObjects> = Arc::new(replica.fork());
        let Some(whole) = inspect_replica(&objects).ok().and_then(|state| state.whole) else { return };
        let mut site = self.site(&MemJournal::default(), replica);
        let request = RestoreRequest { at_wall_ms: Some(whole.wall_ms), ..FORCED };
        let restored = restore(&site.process().setup(), request, &|_| {}).expect("the replica's whole state");
        assert_eq!(restored.missing_objects, 0, "the replica's state is not whole");
        let transfers = self.check_state(&mut site, &restored);
        assert!(transfers >= self.confirmed_before(whole.current_wall_ms), "the replica is older than its check says");
    }

    /// Returns a time that the list of states has.
    fn listed_time(&mut self, remains: &Remains, latest_wall_ms: i64) -> i64 {
        let objects: Arc<dyn BucketObjects> = Arc::new(remains.objects.fork());
        let mut listed = reachable_states(&objects, Some(Box::new(remains.journal.fork()))).unwrap();
        let last_wall_ms = listed.states.last().unwrap().last_wall_ms;
        assert!(last_wall_ms + 1 >= latest_wall_ms, "the latest state is not listed: {listed:?}");
        // Until a broker has run on a root, a restore names the time of its state instead of the root's own.
        let is_root =
            |state: &mut RestorePoint| state.kind == RestorePointKind::Root && state.last_wall_ms > latest_wall_ms;
        let root_wall_ms = listed.states.pop_if(is_root).map(|root| root.last_wall_ms);
        if let Some(wall_ms) = listed.whole_wall_ms.filter(|it| !self.has_deletions && Some(*it) != root_wall_ms) {
            let request = RestoreRequest { at_wall_ms: Some(wall_ms), ..FORCED };
            let said = dry_run(&mut self.site(&remains.journal, &remains.objects), request).unwrap().outcome;
            assert_eq!((said.missing_objects, said.wall_ms), (0, wall_ms), "a state is wrongly listed as whole");
        }
        let state = self.cluster.dice.pick(&listed.states);
        state.first_wall_ms + self.cluster.dice.ms(state.last_wall_ms - state.first_wall_ms + 1)
    }

    fn interrupt_and_repeat(
        &mut self,
        remains: &Remains,
        request: RestoreRequest,
        latest: &RestoreResult,
        totals: &mut Totals,
    ) {
        let mut site = self.site(&remains.journal, &remains.objects);
        // An undo is possible only within the history.
        site.limits.history_ms = DAY_MS;
        let first = match dry_run(&mut site, request) {
            Ok(said) => said.outcome,
            Err(why) => return assert!(why.contains("object "), "a listed state cannot be reached: {why}"),
        };
        assert!(request.at_wall_ms.is_none_or(|at| first.wall_ms == at), "{request:?} gives {first:?}");
        for _ in 0..=self.cluster.dice.roll(2) {
            self.interrupt(&mut site, request);
            self.pass();
        }
        let again = agreed(&mut site, request).expect("a repeated restore");
        assert_eq!(essence(&again), essence(&first), "a repeated restore says something else");
        totals.repeated += 1;
        let mut undone = self.site(&site.journal, &site.objects);
        undone.processes += 1_000;
        let transfers = (first.missing_objects == 0).then(|| self.check_state(&mut site, &first));
        let Some(undo_wall_ms) = again.undo_wall_ms else { return };
        assert_eq!(undo_wall_ms, latest.wall_ms, "the undo does not lead to the latest state");
        if transfers.is_some() && first.access.acls != latest.access.acls {
            assert_eq!(first.access.revived_acls, first.access.acls, "a revoked ACL comes back unnamed");
            assert_eq!(first.access.removed_acls, latest.access.acls, "an ACL is left out unnamed");
            assert!(first.losses.len() <= LOGS.len(), "{:?}", first.losses);
        }
        // Often the mistake is noticed only when brokers run.
        let mut undone = if transfers.is_some() && self.cluster.dice.once_in(2) { site } else { undone };
        self.pass();
        let back = agreed(&mut undone, RestoreRequest { at_wall_ms: Some(undo_wall_ms), ..FORCED }).expect("an undo");
        assert_eq!(back.access.acls, latest.access.acls, "the undo gives another state");
        assert!(back.missing_objects <= latest.missing_objects, "the undo lacks more than {latest:?}: {back:?}");
        if back.missing_objects == 0 {
            self.check_state(&mut undone, &back);
            totals.undone += 1;
        }
    }

    /// Lets a restore fail at one of its uploads, or at or after its last step.
    fn interrupt(&mut self, site: &mut Cluster, request: RestoreRequest) {
        let dice = &mut self.cluster.dice;
        let folder = dice.pick(&["/data/", "/restores/", "/checkpoints/", "/checkpoints/", "/checkpoints/"]);
        let (strikes_database, passes) = (dice.once_in(4), dice.roll(2));
        let fault = dice.pick(&[BucketFault::Refused, BucketFault::AnswerLost]);
        let (journal, objects, seen) = (site.journal.clone(), site.objects.clone(), parking_lot::Mutex::new(0));
        let was_halted = journal.halted().is_some();
        site.objects.before_put(Some(Arc::new(move |name| {
            let is_manifest = name.contains("/checkpoints/");
            assert!(is_manifest || was_halted || journal.halted().is_none(), "the cluster is halted before {name}");
            *seen.lock() += u64::from(name.contains(folder));
            match name.contains(folder) && *seen.lock() == passes + 1 {
                true if strikes_database => journal.inject(JournalFault::Refused),
                true => objects.inject(fault),
                false => {}
            }
        })));
        match restore(&site.process().setup(), request, &|_| {}) {
            Ok(_) => {}
            Err(StoreError::Busy(why)) if why.contains("does not answer") => {}
            Err(error) => panic!("a restore fails: {error}"),
        }
        site.objects.before_put(None);
        site.calm();
    }

    /// Starts a leader, which must have a whole prefix of the journal. Returns the number of its transfers.
    fn check_state(&self, site: &mut Cluster, restored: &RestoreResult) -> usize {
        assert_eq!(restored.fenced, RestoreFencing::Everybody);
        let (writer, _) = site.take_over();
        let transfers = usize::try_from(writer.replicated_state().rows().unwrap().id_counters.next_part).unwrap();
        let disk = ClusterDisk::new(Arc::clone(&writer));
        let logs = LOGS.map(|path| read_file(&disk, Path::new(path), u64::MAX).expect("records of a whole state"));
        let ends = |count: usize| self.transfers[..count.min(self.transfers.len())].last().map_or([0, 0], |it| it.ends);
        let (done, next) = (ends(transfers), ends(transfers + 1));
        for (index, log) in logs.iter().enumerate() {
            assert!(self.logs[index].starts_with(log), "{} has bytes that were never written", LOGS[index]);
            assert!((done[index]..=next[index]).contains(&log.len()), "{} does not fit the rows", LOGS[index]);
        }
        assert!(logs[1].len() == done[1] || logs[0].len() == next[0], "a credit has no debit");
        let (least, most) = (self.confirmed_before(restored.wall_ms), self.confirmed_before(restored.wall_ms + 1));
        assert!(transfers >= least, "transfer {least} is lost, although it is from before {}", restored.wall_ms);
        assert!(transfers <= most, "transfer {transfers} is from after {}", restored.wall_ms);
        assert_eq!(restored.access.acls, acls_after(transfers), "the restore names other ACLs than it gives");
        // Checkpoints and garbage collection must work on the new history.
        HeartbeatWriter::new(PACE).sign(&writer, false).unwrap();
        let leader = site.leader();
        while leader.uncollected.is_none() {
            leader.upkeep(true).expect("a checkpoint after a restore");
        }
        while !matches!(leader.upkeep(false), Ok(Did::Collect(..)) | Err(StoreError::Damaged(_))) {
            assert!(leader.uncollected.is_some() || leader.collection.is_some(), "garbage collection is stuck");
        }
        let missing = Bucket::new(Arc::new(site.objects.clone()), ID).usage().unwrap().missing;
        assert_eq!(missing, 0, "garbage collection has deleted restored objects");
        transfers
    }
}

/// Whether the bucket has a checkpoint of the database's last lap.
fn is_last_checkpoint_in(remains: &Remains) -> bool {
    let newest = Bucket::new(Arc::new(remains.objects.clone()), ID).manifests().unwrap().pop();
    newest.map(|at| at.lap) >= remains.journal.positions().last().map(|at| at.lap)
}

fn names_in(objects: &MemObjects) -> Vec<String> {
    objects.with(|all| all.keys().cloned().collect())
}

fn dry_run(site: &mut Cluster, request: RestoreRequest) -> Result<RestorePreview, String> {
    preview(&site.process().setup(), request, None, &|_| {}).map_err(|error| error.to_string())
}

/// Runs a restore, which must do what its dry run has said. One that is refused must change nothing.
fn agreed(site: &mut Cluster, request: RestoreRequest) -> Result<RestoreResult, String> {
    let before = (site.journal.positions(), site.journal.halted(), names_in(&site.objects));
    let said = dry_run(site, request).and_then(|said| said.objections.first().cloned().map_or(Ok(said.outcome), Err));
    let done = restore(&site.process().setup(), request, &|_| {}).map_err(|error| error.to_string());
    assert_eq!(done, said, "a restore and its dry run disagree");
    let after = (site.journal.positions(), site.journal.halted(), names_in(&site.objects));
    assert!(done.is_ok() || after == before, "a restore that is refused has changed something: {done:?}");
    done
}
