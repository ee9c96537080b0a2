//! Runs the commands of share groups. The rules are in `engine::group::share` and `engine::coordinator`.

use oncelog_engine::coordinator::offsets::OffsetKey;
use oncelog_engine::coordinator::share_fetches::{ShareEffects, ShareTurn};
use oncelog_engine::group::share::DeliveryTally;
use oncelog_engine::group::share::letters::DeadLetterOrigin;
use oncelog_engine::{Now, ReplyTo};

use super::{Coordinator, Effects};
use crate::events::Event;
use crate::messages::{Reply, ShareCommand, ShareDetails, ShareReply};

impl Coordinator {
    pub(super) fn share(&mut self, to: ReplyTo, command: &ShareCommand, now: Now, effects: &mut Effects) {
        let state = &mut self.state;
        let broker = &self.settings.groups;
        let mut turn = ShareTurn { broker, now, effects: ShareEffects::default() };
        let mut reply = |reply| effects.reply(to, Reply::Share(Box::new(reply)));
        match command {
            ShareCommand::Heartbeat(id, request) => match state.share_heartbeat(id, request, broker, now) {
                Ok((answer, departures)) => {
                    reply(ShareReply::Heartbeat(Ok(answer)));
                    effects.reply_group(departures);
                }
                Err(error) => reply(ShareReply::Heartbeat(Err(error))),
            },
            ShareCommand::Begin(request) => match state.share_request(request, &mut turn) {
                Ok(begun) => reply(ShareReply::Begun(begun)),
                Err(refusal) => effects.reply_result(to, Err(refusal)),
            },
            ShareCommand::Look { ticket, placements } => {
                state.place_windows(&ticket.key.group, placements, broker, now);
                reply(ShareReply::View(state.session_view(ticket, broker)));
            }
            ShareCommand::Wait { ticket, seen } => state.park_share_fetch(ticket, seen, to, &mut turn),
            ShareCommand::Acquire { ticket, offers, allowance } => {
                reply(ShareReply::Acquired(state.acquire(ticket, offers, *allowance, &mut turn)));
            }
            // A shutdown closes all connections, and must not use up a delivery of their records.
            ShareCommand::Disconnected(_) if self.phase != super::Phase::Running => {}
            ShareCommand::Disconnected(connection) => state.end_sessions_of(*connection, &mut turn),
            ShareCommand::Describe(id) => reply(ShareReply::Group(state.share_group(id).cloned())),
            ShareCommand::Progress(id) => reply(ShareReply::Progress(state.share_progress(id, broker))),
            ShareCommand::SetStarts(id, starts) => effects.reply_result(to, state.set_start_offsets(id, starts, now)),
            ShareCommand::DeleteStarts(id, parts) => effects.reply_result(to, state.delete_start_offsets(id, parts)),
            ShareCommand::Inspect(id) => match state.share_group(id).cloned() {
                Ok(group) => {
                    let configs = state.group_configs(id);
                    let windows = state.window_views(id);
                    let delivery_limit = configs.in_effect(broker).delivery_limit;
                    reply(ShareReply::Inspected(ShareDetails { group, configs, delivery_limit, windows }));
                }
                Err(refusal) => effects.reply_result(to, Err(refusal)),
            },
            ShareCommand::AwaitLetters => self.dead_letter_writer = Some(to),
            ShareCommand::NextLetters(after) => reply(ShareReply::Owed(state.next_owed(after.as_ref()))),
            ShareCommand::Letters(key, report) => {
                effects.reply_result(to, state.report_letters(key, report, &mut turn))
            }
        }
        self.report_shares(turn.effects, effects);
    }

    pub(super) fn expire_locks(&mut self, key: &OffsetKey, now: Now, effects: &mut Effects) {
        let mut turn = ShareTurn { broker: &self.settings.groups, now, effects: ShareEffects::default() };
        self.state.expire_locks(key, &mut turn);
        self.report_shares(turn.effects, effects);
    }

    fn report_shares(&self, ShareEffects { woken, tallies, buried }: ShareEffects, effects: &mut Effects) {
        for to in woken {
            effects.reply(to, Reply::Done);
        }
        for tally in tallies.into_iter().filter(|tally| *tally != DeliveryTally::default()) {
            effects.emit(Event::DeliveriesEnded { tally });
        }
        for (OffsetKey { group, part }, buried) in buried {
            if let Some((topic, partition)) = self.state.catalog().part(part) {
                let origin = DeadLetterOrigin { group, topic: topic.name.clone(), topic_id: topic.id, partition };
                effects.emit(Event::GivenUp(Box::new((origin, buried))));
            }
        }
    }
}
