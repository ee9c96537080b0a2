//! Whether a leader still has its lease, and whether it holds its clients' requests or sends its clients away without one.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use oncelog_engine::SortedMap;

use super::Leadership;
use crate::cluster::outage::{GRACE_MS, OutageWatch};
use crate::cluster::{Description, KnownMembers, RESIGNING, announce_ms};

#[derive(Default)]
pub(super) struct LeaseState {
    outage_watch: OutageWatch,
    /// The certificate of each other member, by its node id. A member whose row may only have expired in an outage stays.
    others: Mutex<SortedMap<i32, Option<[u8; 32]>>>,
    /// When each member last said that it lacks the database, by its certificate.
    without_database: Mutex<SortedMap<[u8; 32], i64>>,
    /// Whether the bucket suggests that a process outside the last roster has taken over.
    may_be_replaced: AtomicBool,
    /// When the roster was last read, unless it showed a successor.
    unreplaced_in_roster_mono_ms: Mutex<Option<i64>>,
    /// When the bucket was last asked for a successor, if it answered that there is none.
    unreplaced_in_bucket_mono_ms: Mutex<Option<i64>>,
    /// The last frame of the last rescue.
    saved_frame: AtomicI64,
}

impl Leadership {
    pub fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms.unsigned_abs())
    }

    /// Whether no append has succeeded for a lease, so that another broker may be leading. Safety does not depend on this.
    /// It only sends clients to look for that broker.
    pub fn is_cut_off(&self) -> bool {
        self.writer.silent_ms() > self.lease_ms
    }

    /// Resolves with the reason at a [`check_lease`](Self::check_lease) that sends clients away.
    pub async fn cut_off(&self) -> String {
        self.lease.outage_watch.cut_off(|| self.outage()).await
    }

    /// Whether requests must wait for the database.
    pub fn holds_requests(&self) -> bool {
        self.is_cut_off() && self.keeps_clients()
    }

    /// Resolves when they no longer must.
    pub async fn released(&self) {
        self.lease.outage_watch.released(|| self.holds_requests()).await;
    }

    fn keeps_clients(&self) -> bool {
        !self.membership.is_resigning() && !self.lease.outage_watch.sends_away()
    }

    /// Call this often, on a thread that never waits for the database.
    pub fn check_lease(&self) {
        let mono_ms = self.writer.replicated_state().now().mono_ms;
        let outage = self.is_cut_off().then(|| self.outage()).flatten();
        let is_shared = outage.is_some() && (self.is_only_slow(mono_ms) || self.is_outage_shared(mono_ms));
        self.lease.outage_watch.check(outage, is_shared, mono_ms);
    }

    /// Whether appends are slow, and no other broker has taken over. The roster can be read during a slow flush, unless a trim
    /// occupies its connection. A former primary would show no successor either, so the bucket must agree.
    fn is_only_slow(&self, mono_ms: i64) -> bool {
        let confirmed_mono_ms = self.writer.confirmed_mono_ms();
        let overdue_ms = mono_ms - confirmed_mono_ms - self.lease_ms - GRACE_MS;
        // An append can wait for another session's flush before its own.
        let last_append_ms = (confirmed_mono_ms - self.writer.renewed_mono_ms()).min(2 * self.lease_ms);
        let is_recent =
            |read_ms: &Mutex<Option<i64>>| read_ms.lock().is_some_and(|read_ms| mono_ms - read_ms < self.lease_ms);
        let seems_slow = overdue_ms < last_append_ms || is_recent(&self.lease.unreplaced_in_roster_mono_ms);
        overdue_ms < 0 || seems_slow && is_recent(&self.lease.unreplaced_in_bucket_mono_ms)
    }

    pub(super) fn is_successor(&self, member: &Description) -> bool {
        member.leads && member.position > self.writer.position()
    }

    /// A member's word counts for one lease. One that has the database again waits at least that long before it claims.
    fn is_outage_shared(&self, mono_ms: i64) -> bool {
        let without_database = self.lease.without_database.lock();
        let has_told = |certificate: &Option<[u8; 32]>| {
            let told_ms = certificate.and_then(|certificate| without_database.get(&certificate));
            told_ms.is_some_and(|told_ms| mono_ms - told_ms <= self.lease_ms)
        };
        !self.lease.may_be_replaced.load(Ordering::Relaxed) && self.lease.others.lock().values().all(has_told)
    }

    pub(super) fn note_roster(&self, view: &KnownMembers, is_roster_whole: bool, mono_ms: i64) {
        let is_replaced = view.members.iter().any(|member| self.is_successor(member));
        *self.lease.unreplaced_in_roster_mono_ms.lock() = (!is_replaced).then_some(mono_ms);
        self.note_others(view, is_roster_whole);
    }

    pub(super) fn note_others(&self, view: &KnownMembers, is_roster_whole: bool) {
        let own = self.writer.replicated_state().writer_id();
        let mut others = self.lease.others.lock();
        if is_roster_whole {
            others.clear();
        }
        for member in view.members.iter().filter(|member| member.writer != own) {
            others.insert(member.node, member.contact.as_ref().map(|contact| contact.certificate));
        }
    }

    /// Records a member's word that it lacks the database. Returns whether it should keep its clients, because this
    /// leader lacks the database too and keeps its own.
    pub fn note_without_database(&self, certificate: [u8; 32]) -> bool {
        let mono_ms = self.writer.replicated_state().now().mono_ms;
        let mut without_database = self.lease.without_database.lock();
        without_database.retain(|_, told_ms| mono_ms - *told_ms <= self.lease_ms);
        without_database.insert(certificate, mono_ms);
        self.writer.silent_ms() > self.lease_ms / 2 && self.keeps_clients()
    }

    /// A broker that has joined during the outage is in no roster that this leader has read, and neither is a standby with
    /// its node id. Only their signs of life show that they lead. This blocks, and returns the pause before the next call.
    pub fn look_for_successor(&self) -> u64 {
        // The answer is needed when the lease ends.
        let later_sign = (self.writer.silent_ms() > self.lease_ms / 2).then(|| self.writer.has_later_sign());
        let mono_ms = self.writer.replicated_state().now().mono_ms;
        *self.lease.unreplaced_in_bucket_mono_ms.lock() = matches!(later_sign, Some(Ok(false))).then_some(mono_ms);
        let may_be_replaced = match later_sign.filter(|_| self.is_cut_off()) {
            None => false,
            Some(Ok(has_later_sign)) => has_later_sign,
            Some(Err(_)) => self.lease.others.lock().is_empty(),
        };
        self.lease.may_be_replaced.store(may_be_replaced, Ordering::Relaxed);
        announce_ms(self.lease_ms).unsigned_abs()
    }

    /// Whether a rescue has the last confirmed frame.
    pub(in crate::cluster) fn is_saved(&self) -> bool {
        self.lease.saved_frame.load(Ordering::Relaxed) >= self.writer.position()
    }

    pub(in crate::cluster) fn note_saved(&self, frame: i64) {
        self.lease.saved_frame.store(frame, Ordering::Relaxed);
    }

    /// Why the broker cannot serve, if it cannot.
    pub fn outage(&self) -> Option<String> {
        if self.membership.is_resigning() {
            return Some(RESIGNING.to_owned());
        }
        let why = || self.writer.outage().unwrap_or_else(|| "it does not confirm commits".to_owned());
        let saved = if self.is_saved() { "; all that it has confirmed is saved in the bucket" } else { "" };
        self.is_cut_off().then(|| format!("this broker is cut off from the database: {}{saved}", why()))
    }
}
