//! Topologies from Kafka Streams' own builder must get the verdict, the tasks and the internal topics that they got from
//! Apache Kafka (G-803, G-804). `topologies.txt` begins with the configs of internal topics, each after the first letter of
//! the topics that have them. Each further line is a group:
//!
//! ```text
//! 5 | 0 in3a >A0; 1 in2a <A0 +D1 =A0,in2a | tasks 0:3 1:2 | topics A0:2 D1:2
//! ```
//!
//! A subtopology has its id, its sources, the repartition topics that it reads (`<`) and writes (`>`), its changelogs (`+`)
//! and its co-partition groups (`=`). A number after a colon counts partitions or tasks. The source `in3a` has three.

use std::collections::BTreeMap;

use kafka_protocol::messages::streams_group_heartbeat_request::{CopartitionGroup, Subtopology};
use kafka_protocol::messages::{StreamsGroupHeartbeatResponse, TopicName};

use crate::broker::TestBroker;
use crate::raw::streams::{internal_topic, join};
use crate::raw::{Client, text};

const RECORDING: &str = include_str!("topologies.txt");

fn configs_of(topic: &str) -> impl Iterator<Item = (&str, &str)> {
    let line = RECORDING.lines().find_map(|line| line.strip_prefix(&topic[..1]));
    line.unwrap_or_default().split_whitespace().map(|pair| pair.split_once('=').unwrap())
}

fn subtopology(group: &str, line: &str) -> Subtopology {
    let name =
        |word: &str| TopicName(if word.starts_with("in") { text(word) } else { format!("{group}-{word}").into() });
    let internal = |word: &str| {
        let (word, partitions) = word.split_once(':').unwrap_or((word, "0"));
        internal_topic(&name(word), configs_of(word)).with_partitions(partitions.parse().unwrap())
    };
    let mut words = line.split_whitespace();
    let mut built = Subtopology::default().with_subtopology_id(text(words.next().unwrap()));
    for word in words {
        match word.split_at(1) {
            ("<", topic) => built.repartition_source_topics.push(internal(topic)),
            (">", topic) => built.repartition_sink_topics.push(name(topic)),
            ("+", topic) => built.state_changelog_topics.push(internal(topic)),
            ("=", topics) => {
                let joined: Vec<TopicName> = topics.split(',').map(name).collect();
                let indexes = |names: Vec<&TopicName>| {
                    (0..).zip(names).filter(|(_, name)| joined.contains(name)).map(|(index, _)| index).collect()
                };
                let repartitioned = built.repartition_source_topics.iter().map(|topic| &topic.name);
                let copartitioned = CopartitionGroup::default()
                    .with_source_topics(indexes(built.source_topics.iter().collect()))
                    .with_repartition_source_topics(indexes(repartitioned.collect()));
                built.copartition_groups.push(copartitioned);
            }
            _ => built.source_topics.push(text(word).into()),
        }
    }
    built
}

fn counts(title: &str, all: BTreeMap<String, usize>) -> String {
    all.iter().fold(title.to_owned(), |text, (name, count)| format!("{text} {name}:{count}"))
}

fn verdict(response: StreamsGroupHeartbeatResponse) -> String {
    if response.error_code != 0 {
        return format!("error {}", response.error_code);
    }
    if let Some(status) = response.status.unwrap().first() {
        return format!("status {}", status.status_code);
    }
    let mut tasks = BTreeMap::new();
    for ids in response.active_tasks.unwrap() {
        assert!(ids.partitions.iter().zip(0..).all(|(partition, index)| *partition == index), "{ids:?}");
        tasks.insert(ids.subtopology_id.to_string(), ids.partitions.len());
    }
    counts("tasks", tasks)
}

/// Returns the partitions of the internal topics of each group.
fn created_topics(client: &mut Client) -> BTreeMap<String, BTreeMap<String, usize>> {
    let mut all: BTreeMap<String, BTreeMap<String, usize>> = BTreeMap::new();
    for topic in client.metadata(None, false).topics {
        if let Some((group, name)) = topic.name.unwrap().split_once('-') {
            all.entry(group.to_owned()).or_default().insert(name.to_owned(), topic.partitions.len());
        }
    }
    all
}

#[test]
fn generated_topologies_get_what_they_get_from_kafka() {
    let rows: Vec<[&str; 4]> =
        RECORDING.lines().filter_map(|line| line.split(" | ").collect::<Vec<_>>().try_into().ok()).collect();
    assert_eq!(rows.len(), 200);
    let broker = TestBroker::start();
    let mut client = broker.connect();
    let mut sources: Vec<&str> = RECORDING.split([' ', ';']).filter(|word| word.starts_with("in")).collect();
    sources.sort_unstable();
    sources.dedup();
    for source in sources {
        assert_eq!(client.create_topic(source, source[2..3].parse().unwrap()), 0);
    }
    let mut verdicts = Vec::new();
    for [group, topology, ..] in &rows {
        let subtopologies = topology.split(';').map(|text| subtopology(group, text)).collect();
        verdicts.push(verdict(client.call(1, &join(group, "a", subtopologies))));
    }
    let mut created = created_topics(&mut client);
    let mut differences = Vec::new();
    for ([group, topology, their_verdict, their_topics], verdict) in rows.into_iter().zip(verdicts) {
        let topics = counts("topics", created.remove(group).unwrap_or_default());
        if verdict != their_verdict || topics != their_topics {
            differences.push(format!(
                "{group} | {topology}\n  Kafka: {their_verdict} | {their_topics}\n  here:  {verdict} | {topics}"
            ));
        }
    }
    assert!(differences.is_empty(), "{} topologies differ:\n{}", differences.len(), differences.join("\n"));
}
