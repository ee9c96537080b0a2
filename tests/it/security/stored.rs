//! The requests that manage ACLs and credentials, and their persistence across restarts and backups.

use std::os::unix::fs::PermissionsExt;

use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest,
    DescribeUserScramCredentialsRequest,
};
use oncelog_auth::scram::salted_password;
use oncelog_config::{Config, ListenerName, Mechanism};
use oncelog_engine::access::ScramMechanism::{self, Sha256, Sha512};
use oncelog_engine::access::{ANY, CLUSTER, Operation, PatternType, Permission, ResourceType};
use oncelog_test_support::error_codes::{
    CLUSTER_AUTHORIZATION_FAILED, DUPLICATE_RESOURCE, INVALID_REQUEST, POLICY_VIOLATION, RESOURCE_NOT_FOUND,
    SASL_AUTHENTICATION_FAILED, SECURITY_DISABLED, TOPIC_AUTHORIZATION_FAILED, UNACCEPTABLE_CREDENTIAL,
    UNSUPPORTED_SASL_MECHANISM,
};

use crate::broker::TestBroker;
use crate::process::child::{eventually, run};
use crate::process::{oncelog, serve};
use crate::raw::batch::Batch;
use crate::raw::{Client, text};
use crate::sign_in::SignIn;

/// Allows all access to resources that have no ACL.
fn open_until_denied(config: &mut Config) {
    config.acl.enabled = true;
    config.acl.allow_everyone_if_no_acl_found = true;
}

fn deny(operation: Operation, topic: &str) -> AclCreation {
    AclCreation::default()
        .with_resource_type(ResourceType::Topic.code())
        .with_resource_pattern_type(PatternType::Literal.code())
        .with_resource_name(text(topic))
        .with_principal(text("User:*"))
        .with_host(text("*"))
        .with_operation(operation.code())
        .with_permission_type(Permission::Deny.code())
}

fn named(name: Option<&str>) -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_pattern_type_filter(ANY)
        .with_resource_name_filter(name.map(text))
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY)
}

fn create(client: &mut Client, creations: Vec<AclCreation>) -> Vec<i16> {
    let answer = client.call(3, &CreateAclsRequest::default().with_creations(creations));
    answer.results.iter().map(|result| result.error_code).collect()
}

/// The error code and the number of deleted ACLs for each filter.
fn delete(client: &mut Client, filters: Vec<DeleteAclsFilter>) -> Vec<(i16, usize)> {
    let answer = client.call(1, &DeleteAclsRequest::default().with_filters(filters));
    answer.filter_results.iter().map(|result| (result.error_code, result.matching_acls.len())).collect()
}

/// Each resource's name with the codes of its operations, or the error code.
fn acls(client: &mut Client) -> Result<Vec<String>, i16> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_pattern_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let answer = client.call(2, &request);
    let shown = answer.resources.iter().map(|resource| {
        let operations: Vec<i8> = resource.acls.iter().map(|acl| acl.operation).collect();
        format!("{} {operations:?}", resource.resource_name)
    });
    if answer.error_code == 0 { Ok(shown.collect()) } else { Err(answer.error_code) }
}

fn password(user: &str, mechanism: ScramMechanism, password: &str) -> ScramCredentialUpsertion {
    ScramCredentialUpsertion::default()
        .with_name(text(user))
        .with_mechanism(mechanism.code())
        .with_iterations(4_096)
        .with_salt("some salt".into())
        .with_salted_password(salted_password(mechanism, password.as_bytes(), b"some salt", 4_096).into())
}

/// The error code of each user, by name. Deletions are for SCRAM-SHA-256.
fn alter(client: &mut Client, upsertions: Vec<ScramCredentialUpsertion>, deleted: &[&str]) -> Vec<i16> {
    let deletions =
        deleted.iter().map(|user| ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(1));
    let request =
        AlterUserScramCredentialsRequest::default().with_upsertions(upsertions).with_deletions(deletions.collect());
    client.call(0, &request).results.iter().map(|result| result.error_code).collect()
}

/// Each user's name, error code and mechanisms, or the error code of the request.
fn users(client: &mut Client, names: &[&str]) -> Result<Vec<String>, i16> {
    let names = names.iter().map(|name| UserName::default().with_name(text(name))).collect();
    let answer = client.call(0, &DescribeUserScramCredentialsRequest::default().with_users(Some(names)));
    let shown = answer.results.iter().map(|result| {
        let mechanisms: Vec<i8> = result.credential_infos.iter().map(|stored| stored.mechanism).collect();
        format!("{} {} {mechanisms:?}", result.user, result.error_code)
    });
    if answer.error_code == 0 { Ok(shown.collect()) } else { Err(answer.error_code) }
}

