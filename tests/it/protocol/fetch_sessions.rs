//! Fetch sessions (KIP-227). A response omits exactly the data that the client already has.

use std::collections::BTreeMap;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, FetchResponse};
use oncelog_test_support::dice::{Dice, one_seed, scaled};
use oncelog_test_support::error_codes::{FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH};

use crate::broker::TestBroker;
use crate::raw::batch::{self, Batch};
use crate::raw::data::{Isolation, OPEN_WAIT_MS};
use crate::raw::{Client, text};

/// Builds a Fetch request that does not wait for data.
fn request((id, epoch): (i32, i32), wanted: &[(&str, i32, i64)], forgotten: &[(&str, i32)]) -> FetchRequest {
    let topic = |(name, index, offset): &(&str, i32, i64)| {
        let partition = FetchPartition::default().with_partition(*index).with_fetch_offset(*offset);
        let partition = partition.with_partition_max_bytes(1 << 20).with_current_leader_epoch(-1);
        FetchTopic::default().with_topic(text(name).into()).with_partitions(vec![partition])
    };
    let forgotten = forgotten
        .iter()
        .map(|(name, index)| ForgottenTopic::default().with_topic(text(name).into()).with_partitions(vec![*index]));
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(OPEN_WAIT_MS)
        .with_max_bytes(8 << 20)
        .with_session_id(id)
        .with_session_epoch(epoch)
        .with_topics(wanted.iter().map(topic).collect())
        .with_forgotten_topics_data(forgotten.collect())
}

/// Returns the topic, index, error code and batch base offsets of each partition in a response.
fn shown(answer: &FetchResponse) -> Vec<(&str, i32, i16, Vec<i64>)> {
    let partitions = answer.responses.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |partition| {
            let records = partition.records.clone().unwrap_or_default();
            let batches = batch::read(records).iter().map(|batch| batch.base_offset).collect();
            (topic.topic.as_str(), partition.partition_index, partition.error_code, batches)
        })
    });
    partitions.collect()
}

fn store(client: &mut Client, topic: &str, part: i32) -> i64 {
    client.produce(topic, part, None, &Batch::plain(1)).base_offset
}

/// F-702 to F-713 in every version that has sessions.
#[test]
fn a_session_from_its_beginning_to_its_end() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 3), 0);
    for (version, round) in (7..=12).zip(0..) {
        let mut ask =
            |session, wanted: &[_], forgotten: &[_]| client.call(version, &request(session, wanted, forgotten));
        let whole = [("t", 0, 0), ("t", 1, round), ("none", 0, 0)];
        let alone = ask((0, -1), &whole, &[]);
        assert_eq!((alone.session_id, shown(&alone).len()), (0, 3), "F-703 v{version}");
        let first = ask((0, 0), &whole[..2], &[]);
        let id = first.session_id;
        assert!(id > 0, "F-705 v{version}");
        assert_eq!(shown(&first).len(), 2, "F-712 v{version}");
        let quiet = ask((id, 1), &[], &[]);
        assert_eq!((quiet.error_code, quiet.session_id, quiet.responses.len()), (0, id, 0), "F-712 v{version}");
        let end = store(&mut broker.connect(), "t", 1);
        let moved = ask((id, 2), &[("t", 1, end)], &[]);
        assert_eq!(shown(&moved), [("t", 1, 0, vec![end])], "F-712 v{version}");
        for (session, code) in [
            ((id, 2), INVALID_FETCH_SESSION_EPOCH),
            ((id, 4), INVALID_FETCH_SESSION_EPOCH),
            ((id ^ 1, 1), FETCH_SESSION_ID_NOT_FOUND),
            ((0, 1), FETCH_SESSION_ID_NOT_FOUND),
        ] {
            let refused = ask(session, &[], &[]);
            assert_eq!(
                (refused.error_code, refused.session_id, refused.responses.len()),
                (code, 0, 0),
                "F-707, F-708, F-713 v{version}"
            );
        }
        let changed = ask((id, 3), &[("t", 2, 0), ("t", 1, end + 1)], &[("t", 0)]);
        assert_eq!(shown(&changed), [("t", 2, 0, vec![])], "F-709 v{version}");
        let without = ask((id, 4), &[], &[("t", 1), ("t", 2)]);
        assert_eq!((without.session_id, without.responses.len()), (0, 0), "F-710 v{version}");
        assert_eq!(ask((id, 5), &[], &[]).error_code, FETCH_SESSION_ID_NOT_FOUND, "F-710 v{version}");
        let old = ask((0, 0), &whole[..1], &[]).session_id;
        let new = ask((old, 0), &whole[..1], &[]).session_id;
        assert!(new > 0 && new != old, "F-706 v{version}");
        assert_eq!(ask((old, 1), &[], &[]).error_code, FETCH_SESSION_ID_NOT_FOUND, "F-706 v{version}");
        assert_eq!(ask((new, -1), &whole[..1], &[]).session_id, 0, "F-704 v{version}");
        assert_eq!(ask((new, 1), &[], &[]).error_code, FETCH_SESSION_ID_NOT_FOUND, "F-704 v{version}");
    }
    // An empty session is created, and its next request closes it.
    let empty = client.call(12, &request((0, 0), &[], &[])).session_id;
    assert!(empty > 0, "F-711");
    assert_eq!(client.call(12, &request((empty, 1), &[], &[])).session_id, 0, "F-710");
    let before = client.call(6, &request((0, -1), &[("t", 0, 0)], &[]));
    assert_eq!((before.session_id, shown(&before).len()), (0, 1), "F-703");
}

