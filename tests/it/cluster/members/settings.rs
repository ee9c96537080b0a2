//! Members whose settings differ.

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{ApiVersionsRequest, DescribeConfigsRequest, MetadataRequest};
use oncelog_clock::Clock;
use oncelog_config::{AdminAuth, ClientAuth, Config, DeclaredAcl, ListenerName, Mechanism, TlsConfig};
use oncelog_runtime::cluster::AclStrictness;
use oncelog_test_support::child::{eventually, page};
use oncelog_test_support::error_codes::NOT_LEADER_OR_FOLLOWER;
use tokio::runtime::Runtime;

use super::{Follower, follower_on, leader, log_in, metric, secure, set_password, spawn_follower};
use crate::broker::TestBroker;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadCommitted;
use crate::raw::data::{Fetched, fetch_request};
use crate::raw::http::request;
use crate::raw::{Client, text};
use crate::topics::lifetimes::{give_retention, omit_retention};

/// With `admin.auth = "required"`, a caller on the same machine needs no credential.
const LOCAL: &str = "Host: localhost";

type Change = fn(&mut Config);

fn spawn(leader: &TestBroker, node_id: i32, change: impl FnOnce(&mut Config)) -> Follower {
    spawn_follower(leader, node_id, (leader.back_ends.connect(), Clock::system()), change)
}

/// Waits until the follower is not ready, for this reason.
pub(super) fn await_unready(follower: &Follower, reason: &str) {
    eventually("the admin port", || page(&follower.admin.to_string(), "/livez"));
    eventually(reason, || {
        let answer = request(follower.admin, "GET /readyz", &[LOCAL], "");
        (answer.status == 503 && String::from_utf8_lossy(&answer.bytes()).contains(reason)).then_some(())
    });
}

fn await_warning(leader: &TestBroker, warning: &str) {
    let answer = || request(leader.admin(), "GET /readyz", &[LOCAL], "");
    eventually(warning, || String::from_utf8_lossy(&answer().bytes()).contains(warning).then_some(()));
    assert_eq!(answer().status, 200);
}

fn strictness(leader: &TestBroker) -> AclStrictness {
    leader.running().broker.leadership().unwrap().writer.replicated_state().strictness()
}

fn strict(config: &mut Config) {
    config.admin.auth = AdminAuth::Required;
    config.acl.enabled = true;
    config.acls = DeclaredAcl::read_all("allow User:ANONYMOUS Create,Write topic t").unwrap();
}

fn read_in_rack(client: &mut Client) -> i16 {
    Fetched::of(&client.call(12, &fetch_request("t", 0, 0, ReadCommitted).with_rack_id(text("r2")))).code
}

#[test]
fn a_lax_broker_neither_serves_nor_leads_until_it_is_told_to() {
    let changes: [Change; 2] =
        [|config| config.acl.enabled = false, |config| config.acl.allow_everyone_if_no_acl_found = true];
    for lax in changes {
        let mut leader = leader(strict);
        let refused = spawn(&leader, 2, lax);
        await_unready(&refused, "cluster.relax_acls");
        await_warning(&leader, "node 2 is not ready, because it enforces ACLs less strictly");
        assert_eq!(request(leader.admin(), "GET /v1/cluster", &[LOCAL], "").json()["members"][1]["state"], "refused");
        leader.stop();

        // The lead has been vacant for the first one all the time that the second takes to start.
        let relaxed = spawn(&leader, 3, |config| (lax(config), config.cluster.relax_acls = true).0);
        eventually("a leader", || relaxed.started.is_finished().then_some(()));
        assert_eq!(metric(refused.admin, "oncelog_cluster_claims_total"), 0.0);
        eventually("a cluster that takes the first one too", || page(&refused.admin.to_string(), "/readyz"));
    }
}

#[test]
fn a_broker_that_lacks_the_retention_neither_serves_nor_leads() {
    let mut leader = leader(|config| give_retention(config, -1));
    let refused = spawn(&leader, 2, omit_retention);
    await_unready(&refused, "kept with topics.retention_ms = -1");
    await_warning(&leader, "node 2 is not ready, because it lacks a setting");
    leader.stop();
    let newcomer = spawn(&leader, 3, omit_retention);
    await_unready(&newcomer, "kept with topics.retention_ms = -1");

    let explicit = spawn(&leader, 4, |config| give_retention(config, 1_000));
    eventually("a leader", || explicit.started.is_finished().then_some(()));
    assert_eq!(metric(refused.admin, "oncelog_cluster_claims_total"), 0.0);
    eventually("a cluster that takes the first one too", || page(&refused.admin.to_string(), "/readyz"));
}

