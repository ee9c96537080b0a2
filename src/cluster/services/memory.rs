//! Both back ends in memory, with faults, for tests and the simulator. Clones share their contents.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use oncelog_engine::SortedMap;
use oncelog_engine::known_bugs::{Bug, is_in};

use crate::journal::format::Frame;
use crate::services::backend::{
    BrokerRoster, BucketObjects, ClusterIdentity, DatabaseTimeline, FramePosition, FrameRow, HaltReason, JournalBounds,
    ListedObject, MEMBER_MS, Outage, READ_BYTES, RosterRow, SharedJournal, Unavailable,
};

/// What happens to one call of the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JournalFault {
    /// The call succeeds. This delays the faults after it.
    Pass,
    /// The call has no effect.
    Refused,
    /// An append is confirmed, but its answer is lost.
    AnswerLost,
    /// An append reaches the primary alone.
    Unconfirmed,
    /// An append happens after this many further calls.
    Late(u8),
    /// The standby takes over before the call, and the unconfirmed frames are lost.
    FailOver,
}

#[derive(Clone, Default)]
pub struct MemJournal {
    database: Arc<Mutex<Database>>,
    /// Whether this connection works while the database is away.
    is_unaffected: Arc<AtomicBool>,
    /// How many promotions there had been at this connection's last call. Each one breaks it.
    promotions: Option<u32>,
}

/// Runs before each `append`, so that a test can act while a frame is on its way.
pub type BeforeAppend = Arc<dyn Fn(&FrameRow) + Send + Sync>;

#[derive(Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
struct Database {
    identity: Option<ClusterIdentity>,
    tables: [SortedMap<i64, FrameRow>; 3],
    /// The number of the newest frame that the standby has.
    replicated: i64,
    /// Each with the time of its last announcement.
    members: SortedMap<i32, (RosterRow, i64)>,
    now_ms: i64,
    faults: VecDeque<JournalFault>,
    late: Vec<(u8, FramePosition, FrameRow)>,
    before_append: Option<BeforeAppend>,
    is_away: bool,
    lacks_standby: bool,
    promotions: u32,
    /// The last trim: the newest frame at that time, the lap of the table, and its rows.
    last_trim: Option<(i64, i64, SortedMap<i64, FrameRow>)>,
}

/// Returns a frame as it would be with at most `most` of its entries, and how many that are.
pub fn first_entries(row: &FrameRow, most: usize) -> (FrameRow, usize) {
    let mut frame = Frame::decode(row, u8::MAX).unwrap_or_default();
    frame.entries.truncate(most);
    (frame.encode(row.at), frame.entries.len())
}

fn unavailable(what: &str) -> Unavailable {
    Unavailable::new(format!("the {what} does not answer"))
}

impl Database {
    #[expect(clippy::indexing_slicing, reason = "the remainder is below 3")]
    fn table(&mut self, lap: i64) -> &mut SortedMap<i64, FrameRow> {
        &mut self.tables[usize::try_from(lap.rem_euclid(3)).unwrap_or(0)]
    }

    fn rows(&self) -> impl Iterator<Item = &FrameRow> {
        self.tables.iter().flat_map(SortedMap::values)
    }

    fn contains(&self, at: FramePosition) -> bool {
        self.tables.iter().any(|table| table.get(&at.number).is_some_and(|row| row.at.writer == at.writer))
    }

    fn append(&mut self, after: FramePosition, row: &FrameRow) -> bool {
        let holds =
            |table: &SortedMap<i64, FrameRow>| table.get(&after.number).is_some_and(|it| it.at.writer == after.writer);
        let follows = holds(self.table(after.lap)) || holds(self.table(after.lap - 1));
        let is_free = !self.table(after.lap).contains_key(&row.at.number);
        let appends = is_free && (follows || is_in(Bug::AppendWithoutPredecessor));
        if appends {
            self.table(after.lap).insert(row.at.number, row.clone());
        }
        appends
    }