/// F-712: an error is repeated while it lasts, and a recreated topic counts as a different topic.
#[test]
fn errors_and_topics_that_are_made_again() {
    let broker = TestBroker::start();
    let (mut client, mut admin) = (broker.connect(), broker.connect());
    for topic in ["t", "u"] {
        assert_eq!(admin.create_topic(topic, 1), 0);
        assert_eq!(store(&mut admin, topic, 0), 0);
    }
    let id = client.call(12, &request((0, 0), &[("t", 0, 1), ("u", 0, 1)], &[])).session_id;
    let mut epoch = 0;
    let mut ask = |wanted: &[_]| {
        epoch += 1;
        let answer = client.call(12, &request((id, epoch), wanted, &[]));
        assert_eq!((answer.error_code, answer.session_id), (0, id));
        shown(&answer)
            .into_iter()
            .map(|(topic, _, code, batches)| (topic.to_owned(), code, batches))
            .collect::<Vec<_>>()
    };
    let t = |code, batches: Vec<i64>| vec![("t".to_owned(), code, batches)];
    assert_eq!(ask(&[]), []);
    assert_eq!(admin.delete_topic("t"), 0);
    assert_eq!(ask(&[]), t(3, vec![]));
    assert_eq!(ask(&[]), t(3, vec![]), "until it is over");
    assert_eq!(admin.create_topic("t", 1), 0);
    assert_eq!(ask(&[]), t(1, vec![]), "the new one ends before");
    assert_eq!(ask(&[("t", 0, 0)]), t(0, vec![]), "the error is over");
    assert_eq!(ask(&[]), []);
    assert_eq!(store(&mut admin, "t", 0), 0);
    assert_eq!(ask(&[("t", 0, 0)]), t(0, vec![0]));
    assert_eq!(ask(&[("t", 0, 1)]), []);
    // The topic is recreated with the same offsets between two requests.
    assert_eq!(admin.delete_topic("t"), 0);
    assert_eq!(admin.create_topic("t", 1), 0);
    assert_eq!(store(&mut admin, "t", 0), 0);
    assert_eq!(ask(&[]), t(0, vec![]), "another one with the same offsets is told of");
    assert_eq!(admin.delete_records(2, "t", 0, 1), (0, 1));
    assert_eq!(ask(&[]), t(0, vec![]), "a log start that moved is told of");
    assert_eq!(ask(&[("t", 0, 0)]), t(1, vec![]), "F-732");
}

