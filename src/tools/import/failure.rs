//! Why an import stops, in one sentence.

use oncelog_client::{ClientError, PartitionName};
use oncelog_engine::Offset;
use oncelog_store::StoreError;

/// OFFSET_OUT_OF_RANGE after retention, and OFFSET_NOT_AVAILABLE from a new leader.
const MOVED: [i16; 2] = [1, 78];
/// The codes for a missing right on a topic, a group, the cluster and a transactional id.
const DENIED: [i16; 4] = [29, 30, 31, 53];

#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("the source cannot be read: {0}")]
    Source(#[from] ClientError),
    #[error("the data directory cannot be written: {0}")]
    Store(#[from] StoreError),
    #[error("the source gives no whole batch of {}-{} at offset {}", .0.topic, .0.index, .1)]
    Unread(PartitionName, Offset),
    #[error("an open transaction hides {}-{} from offset {} on", .0.topic, .0.index, .1)]
    HeldBack(PartitionName, Offset),
    /// The source has answered without an error, but with less than it must have.
    #[error("the source gives no definite response: {0}")]
    Unsure(String),
    #[error("{0}")]
    Final(String),
}

impl Failure {
    pub(super) fn to_connect(error: ClientError) -> Self {
        Self::Final(if matches!(error, ClientError::LoginRefused(_)) {
            "the source refuses the user or its password: check them, and --mechanism".to_owned()
        } else if error.is_about_security() {
            error.to_string()
        } else {
            format!("no Kafka broker responds at --from: {error}")
        })
    }

    /// Names the right that a request needs, if it was denied. `right` ends the sentence.
    pub(super) fn needing(right: impl Into<String>) -> impl FnOnce(ClientError) -> Self {
        move |error| match error.code().is_some_and(|code| DENIED.contains(&code)) {
            true => Self::Final(format!("the user needs {}", right.into())),
            false => Self::Source(error),
        }
    }

    /// Whether another pass may do better, with new leaders, connections and log starts.
    pub(super) fn may_pass(&self) -> bool {
        let Self::Source(error) = self else {
            return matches!(self, Self::Unread(..) | Self::HeldBack(..) | Self::Unsure(_));
        };
        error.may_pass()
            || matches!(error, ClientError::TimedOut { .. })
            || error.code().is_some_and(|code| MOVED.contains(&code))
    }
}
