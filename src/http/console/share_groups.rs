//! Describes what a share group has available, in flight and given up.

use serde::Serialize;
use serde_json::{Value, json};

use oncelog_engine::SortedMap;
use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::group::share::letters::NoDeadLetterTopic;
use oncelog_engine::group::share::{GiveUpFate, ShareWindowView};
use oncelog_runtime::messages::ShareDetails;

use super::Console;
use crate::Caller;

/// The most ranges of records that were given up which a page lists.
const MAX_GIVEN_UP: usize = 200;

/// The records of one partition. The first three make up its lag.
#[derive(Clone, Copy, Serialize)]
pub(super) struct Queue {
    available: Option<u64>,
    in_flight: i64,
    letters_owed: i64,
    dead_lettered: i64,
    dropped: i64,
}

impl Queue {
    pub(super) fn of(window: &ShareWindowView, lag: Option<u64>) -> Self {
        Self {
            available: lag.map(|lag| lag.saturating_sub((window.in_flight + window.owed).unsigned_abs())),
            in_flight: window.in_flight,
            letters_owed: window.owed,
            dead_lettered: window.given_up.lettered,
            dropped: window.given_up.dropped,
        }
    }
}

#[derive(Serialize)]
pub(super) struct QueueJson {
    locks: Vec<Value>,
    given_up: Vec<Value>,
    /// These two need DescribeConfigs on the group.
    delivery_limit: Option<i16>,
    dead_letters: Option<Value>,
}

impl Console {
    pub(super) fn describe_queue(
        &self,
        id: &str,
        details: &ShareDetails,
        catalog: &Catalog,
        caller: &Caller,
    ) -> QueueJson {
        let clients: SortedMap<_, _> = details.group.members().map(|member| (&member.id, &member.client_id)).collect();
        let now = self.broker.serving_time();
        let mut locks = Vec::new();
        let mut given_up = Vec::new();
        for (part, window) in &details.windows {
            let Some((topic, partition)) = catalog.part(*part) else { continue };
            let topic = topic.name.as_str();
            if !caller.sees_topic(topic) {
                continue;
            }
            locks.extend(window.locks.iter().map(|lock| {
                json!({
                    "topic": topic, "partition": partition,
                    "first_offset": lock.offsets.start, "last_offset": lock.offsets.end - 1,
                    "member_id": lock.member.as_str(), "client_id": clients.get(&lock.member), "attempt": lock.deliveries,
                    "until_unix_ms": now.wall_ms + (lock.until_mono_ms - now.mono_ms),
                })
            }));
            let room = MAX_GIVEN_UP - given_up.len();
            given_up.extend(window.given_up.latest.iter().rev().take(room).map(|(run, fate)| {
                json!({
                    "topic": topic, "partition": partition,
                    "first_offset": run.offsets.start, "last_offset": run.offsets.end - 1,
                    "attempts": run.deliveries, "cause": run.cause.name(), "dropped": *fate == GiveUpFate::Dropped,
                })
            }));
        }
        let configs = caller.may(Operation::DescribeConfigs, ResourceType::Group, id).then_some(&details.configs);
        QueueJson {
            locks,
            given_up,
            delivery_limit: configs.map(|_| details.delivery_limit),
            dead_letters: configs.map(|_| self.describe_letters(details, catalog, caller)),
        }
    }

    /// `problem` says why the next record that is given up would be dropped.
    fn describe_letters(&self, details: &ShareDetails, catalog: &Catalog, caller: &Caller) -> Value {
        let Some(config) = details.configs.dead_letters() else {
            return json!({ "topic": null, "copies": false, "problem": null });
        };
        let problem = details.obstacle(catalog, &self.ops.config).filter(|why| match why {
            NoDeadLetterTopic::Missing(name) | NoDeadLetterTopic::NotEnabled(name) => caller.sees_topic(name),
            NoDeadLetterTopic::NotNamed | NoDeadLetterTopic::WrongPrefix(..) => true,
        });
        json!({ "topic": config.topic, "copies": config.copies, "problem": problem.map(|why| why.to_string()) })
    }
}
