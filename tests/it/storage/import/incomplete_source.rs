//! A source that answers with less than it has, and without an error.

use std::fs;
use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{
    ApiKey, BrokerId, DescribeConfigsResponse, FetchResponse, ListGroupsResponse, ListOffsetsResponse,
    MetadataResponse, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use oncelog_test_support::error_codes::{LEADER_NOT_AVAILABLE, TOPIC_AUTHORIZATION_FAILED};
use oncelog_test_support::relay::{ANY_PORT, Connection, Relay, read_frame};
use tempfile::TempDir;

use super::{assert_same, assert_says, import, start, write};
use crate::process::child::Server;
use crate::process::serve;
use crate::raw::batch::Batch;
use crate::raw::groups::reads;
use crate::raw::txn::Member;
use crate::raw::{framed, text};

/// Changes a response, given the key and the version of its request.
type Change = Box<dyn FnMut(i16, i16, Vec<u8>) -> Vec<u8> + Send>;

/// A broker that is reached only through a relay, which can change its responses.
struct Relayed {
    source: Server,
    address: String,
    change: Arc<Mutex<Option<Change>>>,
}

impl Relayed {
    fn start() -> Self {
        // The broker must know the relay's address before it has its own.
        let broker = Arc::new(OnceLock::<SocketAddr>::new());
        let change = Arc::new(Mutex::new(None));
        let (known, shared) = (Arc::clone(&broker), Arc::clone(&change));
        let address = Relay::start(
            ANY_PORT,
            move || TcpStream::connect(known.get()?).ok(),
            move |connection| carry(connection, &shared),
        )
        .unwrap()
        .detach();
        let source =
            serve(&[&format!("listeners.external.advertised={address}"), "groups.initial_rebalance_delay_ms=0"]);
        broker.set(source.address()).unwrap();
        Self { source, address: address.to_string(), change }
    }

    fn answer_with(&self, change: Option<Change>) {
        *self.change.lock().unwrap() = change;
    }

    fn import(&self, dir: &TempDir, timeout_s: &str) -> crate::process::child::Said {
        import(&self.source, dir, &["--from", &self.address, "--timeout-s", timeout_s])
    }
}

/// Passes requests on, one at a time.
fn carry(connection: &Connection, change: &Mutex<Option<Change>>) -> io::Result<()> {
    let (mut client, mut broker) = (&connection.client, &connection.server);
    loop {
        let request = read_frame(client)?;
        broker.write_all(&request)?;
        let mut answer = read_frame(broker)?.split_off(4);
        if let Some(change) = change.lock().unwrap().as_mut() {
            let [key, version] = [4, 6].map(|at| i16::from_be_bytes([request[at], request[at + 1]]));
            answer = change(key, version, answer);
        }
        client.write_all(&framed(&answer))?;
    }
}

fn changing<R: Decodable + Encodable + HeaderVersion>(
    api: ApiKey,
    mut change: impl FnMut(&mut R) + Send + 'static,
) -> Change {
    Box::new(move |key, version, answer| {
        if key != api as i16 {
            return answer;
        }
        let mut bytes = Bytes::from(answer);
        let header = ResponseHeader::decode(&mut bytes, R::header_version(version)).unwrap();
        let mut response = R::decode(&mut bytes, version).unwrap();
        change(&mut response);
        let mut changed = Vec::new();
        header.encode(&mut changed, R::header_version(version)).unwrap();
        response.encode(&mut changed, version).unwrap();
        changed
    })
}

/// Leaves the first `sound` answers that list both topics as they are, so that an import gets past its first checks.
fn metadata(mut sound: usize, mut change: impl FnMut(&mut MetadataResponse) + Send + 'static) -> Change {
    changing(ApiKey::Metadata, move |response: &mut MetadataResponse| match sound {
        0 => change(response),
        _ => sound -= usize::from(response.topics.len() > 1),
    })
}

fn without_t(response: &mut MetadataResponse) {
    response.topics.retain(|topic| topic.name.as_ref().unwrap().as_str() != "t");
}

/// Returns each doubtful answer, with the words that the import must end with.
fn doubtful_answers() -> Vec<(Change, &'static str)> {
    let starting = |response: &mut MetadataResponse| {
        if !response.topics.is_empty() {
            *response = MetadataResponse::default();
        }
    };
    let lagging = |response: &mut MetadataResponse| {
        if response.topics.len() > 1 {
            without_t(response);
        }
    };
    let denied = move |response: &mut MetadataResponse| {
        match &mut response.topics[..] {
            [one] if one.name.as_ref().unwrap().as_str() == "t" => one.error_code = TOPIC_AUTHORIZATION_FAILED,
            _ => lagging(response),
        };
    };
    let mut listings = 0;
    let disagreeing = move |response: &mut MetadataResponse| {
        listings += usize::from(response.topics.len() > 1);
        if listings % 2 == 1 {
            without_t(response);
        }
    };
    let leaderless = |response: &mut MetadataResponse| {
        let partition = MetadataResponsePartition::default().with_leader_id(BrokerId(-1));
        let partitions = vec![partition.with_error_code(LEADER_NOT_AVAILABLE)];
        let offsets = response.topics.get(1).cloned().map(|it| it.with_name(Some(text("__consumer_offsets").into())));
        response.topics.extend(offsets.map(|it| it.with_partitions(partitions)));
    };
    let low_end = |response: &mut ListOffsetsResponse| {
        response.topics.iter_mut().flat_map(|topic| &mut topic.partitions).for_each(|partition| partition.offset = 0);
    };
    let no_configs = |response: &mut DescribeConfigsResponse| response.results[0].configs.clear();
    vec![
        (metadata(2, starting), "still starting"),
        (metadata(2, |it| it.topics.clear()), "lists none of the selected topics"),
        (metadata(2, |it| it.cluster_id = Some(text("another"))), "and is now another"),
        (metadata(2, |it| it.topics.iter_mut().for_each(|it| it.partitions.truncate(1))), "only some partitions"),
        (metadata(2, |it| it.topics.iter_mut().for_each(|it| it.partitions.clear())), "does not know all partitions"),
        (metadata(2, lagging), "has the topic t, and does not list it"),
        (metadata(2, denied), "needs Describe on the topic t"),
        (metadata(2, disagreeing), "disagree on the topic t"),
        (metadata(2, leaderless), "__consumer_offsets has no leader"),
        (changing(ApiKey::ListOffsets, low_end), "serves less of t-0 than it has"),
        (changing(ApiKey::DescribeConfigs, no_configs), "describes no config"),
    ]
}

/// Copies `t` and `u`, and leaves the import unfinished.
fn unfinished() -> (Relayed, TempDir) {
    let (relayed, dir) = (Relayed::start(), TempDir::new().unwrap());
    let mut client = relayed.source.connect();
    client.create_topic("t", 2);
    client.create_topic("u", 1);
    write(&mut client, "a", true);
    let member = client.join("g", "consumer", &reads("t"));
    assert_says(&relayed.import(&dir, "30"), 1, &["the group g has members"]);
    client.leave("g", &member);
    (relayed, dir)
}

fn copied_bytes(dir: &TempDir) -> u64 {
    fs::metadata(dir.path().join(format!("data/t-0/{:020}.log", 0))).map_or(0, |metadata| metadata.len())
}

#[test]
fn nothing_is_removed_or_finished_on_a_doubtful_answer() {
    let (relayed, dir) = unfinished();
    let bytes = copied_bytes(&dir);
    assert!(bytes > 0);
    for (change, words) in doubtful_answers() {
        relayed.answer_with(Some(change));
        let said = relayed.import(&dir, "1");
        assert_says(&said, 1, &[words]);
        assert!(copied_bytes(&dir) == bytes && !said.stderr.contains("removing"), "{words}: {said:?}");
    }
    relayed.answer_with(None);
    assert_says(&relayed.import(&dir, "30"), 0, &["topics: 2", "0 bytes of it in this run"]);
}

#[test]
fn a_restart_of_the_source_is_waited_out_and_a_real_deletion_is_followed() {
    let (relayed, dir) = unfinished();
    relayed.source.connect().delete_topic("u");
    let mut answers = 0;
    let restarting = move |response: &mut MetadataResponse| {
        answers += usize::from(!response.topics.is_empty());
        if answers == 3 {
            *response = MetadataResponse::default();
        }
    };
    // The first checks ask twice for all topics.
    relayed.answer_with(Some(changing(ApiKey::Metadata, restarting)));
    let said = relayed.import(&dir, "30");
    assert_says(&said, 0, &["topics: 1", "0 bytes of it in this run"]);
    assert!(said.stderr.contains("still starting") && said.stderr.contains("removing the copy of u"), "{said:?}");
    assert_same(&relayed.source, &start(dir), 0);
}

#[test]
fn a_source_without_topics_is_waited_for_from_the_first_request_on() {
    let (relayed, dir) = unfinished();
    for (flags, words) in [(&[][..], "topics: 2"), (&["--verify"], "the same")] {
        let mut is_first = true;
        let restarting = move |response: &mut MetadataResponse| {
            if response.topics.len() > 1 && std::mem::take(&mut is_first) {
                response.topics.clear();
            }
        };
        relayed.answer_with(Some(changing(ApiKey::Metadata, restarting)));
        let said = import(&relayed.source, &dir, &[&["--from", &relayed.address], flags].concat());
        assert_says(&said, 0, &[words]);
        assert!(said.stderr.contains("trying again"), "{said:?}");
    }
}

#[test]
fn a_group_that_one_answer_omits_is_not_left_out() {
    let (relayed, dir) = unfinished();
    assert_eq!(relayed.source.connect().offset_commit("kept", &Member::default(), "t", 0, 2), 0);
    let mut answers = 0;
    // The first checks ask once, and the last pass twice.
    let forgetting = move |response: &mut ListGroupsResponse| {
        answers += 1;
        response.groups.retain(|_| answers < 3);
    };
    relayed.answer_with(Some(changing(ApiKey::ListGroups, forgetting)));
    assert_says(&relayed.import(&dir, "30"), 1, &["the group kept is no longer listed"]);
}

#[test]
fn an_empty_answer_is_not_taken_for_a_compacted_tail() {
    let (relayed, dir) = (Relayed::start(), TempDir::new().unwrap());
    let mut client = relayed.source.connect();
    client.create_topic_with("t", 1, &[("cleanup.policy", "compact")]);
    let keyed = Batch { records: vec![(Some(b"key".to_vec()), Some(b"value".to_vec()))], ..Batch::plain(1) };
    assert_eq!(client.produce("t", 0, None, &keyed).code, 0);
    let emptying = |mut left: usize| {
        changing(ApiKey::Fetch, move |response: &mut FetchResponse| {
            if left > 0 {
                left -= 1;
                response.responses[0].partitions[0].records = Some(Bytes::new());
            }
        })
    };
    relayed.answer_with(Some(emptying(usize::MAX)));
    assert_says(&relayed.import(&dir, "1"), 1, &["no whole batch of t-0 at offset 0"]);
    relayed.answer_with(Some(emptying(3)));
    assert_says(&relayed.import(&dir, "30"), 0, &[]);
    assert_same(&relayed.source, &start(dir), 0);
}