/// F-712: partitions that do not fit in one response are served in the following ones.
#[test]
fn no_partition_starves() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 4), 0);
    for part in [0, 1, 2, 3] {
        for offset in 0..3 {
            assert_eq!(store(&mut client, "t", part), offset);
        }
    }
    let whole: Vec<_> = (0..4).map(|part| ("t", part, 0)).collect();
    let small = |request: FetchRequest| request.with_max_bytes(1);
    let first = client.call(12, &small(request((0, 0), &whole, &[])));
    let (id, mut served) = (first.session_id, vec![shown(&first).iter().find(|one| !one.3.is_empty()).unwrap().1]);
    let mut next = BTreeMap::from([(served[0], 1)]);
    for epoch in 1..12 {
        let last = *served.last().unwrap();
        let wanted = [("t", last, next[&last])];
        let answer = client.call(12, &small(request((id, epoch), &wanted, &[])));
        let [(_, part, 0, batches)] = &shown(&answer)[..] else { panic!("{:?}", shown(&answer)) };
        *next.entry(*part).or_default() = batches[0] + 1;
        served.push(*part);
    }
    assert_eq!(served, [0, 1, 2, 3, 0, 1, 2, 3, 0, 1, 2, 3]);
}

#[test]
fn an_incremental_request_waits_for_records() {
    let broker = TestBroker::start();
    let (mut client, mut writer) = (broker.connect(), broker.connect());
    assert_eq!(client.create_topic("t", 2), 0);
    let id = client.call(12, &request((0, 0), &[("t", 0, 0), ("t", 1, 0)], &[])).session_id;
    let waiting = request((id, 1), &[], &[]).with_max_wait_ms(600_000).with_min_bytes(1);
    let sent = client.send(12, &waiting);
    let second = broker.connect().call(12, &request((id, 2), &[], &[])).error_code;
    assert!(matches!(second, 0 | INVALID_FETCH_SESSION_EPOCH), "F-713: one request at a time");
    assert_eq!(store(&mut writer, "t", 1), 0);
    let answer = client.receive::<FetchRequest>(sent);
    assert_eq!(shown(&answer), [("t", 1, 0, vec![0])], "T-516");
    // After a disconnect, the session is either gone or usable by the next connection.
    client.send(12, &request((id, 2), &[("t", 1, 1)], &[]).with_max_wait_ms(600_000).with_min_bytes(1));
    drop(client);
    let code = broker.connect().call(12, &request((id, 3), &[], &[])).error_code;
    assert!(matches!(code, FETCH_SESSION_ID_NOT_FOUND | INVALID_FETCH_SESSION_EPOCH), "{code}");
}

/// A client's view of a partition: error code, high watermark, last stable offset and log start offset.
type Known = (i16, i64, i64, i64);

fn known(answer: &FetchResponse) -> impl Iterator<Item = ((String, i32), Known)> {
    answer.responses.iter().flat_map(|topic| {
        topic.partitions.iter().map(|one| {
            let offsets = (one.error_code, one.high_watermark, one.last_stable_offset, one.log_start_offset);
            ((topic.topic.to_string(), one.partition_index), offsets)
        })
    })
}

/// The merged responses of a session always equal the response to a sessionless fetch.
#[test]
fn session_responses_add_up_to_a_full_fetch() {
    let seed = one_seed();
    let mut dice = Dice::new(seed);
    let mut roll = |sides: u64| dice.roll(sides);
    let broker = TestBroker::start();
    let (mut client, mut other) = (broker.connect(), broker.connect());
    let topics = ["a", "b", "c"];
    topics.iter().for_each(|topic| assert_eq!(other.create_topic(topic, 2), 0));
    let all: Vec<(&str, i32, i64)> = topics.iter().flat_map(|topic| [(*topic, 0, 0), (*topic, 1, 0)]).collect();
    let committed =
        |request: FetchRequest| request.with_isolation_level(Isolation::ReadCommitted as i8).with_max_bytes(1);
    let first = client.call(12, &committed(request((0, 0), &all, &[])));
    let (id, mut epoch) = (first.session_id, 0);
    let mut mirror: BTreeMap<_, _> = known(&first).collect();
    let (mut open, mut wanted) = (None, all.clone());
    for step in 0..400 {
        let (topic, part) = (topics[usize::try_from(roll(3)).unwrap()], i32::try_from(roll(2)).unwrap());
        let mut changed = Vec::new();
        match roll(12) {
            0..=3 => {
                other.produce(topic, part, None, &Batch::plain(1));
            }
            4 | 5 if open.is_none() => {
                let owner = other.owner("id");
                if other.add_partitions("id", owner, &[(topic, part)]) == [0] {
                    other.produce(topic, part, Some("id"), &Batch::transactional(owner, 0, 1));
                    open = Some(owner);
                }
            }
            4..=7 => {
                if let Some(owner) = open.take() {
                    other.end_txn_surely("id", owner, roll(2) == 0);
                }
            }
            8 => {
                other.delete_records(2, topic, part, -1);
            }
            9 if roll(4) == 0 => {
                other.delete_topic(topic);
            }
            10 => {
                other.create_topic(topic, 2);
            }
            _ => {
                let at = usize::try_from(roll(6)).unwrap();
                wanted[at].2 = i64::try_from(roll(6)).unwrap();
                changed.push(wanted[at]);
            }
        }
        epoch += 1;
        let answer = client.call(12, &committed(request((id, epoch), &changed, &[])));
        assert_eq!((answer.error_code, answer.session_id), (0, id), "step {step}");
        mirror.extend(known(&answer));
        let truth: BTreeMap<_, _> = known(&other.call(12, &committed(request((0, -1), &wanted, &[])))).collect();
        assert_eq!(mirror, truth, "step {step}, seed {seed}");
    }
}

