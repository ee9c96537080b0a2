//! Creates and updates the topics and the group configs that the configuration declares, before clients are served.

use oncelog_config::{Config, DeclaredTopic};
use oncelog_engine::catalog::{
    AlterOp, Catalog, CatalogError, ChangeConfigs, ConfigAlteration, ConfigChange, CreateTopic, DeclaredTopicsPlan,
    NameCase, ResourceKind, TopicDifference, TopicSettings, check_name,
};
use oncelog_engine::group::GroupOverrides;
use oncelog_engine::group::audits::StoredAudit;
use oncelog_engine::{Refusal, history};
use oncelog_lineage::audit::AuditRule;
use oncelog_runtime::audit::ChangeAuthor;
use oncelog_runtime::broker::Broker;
use oncelog_runtime::broker::declared::{invalid_topic, topic_spec};
use oncelog_runtime::cluster::{KnownMembers, Leadership};

use super::settings::defaults;
use super::{StartError, declared_access};

/// Finds the mistakes that no catalog can make right. A cluster's broker would otherwise meet them only when it takes over,
/// which in a rolling upgrade is after all brokers have got them. A single node would have migrated its data.
pub(super) fn check(config: &Config) -> Result<(), StartError> {
    let defaults = defaults(config, NameCase::Distinguished);
    defaults.levels.check().map_err(StartError)?;
    declared_access::check_each(config)?;
    check_groups(config)?;
    config.create_topics.iter().map(topic_spec).try_for_each(|spec| {
        check_name(&spec.name).map_err(|why| invalid(&spec.name, &why.to_string()))?;
        TopicSettings::of(&spec.configs, &defaults.levels).map(drop).map_err(|why| invalid(&spec.name, &why.message))
    })
}

/// Also finds the mistakes that would stop the first startup, such as two names that collide.
pub(super) fn check_as_new(config: &Config) -> Result<(), StartError> {
    check(config)?;
    let specs: Vec<CreateTopic> = config.create_topics.iter().map(topic_spec).collect();
    let planned = Catalog::default().plan_create(&specs, |_| Ok(()), &defaults(config, NameCase::Distinguished));
    planned.into_iter().try_for_each(|(name, plan)| plan.map(drop).map_err(|why| invalid(&name, &why.message)))
}

/// Applies the declared topics, group configs, users and ACLs.
pub(super) async fn declare(broker: &Broker, config: &Config) -> Result<(), StartError> {
    // Every member may have the same declarations. If each one stopped when it took over, none would be left.
    let is_among_others = |view: KnownMembers| view.is_open || view.members.len() > 1;
    let member = broker.leadership().filter(|leadership| is_among_others(leadership.membership.view()));
    let skip = |what: &str, StartError(why)| match member {
        Some(leadership) => {
            leadership.note_skipped(format!("this broker leads without applying {what}: {why}"));
            Ok(())
        }
        None => Err(StartError(why)),
    };
    if let Some(warning) = broker.leadership().and_then(Leadership::outdated_format) {
        tracing::warn!("{warning}");
    }
    // This comes first, because settings that were lost as a whole would also withdraw the declared ACLs.
    if member.is_none() {
        declared_access::refuse_unenforced(broker, config)?;
    }
    // A full disk must not stop a startup.
    if let Err(why) = broker.store_lifetimes(config).await {
        tracing::warn!(?why, "the settings that keep data are not stored, so give them at the next startup too");
    }
    declare_topics(broker, &config.create_topics).await.or_else(|error| skip("create_topics", error))?;
    declare_groups(broker, config).await.or_else(|error| skip("group_configs", error))?;
    declared_access::declare(broker, config).await.or_else(|error| skip("all declared users and ACLs", error))?;
    broker.limit_state(config.memory.state_bytes).await.map_err(failed)
}

fn check_groups(config: &Config) -> Result<(), StartError> {
    for (group, configs) in &config.group_configs {
        let set =
            |(key, value): (&String, &String)| ConfigAlteration { key: key.clone(), op: AlterOp::Set(value.clone()) };
        let altered = GroupOverrides::default().altered(configs.iter().map(set).collect(), &config.groups.config());
        altered.map_err(|why| invalid_group(group, &why.message))?;
        for stored in StoredAudit::all_in(configs) {
            stored.rule.parse::<AuditRule>().map_err(|why| invalid_group(group, &why))?;
        }
    }
    Ok(())
}

