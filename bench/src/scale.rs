//! Measures one broker with many partitions, groups and connections at the same time.

use std::path::Path;
use std::time::{Duration, Instant, UNIX_EPOCH};

use kafka_protocol::messages::{FetchRequest, HeartbeatRequest};

use crate::abuse::allow_all_files;
use crate::child::now;
use crate::figures::{figure, heading, mib, ms, peak_kib, resident_kib, spread};
use crate::noise::Noise;
use crate::raw::batch::Batch;
use crate::raw::data::{Isolation, fetch_request};
use crate::raw::groups::reads;
use crate::raw::txn::Member;
use crate::raw::{Client, Sent, text};
use crate::restart::{Broker, TOPIC};

const PRODUCERS: u8 = 16;
/// The default `heartbeat.interval.ms` of consumers. Each member also commits an offset this often.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// How long a reader's Fetch waits for records.
const FETCH_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy)]
pub(crate) struct Scale {
    pub(crate) partitions: i32,
    pub(crate) groups: usize,
    /// Producers, members and readers together.
    pub(crate) connections: usize,
}

pub(crate) fn run(program: &Path, scale: Scale, time: Duration) {
    let Scale { partitions, groups, connections } = scale;
    heading(&format!("{partitions} partitions, {groups} groups, {connections} connections"));
    allow_all_files();
    let mut broker = Broker::of(program);
    let began = now();
    let mut admin = broker.server.connect();
    assert_eq!(admin.create_topic(TOPIC, partitions), 0, "CreateTopics");
    (0..partitions)
        .for_each(|part| assert_eq!(admin.produce(TOPIC, part, None, &recent(Batch::plain(1))).code, 0, "Produce"));
    drop(admin);
    figure("creating the partitions, and a record in each", &ms(began.elapsed()));
    load(&broker, scale, time);
    broker.server.kill();
    broker.start("start after SIGKILL", partitions);
    broker.stop();
    broker.start("start after SIGTERM", partitions);
}

/// Runs transactions at full speed while members send heartbeats and commit, and all other connections wait in a Fetch.
fn load(broker: &Broker, scale: Scale, time: Duration) {
    let connect = || broker.server.connect();
    let partitions = || (0..scale.partitions).cycle();
    let readers = scale.connections.saturating_sub(scale.groups + usize::from(PRODUCERS));
    let mut readers: Vec<_> = partitions().take(readers).map(|part| Reader::new(connect(), part)).collect();
    let mut members: Vec<_> =
        partitions().zip(0..scale.groups).map(|(part, number)| GroupMember::join(connect(), number, part)).collect();
    let end = now() + time;
    let (transactions, visits) = std::thread::scope(|scope| {
        let producers: Vec<_> = (0..PRODUCERS)
            .map(|number| scope.spawn(move || transact(connect(), number, scale.partitions, end)))
            .collect();
        scope.spawn(|| in_rounds(&mut readers, FETCH_WAIT, end, Reader::fetch_again));
        let visits = in_rounds(&mut members, HEARTBEAT_INTERVAL, end, GroupMember::visit);
        (producers.into_iter().flat_map(|thread| thread.join().unwrap()).collect::<Vec<_>>(), visits)
    });
    figure("transactions a second", &format!("{:.0}", transactions.len() as f64 / time.as_secs_f64()));
    spread("AddPartitions, Produce, EndTxn", transactions);
    let (heartbeats, commits) = visits.into_iter().unzip();
    spread("Heartbeat", heartbeats);
    spread("OffsetCommit", commits);
    let pid = broker.server.pid();
    figure("resident memory, and its peak", &[resident_kib(pid), peak_kib(pid)].map(|kib| mib(kib << 10)).join(", "));
}

/// With an old timestamp, the first marker of each partition would start a new segment.
fn recent(batch: Batch) -> Batch {
    Batch { timestamp: UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap(), ..batch }
}

/// Visits every client once in each interval, evenly spread, or as fast as it can if that is slower.
fn in_rounds<C, T>(clients: &mut [C], interval: Duration, end: Instant, visit: impl Fn(&mut C) -> T) -> Vec<T> {
    let step = interval / u32::try_from(clients.len().max(1)).unwrap();
    let (mut due, mut results) = (now(), Vec::new());
    for at in (0..clients.len()).cycle().take_while(|_| now() < end) {
        std::thread::sleep(due.saturating_duration_since(now()));
        results.push(visit(&mut clients[at]));
        due += step;
    }
    results
}

/// Commits one record after another, each to a random partition. Returns the latency of each transaction.
fn transact(mut client: Client, number: u8, partitions: i32, end: Instant) -> Vec<Duration> {
    let id = format!("id-{number}");
    let owner = client.owner(&id);
    let mut noise = Noise::of(number.into());
    let (mut sequences, mut times) = (vec![0; usize::try_from(partitions).unwrap()], Vec::new());
    while now() < end {
        let part = noise.below(partitions);
        let (at, began) = (usize::try_from(part).unwrap(), now());
        assert_eq!(client.add_partitions(&id, owner, &[(TOPIC, part)]), [0], "AddPartitionsToTxn");
        let batch = recent(Batch::transactional(owner, sequences[at], 1));
        assert_eq!(client.produce(TOPIC, part, Some(&id), &batch).code, 0, "Produce");
        client.end_txn_surely(&id, owner, true);
        sequences[at] += 1;
        times.push(began.elapsed());
    }
    times
}

/// The only member of a group.
struct GroupMember {
    client: Client,
    group: String,
    member: Member,
    part: i32,
    offset: i64,
}

impl GroupMember {
    fn join(mut client: Client, number: usize, part: i32) -> Self {
        let group = format!("group-{number}");
        let member = client.join(&group, "consumer", &reads(TOPIC));
        assert_eq!(client.sync(&group, &member, &[]), 0, "SyncGroup");
        Self { client, group, member, part, offset: 0 }
    }

    /// Returns the latencies of a Heartbeat and an OffsetCommit.
    fn visit(&mut self) -> (Duration, Duration) {
        let heartbeat = HeartbeatRequest::default()
            .with_group_id(text(&self.group).into())
            .with_generation_id(self.member.generation)
            .with_member_id(text(&self.member.id));
        let began = now();
        assert_eq!(self.client.call(4, &heartbeat).error_code, 0, "Heartbeat");
        let between = now();
        self.offset += 1;
        assert_eq!(
            self.client.offset_commit(&self.group, &self.member, TOPIC, self.part, self.offset),
            0,
            "OffsetCommit"
        );
        (between - began, between.elapsed())
    }
}

/// A `read_committed` reader at the end of one partition.
struct Reader {
    client: Client,
    part: i32,
    offset: i64,
    waiting: Option<Sent>,
}

impl Reader {
    fn new(client: Client, part: i32) -> Self {
        Self { client, part, offset: 1, waiting: None }
    }

    fn fetch_again(&mut self) {
        if let Some(sent) = self.waiting.take() {
            let answer = self.client.receive::<FetchRequest>(sent);
            let partition = &answer.responses[0].partitions[0];
            assert_eq!(partition.error_code, 0, "Fetch");
            self.offset = partition.last_stable_offset;
        }
        let request = fetch_request(TOPIC, self.part, self.offset, Isolation::ReadCommitted)
            .with_min_bytes(1)
            .with_max_wait_ms(i32::try_from(FETCH_WAIT.as_millis()).unwrap() - 100);
        self.waiting = Some(self.client.send(12, &request));
    }
}
