//! Several brokers with node ids of their own, on the back ends in memory: what followers answer and forward.

mod capacity;
mod defaults;
mod doubt;
mod failures;
mod monitoring;
mod outages;
mod replicas;
mod settings;
mod trust;

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::{
    ApiVersionsRequest, CreateTopicsRequest, DescribeClusterRequest, FetchRequest, FindCoordinatorRequest,
    ListGroupsRequest, MetadataRequest, MetadataResponse, ShareFetchRequest, share_fetch_request,
};
use oncelog_auth::tls::TunnelKeyPair;
use oncelog_auth::{plain, scram};
use oncelog_clock::Clock;
use oncelog_cluster::memory::{JournalFault, MemJournal};
use oncelog_config::{
    AdminAuth, Config, ConsoleBind, DeclaredAcl, DeclaredTopic, HostPort, ListenerName, Mechanism, ProxyConfig, Secret,
};
use oncelog_engine::access::{CredentialChange, ScramMechanism};
use oncelog_runtime::audit::ChangeAuthor;
use oncelog_runtime::cluster::{BrokerContact, BrokerDescription, CacheWarmth, NextLeader};
use oncelog_server::{BackEnds, BrokerDependencies, RunningBroker, StartError, start};
use oncelog_test_support::child::{eventually, free_port, page, series};
use oncelog_test_support::error_codes::{
    COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, FETCH_SESSION_ID_NOT_FOUND, INVALID_REPLICA_ASSIGNMENT,
    NOT_COORDINATOR, NOT_LEADER_OR_FOLLOWER, SASL_AUTHENTICATION_FAILED, SHARE_SESSION_NOT_FOUND,
    TOPIC_AUTHORIZATION_FAILED,
};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::broker::{TestBroker, config};
use crate::cluster::enable;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadCommitted;
use crate::raw::data::{LATEST, fetch_request};
use crate::raw::http::request;
use crate::raw::{Client, text};

const OPERATOR: [&str; 1] = ["X-Oncelog-Operator: me"];
/// Only a resignation ends this lease within a test, however slow the machine is.
const LONG_LEASE_MS: i64 = 3_600_000;

pub(crate) struct Follower {
    kafka: SocketAddr,
    admin: SocketAddr,
    console: SocketAddr,
    started: JoinHandle<Result<RunningBroker, StartError>>,
    runtime: Runtime,
    dir: TempDir,
}

fn leader(change: impl FnOnce(&mut Config)) -> TestBroker {
    TestBroker::with(|config| {
        enable(config);
        config.cluster.lease_ms = LONG_LEASE_MS;
        config.cluster.relax_acls = false;
        // A follower that falls two checkpoints behind must restart, and nothing restarts those of a test.
        config.cluster.checkpoint_interval_ms = 15_000;
        change(config);
    })
}

fn follower(leader: &TestBroker, node_id: i32) -> Follower {
    follower_on(leader, node_id, leader.back_ends.connect(), |_| {})
}

/// Starts two followers that never claim the lead while the leader runs.
pub(crate) fn start_readers(leader: &TestBroker) -> Vec<Follower> {
    let patient = |config: &mut Config| {
        config.cluster.lease_ms = LONG_LEASE_MS;
        config.listeners.open(ListenerName::External).advertised.port = None;
    };
    [2, 3].map(|node_id| follower_on(leader, node_id, leader.back_ends.connect(), patient)).into()
}

pub(crate) fn stop_readers(leader: &TestBroker, readers: Vec<Follower>) {
    readers.iter().for_each(|reader| reader.started.abort());
    let is_alone = || leader.running().broker.leadership().unwrap().membership.view().members.len() == 1;
    if !readers.is_empty() && !std::thread::panicking() {
        eventually("a leader without followers", || is_alone().then_some(()));
    }
}

