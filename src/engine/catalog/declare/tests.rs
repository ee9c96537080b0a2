use super::*;
use crate::catalog::tests::{defaults, topic};
use crate::catalog::{BrokerConfigLevels, TopicSettings};

fn given(configs: &[(&str, &str)]) -> Vec<(String, Option<String>)> {
    configs.iter().map(|(key, value)| ((*key).to_owned(), Some((*value).to_owned()))).collect()
}

fn spec(name: &str, partitions: Option<i32>, configs: &[(&str, &str)]) -> CreateTopic {
    CreateTopic { partitions, configs: given(configs), ..CreateTopic::by_defaults(name) }
}

/// The existing topic has two partitions and `retention.ms=5`. Each case has a declaration and the expected partition
/// count, changed keys and differences.
#[test]
fn a_topic_becomes_what_is_declared() {
    let settings = TopicSettings::of(&given(&[("retention.ms", "5")]), &BrokerConfigLevels::default()).unwrap();
    let catalog = Catalog::default().with(Topic { settings, ..topic("t", 1, &[1, 2]) });
    type Case<'a> = (Option<i32>, &'a [(&'a str, &'a str)], Option<i32>, &'a [&'a str], usize);
    let table: &[Case<'_>] = &[
        (None, &[], None, &[], 0),
        (Some(2), &[("retention.ms", "5")], None, &[], 0),
        (Some(3), &[], Some(3), &[], 0),
        (Some(1), &[], None, &[], 1),
        (None, &[("retention.ms", "-1")], None, &["retention.ms"], 1),
        (Some(4), &[("retention.ms", "5"), ("cleanup.policy", "compact")], Some(4), &["cleanup.policy"], 1),
        (Some(1), &[("retention.ms", "6"), ("segment.ms", "9")], None, &["retention.ms", "segment.ms"], 3),
    ];
    for (partitions, configs, grown, set, differences) in table {
        let declared = catalog.declare(
            &[spec("t", *partitions, configs)],
            DeclarationStorage::NotStored,
            &BrokerConfigLevels::default(),
        );
        assert_eq!(declared.create, [], "{configs:?}");
        assert_eq!(declared.grow.first().map(|grow| grow.count), *grown, "{partitions:?}");
        let keys = declared.change.iter().flat_map(|change| match &change.change {
            ConfigChange::Keys(keys) => keys.iter().map(|(key, ..)| key.as_str()).collect::<Vec<_>>(),
            ConfigChange::All(_) => panic!("what is not declared stays"),
        });
        assert_eq!(keys.collect::<Vec<_>>(), *set, "{configs:?}");
        assert_eq!(declared.differences.len(), *differences, "{partitions:?} {configs:?}");
        assert!(catalog.plan_change(&declared.change, &defaults()).iter().all(Result::is_ok));
    }
    let new = spec("new", Some(3), &[("retention.ms", "5")]);
    assert_eq!(
        catalog.declare(std::slice::from_ref(&new), DeclarationStorage::Stored, &BrokerConfigLevels::default()),
        DeclaredTopicsPlan { create: vec![new], ..DeclaredTopicsPlan::default() }
    );
}

#[test]
fn a_config_is_applied_only_when_its_declaration_changes() {
    let retention = |value: Option<&'static str>| Vec::from_iter(value.map(|value| ("retention.ms", value)));
    for (current, earlier, declared, is_applied, rule) in [
        (Some("30"), Some(Some("1")), "1", false, "an operator has raised it"),
        (None, Some(Some("1")), "1", false, "an operator has gone back to the default"),
        (Some("30"), Some(Some("1")), "2", true, "the declaration is newer"),
        (Some("30"), Some(None), "1", true, "the key is new in the declaration"),
        (Some("30"), None, "1", false, "no earlier declaration is stored"),
        (None, None, "-1", true, "nothing was set"),
        (None, None, "1", false, "but the default keeps more"),
    ] {
        let settings = spec("t", None, &retention(current)).declaration();
        let earlier = earlier.map(|value| spec("t", None, &retention(value)).declaration());
        let catalog = Catalog::default().with(Topic { settings, declared: earlier, ..topic("t", 1, &[1]) });
        let plan = catalog.declare(
            &[spec("t", None, &retention(Some(declared)))],
            DeclarationStorage::Stored,
            &BrokerConfigLevels::default(),
        );
        assert_eq!(plan.change.len(), usize::from(is_applied), "{rule}");
        assert_eq!(matches!(plan.differences[..], [TopicDifference::KeptSetting { .. }]), !is_applied, "{rule}");
    }
}