#[test]
fn the_cluster_becomes_stricter_once_all_its_live_members_are_and_stays_so() {
    let mut first = leader(|_| {});
    let lax = follower_on(&first, 2, first.back_ends.connect(), |_| {});
    let strict = follower_on(&first, 3, first.back_ends.connect(), |config| config.acl.enabled = true);
    await_warning(&first, "the members differ in acl.enabled: false on node 1, 2; true on node 3");
    assert_eq!((strictness(&first), metric(first.admin(), "oncelog_cluster_differences")), (AclStrictness::Off, 1.0));
    assert_eq!(first.get("broker")["storage"]["cluster"]["differences"].as_array().unwrap().len(), 1);
    lax.started.abort();
    eventually("a member less", || (metric(first.admin(), "oncelog_cluster_members") == 2.0).then_some(()));
    first.stop();
    let running = strict.runtime.block_on(strict.started).unwrap().unwrap();
    let replicated_state = running.broker.leadership().unwrap().writer.replicated_state();
    eventually("a strict cluster", || (replicated_state.strictness() == AclStrictness::Strict).then_some(()));
    strict.runtime.block_on(running.stop()).unwrap();
    await_unready(&spawn(&first, 2, |_| {}), "this broker has acl.enabled = false");
}

#[test]
fn other_differences_only_warn() {
    let leader = leader(|_| {});
    let rows: [(&str, Change); 5] = [
        ("cluster.relax_acls", |config| config.cluster.relax_acls = true),
        ("topics.retention_ms: 1000 on node 3", |config| give_retention(config, 1_000)),
        ("cluster.history_ms", |config| config.cluster.history_ms *= 2),
        ("acl.super_users: 1 with the digest", |config| config.acl.super_users = vec!["User:root".to_owned()]),
        ("listeners.external: PLAINTEXT (anonymous) on node", |config| {
            config.listeners.open(ListenerName::External).mechanisms = vec![Mechanism::Plain];
        }),
    ];
    let mut followers = Vec::new();
    for (node_id, (difference, change)) in (2..).zip(rows) {
        followers.push(follower_on(&leader, node_id, leader.back_ends.connect(), change));
        await_warning(&leader, &format!("the members differ in {difference}"));
    }
    assert!(!page(&leader.admin().to_string(), "/readyz").unwrap().contains("root"));
}

#[test]
fn a_follower_serves_no_records_that_the_leader_would_deny() {
    let changes: [Change; 3] = [
        |config| config.acl.super_users = vec!["User:ANONYMOUS".to_owned()],
        |config| (config.acl.enabled, config.cluster.relax_acls) = (false, true),
        |config| (config.acl.allow_everyone_if_no_acl_found, config.cluster.relax_acls) = (true, true),
    ];
    for change in changes {
        let leader = leader(strict);
        let (follower, mut client) = (follower_on(&leader, 2, leader.back_ends.connect(), change), leader.connect());
        assert_eq!((client.create_topic("t", 1), client.produce("t", 0, None, &Batch::plain(1)).code), (0, 0));
        // A follower has applied the topic when it has applied a later change of the users.
        set_password(&leader, &follower.runtime, "any");
        assert!((0..3).all(|_| read_in_rack(&mut Client::connect(follower.kafka)) == NOT_LEADER_OR_FOLLOWER));
        assert_eq!(metric(follower.admin, "oncelog_cluster_followed_partitions"), 0.0);
    }
}

#[test]
fn a_follower_passes_on_only_the_logins_that_the_leader_would_accept() {
    for (of_leader, of_follower, is_passed_on) in [
        (vec![Mechanism::Plain], vec![], false),
        (vec![Mechanism::ScramSha512], vec![Mechanism::Plain], false),
        (vec![], vec![Mechanism::Plain], false),
        (vec![Mechanism::Plain], vec![Mechanism::Plain, Mechanism::ScramSha512], true),
    ] {
        let offering = |mechanisms: &[Mechanism], config: &mut Config| {
            secure(config);
            config.acl.enabled = false;
            config.listeners.open(ListenerName::External).mechanisms = mechanisms.to_vec();
        };
        let leader = leader(|config| offering(&of_leader, config));
        set_password(&leader, &Runtime::new().unwrap(), "secret");
        let follower = follower_on(&leader, 2, leader.back_ends.connect(), |config| offering(&of_follower, config));
        let mut client = Client::connect(follower.kafka);
        assert!(of_follower.is_empty() || log_in(&mut client, "secret") == Some(0));
        let answer = client.try_call(9, &MetadataRequest::default());
        assert_eq!(answer.is_ok(), is_passed_on, "{of_leader:?} {of_follower:?}");
    }
}

