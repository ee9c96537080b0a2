//! Topics that the configuration declares are made, and set as declared, before clients are served.

use super::{StartError, declared_access};
use crate::config::{Config, DeclaredTopic};
use crate::engine::Refusal;
use crate::engine::catalog::{Catalog, CatalogError, CreateTopic, DeclarationPlan, Difference, TopicPlan};
use crate::runtime::broker::Broker;

/// Puts the declared topics, users and ACLs in place.
pub(super) async fn declare(broker: &Broker, config: &Config) -> Result<(), StartError> {
    declare_topics(broker, &config.create_topics).await?;
    declared_access::declare(broker, config).await
}

/// Asks the coordinator for everything that is declared and is not so. All of it is judged before anything is changed.
///
/// # Errors
/// The first declaration that cannot be.
async fn declare_topics(broker: &Broker, topics: &[DeclaredTopic]) -> Result<(), StartError> {
    if topics.is_empty() {
        return Ok(());
    }
    let declared = broker.catalog().declare(&topics.iter().map(wanted).collect::<Vec<_>>());
    carry_out(broker, &declared, true).await?;
    for difference in &declared.differences {
        say(difference);
    }
    carry_out(broker, &declared, false).await
}

/// The declared topics as a start on an empty directory makes them.
///
/// # Errors
/// The first declaration that cannot be: some are taken only where their topic exists, as that of the broker's own.
pub(super) fn planned(broker: &Broker, topics: &[DeclaredTopic]) -> Result<Vec<(String, TopicPlan)>, StartError> {
    let specs: Vec<CreateTopic> = topics.iter().map(wanted).collect();
    let planned = Catalog::default().plan_create(&specs, |_| Ok(()), broker.defaults());
    let judged = planned.into_iter().map(|(name, planned)| match planned {
        Ok(planned) => Ok((name, planned)),
        Err(CatalogError { message, .. }) => Err(cannot(&name, &message)),
    });
    judged.collect()
}

fn wanted(topic: &DeclaredTopic) -> CreateTopic {
    let configs = topic.configs.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
    CreateTopic { partitions: topic.partitions, configs, ..CreateTopic::by_defaults(&topic.name) }
}

async fn carry_out(broker: &Broker, declared: &DeclarationPlan, validate_only: bool) -> Result<(), StartError> {
    let DeclarationPlan { create, grow, change, differences: _ } = declared;
    if !create.is_empty() {
        let specs = create.iter().map(|spec| CreateTopic { validate_only, ..spec.clone() }).collect();
        for (name, created) in broker.create_topics(specs).await.map_err(stopped)? {
            match created {
                Ok(made) if !validate_only => {
                    tracing::info!(topic = name, partitions = made.partitions, "declared topic made");
                }
                Ok(_) => {}
                Err((Refusal::KafkaStorageError, why)) => {
                    tracing::warn!(topic = name, why, "a declared topic is not made before the next start");
                }
                Err((_, why)) => return Err(cannot(&name, &why)),
            }
        }
    }
    if !change.is_empty() {
        let changed = broker.change_configs(change.clone(), validate_only).await.map_err(stopped)?;
        for (asked, result) in change.iter().zip(changed) {
            result.map_err(|refused| cannot(&asked.name, &refused.message))?;
        }
    }
    if !grow.is_empty() {
        match broker.grow_topics(grow.clone(), validate_only).await {
            Ok(grown) => {
                for (name, result) in grown {
                    result.map_err(|CatalogError { message, .. }| cannot(&name, &message))?;
                    if !validate_only {
                        tracing::info!(topic = name, "declared topic has more partitions now");
                    }
                }
            }
            Err(Refusal::KafkaStorageError) => {
                tracing::warn!("the disk is nearly full: declared topics get no more partitions before the next start");
            }
            Err(refusal) => return Err(stopped(refusal)),
        }
    }
    Ok(())
}

fn say(difference: &Difference) {
    match difference {
        Difference::Setting { topic, key, was, declared } => {
            let was = was.as_deref().unwrap_or("not set");
            tracing::warn!(%topic, key, was, declared, "a declared topic is set back to what create_topics says");
        }
        Difference::MorePartitions { topic, current: held, declared } => {
            tracing::warn!(%topic, held, declared, "a declared topic has more partitions than declared, and keeps them");
        }
    }
}

fn cannot(name: &str, why: &str) -> StartError {
    StartError(format!("create_topics declares {name:?}, which cannot be: {why}"))
}

fn stopped(refusal: Refusal) -> StartError {
    StartError(format!("the topics of create_topics cannot be made: {refusal:?}"))
}
