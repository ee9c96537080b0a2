//! Measures the time from process start to the first acknowledged record.

use std::path::Path;
use std::time::{Duration, Instant};

use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;

use crate::child::{Server, now};
use crate::figures::{figure, heading, ms, resident_kib, spread};
use crate::raw::batch::Batch;
use crate::raw::data::produce_request;
use crate::raw::{Client, text};
use crate::restart::Broker;

/// How many times each startup is measured.
const TIMES: usize = 5;
/// Startup on an empty directory is short, so it is measured more often.
const EMPTY_TIMES: usize = 15;
/// The delay between startup and the memory measurement.
const REST: Duration = Duration::from_secs(2);
/// Partitions of each topic.
const A_TOPIC: i32 = 50;

/// Returns the time from `began` until a record is accepted. Creates the topic if it is missing.
fn first_produce(server: &Server, topic: &str, began: Instant) -> Duration {
    let mut client = server.connect();
    loop {
        if client.produce(topic, 0, None, &Batch::plain(1)).code == 0 {
            return began.elapsed();
        }
        client.metadata(Some(&[topic]), true);
    }
}

/// Measures startup on an empty data directory.
pub(crate) fn empty(program: &Path) {
    heading("empty start");
    let mut broker = Broker::quiet(program);
    first_produce(&broker.server, "first", now());
    let (mut open, mut acknowledged) = (Vec::new(), Vec::new());
    for _ in 0..EMPTY_TIMES {
        broker.server.kill();
        std::fs::remove_dir_all(broker.server.dir().join("data")).unwrap();
        broker.settle();
        let began = broker.listen();
        open.push(began.elapsed());
        acknowledged.push(first_produce(&broker.server, "first", began));
    }
    spread("spawn to port open", open);
    spread("spawn to first acknowledged produce", acknowledged);
    std::thread::sleep(REST);
    figure("resident memory at rest", &format!("{} KiB", resident_kib(broker.server.pid())));
}

/// Measures startup with `count` partitions of one record each.
pub(crate) fn with_partitions(program: &Path, count: i32) {
    heading(&format!("start with {count} partitions"));
    let mut server = Server::of(program, &[]);
    let mut client = server.connect();
    let began = now();
    let topic = |n: i32| {
        CreatableTopic::default()
            .with_name(text(&format!("topic-{n}")).into())
            .with_num_partitions(A_TOPIC)
            .with_replication_factor(-1)
    };
    let request = CreateTopicsRequest::default().with_topics((0..count / A_TOPIC).map(topic).collect());
    let answer = client.call(7, &request);
    assert!(answer.topics.iter().all(|topic| topic.error_code == 0), "CreateTopics");
    figure("CreateTopics of all of them", &ms(began.elapsed()));
    fill(&mut client, count);
    figure("the same with a record in each", &ms(began.elapsed()));
    drop(client);
    let began = now();
    server.terminate();
    figure("SIGTERM to the end", &ms(began.elapsed()));
    let mut clean = Vec::new();
    for _ in 0..TIMES {
        let began = now();
        server.start_again();
        clean.push(first_produce(&server, "topic-7", began));
        server.terminate();
    }
    spread("spawn to first acknowledged produce after SIGTERM", clean);
    server.start_again();
    let mut killed = Vec::new();
    for _ in 0..TIMES {
        fill(&mut server.connect(), count);
        server.kill();
        let began = now();
        server.start_again();
        killed.push(first_produce(&server, "topic-7", began));
    }
    spread("spawn to first acknowledged produce after SIGKILL", killed);
    std::thread::sleep(REST);
    figure("resident memory at rest", &format!("{} KiB", resident_kib(server.pid())));
}

/// Writes one record to each partition, with pipelined requests.
fn fill(client: &mut Client, count: i32) {
    let mut sent = std::collections::VecDeque::new();
    for n in 0..count {
        let topic = format!("topic-{}", n / A_TOPIC);
        let request = produce_request(&topic, n % A_TOPIC, None, Batch::plain(1).bytes());
        sent.push_back(client.send(9, &request));
        if sent.len() == 16 || n == count - 1 {
            for sent in sent.drain(..) {
                let answer = client.receive::<kafka_protocol::messages::ProduceRequest>(sent);
                assert_eq!(answer.responses[0].partition_responses[0].error_code, 0, "Produce");
            }
        }
    }
}