    fn keep_up_to(&mut self, number: i64) {
        self.tables.iter_mut().for_each(|table| table.retain(|kept, _| *kept <= number));
        self.replicated = self.replicated.min(number);
        self.late.clear();
    }

    fn create(&mut self, id: &str, first: &FrameRow) {
        let identity = Some(ClusterIdentity { id: id.to_owned(), halted: None });
        let faults = std::mem::take(&mut self.faults);
        let promotions = self.promotions;
        let now_ms = self.now_ms;
        *self = Self { identity, replicated: first.at.number, faults, promotions, now_ms, ..Self::default() };
        self.table(first.at.lap).insert(first.at.number, first.clone());
    }

    /// Runs the late appends that are due, and takes this call's fault.
    fn begin_call(&mut self, is_unaffected: bool, promotions: &mut Option<u32>) -> JournalFault {
        for (calls, after, row) in std::mem::take(&mut self.late) {
            match calls.checked_sub(1) {
                Some(calls) => self.late.push((calls, after, row)),
                None => drop(self.append(after, &row)),
            }
        }
        let is_broken = promotions.replace(self.promotions).is_some_and(|before| before != self.promotions);
        let fault = if is_broken || self.is_away && !is_unaffected {
            JournalFault::Refused
        } else {
            self.faults.pop_front().unwrap_or(JournalFault::Pass)
        };
        if fault == JournalFault::FailOver {
            self.keep_up_to(self.replicated);
        }
        fault
    }
}

impl MemJournal {
    pub fn before_append(&self, hook: Option<BeforeAppend>) {
        self.database.lock().before_append = hook;
    }

    /// Queues a fault for a later call.
    pub fn inject(&self, fault: JournalFault) {
        self.database.lock().faults.push_back(fault);
    }

    /// Also forgets the appends that are late.
    pub fn clear_faults(&self) {
        let mut database = self.database.lock();
        database.faults.clear();
        database.late.clear();
    }

    /// Sets the clock by which members expire. It does not run by itself.
    pub fn set_time(&self, now_ms: i64) {
        self.database.lock().now_ms = now_ms;
    }

    /// While the database is away, every call fails.
    pub fn set_away(&self, is_away: bool) {
        self.database.lock().is_away = is_away;
    }

    /// Changes only what the roster says.
    pub fn set_synchronous(&self, is_synchronous: bool) {
        self.database.lock().lacks_standby = !is_synchronous;
    }

    /// Connects in a way that still works while the database is away for all others.
    pub fn unaffected(&self) -> crate::ConnectDatabase {
        self.unaffected_while(Arc::new(AtomicBool::new(true)))
    }

    pub fn unaffected_while(&self, is_unaffected: Arc<AtomicBool>) -> crate::ConnectDatabase {
        let journal = Self { is_unaffected, ..self.clone() };
        Arc::new(move || Box::new(journal.clone()))
    }

    /// Promotes the standby, which lacks the unconfirmed frames and the newest `lost` confirmed ones, with a trim among them.
    pub fn fail_over(&self, lost: i64) {
        let mut database = self.database.lock();
        let kept = database.replicated - lost;
        database.keep_up_to(kept);
        if let Some((_, lap, rows)) = database.last_trim.take_if(|(after, ..)| lost > 0 && kept <= *after) {
            *database.table(lap) = rows;
        }
        database.promotions += 1;
    }

    /// Returns the positions of all frames in order. A fork of the chain shows as a number that occurs twice.
    pub fn positions(&self) -> Vec<FramePosition> {
        let mut positions: Vec<FramePosition> = self.database.lock().rows().map(|row| row.at).collect();
        positions.sort_unstable();
        positions
    }

    pub fn bodies(&self) -> Vec<Bytes> {
        self.database.lock().rows().map(|row| row.body.clone()).collect()
    }

