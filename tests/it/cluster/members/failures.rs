//! Causes that every leader would meet in turn, and leaders that cannot serve.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    JoinGroupRequest, ListGroupsRequest, ListTransactionsRequest, MetadataRequest, SyncGroupRequest,
};
use oncelog_cluster::backend::{BucketObjects, ListedObject, Unavailable};
use oncelog_cluster::memory::MemObjects;
use oncelog_cluster::{CheckpointRun, export};
use oncelog_config::{Config, DeclaredAcl, DeclaredUser, Secret};
use oncelog_server::BackEnds;
use oncelog_test_support::child::side_by_side;
use oncelog_test_support::child::{eventually, page};
use oncelog_test_support::error_codes::{
    COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR, NOT_LEADER_OR_FOLLOWER, POLICY_VIOLATION,
    SASL_AUTHENTICATION_FAILED,
};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::settings::await_unready;
use super::{find_coordinator, follower, follower_on, leader, log_in, metric, secure, set_password, start_follower};
use crate::broker::TestBroker;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadCommitted;
use crate::raw::http::request;
use crate::raw::txn::Member;
use crate::raw::{Client, text};

type Change = fn(&mut Config);

fn users(names: &[&str]) -> Vec<DeclaredUser> {
    names.iter().map(|name| DeclaredUser { name: (*name).to_owned(), password: Secret::new("secret") }).collect()
}

fn acls(text: &str) -> Vec<DeclaredAcl> {
    DeclaredAcl::read_all(text).unwrap()
}

fn full(config: &mut Config) {
    config.given.insert("acl.enabled");
    (config.users, config.sasl.max_users) = (users(&["alice", "bob"]), 2);
    (config.acls, config.acl.max_acls) = (acls("allow alice Read topic a"), 2);
}

#[test]
fn a_follower_that_could_not_store_its_declarations_is_not_ready_and_leads_only_as_the_last() {
    let rows: [(Change, &str, usize); 3] = [
        (|it| it.acls.extend(acls("allow User:* Read topic b; deny bob Read topic b")), "acl.max_acls", 1),
        (
            |it| (it.users, it.acls) = (users(&["alice", "bob", "carol"]), acls("deny bob Read topic b")),
            "sasl.max_users",
            1,
        ),
        (|it| (it.users, it.remove_undeclared) = (users(&["alice", "c", "d"]), true), "sasl.max_users", 0),
    ];
    for (change, limit, denials) in rows {
        let mut leader = leader(full);
        let follower = start_follower(&leader, 2, leader.back_ends.connect(), change);
        await_unready(&follower, limit);
        leader.stop();
        let running = follower.runtime.block_on(follower.started).unwrap().unwrap();
        assert!(page(&follower.admin.to_string(), "/readyz").unwrap().contains("leads without applying"));
        let access = running.broker.access();
        assert_eq!(access.acls().filter(|acl| acl.principal == "User:bob").count(), denials);
        follower.runtime.block_on(running.stop()).unwrap();
    }
}

#[test]
fn declarations_that_fit_keep_a_follower_ready() {
    let leader = leader(full);
    let changes: [Change; 2] = [|config| config.sasl.max_users = 1, |config| config.users = users(&["carol", "dan"])];
    for (node_id, change) in (2..).zip(changes) {
        let follower = follower_on(&leader, node_id, leader.back_ends.connect(), change);
        eventually("a warm follower", || (metric(follower.admin, "oncelog_cluster_warm") == 1.0).then_some(()));
    }
}

#[test]
fn a_new_leader_deletes_the_users_and_acls_that_it_no_longer_declares() {
    let mut leader = leader(full);
    let follower = follower_on(&leader, 2, leader.back_ends.connect(), |config| {
        config.users = users(&["alice"]);
        config.acls = Vec::new();
    });
    leader.stop();
    let running = follower.runtime.block_on(follower.started).unwrap().unwrap();
    let access = running.broker.access();
    assert_eq!((Vec::from_iter(access.users()), access.acl_count()), (vec!["alice"], 0));
    follower.runtime.block_on(running.stop()).unwrap();
}