/// Waits until the leader lists the new broker.
fn follower_on(leader: &TestBroker, node_id: i32, back_ends: BackEnds, change: impl FnOnce(&mut Config)) -> Follower {
    let follower = start_follower(leader, node_id, back_ends, change);
    eventually("a ready follower", || page(&follower.admin.to_string(), "/readyz"));
    let view = || leader.running().broker.leadership().unwrap().membership.view();
    let is_listed = |it: &BrokerDescription| {
        it.node == node_id && it.condition.standing == CacheWarmth::Warm && !it.condition.is_isolated
    };
    eventually("a warm member", || view().members.iter().any(is_listed).then_some(()));
    follower
}

/// Starts a broker with the leader's settings, and waits for its ports.
fn start_follower(
    leader: &TestBroker,
    node_id: i32,
    back_ends: BackEnds,
    change: impl FnOnce(&mut Config),
) -> Follower {
    let follower = spawn_follower(leader, node_id, (back_ends, Clock::system()), change);
    eventually("an open port", || Client::try_connect(follower.kafka).ok());
    follower
}

fn spawn_follower(
    leader: &TestBroker,
    node_id: i32,
    (back_ends, clock): (BackEnds, Clock),
    change: impl FnOnce(&mut Config),
) -> Follower {
    let (dir, runtime) = (TempDir::new().unwrap(), Runtime::new().unwrap());
    let mut own = Config { data_dir: config(&dir).data_dir, ..leader.config().clone() };
    let [kafka, admin, console] = [(); 3].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
    own.listeners.open(ListenerName::External).bind.port = kafka.port();
    own.console.bind = ConsoleBind::Required(HostPort::new("127.0.0.1", console.port()));
    (own.admin.bind.port, own.cluster.node_id, own.cluster.rack) = (admin.port(), node_id, Some(format!("r{node_id}")));
    change(&mut own);
    let dependencies = BrokerDependencies {
        clock,
        back_ends: Some(back_ends),
        on_broken: Box::new(|_| {}),
        ..BrokerDependencies::real(&own)
    };
    let started = runtime.spawn(async move {
        start(own, dependencies).await.inspect_err(|error| eprintln!("node {node_id} does not start: {error}"))
    });
    Follower { kafka, admin, console, started, runtime, dir }
}

fn metric(admin: SocketAddr, name: &str) -> f64 {
    series(&page(&admin.to_string(), "/metrics").unwrap())[name]
}

fn running(client: &mut Client) -> usize {
    client.call(1, &DescribeClusterRequest::default()).brokers.len()
}

/// Returns the error code and the node id.
fn find_coordinator(client: &mut Client) -> (i16, i32) {
    let found = client.call(3, &FindCoordinatorRequest::default().with_key(text("a")));
    (found.error_code, found.node_id.0)
}

fn contact(leader: &TestBroker) -> BrokerContact {
    let members = leader.running().broker.leadership().unwrap().membership.view().members;
    members.iter().find(|member| member.leads).unwrap().contact.clone().unwrap()
}

#[test]
fn every_broker_gives_the_leaders_metadata_with_all_members() {
    let leader = leader(|_| {});
    let followers = [2, 3].map(|node_id| follower(&leader, node_id));
    let mut client = Client::connect(followers[1].kafka);
    assert_eq!(client.create_topic("t", 1), 0);
    let metadata = client.metadata(Some(&["t"]), false);
    assert_eq!(metadata, leader.connect().metadata(Some(&["t"]), false));
    let listed = metadata.brokers.iter().map(|it| (it.node_id.0, it.port, it.rack.as_ref().map(ToString::to_string)));
    let [one, two, three] = [leader.address(), followers[0].kafka, followers[1].kafka].map(|at| i32::from(at.port()));
    assert_eq!(Vec::from_iter(listed), [(1, one, None), (2, two, Some("r2".into())), (3, three, Some("r3".into()))]);
    let partition = &metadata.topics[0].partitions[0];
    assert_eq!((partition.leader_id.0, partition.replica_nodes.len(), partition.isr_nodes.len()), (1, 3, 3));
    let assigned = |ids: &[i32]| {
        let assignment =
            CreatableReplicaAssignment::default().with_broker_ids(ids.iter().map(|id| (*id).into()).collect());
        let topic = CreatableTopic::default().with_num_partitions(-1).with_replication_factor(-1);
        let topic = topic.with_name(text("u").into()).with_assignments(vec![assignment]);
        leader.connect().call(7, &CreateTopicsRequest::default().with_topics(vec![topic])).topics.remove(0)
    };
    assert_eq!((assigned(&[2, 2]).error_code, assigned(&[2, 3]).replication_factor), (INVALID_REPLICA_ASSIGNMENT, 3));
    assert_eq!(client.api_versions(), leader.connect().api_versions());
    assert_eq!(client.call(3, &FindCoordinatorRequest::default().with_key(text("g"))).port, one);

    followers[0].started.abort();
    let in_sync = |metadata: &MetadataResponse| metadata.topics[0].partitions[0].isr_nodes.len();
    let left = eventually("a member less", || Some(client.metadata(Some(&["t"]), false)).filter(|it| in_sync(it) == 2));
    assert_eq!((left.brokers.len(), running(&mut client)), (2, 2));
    for (name, version, listed) in [("librdkafka", "2", 3), ("karafka", "2-librdkafka-2", 3), ("kgo", "1", 2)] {
        let mut client = Client::connect(followers[1].kafka);
        let named = ApiVersionsRequest::default().with_client_software_name(text(name));
        client.call(3, &named.with_client_software_version(text(version)));
        assert_eq!(client.metadata(None, false).brokers.len(), listed, "{name}");
    }
}