    /// Returns an independent database with the same contents and no faults, as a backup of it would have.
    #[must_use]
    pub fn fork(&self) -> Self {
        let copy =
            Database { faults: VecDeque::new(), late: Vec::new(), is_away: false, ..self.database.lock().clone() };
        Self { database: Arc::new(Mutex::new(copy)), ..Self::default() }
    }

    /// Promotes a replica that has only what the `copy` has.
    pub fn go_back_to(&self, copy: &Self) {
        let copy = copy.database.lock().clone();
        let mut database = self.database.lock();
        let Database { now_ms, is_away, promotions, .. } = *database;
        *database = Database { now_ms, is_away, promotions: promotions + 1, ..copy };
    }

    /// Drops the cluster, as an operator drops its database.
    pub fn clear(&self) {
        let mut database = self.database.lock();
        *database = Database { promotions: database.promotions + 1, ..Database::default() };
    }

    pub fn halted(&self) -> Option<HaltReason> {
        self.database.lock().identity.as_ref()?.halted.clone()
    }

    fn call(&mut self) -> Result<MutexGuard<'_, Database>, Unavailable> {
        let mut database = self.database.lock();
        (database.begin_call(self.is_unaffected.load(Ordering::Relaxed), &mut self.promotions) == JournalFault::Pass)
            .then_some(database)
            .ok_or_else(|| unavailable("database"))
    }
}

impl SharedJournal for MemJournal {
    fn identity(&mut self) -> Result<Option<ClusterIdentity>, Unavailable> {
        Ok(self.call()?.identity.clone())
    }

