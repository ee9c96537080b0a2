//! A thread of Kafka Streams, as far as its heartbeats go.

use kafka_protocol::messages::streams_group_heartbeat_request::{KeyValue, Subtopology, TaskIds, TopicInfo, Topology};
use kafka_protocol::messages::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, streams_group_heartbeat_response as response,
};

use super::{Client, text};

/// A subtopology without state.
pub fn reading(id: &str, topic: &str) -> Subtopology {
    Subtopology::default().with_subtopology_id(text(id)).with_source_topics(vec![text(topic).into()])
}

pub fn internal_topic<'a>(name: &str, configs: impl IntoIterator<Item = (&'a str, &'a str)>) -> TopicInfo {
    let configs =
        configs.into_iter().map(|(key, value)| KeyValue::default().with_key(text(key)).with_value(text(value)));
    TopicInfo::default().with_name(text(name).into()).with_replication_factor(-1).with_topic_configs(configs.collect())
}

/// Reads `topic`, repartitions it through `repartition`, and counts with the changelog `changelog`.
pub fn counting(topic: &str) -> Vec<Subtopology> {
    let counts = Subtopology::default()
        .with_subtopology_id(text("1"))
        .with_repartition_source_topics(vec![internal_topic("repartition", [("cleanup.policy", "delete")])])
        .with_state_changelog_topics(vec![internal_topic("changelog", [("cleanup.policy", "compact")])]);
    vec![reading("0", topic).with_repartition_sink_topics(vec![text("repartition").into()]), counts]
}

/// The member is alone in its process.
pub fn join(group: &str, member: &str, subtopologies: Vec<Subtopology>) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest::default()
        .with_group_id(text(group).into())
        .with_member_id(text(member))
        .with_rebalance_timeout_ms(600_000)
        .with_topology(Some(Topology::default().with_subtopologies(subtopologies)))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()))
        .with_process_id(Some(text(member)))
}

fn reported(given: &[response::TaskIds]) -> Vec<TaskIds> {
    let each = given.iter().cloned();
    each.map(|ids| TaskIds::default().with_subtopology_id(ids.subtopology_id).with_partitions(ids.partitions)).collect()
}

/// A member that reports the tasks that it was last given.
pub struct StreamThread {
    /// Its next heartbeat.
    pub request: StreamsGroupHeartbeatRequest,
}

impl StreamThread {
    /// Sends a heartbeat, which must not be refused.
    pub fn beat(&mut self, client: &mut Client) -> StreamsGroupHeartbeatResponse {
        let response = client.call(1, &self.request);
        assert_eq!(response.error_code, 0, "{:?}", response.error_message);
        self.request.topology = None;
        self.request.member_epoch = response.member_epoch;
        self.request.endpoint_information_epoch = response.endpoint_information_epoch;
        if response.active_tasks.is_some() {
            self.request.active_tasks = response.active_tasks.as_deref().map(reported);
            self.request.standby_tasks = response.standby_tasks.as_deref().map(reported);
        }
        response
    }

    /// Returns its tasks, such as `0_1 1_0 (1_1)`, with the standbys in parentheses.
    pub fn tasks(&self) -> String {
        let names = |lists: &Option<Vec<TaskIds>>| {
            let each = lists
                .iter()
                .flatten()
                .flat_map(|ids| ids.partitions.iter().map(|at| format!("{}_{at}", ids.subtopology_id)));
            each.collect::<Vec<_>>()
        };
        let standbys = names(&self.request.standby_tasks).into_iter().map(|name| format!("({name})"));
        names(&self.request.active_tasks).into_iter().chain(standbys).collect::<Vec<_>>().join(" ")
    }
}
