//! Well-formed requests that make the broker keep something, repeated until it refuses.

mod admin;
mod groups;
mod records;

use std::sync::atomic::{AtomicI16, AtomicUsize, Ordering};

use kafka_protocol::messages::MetadataRequest;

use crate::host::Host;
use crate::raw::Client;

const POLICY_VIOLATION: i16 = 44;
const GROUP_MAX_SIZE_REACHED: i16 = 81;
const SHARE_SESSION_LIMIT_REACHED: i16 = 133;

/// No limit of a broker with 64 MiB is further away than this many requests.
const MOST_REQUESTS: usize = 100_000;

/// The names say what there is too much of. With `Long`, its names are as long as they can be.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Load {
    Topics,
    LongTopics,
    Partitions,
    Configs,
    GroupConfigs,
    Acls,
    LongAcls,
    Users,
    Quotas,
    Telemetry,
    /// In all partitions that exist.
    Offsets,
    LongOffsets,
    Groups,
    LongGroups,
    Members,
    LargeMembers,
    /// Members with much metadata wait for one that does not rejoin.
    Rebalance,
    Consumers,
    Subscriptions,
    Patterns,
    /// Many groups wait for a topic, which is then created with many partitions.
    LateTopic,
    Topologies,
    StreamThreads,
    ShareMembers,
    ShareSessions,
    ShareOffsets,
    Ids,
    LongIds,
    Transactions,
    StagedOffsets,
    Producers,
    /// Empty transactions, whose markers make the partitions remember their producers.
    Markers,
    /// Small batches that become large when the topic's codec is applied.
    Compressed,
    /// Idle consumers of all partitions.
    Polls,
}

impl Load {
    pub(crate) fn run(self, host: &Host) {
        match self {
            Self::Topics => admin::topics(host, 0),
            Self::LongTopics => admin::topics(host, 249),
            Self::Partitions => admin::partitions(host),
            Self::Configs => admin::configs(host),
            Self::GroupConfigs => admin::group_configs(host),
            Self::Acls => admin::acls(host, 0),
            Self::LongAcls => admin::acls(host, 4_096),
            Self::Users => admin::users(host),
            Self::Quotas => admin::quotas(host),
            Self::Telemetry => admin::telemetry(host),
            Self::Offsets => groups::offsets(host, 0),
            Self::LongOffsets => groups::offsets(host, 4_096),
            Self::Groups => groups::groups(host, 0),
            Self::LongGroups => groups::groups(host, 32_767),
            Self::Members => groups::members(host, 10),
            Self::LargeMembers => groups::members(host, 900 << 10),
            Self::Rebalance => groups::rebalance(host),
            Self::Consumers => groups::consumers(host),
            Self::Subscriptions => groups::subscriptions(host),
            Self::Patterns => groups::patterns(host),
            Self::LateTopic => groups::late_topic(host),
            Self::Topologies => groups::topologies(host),
            Self::StreamThreads => groups::stream_threads(host),
            Self::ShareMembers => groups::share_members(host),
            Self::ShareSessions => groups::share_sessions(host),
            Self::ShareOffsets => groups::share_offsets(host),
            Self::Ids => records::ids(host, 0),
            Self::LongIds => records::ids(host, 32_767),
            Self::Transactions => records::transactions(host),
            Self::StagedOffsets => records::staged_offsets(host),
            Self::Producers => records::producers(host),
            Self::Markers => records::markers(host),
            Self::Compressed => records::compressed(host),
            Self::Polls => records::polls(host),
        }
    }
}

/// Returns a name for a topic, a group or anything else, with at least `bytes`.
pub(crate) fn name(number: usize, bytes: usize) -> String {
    let front = format!("n{number}");
    let padding = "x".repeat(bytes.saturating_sub(front.len()));
    front + &padding
}

/// Calls `request` with rising numbers until it returns an error code, which must be that of a limit.
fn until_refused(host: &Host, clients: usize, request: impl Fn(&mut Client, usize) -> i16 + Sync) {
    let (next, code) = (AtomicUsize::new(0), AtomicI16::new(0));
    let work = |mut client: Client| {
        while code.load(Ordering::Relaxed) == 0 {
            let number = next.fetch_add(1, Ordering::Relaxed);
            assert!(number < MOST_REQUESTS, "the broker never refuses");
            code.fetch_max(request(&mut client, number).abs(), Ordering::Relaxed);
        }
    };
    std::thread::scope(|scope| (0..clients).for_each(|_| drop(scope.spawn(|| work(host.connect())))));
    let code = code.into_inner();
    assert!(
        [POLICY_VIOLATION, GROUP_MAX_SIZE_REACHED, SHARE_SESSION_LIMIT_REACHED].contains(&code),
        "error code {code}"
    );
}

fn first_error(codes: impl IntoIterator<Item = i16>) -> i16 {
    codes.into_iter().find(|code| *code != 0).unwrap_or(0)
}

/// A topic's name, id and number of partitions.
type Topic = (String, uuid::Uuid, i32);

/// Returns the topics that a load has made. If there are none, it creates one with this many partitions.
fn topics(host: &Host, partitions: i32) -> Vec<Topic> {
    let mut client = host.connect();
    if host.topic_ids().is_empty() {
        assert_eq!(client.create_topic(&name(0, 0), partitions), 0);
    }
    let all = client.call(12, &MetadataRequest::default().with_topics(None)).topics.into_iter();
    let all = all
        .map(|topic| (topic.name.unwrap().to_string(), topic.topic_id, i32::try_from(topic.partitions.len()).unwrap()));
    all.filter(|(name, ..)| name.starts_with('n')).collect()
}
