//! Tracks the leader's lease. Without a lease, the leader either holds its clients' requests or disconnects the
//! clients.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use oncelog_engine::SortedMap;

use super::Leadership;
use crate::cluster::outage::{GRACE_MS, OutageWatch};
use crate::cluster::{BrokerDescription, KnownMembers, RESIGNING, announce_ms};

#[derive(Default)]
pub(super) struct LeaseState {
    outage_watch: OutageWatch,
    /// The tunnel certificate of each other member, by node id. A member stays here if its row in the roster may have
    /// expired only because of an outage of the database.
    others: Mutex<SortedMap<i32, Option<[u8; 32]>>>,
    /// When each follower last reported that it cannot reach the database, by the follower's certificate.
    without_database: Mutex<SortedMap<[u8; 32], i64>>,
    /// Whether the bucket suggests that a broker which was not in the last roster has become the leader.
    may_be_replaced: AtomicBool,
    /// When the roster was last read. It is `None` if that roster showed a newer leader.
    unreplaced_in_roster_mono_ms: Mutex<Option<i64>>,
    /// When the bucket last showed that no newer leader has uploaded a heartbeat object. It is `None` after any other
    /// result.
    unreplaced_in_bucket_mono_ms: Mutex<Option<i64>>,
    /// The number of the last frame that an `EmergencySnapshot` has saved to the bucket.
    saved_frame: AtomicI64,
}

impl Leadership {
    pub fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms.unsigned_abs())
    }

    /// Whether no append to the journal has succeeded for a lease, so that another broker may be the leader by now.
    /// Safety does not depend on this check, which only makes clients look for the new leader.
    pub fn is_cut_off(&self) -> bool {
        self.writer.silent_ms() > self.lease_ms
    }

    /// Resolves with the reason when [`check_lease`](Self::check_lease) decides to disconnect the clients.
    pub async fn cut_off(&self) -> String {
        self.lease.outage_watch.cut_off(|| self.outage()).await
    }

    /// Whether clients' requests must wait until the database responds again.
    pub fn holds_requests(&self) -> bool {
        self.is_cut_off() && self.keeps_clients()
    }

    /// Resolves when [`holds_requests`](Self::holds_requests) has become false.
    pub async fn released(&self) {
        self.lease.outage_watch.released(|| self.holds_requests()).await;
    }

    fn keeps_clients(&self) -> bool {
        !self.membership.is_resigning() && !self.lease.outage_watch.sends_away()
    }

    /// Decides whether to serve, hold or disconnect clients. Call this often, on a thread that never waits for the
    /// database.
    pub fn check_lease(&self) {
        let mono_ms = self.writer.replicated_state().now().mono_ms;
        let outage = self.is_cut_off().then(|| self.outage()).flatten();
        let is_shared = outage.is_some() && (self.is_only_slow(mono_ms) || self.is_outage_shared(mono_ms));
        self.lease.outage_watch.check(outage, is_shared, mono_ms);
    }

    /// Whether the database is merely slow, and no other broker has become the leader. A recent read of the roster
    /// shows that, because reads work during a slow flush, unless a trim occupies their connection. But a PostgreSQL
    /// primary that has been replaced would not show a new leader either. So the bucket must also show no new leader.
    fn is_only_slow(&self, mono_ms: i64) -> bool {
        let confirmed_mono_ms = self.writer.confirmed_mono_ms();
        let overdue_ms = mono_ms - confirmed_mono_ms - self.lease_ms - GRACE_MS;
        // Allow the current append as much extra time as the last one took, because an append can wait for another
        // database session's flush before its own.
        let last_append_ms = (confirmed_mono_ms - self.writer.renewed_mono_ms()).min(2 * self.lease_ms);
        let is_recent =
            |read_ms: &Mutex<Option<i64>>| read_ms.lock().is_some_and(|read_ms| mono_ms - read_ms < self.lease_ms);
        let seems_slow = overdue_ms < last_append_ms || is_recent(&self.lease.unreplaced_in_roster_mono_ms);
        overdue_ms < 0 || seems_slow && is_recent(&self.lease.unreplaced_in_bucket_mono_ms)
    }

    pub(super) fn is_successor(&self, member: &BrokerDescription) -> bool {
        member.leads && member.position > self.writer.position()
    }

    /// Whether every other member has reported within the last lease that it cannot reach the database either. A report
    /// is valid that long because a follower that regains the database waits at least one lease before it claims the
    /// lead.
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

    /// Records a follower's report that it cannot reach the database. Returns whether the follower should keep its
    /// clients connected, which it should if this leader cannot reach the database either and keeps its own clients.
    pub fn note_without_database(&self, certificate: [u8; 32]) -> bool {
        let mono_ms = self.writer.replicated_state().now().mono_ms;
        let mut without_database = self.lease.without_database.lock();
        without_database.retain(|_, told_ms| mono_ms - *told_ms <= self.lease_ms);
        without_database.insert(certificate, mono_ms);
        self.writer.silent_ms() > self.lease_ms / 2 && self.keeps_clients()
    }

    /// Checks the bucket for a heartbeat object of a newer leader. Only that object reveals a leader that this broker
    /// has never seen in the roster: one that joined during the outage, or a standby with this broker's node id. This
    /// function blocks, and returns the pause in milliseconds before the next call.
    pub fn look_for_successor(&self) -> u64 {
        // Ask the bucket after half of the lease already, so that the result is known when the lease ends.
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

    /// Whether an `EmergencySnapshot` has saved the last confirmed frame to the bucket.
    pub(in crate::cluster) fn is_saved(&self) -> bool {
        self.lease.saved_frame.load(Ordering::Relaxed) >= self.writer.position()
    }

    pub(in crate::cluster) fn note_saved(&self, frame: i64) {
        self.lease.saved_frame.store(frame, Ordering::Relaxed);
    }

    /// Returns the reason why this leader cannot serve clients, or `None` if it can.
    pub fn outage(&self) -> Option<String> {
        if self.membership.is_resigning() {
            return Some(RESIGNING.to_owned());
        }
        let why = || self.writer.outage().unwrap_or_else(|| "it does not confirm commits".to_owned());
        let saved = if self.is_saved() { "; all that it has confirmed is saved in the bucket" } else { "" };
        self.is_cut_off().then(|| format!("this broker is cut off from the database: {}{saved}", why()))
    }
}