#[test]
fn the_clients_of_a_follower_are_listed_once() {
    let leader = leader(|_| {});
    let follower = follower(&leader, 2);
    let mut client =
        crate::commands::clients::with_software(Client::connect(follower.kafka).named(Some("far")), "kgo", "1.2");
    assert_eq!(client.create_topic("t", 1), 0);
    let listed = eventually("the follower's report", || {
        let all: serde_json::Value = serde_json::from_str(&page(&follower.admin.to_string(), "/v1/clients")?).unwrap();
        all["items"].as_array()?.iter().find(|it| it["client_id"] == "far" && it["software_name"] == "kgo").cloned()
    });
    assert_eq!(listed["connections"], 1);
    let counted = |admin: SocketAddr| {
        let all = series(&page(&admin.to_string(), "/metrics").unwrap());
        all.get("oncelog_client_connections{software=\"kgo\",version=\"1.2\"}").copied()
    };
    assert_eq!([leader.admin(), follower.admin].map(counted), [None, Some(1.0)]);
}

#[test]
fn a_client_of_a_followers_proxy_port_keeps_its_address() {
    let leader = leader(|_| {});
    let bind = HostPort::new("127.0.0.1", free_port());
    let proxy = ProxyConfig { bind: bind.clone(), sources: vec!["127.0.0.0/8".parse().unwrap()] };
    let follower = follower_on(&leader, 2, leader.back_ends.connect(), |config| {
        config.listeners.open(ListenerName::External).proxy = Some(proxy);
    });
    for admin in [leader.admin(), follower.admin] {
        assert!(page(&admin.to_string(), "/livez?listening").is_some());
    }
    let mut client = Client::connect(bind.to_string().parse().unwrap());
    client.send_bytes(b"PROXY TCP4 192.0.2.7 127.0.0.1 4711 9092\r\n");
    assert_eq!(client.create_topic("t", 1), 0);
    let is_listed = |list: &String| list.contains("192.0.2.7");
    eventually("the follower's report", || page(&follower.admin.to_string(), "/v1/clients").filter(is_listed));
}

