//! Consumers on followers. What one gets is kept until a leader has published it, and must then be what that leader gives.

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use oncelog_cluster::ClusterDisk;
use oncelog_engine::batch::remains;
use oncelog_engine::fetch::replicas::refusal_on_follower;
use oncelog_engine::fetch::{FetchPosition, check_position};
use oncelog_engine::log::loss::RestoreLossNote;
use oncelog_engine::{Offset, PartitionId, Refusal};
use oncelog_runtime::cluster::{ClusterMembership, LogFollower, LogOpening, OpenedLog};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::requests::{ReadBatch, committed_of, try_read_span};
use oncelog_runtime::owners::partition::published::{Availability, PartitionView, SharedPartition};
use oncelog_runtime::owners::partition::readable::bounds;
use oncelog_store::disk::Disk;
use oncelog_store::log::ReadMode;
use oncelog_store::{StoreError, restored};

use super::{Cluster, Rates};
use crate::hidden::HiddenFetch;
use crate::sizes::small_options;
use crate::told::Told;

/// How many offsets one read covers at most.
const SPAN: i64 = 60;

struct Reader {
    membership: Arc<ClusterMembership>,
    logs: LogFollower,
    openings: Vec<LogOpening>,
    opened: Vec<OpenedLog>,
    told: Told,
}

/// One Fetch under both isolation levels.
struct Served {
    part: PartitionId,
    view: PartitionView,
    from: Offset,
    end: Offset,
    stable_end: Offset,
    all: Vec<ReadBatch>,
    committed: Vec<ReadBatch>,
    /// The process that led then.
    leader: i64,
}

#[derive(Default)]
pub struct Reading {
    /// By the writer number of their follower.
    readers: BTreeMap<i64, Reader>,
    unchecked: Vec<Served>,
    /// Set if the leader may have removed records that a follower still has. Then this checks each committed batch.
    pub compacted: Option<fn(&ReadBatch)>,
    /// How many committed batches were compared.
    pub compared: usize,
    /// How many batches followers left out, as they do for a topic that hides aborted ones.
    pub hidden_batches: usize,
}

impl Cluster {
    /// Lets one follower poll, open and follow logs, and serve a consumer.
    pub(super) fn step_reading(&mut self, harness: &Harness) {
        let members: Vec<i64> =
            self.followers.iter().map(|(follower, _)| follower.replicated_state().writer_id()).collect();
        self.reading.readers.retain(|writer, _| members.contains(writer));
        let leader = self.leader().writer.replicated_state().writer_id();
        self.reading.check(harness, leader);
        let parts: Vec<PartitionId> = harness.parts.keys().copied().collect();
        if members.is_empty() || parts.is_empty() {
            return;
        }
        let (chosen, part, membership) = (self.dice.index(members.len()), self.dice.pick(&parts), self.membership());
        let new = || Reader {
            logs: LogFollower::new(Arc::clone(&membership)),
            membership,
            openings: Vec::new(),
            opened: Vec::new(),
            told: Told::default(),
        };
        let Reader { membership, logs, openings, opened, told } =
            self.reading.readers.entry(members[chosen]).or_insert_with(new);
        membership.logs.want(part);
        let follower = &mut self.followers[chosen].0;
        if !follower.is_claiming() && self.dice.once_in(2) && super::unless_behind(follower.poll()).is_none() {
            self.followers.remove(chosen);
            return;
        }
        openings.extend(logs.step(follower, harness.now).expect("a follower reads its catalog"));
        opened.extend(openings.extract_if(.., |_| !self.dice.once_in(4)).map(LogOpening::run));
        opened.extract_if(.., |_| !self.dice.once_in(4)).for_each(|opened| logs.finish(opened, harness.now));
        let Some(shared) = membership.logs.want(part).filter(|it| it.published().availability == Availability::Open)
        else {
            return;
        };
        told.view(part, shared.published());
        check_position_of_leader(&shared, harness.published(part));
        let PartitionView { log_start, high_watermark, .. } = shared.published();
        assert!(log_start <= high_watermark, "a follower's log starts at {log_start}, beyond its end");
        let back = if self.dice.once_in(3) { high_watermark - log_start } else { SPAN / 2 };
        let from = (high_watermark - self.dice.ms(back + 1)).max(log_start);
        // A bucket or a cache that fails costs the consumer a request.
        self.reading.unchecked.extend(serve(&shared, part, from, leader).into_iter().flatten());
        let last_stable = shared.published().last_stable;
        if from < last_stable && self.dice.once_in(4) {
            let reader = shared.reader().expect("a reader");
            let fetch = HiddenFetch::of(&reader, from, last_stable, &mut self.dice);
            self.reading.hidden_batches += fetch.and_then(|fetch| fetch.check(&reader)).unwrap_or(0);
        }
    }
}

