//! The flags of `oncelog group audit` that store a rule, delete it, or accept its findings.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use serde::Serialize;

use oncelog_client::{ClusterClient, ConfigResource};
use oncelog_engine::RecordLocation;
use oncelog_engine::group::audits::{AuditAcceptance, AuditConfigKey, DEFAULT_RULE_NAME, StoredAudit};
use oncelog_lineage::audit::{self, AuditQuestion};

use super::audit::ask;
use super::broker::{BrokerArgs, explain};
use super::table::{done, escape};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(next_help_heading = "Stored rules")]
#[expect(clippy::struct_excessive_bools, reason = "one field per flag")]
pub(super) struct StoredRuleArgs {
    /// Store the rule with the group, so that the broker checks it all the time
    #[arg(long, requires = "matching", conflicts_with_all = ["missing", "results_command", "since", "until"])]
    save: bool,
    /// The name of the stored rule, if the group has several
    #[arg(long = "rule", id = "rule_name", value_name = "NAME", conflicts_with = "offsets_only")]
    pub(super) name: Option<String>,
    /// Delete the stored rule with its findings
    #[arg(long, conflicts_with_all = ["matching", "missing", "accept", "offsets_only", "since", "until"])]
    forget: bool,
    /// End the findings that the broker has for the stored rule, with a note for the audit log
    #[arg(long, value_name = "NOTE", value_parser = NonEmptyStringValueParser::new())]
    #[arg(conflicts_with_all = ["matching", "missing", "offsets_only", "since", "until"])]
    accept: Option<String>,
    /// With --accept, end only the finding at this record; may be repeated
    #[arg(long = "record", value_name = "TOPIC:PARTITION:OFFSET", requires = "accept")]
    records: Vec<RecordLocation>,
}

#[derive(Serialize)]
struct RuleAction<'a> {
    group: &'a str,
    rule: &'a str,
    action: &'a str,
}

impl StoredRuleArgs {
    /// Makes the change that the flags ask for, and returns what to print. Returns `None` if they ask for none.
    pub(super) fn change(
        &self,
        broker: &BrokerArgs,
        question: &AuditQuestion<'_>,
        as_json: bool,
    ) -> Result<Option<String>, String> {
        let group = &question.group;
        let rule = if self.save {
            Some(ask(broker, None, "searching", async |reader, caller| {
                audit::complete_rule(reader, question, caller).await
            })?)
        } else if self.forget || self.accept.is_some() {
            None
        } else if self.name.is_some() && question.rule != audit::AuditRule::default() {
            return Err(
                "--rule names a stored rule, so give it either with --save, or without the flags of a rule".to_owned()
            );
        } else {
            return Ok(None);
        };
        let output = broker.change(async |cluster| {
            let (name, kind, value, action, words) = if let Some(rule) = &rule {
                let name = self.name.as_deref().unwrap_or(DEFAULT_RULE_NAME).to_owned();
                (name, AuditConfigKey::Rule, Some(rule.to_string()), "stored", format!("is stored: {rule}"))
            } else if let Some(note) = &self.accept {
                let stored = self.chosen(cluster, group).await?;
                let (accepted, count) = self.acceptance(&stored, note)?;
                let value = Some(serde_json::json!(accepted).to_string());
                (
                    stored.name,
                    AuditConfigKey::Accepted,
                    value,
                    "accepted",
                    format!("has its findings accepted: {count}"),
                )
            } else {
                (
                    self.chosen(cluster, group).await?.name,
                    AuditConfigKey::Rule,
                    None,
                    "deleted",
                    "is deleted".to_owned(),
                )
            };
            let changed =
                cluster.alter_settings(ConfigResource::Group, group, &[(&kind.of(&name), value.as_deref())]).await;
            changed.map_err(|failure| explain("group", group, &failure))?;
            done(
                as_json,
                &RuleAction { group, rule: &name, action },
                &escape(&format!("the rule {name} of group {group} {words}")),
            )
        });
        output.map(Some)
    }

    async fn chosen(&self, cluster: &mut ClusterClient, group: &str) -> Result<StoredAudit, String> {
        let mut all = cluster.stored_audits(group).await.map_err(|failure| explain("group", group, &failure))?;
        all.retain(|stored| self.name.as_ref().is_none_or(|name| *name == stored.name));
        match &all[..] {
            [one] => Ok(one.clone()),
            [] => Err(format!("group {group:?} has no such stored rule, or you may not describe its configs")),
            [..] => Err(format!("give --rule with one of {:?}", Vec::from_iter(all.iter().map(|it| &it.name)))),
        }
    }

    /// Returns the acceptance of what the broker has found so far, and how many findings that adds.
    fn acceptance(&self, stored: &StoredAudit, note: &str) -> Result<(AuditAcceptance, u64), String> {
        let status = stored.status.as_ref().ok_or("the broker has not checked the rule yet")?;
        let mut accepted = AuditAcceptance { note: note.to_owned(), ..stored.accepted.clone() };
        if self.records.is_empty() {
            accepted.add_all(status);
            return Ok((accepted, status.missing + status.extra + status.unverified));
        }
        let mut count = 0;
        for record in self.records.iter().map(ToString::to_string) {
            let found = status.findings.iter().find(|finding| finding.record == record);
            let found =
                found.ok_or_else(|| format!("{record} is not among the findings that the broker lists: {status}"))?;
            count += found.count;
            accepted.records.push(found.clone());
        }
        Ok((accepted, count))
    }
}