#[test]
fn a_follower_sends_clients_to_the_leader() {
    let leader = leader(|_| {});
    let follower = follower(&leader, 2);
    let mut client = Client::connect(follower.kafka);
    assert_eq!(client.create_topic("t", 1), 0);
    let producer = client.owner("a");
    leader.connect().join_alone("g", None);
    assert_eq!(client.add_partitions("a", producer, &[("t", 0)]), [NOT_COORDINATOR]);
    assert_eq!(client.end_txn("a", producer, true), NOT_COORDINATOR);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, NOT_LEADER_OR_FOLLOWER);
    assert_eq!(client.fetch("t", 0, 0, ReadCommitted).code, NOT_LEADER_OR_FOLLOWER);
    assert_eq!(client.list_offsets("t", 0, LATEST, ReadCommitted).0, NOT_LEADER_OR_FOLLOWER);
    let in_session = FetchRequest::default().with_session_id(7).with_session_epoch(1);
    assert_eq!(client.call(11, &in_session).error_code, FETCH_SESSION_ID_NOT_FOUND);
    let groups = client.call(4, &ListGroupsRequest::default());
    assert_eq!((groups.error_code, groups.groups.len()), (0, 0));

    let topic = share_fetch_request::FetchTopic::default().with_partitions(vec![Default::default()]);
    let opening = ShareFetchRequest::default().with_group_id(Some(text("s").into())).with_topics(vec![topic]);
    let partition = &client.call(1, &opening).responses[0].partitions[0];
    assert_eq!((partition.error_code, partition.current_leader.leader_id), (NOT_LEADER_OR_FOLLOWER, -1));
    assert_eq!(client.call(1, &opening.with_share_session_epoch(1)).error_code, SHARE_SESSION_NOT_FOUND);

    let requests =
        |result| metric(follower.admin, &format!("oncelog_cluster_follower_requests_total{{result=\"{result}\"}}"));
    assert_eq!(["answered", "redirected", "failed"].map(requests), [2.0, 8.0, 0.0]);
    assert!(requests("forwarded") >= 2.0);
}

#[test]
fn a_handover_keeps_transactions_and_the_successors_connections() {
    let mut leader = leader(|_| {});
    let refused = request(leader.admin(), "POST /v1/cluster/handover", &OPERATOR, "");
    assert_eq!(refused.status, 409, "there is no follower");
    let follower = follower(&leader, 2);
    let (mut first, mut kept, mut misled) =
        (leader.connect(), Client::connect(follower.kafka), Client::connect(follower.kafka));
    assert_eq!(kept.create_topic("t", 1), 0);
    let producer = kept.owner("a");
    let forwarded = Client::connect(follower.kafka).init_producer(Some("a"), 60_000).0;
    assert_eq!(forwarded, COORDINATOR_LOAD_IN_PROGRESS, "T-261: a new tunnel may serve an old connection");
    assert_eq!(first.add_partitions("a", producer, &[("t", 0)]), [0]);
    assert_eq!(first.produce("t", 0, Some("a"), &Batch::transactional(producer, 0, 1)).code, 0);
    assert_eq!(misled.produce("t", 0, None, &Batch::plain(1)).code, NOT_LEADER_OR_FOLLOWER);

    let accepted = request(follower.admin, "POST /v1/cluster/handover", &OPERATOR, "");
    assert_eq!((accepted.status, accepted.json()), (202, serde_json::json!({ "from": 1, "candidates": [2] })));
    follower.runtime.block_on(leader.running().handover_requested());
    let membership = Arc::clone(&leader.running().broker.leadership().unwrap().membership);
    membership.begin_resigning();
    assert_eq!(first.add_partitions("a", producer, &[("t", 0)]), [NOT_COORDINATOR]);
    assert_eq!(first.produce("t", 0, Some("a"), &Batch::transactional(producer, 1, 1)).code, NOT_LEADER_OR_FOLLOWER);
    let found = std::thread::spawn(move || find_coordinator(&mut first));
    leader.stop();
    assert_eq!(found.join().unwrap(), (0, 2));
    let metadata = kept.metadata(None, false);
    assert_eq!((metadata.controller_id.0, metadata.brokers.len()), (2, 1));
    let old_end = kept.end_txn("a", producer, true);
    assert_eq!(old_end, COORDINATOR_LOAD_IN_PROGRESS, "T-261: the connection is older than the lead");
    assert_eq!((kept.end_txn_retrying("a", producer, true), kept.read_all("t", 0, ReadCommitted).len()), (0, 1));
    let later = crate::raw::data::produce_request("t", 0, None, Batch::plain(1).bytes());
    assert!(misled.try_call(9, &later).is_err(), "a batch overtakes one that was refused");
    assert!(misled.ended().received.is_empty());
    follower.runtime.block_on(async { follower.started.await.unwrap().unwrap().stop().await.unwrap() });
}

