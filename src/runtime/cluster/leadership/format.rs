//! Raises the format of the cluster's journal and bucket, for `oncelog cluster upgrade`.

use oncelog_engine::known_bugs::{Bug, is_in};

use super::Leadership;
use crate::cluster::BrokerDescription;

impl Leadership {
    /// Returns a warning while the cluster writes an older format than this release's.
    pub fn outdated_format(&self) -> Option<String> {
        oncelog_cluster::outdated_format(self.writer.replicated_state().format())
    }

    /// Raises the cluster's format to the newest that any member supports, and returns that format. Fails if another
    /// member does not support that format.
    pub fn upgrade(&self) -> Result<u8, String> {
        let members = self.membership.view().members;
        let current = self.writer.replicated_state().format();
        let newest = members.iter().map(|member| member.format).fold(current, u8::max);
        if let Some(old) = members.iter().find(|it| it.format < newest && !is_in(Bug::UpgradedWithoutAllMembers)) {
            let BrokerDescription { node, release, .. } = old;
            return Err(format!("node {node} runs oncelog {release}, which lacks format {newest}: upgrade it first"));
        }
        if newest > current {
            self.writer.raise_format(newest).map_err(|error| error.to_string())?;
        }
        Ok(newest)
    }
}
