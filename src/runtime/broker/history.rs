//! Lets readers of the history wait for its writer.

use std::ops::Range;
use std::time::Duration;

use oncelog_engine::Refusal;

use super::{Broker, expect_reply};
use crate::messages::{Command, HistoryCommand, Reply};

const PAUSE: Duration = Duration::from_millis(20);
const PAUSES: u32 = 50;

impl Broker {
    /// Waits up to a second until the history has all decisions so far, and returns whether it has (T-635).
    pub async fn await_history(&self) -> Result<bool, Refusal> {
        let wanted = self.history_backlog().await?;
        if wanted.is_empty() {
            return Ok(true);
        }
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
