//! A thread of Kafka Streams, as far as its heartbeats go.

use oncelog_wire::streams::{
    InternalTopic, KeyValue, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, Subtopology, TaskIds,
    Topology,
};

use super::Client;

/// A subtopology without state.
pub fn reading(id: &str, topic: &str) -> Subtopology {
    Subtopology { id: id.to_owned(), sources: vec![topic.to_owned()], ..Subtopology::default() }
}

/// Reads `topic`, repartitions it through `repartition`, and counts with the changelog `changelog`.
pub fn counting(topic: &str) -> Vec<Subtopology> {
    let internal = |name: &str, policy: &str| InternalTopic {
        name: name.to_owned(),
        replication_factor: -1,
        configs: vec![KeyValue { key: "cleanup.policy".to_owned(), value: policy.to_owned() }],
        ..InternalTopic::default()
    };
    let counts = Subtopology {
        id: "1".to_owned(),
        repartition_sources: vec![internal("repartition", "delete")],
        changelogs: vec![internal("changelog", "compact")],
        ..Subtopology::default()
    };
    vec![Subtopology { repartition_sinks: vec!["repartition".to_owned()], ..reading("0", topic) }, counts]
}

/// The member is alone in its process.
pub fn join(group: &str, member: &str, subtopologies: Vec<Subtopology>) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        group_id: group.to_owned(),
        member_id: member.to_owned(),
        rebalance_timeout_ms: 600_000,
        topology: Some(Topology { epoch: 0, subtopologies }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some(member.to_owned()),
        ..StreamsGroupHeartbeatRequest::default()
    }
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
        self.request.endpoint_epoch = response.endpoint_epoch;
        if response.active_tasks.is_some() {
            self.request.active_tasks.clone_from(&response.active_tasks);
            self.request.standby_tasks.clone_from(&response.standby_tasks);
        }
        response
    }

    /// Returns its tasks, such as `0_1 1_0 (1_1)`, with the standbys in parentheses.
    pub fn tasks(&self) -> String {
        let names = |lists: &Option<Vec<TaskIds>>| {
            let each = lists
                .iter()
                .flatten()
                .flat_map(|ids| ids.partitions.iter().map(|at| format!("{}_{at}", ids.subtopology)));
            each.collect::<Vec<_>>()
        };
        let standbys = names(&self.request.standby_tasks).into_iter().map(|name| format!("({name})"));
        names(&self.request.active_tasks).into_iter().chain(standbys).collect::<Vec<_>>().join(" ")
    }
}