/// A consumer that has read everything on the leader must not lose its position on a follower.
fn check_position_of_leader(follower: &SharedPartition, leader: PartitionView) {
    let position = FetchPosition { offset: leader.high_watermark, leader_epoch: -1, last_epoch: -1 };
    let checked =
        check_position(&position, &bounds(&follower.published()).unwrap(), follower.leader_epoch, |_| (-1, -1));
    let is_refused = checked.map_err(refusal_on_follower) == Err(Refusal::OffsetOutOfRange);
    assert!(
        leader.availability != Availability::Open || !is_refused,
        "a follower calls offset {} out of range",
        position.offset
    );
}

fn serve(shared: &SharedPartition, part: PartitionId, from: Offset, leader: i64) -> Result<Option<Served>, StoreError> {
    let (reader, view) = (shared.reader().expect("a reader"), shared.published());
    let mut all = try_read_span(&reader, from, view.high_watermark)?;
    all.retain(|batch| batch.header.base_offset < from + SPAN);
    let Some(end) = all.last().map(|last| last.header.next_offset()) else { return Ok(None) };
    let stable_end = end.min(view.last_stable);
    let stable = all.iter().filter(|batch| batch.header.next_offset() <= stable_end).cloned().collect();
    let aborted = reader.aborted(from, stable_end.max(from), ReadMode::Block)?.expect("it blocks");
    Ok(Some(Served { part, view, from, end, stable_end, all, committed: committed_of(stable, aborted), leader }))
}

impl Reading {
    /// Ends the consumers on followers. What they were served is still checked.
    pub(super) fn disconnect(&mut self) {
        self.readers.clear();
    }

    /// A restore may take back what followers have served.
    pub(crate) fn forget(&mut self) {
        self.disconnect();
        self.unchecked.clear();
    }

    fn check(&mut self, harness: &Harness, leader: i64) {
        for served in std::mem::take(&mut self.unchecked).into_iter().filter(|it| harness.parts.contains_key(&it.part))
        {
            let (view, then) = (harness.published(served.part), served.view);
            let is_open = view.availability == Availability::Open;
            let has_reached = view.log_start >= then.log_start
                && view.last_stable >= then.last_stable
                && view.high_watermark >= then.high_watermark;
            if is_open && has_reached {
                self.compare(harness, &served, view);
            } else {
                assert!(
                    !is_open || leader == served.leader,
                    "a take-over has lost what a follower served: {then:?}, {view:?}"
                );
                self.unchecked.push(served);
            }
        }
    }

