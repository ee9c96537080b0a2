//! The coordinator's part of ShareFetch and ShareAcknowledge: sessions, acknowledgments and locks (G-703 to G-707).
//!
//! The coordinator reads no log. A ShareFetch asks for its session's positions, reads there, and then offers the batches
//! that it found. It may send only the records that [`CoordinatorState::acquire`] has locked for it.

use std::borrow::Cow;
use std::sync::Arc;

use super::CoordinatorState;
use super::dead_letters::DeadLetteredRecords;
use super::offsets::OffsetKey;
use super::share_ranges::Growth;
use crate::group::share::{
    AckBatch, AcquireAllowance, AcquiredRange, DeliveryTally, ShareFetchTicket, ShareOffer, SharePosition,
    ShareSession, ShareSessionEpoch, ShareSessionKey, ShareSessionView, ShareWindow,
};
use crate::group::{GroupConfig, GroupSettings};
use crate::known_bugs::{Bug, is_in};
use crate::{Now, PartitionId, Refusal, ReplyTo, SortedSet};

/// All sessions together may hold this many partitions, times `share_limit_factor`. Each takes 8 bytes.
const SESSION_PARTS: usize = 1 << 17;

/// What a ShareFetch or ShareAcknowledge does before any record is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionRequest {
    pub key: ShareSessionKey,
    pub epoch: ShareSessionEpoch,
    pub connection: u64,
    pub added: Vec<PartitionId>,
    pub forgotten: Vec<PartitionId>,
    /// The batches have passed [`AckBatch::check`].
    pub acks: Vec<(PartitionId, Vec<AckBatch>)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BegunShareFetch {
    /// A result for each partition with acknowledgments, in request order.
    pub acks: Vec<Result<(), Refusal>>,
    pub ticket: ShareFetchTicket,
    pub view: ShareSessionView,
}

/// What is to be done once a step is stored.
#[derive(Debug, Default)]
pub struct ShareEffects {
    /// The parked requests that have lost their session, or whose view was out of date when they arrived.
    pub woken: Vec<ReplyTo>,
    pub tallies: Vec<DeliveryTally>,
    pub buried: Vec<(OffsetKey, DeadLetteredRecords)>,
}

/// The surroundings and the effects of one step.
pub struct ShareTurn<'a> {
    pub broker: &'a GroupConfig,
    pub now: Now,
    pub effects: ShareEffects,
}

impl CoordinatorState {
    /// Checks and updates the session, and applies the acknowledgments. Each partition's are applied entirely or not at
    /// all, and have one result.
    pub fn share_request(
        &mut self,
        request: &SessionRequest,
        turn: &mut ShareTurn<'_>,
    ) -> Result<BegunShareFetch, Refusal> {
        let ticket = self.next_order();
        let SessionRequest { key, epoch, connection, acks, .. } = request;
        let next = match (*epoch, self.share_sessions.get(key)) {
            (ShareSessionEpoch::Open, _) => Some(ShareSession {
                connection: *connection,
                next_epoch: 1,
                ticket,
                parts: Arc::default(),
                parked: None,
            }),
            (_, None) => return Err(Refusal::ShareSessionNotFound),
            (ShareSessionEpoch::Close, Some(_)) => None,
            (ShareSessionEpoch::Continue(epoch), Some(session)) if epoch == session.next_epoch => {
                Some(ShareSession { next_epoch: epoch.checked_add(1).unwrap_or(1), ticket, ..session.clone() })
            }
            (ShareSessionEpoch::Continue(_), Some(_)) => return Err(Refusal::InvalidShareSessionEpoch),
        };
        let next = next.map(|session| self.with_parts(session, request, turn.broker)).transpose()?;
        let acks = acks.iter().map(|(part, batches)| self.acknowledge(key, *part, batches, turn)).collect();
        if !matches!(epoch, ShareSessionEpoch::Continue(_)) {
            self.end_session(key, turn);
        }
        if let Some(mut next) = next {
            turn.effects.woken.extend(next.parked.take().map(|parked| parked.to));
            self.share_sessions.put(key.clone(), next);
        }
        let ticket = ShareFetchTicket { key: key.clone(), number: ticket };
        Ok(BegunShareFetch { acks, view: self.session_view(&ticket, turn.broker), ticket })
    }

    fn with_parts(
        &self,
        session: ShareSession,
        request: &SessionRequest,
        broker: &GroupConfig,
    ) -> Result<ShareSession, Refusal> {
        let has = |part: &PartitionId| session.parts.binary_search(part).is_ok();
        if request.epoch != ShareSessionEpoch::Open && request.forgotten.is_empty() && request.added.iter().all(has) {
            return Ok(session);
        }
        let mut parts: SortedSet<PartitionId> = session.parts.iter().chain(&request.added).copied().collect();
        for part in &request.forgotten {
            parts.remove(part);
        }
        parts.retain(|part| self.parts.get(part).is_some());
        let others = || self.share_sessions.iter().filter(|(key, _)| **key != request.key);
        let all_parts = others().map(|(_, other)| other.parts.len()).sum::<usize>().saturating_add(parts.len());
        if others().count() >= broker.tuning.max_share_sessions
            || all_parts > SESSION_PARTS.saturating_mul(self.share_limit_factor())
        {
            return Err(Refusal::ShareSessionLimitReached);
        }
        Ok(ShareSession { parts: parts.into_iter().collect(), ..session })
    }