    fn create(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable> {
        let mut database = self.call()?;
        if database.identity.is_none() {
            database.create(id, first);
        }
        Ok(())
    }

    fn recreate(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable> {
        self.call().map(|mut database| database.create(id, first))
    }

    fn append(&mut self, after: FramePosition, row: &FrameRow) -> Result<bool, Unavailable> {
        let hook = self.database.lock().before_append.clone();
        if let Some(hook) = hook {
            hook(row);
        }
        let mut database = self.database.lock();
        let fault = database.begin_call(self.is_unaffected.load(Ordering::Relaxed), &mut self.promotions);
        let appended = match fault {
            JournalFault::Pass | JournalFault::AnswerLost | JournalFault::Unconfirmed => database.append(after, row),
            JournalFault::Late(calls) => {
                database.late.push((calls, after, row.clone()));
                false
            }
            JournalFault::Refused | JournalFault::FailOver => false,
        };
        if appended && fault != JournalFault::Unconfirmed {
            database.replicated = row.at.number;
        }
        if fault == JournalFault::Pass { Ok(appended) } else { Err(unavailable("database")) }
    }

    fn read(&mut self, after: FramePosition) -> Result<Vec<FrameRow>, Unavailable> {
        let mut database = self.call()?;
        let mut bytes = 0;
        let fits = |row: &&FrameRow| {
            let is_first = bytes == 0;
            bytes += row.body.len();
            is_first || bytes <= READ_BYTES
        };
        Ok(database.table(after.lap).range(after.number + 1..).map(|(_, row)| row).take_while(fits).cloned().collect())
    }

    fn contains(&mut self, at: FramePosition) -> Result<bool, Unavailable> {
        Ok(self.call()?.contains(at))
    }

    fn bounds(&mut self) -> Result<JournalBounds, Unavailable> {
        let database = self.call()?;
        let positions = || database.rows().map(|row| row.at);
        let (first, last) = positions().min().zip(positions().max()).ok_or_else(|| unavailable("empty database"))?;
        Ok(JournalBounds { first, last, bytes: database.rows().map(|row| row.body.len() as u64).sum() })
    }

    fn trim(&mut self, at: FramePosition) -> Result<bool, Unavailable> {
        let mut database = self.call()?;
        let is_current = database.contains(at) || is_in(Bug::TrimWithoutPosition);
        let table = database.table(at.lap + 1);
        let trims = is_current && (table.values().all(|row| row.at.lap < at.lap) || is_in(Bug::TrimOfLiveTable));
        if trims {
            let rows = std::mem::take(table);
            database.last_trim = Some((database.replicated, at.lap + 1, rows));
        }
        Ok(trims)
    }

    fn announce(&mut self, me: Option<&RosterRow>, leads: bool) -> Result<BrokerRoster, Unavailable> {
        let mut database = self.call()?;
        let now_ms = database.now_ms;
        let is_taken =
            |me: &RosterRow, (it, seen_ms): &(RosterRow, i64)| it.writer != me.writer && now_ms - seen_ms < MEMBER_MS;
        if let Some(me) = me.filter(|me| leads || !database.members.get(&me.node).is_some_and(|row| is_taken(me, row)))
        {
            database.members.insert(me.node, (me.clone(), now_ms));
        }
        let halted = database.identity.as_ref().ok_or_else(|| unavailable("empty database"))?.halted.clone();
        let rows = |is_live: bool| {
            let rows = database.members.values().filter(|(_, seen_ms)| (now_ms - seen_ms < MEMBER_MS) == is_live);
            rows.map(|(member, _)| member.clone()).collect()
        };
        let timeline = DatabaseTimeline { system: 1, number: database.promotions.into() };
        Ok(BrokerRoster {
            members: rows(true),
            absent: rows(false),
            halted,
            has_synchronous_standby: !database.lacks_standby,
            timeline,
        })
    }

    fn withdraw(&mut self, node: i32, writer: i64) -> Result<(), Unavailable> {
        let mut database = self.call()?;
        let expired_ms = database.now_ms - MEMBER_MS;
        if let Some((_, seen_ms)) = database.members.get_mut(&node).filter(|(it, _)| it.writer == writer) {
            *seen_ms = expired_ms;
        }
        Ok(())
    }

    fn forget(&mut self, node: i32, trace: Option<&[u8]>) -> Result<(), Unavailable> {
        let mut database = self.call()?;
        let now_ms = database.now_ms;
        let expired = database.members.get_mut(&node).filter(|(_, seen_ms)| now_ms - *seen_ms >= MEMBER_MS);
        match (expired, trace) {
            (Some((member, _)), Some(trace)) => member.body = Bytes::copy_from_slice(trace),
            (Some(_), None) => drop(database.members.remove(&node)),
            (None, _) => {}
        }
        Ok(())
    }

    fn halt(&mut self, halt: &HaltReason) -> Result<(), Unavailable> {
        let mut database = self.call()?;
        let identity = database.identity.as_mut().ok_or_else(|| unavailable("empty database"))?;
        identity.halted.get_or_insert_with(|| halt.clone());
        Ok(())
    }
}

/// What happens to one call of the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BucketFault {
    Pass,
    Refused,
    /// The call takes effect, but its answer is lost.
    AnswerLost,
}

/// Runs before each `put`, so that a test can act in the middle of an upload.
pub type BeforePut = Arc<dyn Fn(&str) + Send + Sync>;

#[derive(Clone, Default)]
pub struct MemObjects(Arc<Mutex<Stored>>);

#[derive(Clone, Default)]
struct Stored {
    objects: SortedMap<String, Bytes>,
    faults: VecDeque<BucketFault>,
    is_away: bool,
    unreadable: SortedMap<String, Outage>,
    /// How often each object was asked for that is missing or unreadable.
    failed_gets: SortedMap<String, usize>,
    before_put: Option<BeforePut>,
}

impl MemObjects {
    /// Queues a fault for a later call.
    pub fn inject(&self, fault: BucketFault) {
        self.0.lock().faults.push_back(fault);
    }

    pub fn clear_faults(&self) {
        self.0.lock().faults.clear();
    }

    /// While the bucket is away, every call fails.
    pub fn set_away(&self, is_away: bool) {
        self.0.lock().is_away = is_away;
    }

