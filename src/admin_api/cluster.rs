//! The members of a cluster, and the results of a handover and of an upgrade.

use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub struct ClusterView {
    /// The node id of the leader, which has answered.
    pub leader: i32,
    /// The format in which the cluster stores its data.
    pub format: u8,
    pub members: Vec<MemberView>,
    /// One sentence for each member that cannot lead, and for each setting in which the members differ.
    #[serde(default)]
    pub differences: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct MemberView {
    pub node_id: i32,
    /// `leader` or `follower`.
    pub role: String,
    /// `warm`, `cold`, `isolated`, `joining` or `refused`.
    pub state: String,
    pub release: String,
    /// The highest format that its release knows.
    pub format: u8,
    pub rack: Option<String>,
    /// The advertised address of each listener.
    pub addresses: Vec<String>,
    /// How long it has last taken to reach the journal's end; 0 for the leader.
    pub lag_ms: i64,
    /// How long a follower's shortest calls of the database have lately taken.
    #[serde(default)]
    pub round_trip_us: Option<i64>,
    /// The partitions that consumers have lately read from a follower, and the bytes that it has sent them since it started.
    pub read_partitions: Option<u32>,
    pub read_bytes: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct HandoverReport {
    /// The node id of the leader that resigns.
    pub from: i32,
    /// Those of the followers that can take over at once.
    pub candidates: Vec<i32>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct UpgradeReport {
    pub previous_format: u8,
    pub format: u8,
}