#[test]
fn each_acl_and_filter_has_its_own_result_s_871_to_s_875() {
    let broker = TestBroker::with(|config| {
        open_until_denied(config);
        config.acl.max_acls = 3;
    });
    let client = &mut broker.connect();
    let read = |topic| deny(Operation::Read, topic);
    let (creations, expected): (Vec<_>, Vec<i16>) = [
        (read("a").with_resource_type(ANY), INVALID_REQUEST),
        (read("a"), 0),
        (read("a").with_resource_pattern_type(2), INVALID_REQUEST),
        (read("a").with_operation(0), INVALID_REQUEST),
        (read("a").with_permission_type(ANY), INVALID_REQUEST),
        (read(""), INVALID_REQUEST),
        (read("b"), 0),
        (deny(Operation::Write, "a"), 0),
        (read("c"), POLICY_VIOLATION),
        (read("a"), 0),
    ]
    .into_iter()
    .unzip();
    assert_eq!(create(client, creations), expected);
    assert_eq!(create(client, vec![read("a"); 10_001]), [POLICY_VIOLATION; 10_001]);
    assert_eq!(acls(client).unwrap(), ["a [3, 4]", "b [3]"]);
    let (filters, expected): (Vec<_>, Vec<(i16, usize)>) = [
        (named(None).with_operation(0), (INVALID_REQUEST, 0)),
        (named(Some("a")), (0, 2)),
        (named(None).with_pattern_type_filter(0), (INVALID_REQUEST, 0)),
        (named(None).with_resource_type_filter(99), (INVALID_REQUEST, 0)),
        (named(None).with_permission_type(0), (INVALID_REQUEST, 0)),
        (named(None).with_operation(Operation::Write.code()), (0, 1)),
        (named(Some("c")), (0, 0)),
    ]
    .into_iter()
    .unzip();
    assert_eq!(delete(client, filters), expected);
    assert_eq!(acls(client).unwrap(), ["b [3]"]);
}

#[test]
fn a_change_is_in_force_with_the_next_request_s_866() {
    let broker = TestBroker::with(open_until_denied);
    let (mut admin, mut writer) = (broker.connect(), broker.connect());
    assert_eq!(admin.create_topic("t", 1), 0);
    for _ in 0..25 {
        assert_eq!(create(&mut admin, vec![deny(Operation::Write, "t")]), [0]);
        assert_eq!(writer.produce("t", 0, None, &Batch::plain(1)).code, TOPIC_AUTHORIZATION_FAILED);
        assert_eq!(delete(&mut admin, vec![named(None)]), [(0, 1)]);
        assert_eq!(writer.produce("t", 0, None, &Batch::plain(1)).code, 0);
    }
}

#[test]
fn reading_needs_describe_and_changing_needs_alter_on_the_cluster_s_869() {
    for (granted, may_read) in [(Operation::Describe, true), (Operation::AlterConfigs, false)] {
        let broker = TestBroker::with(open_until_denied);
        let client = &mut broker.connect();
        let only = deny(granted, CLUSTER).with_resource_type(ResourceType::Cluster.code());
        assert_eq!(create(client, vec![only.with_permission_type(Permission::Allow.code())]), [0]);
        assert_eq!(create(client, vec![deny(Operation::Read, "t")]), [CLUSTER_AUTHORIZATION_FAILED]);
        assert_eq!(delete(client, vec![named(None)]), [(CLUSTER_AUTHORIZATION_FAILED, 0)]);
        assert_eq!(alter(client, vec![password("a", Sha256, "pw")], &[]), [CLUSTER_AUTHORIZATION_FAILED]);
        let expected = if may_read {
            (Ok(vec!["kafka-cluster [8]".into()]), Ok(vec![]))
        } else {
            (Err(CLUSTER_AUTHORIZATION_FAILED), Err(CLUSTER_AUTHORIZATION_FAILED))
        };
        assert_eq!((acls(client), users(client, &[])), expected);
    }
}

#[test]
fn each_user_has_its_own_result_a_372_a_373() {
    let broker = TestBroker::with(|config| {
        open_until_denied(config);
        config.sasl.max_users = 1;
    });
    let client = &mut broker.connect();
    let good = password("a", Sha256, "pw");
    let of = |user| good.clone().with_name(text(user));
    let upsertions = vec![
        of(""),
        of("a"),
        password("a", Sha512, "pw"),
        of("b"),
        of("b").with_mechanism(3),
        of("c").with_iterations(-1),
        of("d").with_salted_password("".into()),
        of("e").with_salt("".into()),
        of("f"),
        of("h"),
    ];
    assert_eq!(
        alter(client, upsertions, &["f", "g"]),
        [
            UNACCEPTABLE_CREDENTIAL,
            0,
            UNSUPPORTED_SASL_MECHANISM,
            UNACCEPTABLE_CREDENTIAL,
            UNACCEPTABLE_CREDENTIAL,
            UNACCEPTABLE_CREDENTIAL,
            DUPLICATE_RESOURCE,
            RESOURCE_NOT_FOUND,
            POLICY_VIOLATION
        ]
    );
    assert_eq!(users(client, &[]).unwrap(), ["a 0 [1, 2]"]);
    assert_eq!(users(client, &["a", "b", "a"]).unwrap(), ["a 92 []", "b 91 []"]);
}

