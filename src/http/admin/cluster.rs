//! `/v1/cluster` shows the members of a cluster, moves its lead and raises its format.

use hyper::StatusCode;
use serde::{Deserialize, Serialize};

use oncelog_engine::access::Operation;
use oncelog_runtime::cluster::{Description, Leadership};

use crate::ApiError;
use crate::console::ApiResult;
use crate::query::Query;
use crate::routes::{ADMIN, Audit, Route, Sent, Site, bounded, change};
use crate::v1::SHUTTING_DOWN;

pub(super) const ROUTES: &[Route] = &[
    ADMIN.get("/v1/cluster", |site, caller, _, _| {
        bounded(caller.needs_on_cluster(Operation::Describe), async { site.reply(ClusterView::of(leadership(site)?)) })
    }),
    ADMIN.post("/v1/cluster/handover", |site, caller, _, sent| {
        change(Audit::new("handover", "cluster"), caller.needs_on_cluster(Operation::Alter), hand_over(site, sent))
    }),
    ADMIN.post("/v1/cluster/upgrade", |site, caller, _, sent| {
        sent.no_fields()?;
        change(Audit::new("upgrade", "cluster"), caller.needs_on_cluster(Operation::Alter), upgrade(site))
    }),
];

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
pub struct Handover {
    /// The node id of the leader that resigns.
    pub from: i32,
    /// Those of the followers that can take over at once.
    pub candidates: Vec<i32>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Upgrade {
    pub previous_format: u8,
    pub format: u8,
}

impl ClusterView {
    pub fn of(leadership: &Leadership) -> Self {
        let member = |member: &Description| {
            let listeners = member.contact.iter().flat_map(|contact| &contact.listeners);
            MemberView {
                node_id: member.node,
                role: member.role().to_owned(),
                state: member.condition.as_str().to_owned(),
                release: member.release.clone(),
                format: member.format,
                rack: member.contact.as_ref().and_then(|contact| contact.rack.clone()),
                addresses: listeners.map(|(_, address)| address.to_string()).collect(),
                lag_ms: member.condition.lag_ms,
                round_trip_us: member.condition.round_trip_us,
                read_partitions: member.condition.served.map(|served| served.partitions),
                read_bytes: member.condition.served.map(|served| served.bytes),
            }
        };
        let replicated_state = leadership.writer.replicated_state();
        let view = leadership.membership.view();
        Self {
            leader: replicated_state.node_id(),
            format: replicated_state.format(),
            members: view.members.iter().map(member).collect(),
            differences: view.findings(),
        }
    }
}

fn leadership(site: &Site) -> Result<&Leadership, ApiError> {
    let leadership =
        site.ops()?.broker.leadership().ok_or_else(|| ApiError::conflict("this broker is a single node"))?;
    leadership.outage().map_or(Ok(leadership), |why| Err(ApiError::unavailable(why)))
}

fn successor(mut query: Query<'_>) -> Result<Option<i32>, String> {
    let named = query.take("to")?;
    if let Some(unknown) = query.0.first() {
        return Err(format!("{} is not a parameter of a handover, which takes only to=NODE_ID", unknown.name));
    }
    named.map(|node| node.parse().map_err(|_| format!("to={node} is not a node id"))).transpose()
}

async fn hand_over(site: &Site, sent: Sent<'_>) -> ApiResult {
    let leadership = leadership(site)?;
    let named = successor(sent.query()?).map_err(ApiError::invalid)?;
    let candidates = leadership.request_handover(named).await.map_err(ApiError::conflict)?;
    site.reply_with(StatusCode::ACCEPTED, Handover { from: leadership.writer.replicated_state().node_id(), candidates })
}

async fn upgrade(site: &Site) -> ApiResult {
    let leadership = leadership(site)?;
    let previous_format = leadership.writer.replicated_state().format();
    let format = leadership.upgrade().map_err(ApiError::conflict)?;
    let ops = site.ops()?;
    // The next leader can then tell that a declaration has changed.
    let unstored = |why| ApiError::unavailable(format!("the declarations are not stored ({why}): repeat the upgrade"));
    ops.broker.store_declarations(&ops.config.create_topics).await.map_err(unstored)?;
    ops.broker.store_declared_access(&ops.config).await.map_err(unstored)?;
    ops.broker.store_lifetimes(&ops.config).await.map_err(unstored)?;
    let is_confirmed = ops.broker.confirm_lead().await;
    if is_confirmed {
        site.reply(Upgrade { previous_format, format })
    } else {
        Err(ApiError::unavailable(SHUTTING_DOWN))
    }
}
