//! The [`Broker`] methods with which the leader of a cluster holds an answer back.

use crate::broker::Broker;
use crate::cluster::{Lead, Leadership};

impl Broker {
    /// See [`FetchReader::confirm_lead`](crate::reading::FetchReader::confirm_lead).
    pub async fn confirm_lead(&self) -> bool {
        self.reader.confirm_lead().await
    }

    /// In cluster mode, waits until all answered changes of ACLs and credentials are settled. Returns false if the broker
    /// is stopping.
    pub async fn settle_rules(&self) -> bool {
        // Startup answers nobody, and must not wait for the lease of a leader that has died.
        let has_served = |it: &&Leadership| it.membership.lead() == Lead::Own || it.membership.is_resigning();
        let Some(leadership) = self.leadership().filter(has_served) else { return true };
        let group = leadership.writer.rules_group();
        // Followers apply a group when the next one shows that it is confirmed.
        if leadership.has_settled(group) || !self.confirm_lead().await {
            return leadership.has_settled(group);
        }
        let settled = leadership.settling.wait_for(group);
        leadership.refresh_members();
        tokio::select! {
            () = settled => true,
            () = self.reader.stopping() => false,
        }
    }
}
