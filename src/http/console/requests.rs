//! The requests of the console's API, which `docs/console-api.md` describes.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Deserializer};

use crate::engine::Offset;
use crate::http::v1::{Action, Filter};

/// The maximum number of partitions that one request reads.
pub(crate) const MAX_PARTITIONS: usize = 64;
pub(crate) const MAX_ROWS: usize = 500;

pub(crate) enum Query {
    Broker,
    Listeners,
    Access(Listing),
    Topics(Listing),
    Topic(String),
    Records { topic: String, partition: Option<i32>, from: Start, rows: Rows },
    Record(RecordAt),
    Download(RecordAt, Field),
    Live { topic: String, partition: Option<i32>, cut: usize, resume: Option<Positions> },
    Readers { topic: String, partition: Option<i32> },
    Groups(Listing),
    Group(String),
    Transactions(Filter),
    Transaction(String),
    Blocked,
    Fencings { limit: usize },
}

pub(crate) enum Change {
    CreateTopic(NewTopic),
    DeleteTopic(String),
    Configure(String, BTreeMap<String, String>),
    AddPartitions(String, PartitionCount),
    Purge(String),
    Send(String, NewRecord),
    Commit(String, SeenEpoch),
    Act(String, Action, SeenEpoch),
    EndHanging { topic: String, partition: i32, hanging: Hanging },
    Reset(String, Reset),
    SetPassword(String, NewPassword),
    RemoveUser(String),
    AddRule(Rule),
    RemoveRule(Rule),
}

impl Change {
    /// The action and its subject, for the audit log.
    pub(crate) fn title(&self) -> (&'static str, String) {
        let (action, subject) = match self {
            Self::CreateTopic(new) => ("create topic", &new.name),
            Self::DeleteTopic(name) => ("delete topic", name),
            Self::Configure(name, _) => ("change settings", name),
            Self::AddPartitions(name, _) => ("add partitions", name),
            Self::Purge(name) => ("purge", name),
            Self::Send(name, _) => ("send", name),
            Self::Commit(id, _) => ("commit", id),
            Self::Act(id, action, _) => (action.name(), id),
            Self::EndHanging { topic, partition, .. } => ("end hanging transaction", &format!("{topic}-{partition}")),
            Self::Reset(id, _) => ("reset offsets", id),
            Self::SetPassword(user, _) => ("set password", user),
            Self::RemoveUser(user) => ("remove user", user),
            Self::AddRule(rule) => ("add rule", &rule.principal),
            Self::RemoveRule(rule) => ("remove rule", &rule.principal),
        };
        (action, subject.clone())
    }

    /// Returns the parameters for the audit log. The contents of records are never included.
    pub(crate) fn details(&self) -> Option<String> {
        let target = |item: &ResetItem| match item.offset {
            Some(offset) => format!("{}-{} to {offset}", item.topic, item.partition),
            None => format!("{}-{} to time {}", item.topic, item.partition, item.time_unix_ms.unwrap_or_default()),
        };
        Some(match self {
            Self::Configure(_, settings) => {
                settings.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", ")
            }
            Self::Reset(_, reset) => reset.items.iter().map(target).collect::<Vec<_>>().join(", "),
            Self::AddPartitions(_, wanted) => format!("{} partitions", wanted.count),
            Self::EndHanging { hanging, .. } => format!("producer {}", hanging.producer_id),
            Self::AddRule(rule) | Self::RemoveRule(rule) => {
                let Rule { allow, operations, resource, pattern, name, host, .. } = rule;
                let permission = if *allow { "allow" } else { "deny" };
                format!("{permission} {} on {pattern} {resource} {name} from {host}", operations.join(","))
            }
            Self::CreateTopic(_)
            | Self::SetPassword(..)
            | Self::RemoveUser(_)
            | Self::DeleteTopic(_)
            | Self::Purge(_)
            | Self::Send(..)
            | Self::Commit(..)
            | Self::Act(..) => return None,
        })
    }
}

pub(crate) struct Listing {
    pub(crate) prefix: String,
    pub(crate) limit: usize,
}

/// The filter and limits for a page of records.
#[derive(Clone)]
pub(crate) struct Rows {
    pub(crate) limit: usize,
    pub(crate) search: String,
    pub(crate) only_committed: bool,
    /// The maximum bytes returned for a key, for a value, and for all headers together.
    pub(crate) cut: usize,
}