    fn compare(&mut self, harness: &Harness, served: &Served, view: PartitionView) {
        let Served { part, from, end, stable_end, all, committed, .. } = served;
        let from = view.log_start.max(*from);
        let own = [
            harness.read_span(*part, from, view.high_watermark),
            harness.committed_span(*part, from, from.max(view.last_stable)),
        ];
        for (mut leaders, (followers, end)) in own.into_iter().zip([(all, end), (committed, stable_end)]) {
            // After DeleteRecords the last stable offset can lie within a batch, which neither side serves then.
            leaders.retain(|batch| batch.header.next_offset() <= *end);
            let mut followers = followers.iter().filter(|batch| batch.header.next_offset() > from);
            if self.compacted.is_none() {
                assert_eq!(
                    leaders.iter().collect::<Vec<_>>(),
                    followers.collect::<Vec<_>>(),
                    "a follower differs in {part:?}"
                );
                continue;
            }
            for batch in leaders.iter().filter(|batch| batch.header.count > 0) {
                let offset = batch.header.base_offset;
                assert!(
                    followers.any(|it| it.header.base_offset == offset),
                    "a follower lacks offset {offset} of {part:?}"
                );
            }
        }
        self.compacted.iter().for_each(|check| committed.iter().for_each(check));
        self.compared += committed.len();
    }
}

/// A leader dies while the database has its last append on the primary alone. Consumers read from a follower, and then a
/// fail-over loses that append. Random runs miss this, because they take over at once.
pub fn through_a_lost_append(seed: u64) {
    let cluster = Cluster::new(seed, Rates::default()).shared();
    let mut harness = Harness::on(small_options(), Cluster::db(&cluster));
    let part = harness.topic("t", 1)[0];
    let follower = cluster.borrow_mut().start_follower();
    cluster.borrow_mut().followers.extend(follower);
    for dies_after in [None, None, None, Some(1)] {
        // A log that was not created at the first attempt is opened again after a pause.
        harness.advance(100);
        cluster.borrow_mut().leader().process.die_after(dies_after);
        harness.send_plain("record", part);
        harness.run_until_idle();
        (0..40).for_each(|_| cluster.borrow_mut().step_reading(&harness));
    }
    cluster.borrow_mut().followers.clear();
    cluster.borrow().journal.fail_over(0);
    harness.kill_and_restart();
    harness.load(part);
    cluster.borrow_mut().step_reading(&harness);
    assert_eq!(harness.published(part).high_watermark, 3, "the last append is not lost");
    assert!(cluster.borrow().reading.compared > 0, "the follower has served nothing");
}

/// A leader has flushed the fillers of one log's gap, has failed to record the gap, and has removed the mark of the restore.
pub fn through_an_unfinished_gap() {
    let cluster = Cluster::new(0, Rates::default()).shared();
    let mut harness = Harness::on(small_options(), Cluster::db(&cluster));
    let parts = harness.topic("t", 2);
    harness.load(parts[0]);
    harness.plain("record", parts[1]).unwrap();
    let follower = cluster.borrow_mut().start_follower();
    cluster.borrow_mut().followers.extend(follower);
    let served_ends = |harness: &Harness| -> Vec<Option<Offset>> {
        let mut cluster = cluster.borrow_mut();
        // A follower applies a group only when a later one shows that it is confirmed.
        (0..2).for_each(|_| cluster.leader().writer.confirm().unwrap());
        (0..40).for_each(|_| cluster.step_reading(harness));
        let logs = &cluster.reading.readers.values().next().expect("a reader").membership.logs;
        let views = parts.iter().map(|part| logs.want(*part).expect("a known partition").published());
        views.map(|view| (view.availability == Availability::Open).then_some(view.high_watermark)).collect()
    };
    assert_eq!(served_ends(&harness), [Some(0), Some(1)]);

    let disk = ClusterDisk::new(Arc::clone(&cluster.borrow_mut().leader().writer));
    restored::put_note(&disk, &RestoreLossNote::unknown(0)).unwrap();
    let filler = remains::gap(&(0..1_000), harness.parts[&parts[0]].shared.leader_epoch, -1);
    let segment = disk.open(Path::new("t-0/00000000000000000000.log")).unwrap();
    segment.write_at(&[IoSlice::new(&filler)], 0).unwrap();
    segment.sync_data().unwrap();
    let if_open_before = served_ends(&harness);
    cluster.borrow_mut().reading.disconnect();
    let if_opened_after = served_ends(&harness);
    assert_eq!([if_open_before, if_opened_after], [[Some(0), Some(1)], [None, Some(1)]]);
}
