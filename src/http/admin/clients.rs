//! `/v1/clients` lists who is connected to any broker, and who has lately written or read a topic.

use std::sync::Arc;

use oncelog_admin_api::{ClientPage, DEFAULT_LIMIT, ListPage, MAX_LIMIT, MemberView};
use oncelog_engine::access::Operation;
use oncelog_engine::activity::ClientSummary;
use oncelog_runtime::waiting::futures::blocking;

use crate::ApiResult;
use crate::routes::{BOTH, HttpRoute, Site, read};
use crate::{ApiError, Caller};

pub(super) const ROUTES: &[HttpRoute] = &[BOTH.get("/v1/clients", |site, caller, _, given| {
    let topic = given.take::<String>("topic", "a topic")?;
    let limit = given.bounded("limit", DEFAULT_LIMIT, MAX_LIMIT)?;
    // Users and hosts belong to no topic or group, so they need the right that client metrics need.
    let of_topic = topic.as_ref().map_or(Ok(()), |topic| caller.needs_on_topic(Operation::Describe, topic));
    read(caller.needs_on_cluster(Operation::Describe).and(of_topic), list(site, caller, topic, limit))
})];

async fn list(site: &Site, caller: &Caller, topic: Option<String>, limit: usize) -> ApiResult {
    let broker = Arc::clone(&site.ops()?.broker);
    let catalog = broker.catalog();
    let members = broker.leadership().map(|leadership| super::cluster::cluster_view(leadership).members);
    let serves = |member: &&MemberView| member.role == "follower" && !["joining", "refused"].contains(&&*member.state);
    let followers = members.iter().flatten().filter(serves).count();
    let list = blocking(move || {
        let uses = |client: &ClientSummary| {
            topic.as_ref().is_none_or(|topic| client.wrote.contains(topic) || client.read.contains(topic))
        };
        broker.connected().clients.list(&uses, followers, broker.clock().mono_ms())
    });
    let mut list = list.await.map_err(ApiError::internal)?;
    let total = list.items.len();
    list.items.truncate(limit);
    for topics in list.items.iter_mut().flat_map(|client| [&mut client.wrote, &mut client.read]) {
        topics.retain(|topic| catalog.topic(topic).is_some() && caller.sees_topic(topic));
    }
    site.reply(ClientPage { page: ListPage { total, items: list.items }, is_complete: list.is_complete })
}