#[test]
fn a_password_works_until_it_is_replaced_or_deleted() {
    let mut broker = TestBroker::with(open_until_denied);
    assert_eq!(alter(&mut broker.connect(), vec![password("a", Sha256, "old")], &[]), [0]);
    broker.crash();
    broker.reconfigure(|config| {
        config.acl.enabled = false;
        config.listeners.open(ListenerName::External).mechanisms = vec![Mechanism::ScramSha256];
    });
    broker.start_again(|_| {});
    let sign_in = |password| broker.connect().sign_in("SCRAM-SHA-256", "a", password).error_code;
    let client = &mut broker.connect().signed_in("SCRAM-SHA-256", "a", "old");
    assert_eq!(alter(client, vec![password("a", Sha256, "new")], &[]), [0]);
    assert_eq!(["old", "new"].map(sign_in), [SASL_AUTHENTICATION_FAILED, 0]);
    assert_eq!(alter(client, vec![], &["a"]), [0]);
    assert_eq!(sign_in("new"), SASL_AUTHENTICATION_FAILED);
}

#[test]
fn a_start_without_security_neither_shows_nor_loses_what_is_stored_s_868() {
    let mut broker = TestBroker::with(open_until_denied);
    assert_eq!(create(&mut broker.connect(), vec![deny(Operation::All, "t")]), [0]);
    assert_eq!(alter(&mut broker.connect(), vec![password("a", Sha256, "pw")], &[]), [0]);
    let mut restart = |enabled| {
        broker.stop();
        broker.reconfigure(|config| {
            config.acl.enabled = enabled;
            config.given.insert("acl.enabled");
        });
        broker.start_again(|_| {});
        broker.connect()
    };
    let mut client = restart(false);
    assert_eq!((acls(&mut client), users(&mut client, &[])), (Err(SECURITY_DISABLED), Ok(vec![])));
    assert_eq!(create(&mut client, vec![deny(Operation::All, "u")]), [SECURITY_DISABLED]);
    assert_eq!(delete(&mut client, vec![named(None)]), [(SECURITY_DISABLED, 0)]);
    assert_eq!(alter(&mut client, vec![password("b", Sha256, "pw")], &["a"]), [RESOURCE_NOT_FOUND, SECURITY_DISABLED]);
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
    drop(client);
    let client = &mut restart(true);
    assert_eq!([acls(client).unwrap(), users(client, &[]).unwrap()].concat(), ["t [2]", "a 0 [1]"]);
}

#[test]
fn changes_are_audited_and_survive_a_kill_and_a_backup() {
    let mut server = serve(&["acl.enabled=true", "acl.super_users=User:ANONYMOUS", "durability=relaxed"]);
    let client = &mut server.connect();
    assert_eq!(create(client, vec![deny(Operation::All, "kept"), deny(Operation::All, "two\nlines")]), [0, 0]);
    assert_eq!(alter(client, vec![password("a", Sha256, "pw"), password("b", Sha256, "pw")], &[]), [0, 0]);
    assert_eq!(delete(client, vec![named(Some("two\nlines"))]), [(0, 1)]);
    assert_eq!(alter(client, vec![], &["b"]), [0]);
    for words in [["ACL created", "kept"], ["ACL deleted", "nlines"], ["credential deleted", "SCRAM-SHA-256"]] {
        let is_it = |line: &str| line.contains("User:ANONYMOUS") && words.iter().all(|word| line.contains(word));
        eventually(words[0], || server.log().lines().any(is_it).then_some(()));
    }
    let admin = format!("admin.bind={}", server.admin());
    for words in [&["backup", "copy", "--set", &admin][..], &["verify", "copy"], &["restore", "copy", "restored"]] {
        let said = run(oncelog(server.dir()).args(words));
        assert_eq!(said.code, Some(0), "{words:?}: {said:?}");
    }
    for dir in ["data", "copy", "restored"] {
        for file in ["meta.db", "meta.db-wal"] {
            let mode = server.dir().join(dir).join(file).metadata().unwrap().permissions().mode();
            assert_eq!(mode & 0o007, 0, "{dir}/{file} has mode {mode:o}");
        }
    }
    server.kill();
    server.start_again();
    let restored = TestBroker::with(|config| {
        open_until_denied(config);
        config.data_dir = server.dir().join("restored");
    });
    for client in &mut [server.connect(), restored.connect()] {
        assert_eq!([acls(client).unwrap(), users(client, &[]).unwrap()].concat(), ["kept [2]", "a 0 [1]"]);
    }
}