async fn declare_groups(broker: &Broker, config: &Config) -> Result<(), StartError> {
    for (group, configs) in &config.group_configs {
        let keys = configs.iter().map(|(key, value)| (key.clone(), ChangeConfigs::SET, Some(value.clone()))).collect();
        let change = ChangeConfigs { kind: ResourceKind::GROUP, name: group.clone(), change: ConfigChange::Keys(keys) };
        match broker.change_configs(Some(&ChangeAuthor::settings()), vec![change], false).await {
            Ok(mut results) => results.pop().unwrap_or(Ok(())).map_err(|why| invalid_group(group, &why.message))?,
            // A full disk must not stop a startup.
            Err(why) => tracing::warn!(group, ?why, "declared configs are not applied until the next startup"),
        }
    }
    Ok(())
}

fn invalid_group(group: &str, why: &str) -> StartError {
    StartError(format!("group_configs declares {group:?}, which is invalid: {why}"))
}

/// Applies the differences between the declarations and the catalog. All are validated before any is applied.
async fn declare_topics(broker: &Broker, topics: &[DeclaredTopic]) -> Result<(), StartError> {
    if topics.is_empty() {
        return Ok(());
    }
    let declared = broker.catalog().declare(
        &topics.iter().map(topic_spec).collect::<Vec<_>>(),
        broker.declarations(),
        &broker.defaults().levels,
    );
    let is_split_history =
        |spec: &CreateTopic| spec.name == history::TOPIC && spec.partitions.is_some_and(|it| it != 1);
    if broker.defaults().has_history && declared.create.iter().any(is_split_history) {
        return Err(invalid(history::TOPIC, "the history of transactions has one partition"));
    }
    apply(broker, &declared, true).await?;
    for difference in &declared.differences {
        log_difference(difference);
    }
    apply(broker, &declared, false).await?;
    // A full disk must not stop a startup.
    if let Err(why) = broker.store_declarations(topics).await {
        tracing::warn!(?why, "create_topics is not stored, so the next startup applies its changes again");
    }
    Ok(())
}

async fn apply(broker: &Broker, declared: &DeclaredTopicsPlan, validate_only: bool) -> Result<(), StartError> {
    let DeclaredTopicsPlan { create, grow, change, differences: _ } = declared;
    if !create.is_empty() {
        let specs = create.iter().map(|spec| CreateTopic { validate_only, ..spec.clone() }).collect();
        for (name, created) in broker.create_topics(None, specs).await.map_err(failed)? {
            match created {
                Ok(made) if !validate_only => {
                    tracing::info!(topic = name, partitions = made.partitions, "declared topic created");
                }
                Ok(_) => {}
                Err((Refusal::KafkaStorageError, why)) => {
                    tracing::warn!(topic = name, why, "a declared topic is not created until the next startup");
                }
                Err((_, why)) => return Err(invalid(&name, &why)),
            }
        }
    }
    if !change.is_empty() {
        let changed = broker.change_configs(None, change.clone(), validate_only).await.map_err(failed)?;
        for (request, result) in change.iter().zip(changed) {
            result.map_err(|refused| invalid(&request.name, &refused.message))?;
        }
    }
    if !grow.is_empty() {
        match broker.grow_topics(None, grow.clone(), validate_only).await {
            Ok(grown) => {
                for (name, result) in grown {
                    result.map_err(|CatalogError { message, .. }| invalid(&name, &message))?;
                    if !validate_only {
                        tracing::info!(topic = name, "declared topic has more partitions now");
                    }
                }
            }
            Err(Refusal::KafkaStorageError) => {
                tracing::warn!(
                    why = broker.low_space_reason(),
                    "declared topics get no more partitions before the next start"
                );
            }
            Err(refusal) => return Err(failed(refusal)),
        }
    }
    Ok(())
}

fn log_difference(difference: &TopicDifference) {
    match difference {
        TopicDifference::Setting { topic, key, was, declared } => {
            let was = was.as_deref().unwrap_or("not set");
            tracing::warn!(%topic, key, was, declared, "a declared topic gets the config that create_topics says");
        }
        TopicDifference::KeptSetting { topic, key, kept, declared } => {
            let kept = kept.as_deref().unwrap_or("not set");
            tracing::warn!(%topic, key, kept, declared, "a declared topic keeps a config that differs from create_topics");
        }
        TopicDifference::MorePartitions { topic, current: held, declared } => {
            tracing::warn!(%topic, held, declared, "a declared topic has more partitions than declared, and keeps them");
        }
    }
}

fn invalid(name: &str, why: &str) -> StartError {
    StartError(invalid_topic(name, why))
}

fn failed(refusal: Refusal) -> StartError {
    StartError(format!("the topics of create_topics cannot be created: {refusal:?}"))
}
