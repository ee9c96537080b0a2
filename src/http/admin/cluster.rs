//! `/v1/cluster` shows the members of a cluster, moves its lead and raises its format.

use hyper::StatusCode;

use oncelog_admin_api::{ClusterView, HandoverReport, MemberView, UpgradeReport};
use oncelog_engine::access::Operation;
use oncelog_runtime::cluster::{BrokerDescription, Leadership};

use crate::ApiError;
use crate::ApiResult;
use crate::query::Query;
use crate::response::SHUTTING_DOWN;
use crate::routes::{ADMIN, Audit, HttpRoute, Sent, Site, bounded, change};

pub(super) const ROUTES: &[HttpRoute] = &[
    ADMIN.get("/v1/cluster", |site, caller, _, _| {
        bounded(caller.needs_on_cluster(Operation::Describe), async { site.reply(cluster_view(leadership(site)?)) })
    }),
    ADMIN.post("/v1/cluster/handover", |site, caller, _, sent| {
        change(Audit::new("handover", "cluster"), caller.needs_on_cluster(Operation::Alter), hand_over(site, sent))
    }),
    ADMIN.post("/v1/cluster/upgrade", |site, caller, _, sent| {
        sent.no_fields()?;
        change(Audit::new("upgrade", "cluster"), caller.needs_on_cluster(Operation::Alter), upgrade(site))
    }),
];

pub(crate) fn cluster_view(leadership: &Leadership) -> ClusterView {
    let member = |member: &BrokerDescription| {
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
    ClusterView {
        leader: replicated_state.node_id(),
        format: replicated_state.format(),
        members: view.members.iter().map(member).collect(),
        differences: view.findings(),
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
    site.reply_with(
        StatusCode::ACCEPTED,
        HandoverReport { from: leadership.writer.replicated_state().node_id(), candidates },
    )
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
        site.reply(UpgradeReport { previous_format, format })
    } else {
        Err(ApiError::unavailable(SHUTTING_DOWN))
    }
}
