//! Creates the history's topic, and lets its readers wait for its writer.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Duration;

use oncelog_engine::catalog::{CreateTopic, TopicCreator, is_valid_topic_id};
use oncelog_engine::{Refusal, TopicId, history};

use super::{Broker, expect_reply, new_topic_id};
use crate::messages::{Command, HistoryCommand, Reply};
use crate::owners::partition::readable::whole_bounds;
use crate::reading::walk::WalkDirection;
use crate::waiting::futures::blocking;

const PAUSE: Duration = Duration::from_millis(20);
const PAUSES: u32 = 50;

impl Broker {
    /// Gives a new topic its id. The history, which the settings may declare, also gets its default configs.
    pub(crate) fn identify(&self, spec: CreateTopic) -> Result<(CreateTopic, TopicId), Refusal> {
        if spec.name != history::TOPIC || spec.by != TopicCreator::Broker || !self.defaults().has_history {
            return Ok((spec, new_topic_id()));
        }
        let disk_bytes = match self.leadership() {
            Some(_) => None,
            None => Some(self.router().partitions.space().disk_bytes().map_err(|_| Refusal::KafkaStorageError)?.0),
        };
        let id = loop {
            let id = history::topic_id(new_topic_id());
            if is_valid_topic_id(id) {
                break id;
            }
        };
        Ok((CreateTopic { validate_only: spec.validate_only, ..history::new_topic(disk_bytes, &spec.configs) }, id))
    }

    /// Creates the history's topic, unless it exists or the history is off.
    pub(crate) async fn create_history(&self) -> Result<(), Refusal> {
        if !self.defaults().has_history {
            return Ok(());
        }
        let topic =
            self.identify(CreateTopic { by: TopicCreator::Broker, ..CreateTopic::by_defaults(history::TOPIC) })?;
        let created = expect_reply!(Reply::Created, self.request(Command::CreateTopics(vec![topic])).await?)?;
        created.into_iter().try_for_each(|(_, result)| match result {
            Ok(_) | Err((Refusal::TopicAlreadyExists, _)) => Ok(()),
            Err((refusal, _)) => Err(refusal),
        })
    }

    /// Returns the time of the history's oldest record, if it has one.
    pub async fn oldest_history_ms(self: &Arc<Self>) -> Result<Option<i64>, Refusal> {
        let Some(part) = self.catalog().history().and_then(|topic| topic.part(0)) else { return Ok(None) };
        let log = self.reader().readable(part).await?;
        let broker = Arc::clone(self);
        let read = move || {
            let bounds = whole_bounds(&log.published)?;
            let mut oldest = None;
            broker.reader().walk(
                &log,
                bounds.log_start..bounds.high_watermark,
                WalkDirection::Forward,
                &mut |record| {
                    oldest = Some(record.timestamp);
                    ControlFlow::Break(())
                },
            )?;
            Ok(oldest)
        };
        blocking(read).await.map_err(|_stopping| Refusal::NotCoordinator)?
    }

    /// Waits up to a second until the history has all decisions so far, and returns whether it has (T-635).
    pub async fn await_history(&self) -> Result<bool, Refusal> {
        let wanted = self.history_backlog().await?;
        if wanted.is_empty() {
            return Ok(true);
        }
        self.history_wanted.notify_one();
        for _ in 0..PAUSES {
            tokio::time::sleep(PAUSE).await;
            let left = self.history_backlog().await?;
            if left.is_empty() || left.start >= wanted.end {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn history_backlog(&self) -> Result<Range<u64>, Refusal> {
        expect_reply!(Reply::HistoryBacklog, self.request(Command::History(HistoryCommand::Backlog)).await?)
    }
}