    fn acknowledge(
        &mut self,
        ShareSessionKey { group, member }: &ShareSessionKey,
        part: PartitionId,
        batches: &[AckBatch],
        turn: &mut ShareTurn<'_>,
    ) -> Result<(), Refusal> {
        let key = OffsetKey { group: group.clone(), part };
        let mut window = self.windows.get(&key).ok_or(Refusal::InvalidRecordState)?.clone();
        let tally = window.acknowledge(batches, member, &self.group_settings(group, turn.broker), turn.now)?;
        if !self.has_room(&key, window.fragments(), Growth::Acknowledgment) {
            return Err(Refusal::KafkaStorageError);
        }
        self.finish_deliveries(key, window, tally, turn);
        Ok(())
    }

    /// Takes back the records whose lock has timed out.
    pub fn expire_locks(&mut self, key: &OffsetKey, turn: &mut ShareTurn<'_>) {
        let Some(mut window) = self.windows.get(key).cloned() else { return };
        let tally = window.expire(&self.group_settings(&key.group, turn.broker), turn.now);
        if tally != DeliveryTally::default() {
            self.finish_deliveries(key.clone(), window, tally, turn);
        }
    }

    fn finish_deliveries(
        &mut self,
        key: OffsetKey,
        mut window: ShareWindow,
        tally: DeliveryTally,
        turn: &mut ShareTurn<'_>,
    ) {
        self.drop_unaddressed(&key, &mut window, turn);
        turn.effects.tallies.push(tally);
        if is_in(Bug::AcknowledgmentNotStored) {
            return self.put_window(key, Some(window));
        }
        self.store_window(key, window, turn.now);
    }

    /// Ends the sessions that a closed connection had opened. It writes no row, so it cannot be refused.
    pub fn end_sessions_of(&mut self, connection: u64, turn: &mut ShareTurn<'_>) {
        let opened = self.share_sessions.iter().filter(|(_, session)| session.connection == connection);
        for key in opened.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.end_session(&key, turn);
        }
    }

    /// The session's locks become due, and their timer takes the records back.
    fn end_session(&mut self, key: &ShareSessionKey, turn: &mut ShareTurn<'_>) {
        let Some(session) = self.share_sessions.get(key) else { return };
        turn.effects.woken.extend(session.parked.as_ref().map(|parked| parked.to));
        self.share_sessions.remove(key.clone());
        let ShareSessionKey { group, member } = key;
        let locked = self.windows_of(group).filter(|(_, window)| window.has_locks_of(member));
        for (part, mut window) in locked.map(|(part, window)| (part, window.clone())).collect::<Vec<_>>() {
            window.end_locks_of(member, turn.now);
            self.put_window(OffsetKey { group: group.clone(), part }, Some(window));
        }
    }

    pub(super) fn session_of(&self, ticket: &ShareFetchTicket) -> Option<&ShareSession> {
        self.share_sessions.get(&ticket.key).filter(|session| session.ticket == ticket.number)
    }

    /// A request that has lost its session gets no positions.
    pub fn session_view(&self, ticket: &ShareFetchTicket, broker: &GroupConfig) -> ShareSessionView {
        let key = &ticket.key;
        let settings = self.group_settings(&key.group, broker);
        let parts = self.session_of(ticket).into_iter().flat_map(|session| session.parts.iter());
        let existing = parts.filter(|part| self.parts.get(part).is_some());
        let positions = existing
            .map(|part| (*part, self.position(&OffsetKey { group: key.group.clone(), part: *part }, &settings)))
            .collect();
        ShareSessionView { settings, positions }
    }

    pub(super) fn position(&self, key: &OffsetKey, settings: &GroupSettings) -> SharePosition {
        match self.windows.get(key) {
            Some(window) if self.is_cramped(key, window) => SharePosition::Blocked,
            Some(window) => window.position(settings),
            None if self.share_group(&key.group).is_ok() => SharePosition::Unstarted,
            None => SharePosition::Blocked,
        }
    }

    /// Locks what is still available of each offer. The results keep the order of the offers.
    pub fn acquire(
        &mut self,
        ticket: &ShareFetchTicket,
        offers: &[(PartitionId, ShareOffer)],
        mut allowance: AcquireAllowance,
        turn: &mut ShareTurn<'_>,
    ) -> Vec<Vec<AcquiredRange>> {
        let ShareSessionKey { group, member } = &ticket.key;
        let settings = self.group_settings(group, turn.broker);
        let has_session = self.session_of(ticket).is_some();
        let acquire = |(part, offer): &(PartitionId, ShareOffer)| {
            let key = OffsetKey { group: group.clone(), part: *part };
            let Some(known) = self.windows.get(&key).filter(|_| has_session) else { return Vec::new() };
            let start = known.start();
            let mut offer = Cow::Borrowed(offer);
            let (window, acquired) = loop {
                let mut window = known.clone();
                let mut left = allowance;
                let acquired = window.acquire(&offer, member, &mut left, &settings, turn.now);
                let is_least = offer.batches.len() <= 1;
                // A window can shrink only by having its records delivered, so one without locks always gets a batch.
                if self.has_room(&key, window.fragments(), Growth::Fetch) || is_least && known.deadline().is_none() {
                    allowance = left;
                    break (window, acquired);
                } else if is_least {
                    return Vec::new();
                }
                let half = offer.batches.len() / 2;
                offer = Cow::Owned(offer.into_owned().first(half));
            };
            if window.start() == start {
                self.put_window(key, Some(window));
            } else {
                self.finish_deliveries(key, window, DeliveryTally::default(), turn);
            }
            acquired
        };
        offers.iter().map(acquire).collect()
    }
}