#[test]
fn a_handover_goes_to_the_follower_that_it_names() {
    let mut leader = leader(|_| {});
    let [other, named] = [2, 3].map(|node| follower(&leader, node));
    let ask = |query: &str| request(other.admin, &format!("POST /v1/cluster/handover?{query}"), &OPERATOR, "");
    assert_eq!(["to=1", "to=9", "to=x", "node=3"].map(|query| ask(query).status), [409, 409, 400, 400]);
    assert_eq!(ask("to=3").json(), serde_json::json!({ "from": 1, "candidates": [3] }));
    other.runtime.block_on(leader.running().handover_requested());
    leader.stop();
    let controller = || Client::connect(other.kafka).metadata(None, false).controller_id.0;
    assert_eq!(eventually("a new leader", || Some(controller()).filter(|node| *node > 1)), 3);
    other.started.abort();
    named.runtime.block_on(async { named.started.await.unwrap().unwrap().stop().await.unwrap() });
}

#[test]
fn a_request_that_waits_for_the_database_is_answered_before_a_handover() {
    let mut leader = leader(|_| {});
    let journal = leader.back_ends.journal.clone();
    let _follower =
        follower_on(&leader, 2, BackEnds { connect: journal.unaffected(), ..leader.back_ends.connect() }, |_| {});
    let (mut client, broker) = (leader.connect(), Arc::clone(&leader.running().broker));
    // The pauses between these attempts add up to about a second.
    (0..16).for_each(|_| journal.inject(JournalFault::Refused));
    let created = std::thread::spawn(move || client.create_topic("t", 1));
    eventually("a request", || (broker.router().pending_replies.has_waiters() || created.is_finished()).then_some(()));
    drop(broker);
    leader.stop();
    assert_eq!(created.join().unwrap(), 0);
}

#[test]
fn a_leader_that_has_resigned_forwards_to_its_successor() {
    let leader = leader(|_| {});
    let _follower = follower(&leader, 2);
    let (mut client, leadership) = (leader.connect(), leader.running().broker.leadership().unwrap());
    let successor = || match leadership.next_leader(false).unwrap() {
        NextLeader::Serves(successor) => Some(*successor),
        NextLeader::Pending | NextLeader::Nobody => None,
    };
    assert_eq!((find_coordinator(&mut client), successor()), ((0, 1), None));
    leadership.membership.begin_resigning();
    leadership.writer.resign().unwrap();
    leadership.membership.follow_successor(eventually("a successor", successor));
    assert_eq!((find_coordinator(&mut client), client.create_topic("t", 1)), ((0, 2), 0));
    let metadata = client.metadata(None, false);
    assert_eq!((metadata.controller_id.0, metadata.brokers.len()), (2, 1));
    assert_eq!(request(leader.admin(), "GET /v1/transactions", &[], "").status, 503, "its own state is out of date");
    leadership.membership.leave();
    assert_eq!(find_coordinator(&mut client), (COORDINATOR_NOT_AVAILABLE, -1));
}

#[test]
fn a_request_is_held_until_a_follower_has_replaced_a_dead_leader() {
    let mut leader = leader(|_| {});
    let follower = follower_on(&leader, 2, leader.back_ends.connect(), |config| {
        config.cluster.lease_ms = 4_000;
        // These collide, which must not stop a broker that has followed.
        let declared =
            |name: &str| DeclaredTopic { name: name.to_owned(), partitions: None, configs: Default::default() };
        config.create_topics = vec![declared("a.b"), declared("a_b")];
    });
    let mut client = Client::connect(follower.kafka);
    assert_eq!(client.metadata(None, false).controller_id.0, 1);
    leader.crash();
    assert_eq!(client.metadata(None, false).controller_id.0, 2);

    // Rows never expire here, so only its own restart can free the node id.
    let (own, back_ends) = (leader.config().data_dir.clone(), leader.back_ends.connect());
    let again = start_follower(&leader, 1, back_ends, |config| config.data_dir = own);
    assert_eq!(Client::connect(again.kafka).metadata(None, false).controller_id.0, 2);
}