pub(crate) struct RecordAt {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) offset: Offset,
}

#[derive(Clone, Copy)]
pub(crate) enum Field {
    Key,
    Value,
}

/// The start of a page of records. `Before` and `After` are the cursors that a response returns as `next`.
pub(crate) enum Start {
    Newest,
    Oldest,
    Offset(Offset),
    Time(i64),
    Before(Positions),
    After(Positions),
}

impl FromStr for Start {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        match text.split_once(':').unwrap_or((text, "")) {
            ("newest", "") => Ok(Self::Newest),
            ("oldest", "") => Ok(Self::Oldest),
            ("offset", offset) => offset.parse().map(Self::Offset).map_err(drop),
            ("time", unix_ms) => unix_ms.parse().map(Self::Time).map_err(drop),
            ("before", positions) => positions.parse().map(Self::Before),
            ("after", positions) => positions.parse().map(Self::After),
            _ => Err(()),
        }
    }
}

/// An offset in each partition, written as `0.17,1.4`.
#[derive(Clone, Default)]
pub(crate) struct Positions(pub(crate) BTreeMap<i32, Offset>);

impl FromStr for Positions {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let position = |pair: &str| {
            let (partition, offset) = pair.split_once('.')?;
            Some((partition.parse().ok()?, offset.parse().ok()?))
        };
        text.splitn(MAX_PARTITIONS, ',').map(position).collect::<Option<_>>().map(Self).ok_or(())
    }
}

impl fmt::Display for Positions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs: Vec<String> = self.0.iter().map(|(partition, offset)| format!("{partition}.{offset}")).collect();
        f.write_str(&pairs.join(","))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewTopic {
    pub(crate) name: String,
    pub(crate) partitions: Option<i32>,
    pub(crate) retention: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewPassword {
    pub(crate) password: String,
}

/// ACLs that differ only in their operation.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rule {
    pub(crate) principal: String,
    pub(crate) allow: bool,
    pub(crate) operations: Vec<String>,
    pub(crate) resource: String,
    pub(crate) pattern: String,
    pub(crate) name: String,
    pub(crate) host: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PartitionCount {
    pub(crate) count: i32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Hanging {
    pub(crate) producer_id: i64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SeenEpoch {
    /// If it is given, a page that is out of date cannot end the transaction of a later producer.
    pub(crate) producer_epoch: Option<i16>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewRecord {
    pub(crate) key: Option<Payload>,
    pub(crate) value: Option<Payload>,
    #[serde(default)]
    pub(crate) headers: Vec<NewHeader>,
    pub(crate) partition: Option<i32>,
    pub(crate) transaction: Option<AfterSend>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewHeader {
    pub(crate) name: String,
    pub(crate) value: Option<Payload>,
}

/// How to end the transaction in which a record is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum AfterSend {
    Commit,
    Abort,
    Open,
}

/// Bytes in the format of responses, so that a record can be sent again as it was read.
#[derive(Deserialize)]
#[serde(try_from = "WrittenPayload")]
pub(crate) struct Payload(pub(crate) Vec<u8>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "null, or an object with text or base64")]
struct WrittenPayload {
    #[serde(rename = "size")]
    _size: Option<usize>,
    text: Option<String>,
    base64: Option<String>,
    #[serde(default)]
    cut: bool,
}

impl TryFrom<WrittenPayload> for Payload {
    type Error = String;

    fn try_from(written: WrittenPayload) -> Result<Self, String> {
        match (written.text, written.base64) {
            _ if written.cut => Err("these bytes were cut off, and are not those of the record".to_owned()),
            (Some(text), None) => Ok(Self(text.into_bytes())),
            (None, Some(coded)) => BASE64_STANDARD.decode(coded).map(Self).map_err(|why| format!("not base64: {why}")),
            _ => Err("bytes need either text or base64".to_owned()),
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Reset {
    pub(crate) dry_run: bool,
    pub(crate) items: Vec<ResetItem>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ResetItem {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) offset: Option<Offset>,
    pub(crate) time_unix_ms: Option<i64>,
    /// The offset that the group must currently have. If absent, any offset is replaced. If `null`, the group must have
    /// none.
    #[serde(default, deserialize_with = "present")]
    pub(crate) expected: Option<Option<Offset>>,
}

fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Option<Offset>>, D::Error> {
    Option::deserialize(from).map(Some)
}
