//! The right that each route needs, which is that of the corresponding Kafka request. It is checked before anything is
//! looked up, so a refusal does not tell whether a name exists.

use super::ApiError;
use super::send::{is_consoles, is_id_of};
use crate::engine::access::Operation::{Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write};
use crate::engine::access::ResourceType::{Group, Topic, TransactionalId};
use crate::http::Caller;
use crate::http::console::requests::{Change, Query};
use crate::http::v1::{Action, Transaction};

pub(super) fn to_query(caller: &Caller, query: &Query) -> Result<(), ApiError> {
    match query {
        // These queries filter their results by the caller's rights.
        Query::Broker
        | Query::Topics(_)
        | Query::Groups(_)
        | Query::Transactions(_)
        | Query::Blocked
        | Query::Fencings { .. } => Ok(()),
        Query::Listeners => caller.needs_on_cluster(DescribeConfigs),
        Query::Access(_) => caller.needs_on_cluster(Describe),
        Query::Topic(topic) | Query::Readers { topic, .. } => caller.needs(Describe, Topic, topic),
        Query::Records { topic, rows, .. } if rows.limit == 0 => caller.needs(Describe, Topic, topic),
        Query::Records { topic, .. } | Query::Live { topic, .. } => caller.needs(Read, Topic, topic),
        Query::Record(at) | Query::Download(at, _) => caller.needs(Read, Topic, &at.topic),
        Query::Group(id) => caller.needs(Describe, Group, id),
        Query::Transaction(id) => caller.needs(Describe, TransactionalId, id),
    }
}

pub(super) fn to_change(caller: &Caller, change: &Change) -> Result<(), ApiError> {
    match change {
        Change::CreateTopic(_) if caller.may_on_cluster(Create) => Ok(()),
        Change::CreateTopic(new) => caller.needs(Create, Topic, &new.name),
        Change::DeleteTopic(topic) | Change::Purge(topic) => caller.needs(Delete, Topic, topic),
        Change::Configure(topic, _) => caller.needs(AlterConfigs, Topic, topic),
        Change::AddPartitions(topic, _) => caller.needs(Alter, Topic, topic),
        Change::Send(topic, _) => caller.needs(Write, Topic, topic),
        Change::Commit(id, _) => caller.needs(Write, TransactionalId, id),
        Change::Act(id, action, _) => to_act(caller, *action, id),
        Change::Reset(id, reset) => {
            caller.needs(Read, Group, id)?;
            reset.items.iter().try_for_each(|item| caller.needs(Read, Topic, &item.topic))
        }
        Change::EndHanging { .. } if caller.may_write_markers() => Ok(()),
        Change::EndHanging { .. }
        | Change::SetPassword(..)
        | Change::RemoveUser(_)
        | Change::AddRule(_)
        | Change::RemoveRule(_) => caller.needs_on_cluster(Alter),
    }
}

/// A Kafka client can perform both actions with InitProducerId (T-901), and an abort also with WriteTxnMarkers (T-909).
pub(in crate::server::ops) fn to_act(caller: &Caller, action: Action, id: &str) -> Result<(), ApiError> {
    let by_markers = action == Action::Abort && caller.may_write_markers();
    caller.needs(if by_markers { Describe } else { Write }, TransactionalId, id)
}

/// Keeps console users from ending each other's transactions, even if one shared ACL covers all their ids.
pub(in crate::server::ops) fn to_end(caller: &Caller, txn: &Transaction) -> Result<(), ApiError> {
    if is_consoles(txn) && !is_id_of(caller, &txn.transactional_id) && !caller.may_write_markers() {
        return Err(ApiError::forbidden("This transaction belongs to another user of the console."));
    }
    Ok(())
}
