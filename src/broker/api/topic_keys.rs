//! Finds the topics of requests for records and offsets, whose later versions name them by id (KIP-516).

use std::sync::Arc;

use uuid::Uuid;

use oncelog_engine::access::Operation;
use oncelog_engine::catalog::{Catalog, Topic};
use oncelog_engine::{Refusal, TopicId, TopicKey, TopicName};

use super::ctx::Call;
use super::rights::{Rights, Verdict};

/// A topic as a request names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Named<'a> {
    ByName(&'a str),
    ById(TopicId),
}

impl<'a> Named<'a> {
    /// Picks the field that the request's version has.
    pub(super) fn of(call: &Call, name: &'a str, id: Uuid) -> Self {
        if call.api.names_topics_by_id(call.version) {
            Self::ById(TopicId(id.into_bytes()))
        } else {
            Self::ByName(name)
        }
    }

    pub(super) fn to_key(self) -> TopicKey {
        match self {
            Self::ByName(name) => TopicKey::Name(TopicName::from(name)),
            Self::ById(id) => TopicKey::Id(id),
        }
    }

    /// Looks the topic up without authorizing it, so the result must not reach the client.
    pub(super) fn lookup(self, catalog: &Catalog) -> Option<&Arc<Topic>> {
        match self {
            Self::ByName(name) => catalog.topic(name),
            Self::ById(id) => catalog.topic_by_id(id),
        }
    }

    /// Returns the name for a trace, which is empty for an unknown id.
    pub(super) fn name(self, catalog: &'a Catalog) -> &'a str {
        match self {
            Self::ByName(name) => name,
            Self::ById(_) => self.lookup(catalog).map_or("", |topic| topic.name.as_str()),
        }
    }

    /// Authorizes the topic and finds it (F-728, T-302 to T-304). ACLs apply to names, so an id must be looked up
    /// first. A principal that may use no topic is denied before that, and learns nothing about the id (S-930).
    pub(super) fn find<'c>(
        self,
        catalog: &'c Catalog,
        rights: Rights<'_>,
        operation: Operation,
    ) -> Result<&'c Arc<Topic>, Refusal> {
        match self {
            Self::ByName(name) => {
                rights.topic(operation, name)?;
                catalog.topic(name).ok_or(Refusal::UnknownTopicOrPartition)
            }
            Self::ById(id) => {
                rights.topic_ids()?;
                let topic = catalog.topic_by_id(id).ok_or(Refusal::UnknownTopicId)?;
                rights.topic(operation, topic.name.as_str()).map(|()| topic)
            }
        }
    }

    /// Like [`find`](Self::find), but a topic that does not exist passes.
    pub(super) fn authorize(self, catalog: &Catalog, rights: Rights<'_>, operation: Operation) -> Verdict {
        match self.find(catalog, rights, operation) {
            Ok(_) | Err(Refusal::UnknownTopicOrPartition | Refusal::UnknownTopicId) => Ok(()),
            Err(denial) => Err(denial),
        }
    }
}

impl<'a> From<&'a TopicKey> for Named<'a> {
    fn from(key: &'a TopicKey) -> Self {
        match key {
            TopicKey::Name(name) => Self::ByName(name.as_str()),
            TopicKey::Id(id) => Self::ById(*id),
        }
    }
}