    /// Makes every read of one object fail in this way, or with `None` succeed again.
    pub fn set_unreadable(&self, name: &str, outage: Option<Outage>) {
        let unreadable = &mut self.0.lock().unreadable;
        match outage {
            Some(outage) => unreadable.insert(name.to_owned(), outage),
            None => unreadable.remove(name),
        };
    }

    pub fn failed_gets(&self, name: &str) -> usize {
        self.0.lock().failed_gets.get(name).copied().unwrap_or(0)
    }

    pub fn before_put(&self, hook: Option<BeforePut>) {
        self.0.lock().before_put = hook;
    }

    /// Returns an independent bucket with the same contents and no faults.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self(Arc::new(Mutex::new(Stored { objects: self.0.lock().objects.clone(), ..Stored::default() })))
    }

    /// Lets a test inspect or damage the objects.
    pub fn with<T>(&self, change: impl FnOnce(&mut SortedMap<String, Bytes>) -> T) -> T {
        change(&mut self.0.lock().objects)
    }

    fn call<T>(&self, call: impl FnOnce(&mut SortedMap<String, Bytes>) -> T) -> Result<T, Unavailable> {
        let mut stored = self.0.lock();
        let fault =
            if stored.is_away { BucketFault::Refused } else { stored.faults.pop_front().unwrap_or(BucketFault::Pass) };
        let answer = (fault != BucketFault::Refused).then(|| call(&mut stored.objects));
        answer.filter(|_| fault == BucketFault::Pass).ok_or_else(|| unavailable("bucket"))
    }
}

fn listed(folder: &str, (name, bytes): (&String, &Bytes)) -> Option<ListedObject> {
    Some(ListedObject { name: name.strip_prefix(folder)?.strip_prefix('/')?.to_owned(), bytes: bytes.len() as u64 })
}

impl BucketObjects for MemObjects {
    fn put(&self, name: &str, bytes: Bytes) -> Result<(), Unavailable> {
        let hook = self.0.lock().before_put.clone();
        if let Some(hook) = hook {
            hook(name);
        }
        self.call(|objects| drop(objects.insert(name.to_owned(), bytes)))
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unavailable> {
        let found = self.call(|objects| objects.get(name).cloned())?;
        let mut stored = self.0.lock();
        let outage = stored.unreadable.get(name).copied().filter(|_| found.is_some());
        let Some(bytes) = found.filter(|_| outage.is_none()) else {
            *stored.failed_gets.entry(name.to_owned()).or_default() += 1;
            return outage.map_or(Ok(None), |outage| Err(Unavailable { why: "the bucket refuses".to_owned(), outage }));
        };
        let within = |at: u64| usize::try_from(at).map_or(bytes.len(), |at| at.min(bytes.len()));
        Ok(Some(range.map_or_else(|| bytes.clone(), |range| bytes.slice(within(range.start)..within(range.end)))))
    }

    fn list(&self, folder: &str) -> Result<Vec<ListedObject>, Unavailable> {
        self.list_after(folder, "", usize::MAX)
    }

    fn list_after(&self, folder: &str, after: &str, most: usize) -> Result<Vec<ListedObject>, Unavailable> {
        let first = format!("{folder}/{after}\0");
        self.call(|objects| objects.range(first..).map_while(|object| listed(folder, object)).take(most).collect())
    }

    fn folders(&self) -> Result<Vec<String>, Unavailable> {
        let folder = |name: &String| name.split_once('/').map(|(folder, _)| folder.to_owned());
        let folders: oncelog_engine::SortedSet<String> =
            self.call(|objects| objects.keys().filter_map(folder).collect())?;
        Ok(folders.into_iter().collect())
    }

    fn delete(&self, names: &[String]) -> Result<(), Unavailable> {
        self.call(|objects| names.iter().for_each(|name| drop(objects.remove(name))))
    }
}
