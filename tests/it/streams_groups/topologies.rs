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

use oncelog_wire::streams::{Copartitioned, InternalTopic, KeyValue, StreamsGroupHeartbeatResponse, Subtopology};

use crate::broker::TestBroker;
use crate::raw::Client;
use crate::raw::streams::join;

const RECORDING: &str = include_str!("topologies.txt");

fn configs_of(topic: &str) -> Vec<KeyValue> {
    let line = RECORDING.lines().find_map(|line| line.strip_prefix(&topic[..1]));
    let pairs = line.unwrap_or_default().split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(key, value)| KeyValue { key: key.to_owned(), value: value.to_owned() }).collect()
}

fn subtopology(group: &str, text: &str) -> Subtopology {
    let name = |word: &str| if word.starts_with("in") { word.to_owned() } else { format!("{group}-{word}") };
    let internal = |word: &str| {
        let (word, partitions) = word.split_once(':').unwrap_or((word, "0"));
        let partitions = partitions.parse().unwrap();
        InternalTopic { name: name(word), partitions, replication_factor: -1, configs: configs_of(word) }
    };
    let mut words = text.split_whitespace();
    let mut built = Subtopology { id: words.next().unwrap().to_owned(), ..Subtopology::default() };
    for word in words {
        match word.split_at(1) {
            ("<", topic) => built.repartition_sources.push(internal(topic)),
            (">", topic) => built.repartition_sinks.push(name(topic)),
            ("+", topic) => built.changelogs.push(internal(topic)),
            ("=", topics) => {
                let joined: Vec<String> = topics.split(',').map(name).collect();
                let indexes = |names: Vec<&String>| {
                    (0..).zip(names).filter(|(_, name)| joined.contains(name)).map(|(index, _)| index).collect()
                };
                built.copartitioned.push(Copartitioned {
                    sources: indexes(built.sources.iter().collect()),
                    repartition_sources: indexes(built.repartition_sources.iter().map(|topic| &topic.name).collect()),
                    ..Copartitioned::default()
                });
            }
            _ => built.sources.push(word.to_owned()),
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
    if let Some(status) = response.statuses.unwrap().first() {
        return format!("status {}", status.code);
    }
    let mut tasks = BTreeMap::new();
    for ids in response.active_tasks.unwrap() {
        assert!(ids.partitions.iter().zip(0..).all(|(partition, index)| *partition == index), "{ids:?}");
        tasks.insert(ids.subtopology, ids.partitions.len());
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
