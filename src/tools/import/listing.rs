//! Which topics the source has, and which of the copy's it has deleted.
//!
//! A broker that has just started, or that lags behind its controller, answers Metadata without an error and with less than
//! there is. So an absence counts only when all brokers of the same cluster agree on it.

use oncelog_client::{ClientError, ClusterClient, ListedTopic, RequestRecipient, TopicListing};
use oncelog_engine::SortedMap;
use oncelog_engine::catalog::{Topic, check_name, is_internal};

use super::failure::Failure;
use super::selection::ImportSelection;

/// The selected topics by name.
pub(super) type Selected = SortedMap<String, ListedTopic>;

/// Who is asked for the topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Asked {
    OneBroker,
    AllBrokers,
}

/// Why the copy of a topic is of no use any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obsolete {
    NotSelected,
    Deleted,
    CreatedAgain,
}

impl Obsolete {
    /// Returns a predicate about the topic.
    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::NotSelected => "is not selected",
            Self::Deleted => "the source has deleted",
            Self::CreatedAgain => "was deleted and created again",
        }
    }
}

/// Returns the selected topics of the cluster with this id.
pub(super) async fn selected(
    source: &mut ClusterClient,
    cluster_id: &str,
    selection: &ImportSelection,
    asked: Asked,
) -> Result<Selected, Failure> {
    let first = source.listing(&RequestRecipient::AnyBroker).await?;
    let others = if asked == Asked::AllBrokers { first.brokers.clone() } else { Vec::new() };
    let topics = select(first, cluster_id, selection)?;
    for broker in others {
        let theirs = select(source.listing(&RequestRecipient::Node(broker)).await?, cluster_id, selection)?;
        let shape = |topic: &ListedTopic| (topic.id, topic.topic.partitions.len());
        let differs = |name: &&String| topics.get(*name).map(shape) != theirs.get(*name).map(shape);
        if let Some(name) = topics.keys().chain(theirs.keys()).find(differs) {
            return Err(Failure::Unsure(format!("its brokers disagree on the topic {name}")));
        }
    }
    if asked == Asked::AllBrokers && !topics.is_empty() {
        require_visible(source, &topics, selection).await?;
    }
    Ok(topics)
}

fn select(listing: TopicListing, cluster_id: &str, selection: &ImportSelection) -> Result<Selected, Failure> {
    match listing.cluster_id {
        Some(id) if id == cluster_id => {}
        Some(id) => return Err(Failure::Final(format!("--from was the cluster {cluster_id}, and is now {id}"))),
        None => return Err(Failure::Unsure("a broker does not know its cluster's id".to_owned())),
    }
    let mut topics = Selected::new();
    for listed in listing.topics.into_iter().filter(|listed| selection.includes(&listed.topic)) {
        let name = listed.topic.name.clone();
        // A name becomes that of a directory.
        check_name(&name).map_err(|why| Failure::Final(format!("the topic {name:?} needs --exclude-topic: {why}")))?;
        let partitions = &listed.topic.partitions;
        let has_all = !partitions.is_empty() && partitions.iter().zip(0..).all(|(it, index)| it.index == index);
        if listed.error_code != 0 || !has_all {
            return Err(Failure::Unsure(format!("a broker does not know all partitions of the topic {name}")));
        }
        topics.insert(name, listed);
    }
    Ok(topics)
}

/// After a restart of the whole cluster, all brokers can know each other before any knows a topic.
pub(super) fn require_any(topics: &Selected) -> Result<(), Failure> {
    if topics.is_empty() {
        return Err(Failure::Unsure("it lists none of the selected topics".to_owned()));
    }
    Ok(())
}

/// Returns why the copy of a topic must go, if `topics` are all that the source has.
pub(super) fn obsolete(
    copy: &Topic,
    topics: &Selected,
    selection: &ImportSelection,
) -> Result<Option<Obsolete>, Failure> {
    let name = copy.name.as_str();
    if !selection.has_topic(name) {
        return Ok(Some(Obsolete::NotSelected));
    }
    require_any(topics)?;
    let Some(listed) = topics.get(name) else { return Ok(Some(Obsolete::Deleted)) };
    let has_shrunk = listed.topic.partitions.len() < copy.parts.len();
    match listed.id {
        Some(id) if id != copy.id => Ok(Some(Obsolete::CreatedAgain)),
        Some(_) if has_shrunk => Err(Failure::Unsure(format!("it lists only some partitions of the topic {name}"))),
        None if has_shrunk => Ok(Some(Obsolete::CreatedAgain)),
        Some(_) | None => Ok(None),
    }
}

/// A list of all topics also lacks those that the user may not describe any more. Only a request by name tells which it is.
pub(super) async fn confirm_deleted(source: &mut ClusterClient, name: &str) -> Result<(), Failure> {
    match source.has_topic(name).await.map_err(Failure::needing(format!("Describe on the topic {name}")))? {
        true => Err(Failure::Unsure(format!("it has the topic {name}, and does not list it"))),
        false => Ok(()),
    }
}

/// Fails if the source stores a selected topic that it hides from the user. Metadata leaves such a topic out, and only
/// DescribeLogDirs names it. Returns false if the source does not answer that request for this user.
pub(super) async fn require_visible(
    source: &mut ClusterClient,
    topics: &Selected,
    selection: &ImportSelection,
) -> Result<bool, Failure> {
    let stored = match source.sizes().await {
        Err(ClientError::Protocol { .. }) => return Ok(false),
        stored => stored?,
    };
    for name in stored.keys().filter(|name| selection.has_topic(name) && !topics.contains_key(*name)) {
        let right = format!("Describe on the topic {name}, or give --exclude-topic {name}");
        source.has_topic(name).await.map_err(Failure::needing(right))?;
    }
    Ok(!stored.is_empty())
}

/// Fails while some groups or transactional ids have no coordinator. No broker lists those, and none reports an error.
pub(super) async fn require_coordinators(source: &mut ClusterClient) -> Result<(), Failure> {
    let topics = source.listing(&RequestRecipient::AnyBroker).await?.topics;
    let has_no_leader = |listed: &&ListedTopic| listed.topic.partitions.iter().any(|partition| partition.leader < 0);
    match topics.iter().filter(|listed| listed.topic.internal || is_internal(&listed.topic.name)).find(has_no_leader) {
        Some(listed) => Err(Failure::Unsure(format!("a partition of {} has no leader", listed.topic.name))),
        None => Ok(()),
    }
}