fn join(group: &str, member: &Member, bytes: usize) -> JoinGroupRequest {
    let mut request = Client::join_request(group, member);
    request.protocols[0].metadata = vec![b's'; bytes].into();
    request
}

fn sync(group: &str, member: &Member, bytes: usize) -> SyncGroupRequest {
    let own = SyncGroupRequestAssignment::default().with_member_id(text(&member.id));
    let request = SyncGroupRequest::default().with_group_id(text(group).into()).with_member_id(text(&member.id));
    request.with_generation_id(member.generation).with_assignments(vec![own.with_assignment(vec![b'a'; bytes].into())])
}

#[test]
fn a_classic_group_that_could_not_be_stored_within_a_lease_is_refused() {
    const HALF: usize = 13 << 20;
    let leader = leader(|config| config.cluster.lease_ms = 3_000);
    let mut client = leader.connect();
    let joined = client.call(3, &join("g", &Member::default(), HALF));
    let member = Member { generation: joined.generation_id, id: joined.member_id.to_string(), instance: None };
    assert_eq!(client.call(3, &sync("g", &member, HALF)).error_code, POLICY_VIOLATION);
    assert_eq!(client.call(3, &join("g", &Member::default(), HALF)).error_code, POLICY_VIOLATION);
    let named = Member { instance: Some("static".to_owned()), ..Member::default() };
    assert_eq!(client.call(5, &join("g", &named, HALF)).error_code, POLICY_VIOLATION);
    assert_eq!(client.call(3, &sync("g", &member, 1 << 10)).error_code, 0);
}

#[test]
fn followers_wait_for_a_large_entry() {
    let leader = leader(|config| config.cluster.lease_ms = 6_000);
    let follower = follower_on(&leader, 2, leader.back_ends.connect(), |config| config.cluster.lease_ms = 4_000);
    let (release, released) = channel::<()>();
    let released = Mutex::new(released);
    let hold = move |row: &oncelog_cluster::backend::FrameRow| {
        if row.body.len() > 10 << 20 {
            _ = released.lock().recv();
        }
    };
    leader.back_ends.journal.before_append(Some(Arc::new(hold)));
    let mut client = leader.connect();
    let member = client.join_alone("g", None);
    client.send(3, &sync("g", &member, 15 << 20));
    await_outage(&leader);
    drop(release);
    eventually("a ready leader", || page(&leader.admin().to_string(), "/readyz"));
    assert_eq!(metric(follower.admin, "oncelog_cluster_claims_total"), 0.0);
    assert_eq!(leader.connect().heartbeat("g", &member), 0);
}

fn await_outage(leader: &TestBroker) {
    let is_cut_off = || leader.running().broker.leadership().unwrap().is_cut_off();
    eventually("an outage", || is_cut_off().then_some(()));
}

/// Without the bucket, a lone leader cannot tell that it has no successor, so it closes its connections.
fn cut_off(leader: &TestBroker) {
    let earlier = leader.connect();
    leader.back_ends.objects.set_away(true);
    leader.back_ends.journal.set_away(true);
    await_outage(leader);
    assert!(earlier.ended().received.is_empty());
}

fn lists(client: &mut Client) -> [i16; 2] {
    [
        client.call(4, &ListGroupsRequest::default()).error_code,
        client.call(0, &ListTransactionsRequest::default()).error_code,
    ]
}