fn set_password(leader: &TestBroker, runtime: &Runtime, password: &str) {
    let mechanism = ScramMechanism::Sha256;
    let credential = Some(scram::credential(mechanism, password.as_bytes(), scram::DEFAULT_ITERATIONS));
    let change = vec![CredentialChange { user: "alice".to_owned(), mechanism, credential }];
    let altered = runtime.block_on(leader.running().broker.alter_credentials(&ChangeAuthor::settings(), change));
    assert_eq!(altered.unwrap()[0].1, Ok(()));
}

fn secure(config: &mut Config) {
    config.listeners.open(ListenerName::External).mechanisms = vec![Mechanism::Plain];
    (config.acl.enabled, config.sasl.failure_delay_ms) = (true, 0);
    config.admin.auth = AdminAuth::Required;
}

/// Returns the error code of the login, or `None` if the connection is closed without one.
fn log_in(client: &mut Client, password: &str) -> Option<i16> {
    use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
    client.try_call(1, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN"))).ok()?;
    let message = plain::message("alice", password);
    Some(client.try_call(2, &SaslAuthenticateRequest::default().with_auth_bytes(message.into())).ok()?.error_code)
}

#[test]
fn a_follower_logs_clients_in_by_the_newest_password_and_forwards_their_principal() {
    let leader = leader(secure);
    let follower = follower(&leader, 2);
    for (old, new) in [("none", "first"), ("first", "second"), ("second", "third")] {
        set_password(&leader, &follower.runtime, new);
        let codes = [old, new].map(|password| log_in(&mut Client::connect(follower.kafka), password));
        assert_eq!(codes, [Some(SASL_AUTHENTICATION_FAILED), Some(0)]);
    }
    let mut client = Client::connect(follower.kafka);
    assert_eq!((log_in(&mut client, "third"), client.create_topic("t", 1)), (Some(0), TOPIC_AUTHORIZATION_FAILED));
    let acl = DeclaredAcl::read_all("allow alice Create topic t").unwrap().remove(0).0;
    follower.runtime.block_on(leader.running().broker.create_acls(&ChangeAuthor::settings(), vec![acl])).unwrap();
    assert_eq!([client.create_topic("t", 1), client.create_topic("u", 1)], [0, TOPIC_AUTHORIZATION_FAILED]);
}

#[test]
fn deleting_a_user_closes_its_connections_on_every_member_and_a_new_password_does_not() {
    let leader = leader(secure);
    let follower = follower(&leader, 2);
    set_password(&leader, &follower.runtime, "first");
    let mut clients = [leader.connect(), Client::connect(follower.kafka)];
    assert_eq!(clients.each_mut().map(|client| log_in(client, "first")), [Some(0); 2]);
    set_password(&leader, &follower.runtime, "second");
    assert_eq!(clients.each_mut().map(|client| client.api_versions().error_code), [0; 2]);
    let change = CredentialChange { user: "alice".to_owned(), mechanism: ScramMechanism::Sha256, credential: None };
    follower
        .runtime
        .block_on(leader.running().broker.alter_credentials(&ChangeAuthor::settings(), vec![change]))
        .unwrap();
    for client in clients {
        assert_eq!(client.ended().received, b"");
    }
}

#[test]
fn a_follower_that_is_cut_off_logs_nobody_in_once_a_change_is_answered() {
    // A follower that is trimmed away restarts.
    let mut leader = leader(|config| {
        secure(config);
        config.cluster.checkpoint_interval_ms = 3_600_000;
    });
    let journal: MemJournal = leader.back_ends.journal.clone();
    let back_ends = BackEnds { connect: journal.unaffected(), ..leader.back_ends.connect() };
    leader.stop();
    leader.start_again(|parts| parts.back_ends = Some(back_ends));
    let follower = follower_on(&leader, 2, leader.back_ends.connect(), |config| config.cluster.lease_ms = 3_000);
    set_password(&leader, &follower.runtime, "old");
    let mut connected = Client::connect(follower.kafka);
    assert_eq!(log_in(&mut connected, "old"), Some(0));
    journal.set_away(true);
    set_password(&leader, &follower.runtime, "new");
    assert_eq!(log_in(&mut Client::connect(follower.kafka), "old"), None);
    assert!(connected.try_call(9, &MetadataRequest::default()).is_err());
    assert_eq!(request(follower.admin, "GET /readyz", &[], "").status, 503);
    journal.set_away(false);
    let code = eventually("a login", || log_in(&mut Client::connect(follower.kafka), "old"));
    assert_eq!(code, SASL_AUTHENTICATION_FAILED);
}

#[test]
fn only_a_member_can_use_the_tunnel() {
    let leader = leader(|_| {});
    let BrokerContact { tunnel, certificate, .. } = contact(&leader);
    let (at, stranger) = ((tunnel.host.as_str(), tunnel.port), TunnelKeyPair::generate().unwrap());
    let mut plain = oncelog_test_support::child::connect(at).unwrap();
    plain.write_all(&leader.connect().framed(11, &fetch_request("t", 0, 0, ReadCommitted))).unwrap();
    // At most a TLS alert comes back.
    assert!(plain.read(&mut [0; 64]).unwrap_or(0) <= 7);
    Runtime::new().unwrap().block_on(async {
        let connect =
            async |expected| stranger.connect(tokio::net::TcpStream::connect(at).await.unwrap(), expected).await;
        assert!(connect(&stranger.fingerprint).await.is_err(), "another server is taken for the leader");
        let mut stream = connect(&certificate).await.unwrap();
        // The greeting of a probe, which a member would get an answer to.
        drop(stream.write_all(&[0, 0, 0, 0, 0, 0, 0, 2, 1, 0]).await.and(stream.flush().await));
        assert!(stream.read_u8().await.is_err());
    });
    eventually("a count", || (metric(leader.admin(), "oncelog_cluster_refused_tunnels_total") >= 2.0).then_some(()));
}

#[test]
fn the_admin_port_and_the_console_work_through_a_follower() {
    let leader = leader(|_| {});
    let follower = follower(&leader, 2);
    let reader = follower_on(&leader, 3, leader.back_ends.connect(), |config| config.admin.read_only = true);
    leader.connect().owner("a");
    assert_eq!(request(follower.admin, "GET /v1/transactions", &[], "").json()["items"][0]["transactional_id"], "a");
    let cluster = request(follower.admin, "GET /v1/cluster", &[], "").json();
    let member = |at: usize| ["role", "state"].map(|field| cluster["members"][at][field].as_str().unwrap().to_owned());
    assert_eq!([member(0), member(1)], [["leader", "warm"], ["follower", "warm"]]);
    let shown = request(follower.console, "GET /v1/broker", &["Host: localhost"], "").json();
    assert_eq!((&shown["node_id"], &shown["storage"]["cluster"]["members"][2]["rack"]), (&1.into(), &"r3".into()));
    assert_eq!(request(follower.console, "GET /", &["Host: evil.example"], "").status, 421);

    let upgraded = request(follower.admin, "POST /v1/cluster/upgrade", &OPERATOR, "").json();
    assert_eq!(upgraded, serde_json::json!({ "previous_format": 4, "format": 4 }));
    assert_eq!(request(reader.admin, "POST /v1/transactions/a/fence", &OPERATOR, "").status, 403);
    for (body, status) in [(r#"{"producer_epoch": 7}"#, 409), (r#"{"producer_epoch": 0}"#, 200)] {
        assert_eq!(request(follower.admin, "POST /v1/transactions/a/fence", &OPERATOR, body).status, status);
    }
    let own = ["ready", "cluster_leader", "cluster_warm", "cluster_node_id"];
    assert_eq!(own.map(|name| metric(follower.admin, &format!("oncelog_{name}"))), [1.0, 0.0, 1.0, 2.0]);
}

#[test]
fn a_follower_asks_for_its_own_token_and_a_leader_that_may_be_deposed_shows_nothing() {
    let leader = leader(|config| config.cluster.lease_ms = 3_000);
    let follower = follower_on(&leader, 2, leader.back_ends.connect(), |config| {
        secure(config);
        (config.admin.auth, config.admin.token) = (AdminAuth::Always, Some(Secret::new("token")));
        config.cluster.lease_ms = LONG_LEASE_MS;
    });
    let status = |at, line, headers: &[&str]| request(at, line, headers, "").status;
    assert_eq!(status(follower.admin, "GET /v1/transactions", &[]), 401);
    assert_eq!(status(follower.admin, "GET /v1/transactions", &["Authorization: Bearer token"]), 200);
    leader.back_ends.journal.set_away(true);
    eventually("an outage", || (status(leader.admin(), "GET /readyz", &[]) == 503).then_some(()));
    assert_eq!(status(leader.running().console.unwrap(), "GET /v1/topics", &["Host: localhost"]), 503);
    assert_eq!(status(leader.running().console.unwrap(), "GET /", &["Host: localhost"]), 200, "a page that says why");
    assert_eq!(status(leader.admin(), "GET /livez", &[]), 200);
}

#[test]
fn the_token_in_a_followers_data_directory_works_only_through_that_follower() {
    let leader = leader(|config| config.acl.enabled = true);
    let follower = follower(&leader, 2);
    let token = std::fs::read_to_string(follower.dir.path().join("data/admin.token")).unwrap();
    let token = format!("Authorization: Bearer {token}");
    let status = |at, credential| request(at, "GET /v1/transactions", &["Host: localhost", credential], "").status;
    assert_eq!([status(follower.admin, &token), status(leader.admin(), &token)], [200, 401]);
    assert_eq!(status(follower.admin, "Accept: */*"), 401);
}

#[test]
fn a_leader_that_trusts_loopback_does_not_open_the_console_of_a_follower_that_does_not() {
    let leader = leader(secure);
    for (node_id, auth, status) in [(2, AdminAuth::Required, 200), (3, AdminAuth::Auto, 401)] {
        let follower = follower_on(&leader, node_id, leader.back_ends.connect(), |config| config.admin.auth = auth);
        assert_eq!(request(follower.console, "GET /v1/access", &["Host: localhost"], "").status, status);
    }
}

#[test]
fn a_follower_that_cannot_reach_the_leader_says_so_and_is_not_listed() {
    let leader = leader(|config| config.cluster.advertised.port = Some(free_port()));
    let follower = start_follower(&leader, 2, leader.back_ends.connect(), |_| {});
    assert_eq!(find_coordinator(&mut Client::connect(follower.kafka)), (COORDINATOR_NOT_AVAILABLE, -1));
    eventually("an alarm", || (metric(follower.admin, "oncelog_cluster_leader_unreachable") == 1.0).then_some(()));
    let readiness = request(follower.admin, "GET /readyz", &[], "");
    assert_eq!((readiness.status, running(&mut leader.connect())), (503, 1));
    assert!(String::from_utf8(readiness.bytes()).unwrap().contains("(its cluster.advertised)"));
    assert!(page(&leader.admin().to_string(), "/readyz").unwrap().contains("node 2 has not reached this broker"));
    assert_eq!(request(leader.admin(), "GET /v1/cluster", &[], "").json()["members"][1]["state"], "isolated");
}

#[test]
fn a_wrong_declaration_stops_a_follower_before_it_is_ready() {
    let (leader, dir) = (leader(|_| {}), TempDir::new().unwrap());
    let mut own = Config { data_dir: config(&dir).data_dir, ..leader.config().clone() };
    let configs = [("retention.mss".to_owned(), "1".to_owned())].into_iter().collect();
    (own.cluster.node_id, own.create_topics) =
        (2, vec![DeclaredTopic { name: "t".to_owned(), partitions: None, configs }]);
    let dependencies =
        BrokerDependencies { back_ends: Some(leader.back_ends.connect()), ..BrokerDependencies::real(&own) };
    let started = async { tokio::time::timeout(Duration::from_secs(30), start(own, dependencies)).await };
    let refused = Runtime::new().unwrap().block_on(started).expect("it follows").err().unwrap();
    assert!(refused.to_string().contains("retention.mss"), "{refused}");
}
