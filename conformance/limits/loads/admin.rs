//! Topics, configs, ACLs, credentials, quotas and client metrics.

use kafka_protocol::messages::*;

use super::{first_error, name, until_refused};
use crate::host::Host;
use crate::raw::text;

/// Nearly the most entries that a request may have.
const AT_ONCE: usize = 3_000;

pub(super) fn topics(host: &Host, name_bytes: usize) {
    until_refused(host, 1, |client, _| {
        let topic = |number| {
            create_topics_request::CreatableTopic::default()
                .with_name(text(&name(number, name_bytes)).into())
                .with_num_partitions(1)
                .with_replication_factor(1)
        };
        let request = CreateTopicsRequest::default().with_topics((0..AT_ONCE).map(topic).collect());
        first_error(client.call(7, &request).topics.iter().map(|topic| topic.error_code))
    });
}

pub(super) fn partitions(host: &Host) {
    assert_eq!(host.connect().create_topic(&name(0, 0), 2_000), 0);
    until_refused(host, 1, |client, number| {
        let topic = create_partitions_request::CreatePartitionsTopic::default()
            .with_name(text(&name(0, 0)).into())
            .with_assignments(None);
        let topic = topic.with_count(2_100 + 100 * i32::try_from(number).unwrap());
        client.call(3, &CreatePartitionsRequest::default().with_topics(vec![topic])).results[0].error_code
    });
}

pub(super) fn configs(host: &Host) {
    let value = "0".repeat(32_000) + "1";
    let configs =
        ["retention.ms", "retention.bytes", "delete.retention.ms", "segment.ms"].map(|key| (key, value.as_str()));
    until_refused(host, 4, |client, number| client.create_topic_with(&name(number, 0), 1, &configs));
}

pub(super) fn group_configs(host: &Host) {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    until_refused(host, 1, |client, round| {
        let config =
            AlterableConfig::default().with_name(text("share.delivery.count.limit")).with_value(Some(text("3")));
        let group = |number| {
            AlterConfigsResource::default()
                .with_resource_type(32)
                .with_resource_name(text(&name(number, 0)))
                .with_configs(vec![config.clone()])
        };
        let request = IncrementalAlterConfigsRequest::default()
            .with_resources((round * AT_ONCE..).take(AT_ONCE).map(group).collect());
        first_error(client.call(1, &request).responses.iter().map(|one| one.error_code))
    });
}

pub(super) fn acls(host: &Host, name_bytes: usize) {
    let count = AT_ONCE.min((2 << 20) / (2 * name_bytes + 500));
    until_refused(host, 1, |client, round| {
        let acl = |number| {
            let principal = format!("User:{}", name(number, name_bytes.saturating_sub(5)));
            let acl = create_acls_request::AclCreation::default().with_resource_type(2).with_resource_pattern_type(3);
            let acl = acl.with_resource_name(text(&name(number, name_bytes))).with_principal(text(&principal));
            acl.with_host(text("*")).with_operation(3).with_permission_type(3)
        };
        let request = CreateAclsRequest::default().with_creations((round * count..).take(count).map(acl).collect());
        first_error(client.call(3, &request).results.iter().map(|one| one.error_code))
    });
}

pub(super) fn users(host: &Host) {
    until_refused(host, 1, |client, round| {
        let user = |number| {
            let user = alter_user_scram_credentials_request::ScramCredentialUpsertion::default()
                .with_name(text(&name(number, 4_096)));
            user.with_mechanism(1)
                .with_iterations(4_096)
                .with_salt(vec![1; 4_096].into())
                .with_salted_password(vec![1; 32].into())
        };
        let request =
            AlterUserScramCredentialsRequest::default().with_upsertions((round * 300..).take(300).map(user).collect());
        first_error(client.call(0, &request).results.iter().map(|one| one.error_code))
    });
}

pub(super) fn quotas(host: &Host) {
    use alter_client_quotas_request::{EntityData, EntryData, OpData};
    until_refused(host, 1, |client, round| {
        let entry = |number| {
            let part = |kind| {
                EntityData::default().with_entity_type(text(kind)).with_entity_name(Some(text(&name(number, 1_024))))
            };
            let rate = OpData::default().with_key(text("producer_byte_rate")).with_value(1e6);
            EntryData::default().with_entity(vec![part("user"), part("client-id")]).with_ops(vec![rate])
        };
        let request = AlterClientQuotasRequest::default().with_entries((round * 600..).take(600).map(entry).collect());
        first_error(client.call(1, &request).entries.iter().map(|one| one.error_code))
    });
}

/// The broker refuses no push for lack of memory. It forgets older ones.
pub(super) fn telemetry(host: &Host) {
    let mut client = host.connect();
    assert_eq!(client.alter_keys((16, "all"), &[("metrics", 0, Some("*"))]), 0);
    // A protobuf message with one unknown field of a million bytes.
    let metrics = bytes::Bytes::from([vec![0x7a, 0xc0, 0x84, 0x3d], vec![0; 1_000_000]].concat());
    for _ in 0..100 {
        let subscribed = client.call(0, &GetTelemetrySubscriptionsRequest::default());
        let push = PushTelemetryRequest::default().with_client_instance_id(subscribed.client_instance_id);
        let push = push.with_subscription_id(subscribed.subscription_id).with_metrics(metrics.clone());
        assert_eq!(client.call(0, &push).error_code, 0);
    }
}