#[test]
fn a_leader_without_its_database_tells_new_connections_to_look_elsewhere() {
    let leader = leader(|config| config.cluster.lease_ms = 3_000);
    assert_eq!(leader.connect().create_topic("t", 1), 0);
    let producer = leader.connect().owner("a");
    cut_off(&leader);
    assert_eq!(leader.connect().api_versions().error_code, 0);
    assert_eq!(leader.connect().end_txn("a", producer, true), NOT_COORDINATOR);
    assert_eq!(leader.connect().heartbeat("g", &Member::default()), NOT_COORDINATOR);
    assert_eq!(leader.connect().fetch("t", 0, 0, ReadCommitted).code, NOT_LEADER_OR_FOLLOWER);
    assert_eq!(leader.connect().produce("t", 0, None, &Batch::plain(1)).code, NOT_LEADER_OR_FOLLOWER);
    assert_eq!(lists(&mut leader.connect()), [NOT_COORDINATOR; 2]);
    assert_eq!(find_coordinator(&mut leader.connect()), (COORDINATOR_NOT_AVAILABLE, -1));
    assert!(leader.connect().try_call(9, &MetadataRequest::default()).is_err(), "it names itself as the leader");
    // A client behind a shared address reaches the next leader only on a new connection.
    assert!(leader.connect().ended().received.is_empty());
}

#[test]
fn a_command_passes_over_a_broker_without_its_database() {
    let (lost, serving) = (leader(|config| config.cluster.lease_ms = 3_000), leader(|_| {}));
    assert_eq!(serving.connect().create_topic("found", 1), 0);
    cut_off(&lost);
    let list = |bootstrap: String| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_oncelog"));
        oncelog_test_support::child::run(command.args(["topic", "list", "--bootstrap", &bootstrap]))
    };
    let said = list(format!("{},{}", lost.address(), serving.address()));
    assert!(said.code == Some(0) && said.stdout.contains("found"), "{said:?}");
    assert!(list(lost.address().to_string()).stderr.contains("no database"));
}

#[test]
fn a_leader_without_its_database_logs_clients_in_but_rejects_no_password() {
    let leader = leader(|config| (secure(config), config.cluster.lease_ms = 3_000).0);
    set_password(&leader, &Runtime::new().unwrap(), "right");
    assert_eq!(log_in(&mut leader.connect(), "wrong"), Some(SASL_AUTHENTICATION_FAILED));
    cut_off(&leader);
    let mut client = eventually("a login", || {
        let mut client = leader.connect();
        log_in(&mut client, "right").map(|_| client)
    });
    assert_eq!(log_in(&mut leader.connect(), "newer"), None);
    // The end of the lease may still close the first connection.
    let listed = client.try_call(4, &ListGroupsRequest::default());
    assert!(listed.ok().is_none_or(|listed| listed.error_code == NOT_COORDINATOR));
}

#[test]
fn a_list_is_not_empty_while_the_leader_changes() {
    let mut leader = leader(|_| {});
    let mut client = leader.connect();
    let member = client.join_alone("g", None);
    client.sync_alone("g", &member);
    let successor = follower_on(&leader, 2, leader.back_ends.connect(), |config| config.cluster.lease_ms = 4_000);
    let other = follower(&leader, 3);
    assert_eq!(lists(&mut Client::connect(other.kafka)), [0, 0]);
    leader.running().broker.leadership().unwrap().membership.begin_resigning();
    assert_eq!(lists(&mut client), [NOT_COORDINATOR; 2]);
    leader.crash();
    let (mut first, mut second) = (Client::connect(successor.kafka), Client::connect(other.kafka));
    let sent = second.send(4, &ListGroupsRequest::default());
    let whole = first.call(4, &ListGroupsRequest::default());
    // A slow machine may take longer to replace the leader than a request is held.
    assert!([(0, 1), (COORDINATOR_NOT_AVAILABLE, 0)].contains(&(whole.error_code, whole.groups.len())), "{whole:?}");
    assert!(
        [COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE]
            .contains(&second.receive::<ListGroupsRequest>(sent).error_code)
    );
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Away,
    ReadOnly,
    Unmounted,
}

/// One broker's way to the shared bucket.
struct Link {
    shared: MemObjects,
    empty: MemObjects,
    fault: Fault,
    is_broken: AtomicBool,
}

