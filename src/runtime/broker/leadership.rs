//! The [`Broker`] methods with which the leader of a cluster holds an answer or a row back.

use oncelog_store::meta::RowFormat;

use crate::broker::Broker;
use crate::cluster::{CurrentLeader, Leadership};

impl Broker {
    /// Whether these kinds of rows may be stored. In a cluster they wait for `oncelog cluster upgrade`.
    pub fn can_store(&self, rows: RowFormat) -> bool {
        self.leadership().is_none_or(|leadership| leadership.writer.can_store(rows))
    }

    /// See [`FetchReader::confirm_lead`](crate::reading::FetchReader::confirm_lead).
    pub async fn confirm_lead(&self) -> bool {
        self.reader.confirm_lead().await
    }

    /// In cluster mode, waits until all answered changes of ACLs and credentials are in force. Returns false if the broker
    /// is stopping.
    pub(crate) async fn await_rules_in_force(&self) -> bool {
        // Startup answers nobody, and must not wait for the lease of a leader that has died.
        let has_served = |it: &&Leadership| it.membership.lead() == CurrentLeader::Own || it.membership.is_resigning();
        let Some(leadership) = self.leadership().filter(has_served) else { return true };
        let frame = leadership.writer.rules_frame();
        // Followers apply a frame when the next one shows that it is confirmed.
        if leadership.are_rules_in_force(frame) || !self.confirm_lead().await {
            return leadership.are_rules_in_force(frame);
        }
        let in_force = leadership.applied_rules.wait_for(frame);
        leadership.refresh_members();
        tokio::select! {
            () = in_force => true,
            () = self.reader.stopping() => false,
        }
    }
}