/// A consumer that keeps up leaves most partitions idle. Each change races its next request, which would wait for ten minutes.
#[test]
fn a_session_misses_no_wake_up_and_gives_the_records_of_a_full_fetch() {
    const PARTS: [i32; 6] = [0, 1, 2, 3, 4, 5];
    let mut dice = Dice::new(one_seed());
    let broker = TestBroker::start();
    let (mut client, mut other) = (broker.connect(), broker.connect());
    for (topic, isolation) in [("c", Isolation::ReadCommitted), ("u", Isolation::ReadUncommitted)] {
        assert_eq!(other.create_topic(topic, 6), 0);
        let build = |session, wanted: &[_], forgotten: &[_]| {
            request(session, wanted, forgotten).with_isolation_level(isolation as i8)
        };
        let all = PARTS.map(|part| (topic, part, 0));
        let id = client.call(12, &build((0, 0), &all, &[])).session_id;
        let mut epochs = 1..;
        // Every batch has one record, so the number of batches is the position.
        let mut read = BTreeMap::from(PARTS.map(|part| (part, Vec::new())));
        let mut moved = Vec::new();
        for step in 0..scaled(80) {
            let part = dice.pick(&PARTS);
            let position = i64::try_from(read[&part].len()).unwrap();
            if dice.once_in(5) {
                client.call(12, &build((id, epochs.next().unwrap()), &std::mem::take(&mut moved), &[(topic, part)]));
                moved.push((topic, part, position));
            }
            let mut end = None;
            while end.is_none_or(|end| read[&part].len() < end) {
                let waiting = build((id, epochs.next().unwrap()), &std::mem::take(&mut moved), &[]);
                let waiting = waiting.with_max_wait_ms(600_000).with_min_bytes(dice.pick(&[1, 30]));
                if end.is_none() && dice.once_in(3) {
                    end = Some(read[&part].len() + write_batches(&mut other, topic, part, &mut dice));
                }
                let sent = client.send(12, &waiting.with_max_bytes(dice.pick(&[1, 1 << 20])));
                end.get_or_insert_with(|| read[&part].len() + write_batches(&mut other, topic, part, &mut dice));
                for (_, index, code, batches) in shown(&client.receive::<FetchRequest>(sent)) {
                    assert_eq!(code, 0, "step {step}");
                    moved.extend(batches.last().map(|last| (topic, index, last + 1)));
                    read.get_mut(&index).unwrap().extend(batches);
                }
            }
        }
        for part in PARTS {
            let mut full: Vec<i64> = Vec::new();
            loop {
                let wanted = [(topic, part, full.last().map_or(0, |last| last + 1))];
                let batches = shown(&other.call(12, &build((0, -1), &wanted, &[]))).remove(0).3;
                if batches.is_empty() {
                    break;
                }
                full.extend(batches);
            }
            assert_eq!(read[&part], full);
        }
    }
}

/// Writes a plain batch or a transaction, and returns the number of new batches.
fn write_batches(client: &mut Client, topic: &str, part: i32, dice: &mut Dice) -> usize {
    if dice.once_in(2) {
        store(client, topic, part);
        return 1;
    }
    let owner = client.patient_owner("id");
    assert_eq!(client.add_partitions("id", owner, &[(topic, part)]), [0]);
    assert_eq!(client.produce(topic, part, Some("id"), &Batch::transactional(owner, 0, 1)).code, 0);
    client.end_txn_surely("id", owner, dice.once_in(2));
    2
}