impl Link {
    fn new(leader: &TestBroker, fault: Fault) -> (Arc<Self>, BackEnds) {
        let shared = leader.back_ends.objects.clone();
        let link = Arc::new(Self { shared, empty: MemObjects::default(), fault, is_broken: AtomicBool::new(false) });
        (Arc::clone(&link), BackEnds { objects: link, ..leader.back_ends.connect() })
    }

    fn bucket(&self, writes: bool) -> Result<&MemObjects, Unavailable> {
        match self.fault {
            _ if !self.is_broken.load(Ordering::Relaxed) => Ok(&self.shared),
            Fault::Unmounted => Ok(&self.empty),
            Fault::ReadOnly if !writes => Ok(&self.shared),
            Fault::Away | Fault::ReadOnly => Err(Unavailable::new("the bucket refuses".to_owned())),
        }
    }
}

impl BucketObjects for Link {
    fn put(&self, name: &str, bytes: Bytes) -> Result<(), Unavailable> {
        self.bucket(true)?.put(name, bytes)
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unavailable> {
        self.bucket(false)?.get(name, range)
    }

    fn list(&self, folder: &str) -> Result<Vec<ListedObject>, Unavailable> {
        self.bucket(false)?.list(folder)
    }

    fn folders(&self) -> Result<Vec<String>, Unavailable> {
        self.bucket(false)?.folders()
    }

    fn delete(&self, names: &[String]) -> Result<(), Unavailable> {
        self.bucket(true)?.delete(names)
    }
}

#[test]
fn a_leader_that_alone_has_lost_the_bucket_hands_over_to_a_follower_that_has_it() {
    side_by_side([Fault::Away, Fault::ReadOnly, Fault::Unmounted], |fault| {
        let mut leader = leader(|_| {});
        let (own, back_ends) = Link::new(&leader, fault);
        leader.stop();
        leader.start_again(|parts| parts.back_ends = Some(back_ends));
        let [(second, to_second), (third, to_third)] = [(); 2].map(|()| Link::new(&leader, fault));
        let followers = [follower_on(&leader, 2, to_second, |_| {}), follower_on(&leader, 3, to_third, |_| {})];
        [&second, &third, &own].iter().for_each(|link| link.is_broken.store(true, Ordering::Relaxed));
        let states = || request(leader.admin(), "GET /v1/cluster", &[], "").json()["members"].to_string();
        eventually("two followers without the bucket", || (states().matches("cold").count() == 2).then_some(()));
        assert!(!leader.running().broker.leadership().unwrap().must_make_way(), "{fault:?}");

        third.is_broken.store(false, Ordering::Relaxed);
        let requested =
            async { tokio::time::timeout(Duration::from_secs(60), leader.running().handover_requested()).await };
        followers[0].runtime.block_on(requested).expect("the leader stays");
        leader.stop();
        eventually("a leader", || followers[1].started.is_finished().then_some(()));
        assert_eq!(metric(followers[0].admin, "oncelog_cluster_claims_total"), 0.0);
    });
}

#[test]
fn an_export_refuses_a_database_that_the_journal_has_left() {
    let mut leader = leader(|config| config.cluster.checkpoint_interval_ms = 3_600_000);
    let writer = Arc::clone(&leader.running().broker.leadership().unwrap().writer);
    let mut checkpoint = CheckpointRun::begin(&writer).unwrap();
    while checkpoint.step(&writer).unwrap().is_none() {}
    drop(writer);
    let old = crate::cluster::MemBackEnds { journal: leader.back_ends.journal.fork(), ..leader.back_ends.clone() };
    assert_eq!(leader.connect().create_topic("t", 1), 0);
    let sign = || leader.get("broker")["storage"]["cluster"]["sign_unix_ms"].clone();
    let before = sign();
    eventually("a newer sign", || (sign() != before).then_some(()));
    leader.crash();
    let (cache, to) = (TempDir::new().unwrap(), oncelog_store::mem_disk::MemDisk::default());
    let refused = export(&old.setup(&cache), None, &to, &|_| {}).unwrap_err().to_string();
    assert!(refused.contains("leads to the new primary"), "{refused}");
}