#[test]
fn a_follower_is_no_way_around_the_certificate_that_the_leaders_admin_port_requires() {
    for (client_auth, status) in [(ClientAuth::Required, 503), (ClientAuth::Requested, 200)] {
        let leader = leader(|config| {
            config.dev_certs = Some(Vec::new());
            config.admin.auth = AdminAuth::Required;
            config.admin.tls = Some(TlsConfig { client_auth, ..TlsConfig::dev(&config.data_dir) });
        });
        let plain = |config: &mut Config| {
            (config.dev_certs, config.admin.tls) = (None, None);
            config.admin.auth = AdminAuth::Auto;
        };
        let follower = follower_on(&leader, 2, leader.back_ends.connect(), plain);
        assert_eq!(request(follower.admin, "GET /v1/transactions", &[LOCAL], "").status, status);
        assert!(page(&follower.admin.to_string(), "/readyz").unwrap().contains("differ in admin.client_auth"));
    }
}

#[test]
fn a_follower_gives_the_leaders_transaction_version() {
    for (of_leader, of_follower) in [(1, 2), (2, 1)] {
        let leader = leader(|config| config.transactions.version = of_leader);
        let follower =
            follower_on(&leader, 2, leader.back_ends.connect(), |config| config.transactions.version = of_follower);
        let named = ApiVersionsRequest::default().with_client_software_name(text("a"));
        let answer = Client::connect(follower.kafka).call(3, &named.with_client_software_version(text("1")));
        let level = answer.finalized_features.iter().find(|it| it.name.as_str() == "transaction.version").unwrap();
        assert_eq!((level.max_version_level, answer.api_keys[0].max_version >= 12), (of_leader, true));
    }
}

#[test]
fn a_second_node_id_with_the_same_address_is_refused() {
    let leader = leader(|_| {});
    let first = follower_on(&leader, 3, leader.back_ends.connect(), |_| {});
    let sharing = |port: u16| {
        move |config: &mut Config| config.listeners.open(ListenerName::External).advertised.port = Some(port)
    };
    for (node_id, port, owner) in [(4, leader.address().port(), 1), (2, first.kafka.port(), 3)] {
        let second = spawn(&leader, node_id, sharing(port));
        await_unready(&second, &format!("node {owner} advertises"));
        assert!(Client::try_connect(second.kafka).is_err() && page(&first.admin.to_string(), "/readyz").is_some());
    }

    // An address on loopback may be shared if clients have another.
    let with_internal = |config: &mut Config| {
        sharing(leader.address().port())(config);
        config.listeners.open(ListenerName::Internal);
    };
    let _tolerated = follower_on(&leader, 5, leader.back_ends.connect(), with_internal);
    await_warning(&leader, "nodes 1 and 5 both advertise");
}

#[test]
fn a_follower_describes_its_own_rack_and_address() {
    let leader = leader(|config| config.cluster.rack = Some("r1".to_owned()));
    let follower = super::follower(&leader, 2);
    let mut client = Client::connect(follower.kafka);
    for (node, rack, port, has_dir) in [
        ("1", Some("r1"), Some(leader.address().port()), true),
        ("2", Some("r2"), Some(follower.kafka.port()), false),
        ("3", None, None, false),
    ] {
        let resource = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(text(node));
        let answer = client.call(4, &DescribeConfigsRequest::default().with_resources(vec![resource]));
        let value = |key: &str| answer.results[0].configs.iter().find(|it| it.name.as_str() == key)?.value.as_deref();
        let advertised = value("advertised.listeners").map(|it| it.rsplit_once(':').unwrap().1.parse::<u16>().unwrap());
        assert_eq!((value("node.id"), value("broker.rack"), advertised), (Some(node), rack, port));
        assert_eq!(value("log.dirs").is_some(), has_dir, "{node}");
    }
}
