//! All that the source has besides topics and records, and the rows that it becomes.

use std::sync::Arc;

use oncelog_client::codes::{INVALID_REQUEST, SECURITY_DISABLED};
use oncelog_client::{
    ClientError, ClusterClient, GroupOverview, PartitionName, SettingOrigin, ShareStart, TransactionDetails,
};
use oncelog_config::Config;
use oncelog_engine::access::Acl;
use oncelog_engine::catalog::{AlterOp, Catalog, ConfigAlteration};
use oncelog_engine::coordinator::offsets::StoredOffset;
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::{ChangedRows, RowKey, RowValue};
use oncelog_engine::group::share::ShareWindowRow;
use oncelog_engine::group::{GroupOverrides, GroupRow, StoredGroupState};
use oncelog_engine::quota::{QuotaEntity, QuotaRates};
use oncelog_engine::txn::{ConsumerOffset, TxnMetadata, TxnState};
use oncelog_engine::{GroupId, Offset, SortedMap, SortedSet};

use super::failure::Failure;
use super::listing::require_coordinators;
use super::queues;
use super::selection::{ImportSelection, OptionalImport};

const SHARE: &str = "share";
/// The states of a group without members. A broker that is too old to report one gives the empty text.
const IDLE_STATES: [&str; 3] = ["Empty", "Dead", ""];

#[derive(Default)]
pub(super) struct SourceState {
    pub(super) groups: SortedMap<String, Group>,
    /// Also those that are not selected, which may write to selected topics.
    pub(super) transactions: Vec<TransactionDetails>,
    pub(super) acls: SortedSet<Acl>,
    pub(super) quotas: SortedMap<QuotaEntity, QuotaRates>,
    /// What cannot be brought, and what to do about it.
    pub(super) left_out: Vec<String>,
}

#[derive(PartialEq, Eq)]
pub(super) struct Group {
    /// Kafka's name for the state, if the group has members.
    pub(super) active_state: Option<String>,
    protocol_type: String,
    /// For a share group, its start offsets.
    pub(super) positions: SortedMap<PartitionName, ConsumerOffset>,
    /// For a share group, how many records it has not finished, where the source tells that.
    lags: SortedMap<PartitionName, i64>,
    configs: GroupOverrides,
}

impl SourceState {
    pub(super) async fn read(
        source: &mut ClusterClient,
        selection: &ImportSelection,
        config: &Config,
    ) -> Result<Self, Failure> {
        require_coordinators(source).await?;
        let mut state = Self::default();
        let mut groups: SortedMap<_, _> = source.groups().await?.into_iter().map(|it| (it.name.clone(), it)).collect();
        // A group can have configs before it exists.
        let configured = source.configured_groups().await?;
        let unlisted = "configs of groups that were never used, if there are any: the source does not list them";
        if configured.is_none() {
            state.left_out.push(unlisted.to_owned());
        }
        for name in configured.into_iter().flatten() {
            groups.entry(name.clone()).or_insert(GroupOverview {
                name,
                kind: String::new(),
                state: String::new(),
                protocol_type: String::new(),
                node: None,
            });
        }
        for overview in groups.into_values().filter(|group| selection.has_group(&group.name)) {
            state.read_group(source, overview, selection, config).await?;
        }
        match source.transactions().await? {
            Some(all) => state.transactions = all,
            None => state
                .left_out
                .push("transactional ids, because the source cannot list them: no zombie is fenced".to_owned()),
        }
        match selection.has(OptionalImport::Acls) {
            true => state.read_acls(source).await?,
            false => state.left_out.push("ACLs, as --without says".to_owned()),
        }
        match selection.has(OptionalImport::Quotas) {
            true => state.read_quotas(source).await?,
            false => state.left_out.push("quotas, as --without says".to_owned()),
        }
        let users =
            source.credentials().await.map(|all| all.into_iter().map(|(user, ..)| user).collect::<SortedSet<_>>());
        state.left_out.extend(match users {
            Ok(users) if users.is_empty() => None,
            Ok(users) => Some(format!("the SCRAM passwords of {}: set them with `oncelog user set`", listed(users))),
            Err(_) => Some("SCRAM passwords, if the source has any: set them with `oncelog user set`".to_owned()),
        });
        Ok(state)
    }

    async fn read_group(
        &mut self,
        source: &mut ClusterClient,
        GroupOverview { name, state, protocol_type, .. }: GroupOverview,
        selection: &ImportSelection,
        config: &Config,
    ) -> Result<(), Failure> {
        let denied = || Failure::needing(format!("Describe on the group {name}"));
        let mut positions = SortedMap::new();
        let mut lags = SortedMap::new();
        if protocol_type == SHARE {
            for (part, ShareStart { offset, lag }) in source.start_offsets(&name).await.map_err(denied())? {
                lags.extend(lag.filter(|_| selection.has_topic(&part.topic)).map(|lag| (part.clone(), lag)));
                positions.insert(part, ConsumerOffset { offset, leader_epoch: -1, metadata: String::new() });
            }
        } else {
            positions = source.positions(&name).await.map_err(denied())?;
        }
        positions.retain(|part, _| selection.has_topic(&part.topic));
        let mut active_state = Some(state).filter(|state| !IDLE_STATES.contains(&state.as_str()));
        if active_state.is_some() && positions.is_empty() && !selection.has_all_topics() {
            let members = source.group(&name).await?.members;
            let reads_selected =
                members.iter().flat_map(|it| &it.assigned).any(|part| selection.has_topic(&part.topic));
            active_state = active_state.filter(|_| reads_selected);
        }
        let mut configs = GroupOverrides::default();
        let described = match source.group_settings(&name).await {
            // Kafka before 4.0 has no configs of groups.
            Err(error) if error.code() == Some(INVALID_REQUEST) => Vec::new(),
            described => described.map_err(Failure::needing(format!("DescribeConfigs on the group {name}")))?,
        };
        for setting in described.into_iter().filter(|setting| setting.source == SettingOrigin::Topic) {
            let key = setting.name;
            let value = setting.value.unwrap_or_default();
            let change = ConfigAlteration { key: key.clone(), op: AlterOp::Set(value.clone()) };
            match configs.altered(vec![change], &config.groups.config()) {
                Ok(altered) => configs = altered,
                Err(_) => {
                    self.left_out.push(format!("the config {key}={value} of the group {name}, which is not supported"))
                }
            }
        }
        self.groups.insert(name, Group { active_state, protocol_type, positions, lags, configs });
        Ok(())
    }

    async fn read_acls(&mut self, source: &mut ClusterClient) -> Result<(), Failure> {
        let all = match source.acls_or_unknown(None).await {
            Err(error) if error.code() == Some(SECURITY_DISABLED) => Vec::new(),
            all => all.map_err(on_cluster("Describe", "acls"))?,
        };
        let count = all.len();
        self.acls = all.into_iter().flatten().filter(|acl| acl.check().is_ok()).collect();
        let unknown = count - self.acls.len();
        if unknown > 0 {
            self.left_out.push(format!("{unknown} ACLs of a kind that is not supported"));
        }
        Ok(())
    }

    async fn read_quotas(&mut self, source: &mut ClusterClient) -> Result<(), Failure> {
        let Some(all) = source.quotas().await.map_err(on_cluster("DescribeConfigs", "quotas"))? else {
            self.left_out.push("quotas, because the source cannot list them".to_owned());
            return Ok(());
        };
        for change in all {
            let applied = change.entity().ok().flatten().and_then(|entity| {
                let rates = change.applied_to(self.quotas.get(&entity).copied().unwrap_or_default(), false).ok()?;
                Some((entity, rates))
            });
            let Some((entity, rates)) = applied else {
                let keys = listed(change.operations.into_iter().map(|(key, _)| key));
                let named = |(kind, name): (String, Option<String>)| {
                    format!("{kind} {}", name.as_deref().unwrap_or("<default>"))
                };
                let entity = listed(change.entity.into_iter().map(named));
                self.left_out.push(format!("the quota {keys} of {entity}, which is not supported"));
                continue;
            };
            self.quotas.insert(entity, rates);
        }
        Ok(())
    }

    /// Moves each share group to the end of the partitions that it has finished. For the others, it returns a line for each
    /// group that gets finished jobs again.
    pub(super) fn resume_share_groups(&mut self, end_of: &dyn Fn(&PartitionName) -> Option<Offset>) -> Vec<String> {
        let mut warnings = Vec::new();
        for (name, group) in self.groups.iter_mut().filter(|(_, group)| group.protocol_type == SHARE) {
            let mut repeated = 0;
            for (part, position) in group.positions.iter_mut() {
                let Some(end) = end_of(part) else { continue };
                let resumed =
                    queues::resume(ShareStart { offset: position.offset, lag: group.lags.get(part).copied() }, end);
                position.offset = resumed.start;
                repeated += resumed.repeated;
            }
            if repeated > 0 {
                warnings.push(format!("the share group {name} will run up to {repeated} finished jobs again"));
            }
        }
        warnings
    }

    /// Returns the rows that replace all such rows in `stored`, which an interrupted last pass may have left.
    pub(super) fn rows(
        &self,
        stored: &LoadedRows,
        catalog: &Catalog,
        selection: &ImportSelection,
        wall_ms: i64,
    ) -> ChangedRows {
        let mut rows = ChangedRows::default();
        keys(stored).for_each(|key| rows.put(key, None));
        for (name, group) in &self.groups {
            group.put(&mut rows, &GroupId::from(name.as_str()), catalog, wall_ms);
        }
        for details in self.transactions.iter().filter(|details| selection.has_transactional_id(&details.id)) {
            let TransactionDetails { producer, timeout_ms, .. } = *details;
            let state = TxnState::Empty;
            let updated_wall_ms = wall_ms;
            let txn =
                TxnMetadata { producer, last_epoch: -1, previous_producer_id: -1, timeout_ms, state, updated_wall_ms };
            rows.put(RowKey::Txn(details.id.as_str().into()), Some(RowValue::Txn(txn)));
        }
        self.acls.iter().for_each(|acl| rows.put(RowKey::Acl(Arc::new(acl.clone())), Some(RowValue::Acl)));
        self.quotas
            .iter()
            .for_each(|(entity, rates)| rows.put(RowKey::Quota(entity.clone()), Some(RowValue::Quota(*rates))));
        rows
    }
}

impl Group {
    /// The retention of its offsets begins again, because the source does not tell when they were committed.
    fn put(&self, rows: &mut ChangedRows, id: &GroupId, catalog: &Catalog, at_wall_ms: i64) {
        for (name, position) in &self.positions {
            let Some(part) = catalog.part_id(&name.topic, name.index) else { continue };
            let (key, value) = if self.protocol_type == SHARE {
                let window = ShareWindowRow { end: position.offset, at_wall_ms, ..ShareWindowRow::default() };
                (RowKey::Window(id.clone(), part), RowValue::Window(window))
            } else {
                let offset = StoredOffset {
                    last_move: Default::default(),
                    order: 0,
                    position: position.clone(),
                    at_wall_ms,
                    expires_wall_ms: None,
                };
                (RowKey::Offset(id.clone(), part), RowValue::Offset(offset))
            };
            rows.put(key, Some(value));
        }
        if self.protocol_type != SHARE && !self.positions.is_empty() {
            // A streams group is stored as an empty classic one, which its first member converts with its topology.
            let protocol_type = Some(self.protocol_type.replace("streams", "consumer")).filter(|it| !it.is_empty());
            let state = StoredGroupState::Empty { since_ms: at_wall_ms };
            let row = GroupRow { generation: 0, protocol_type: protocol_type.map(Arc::from), state };
            rows.put(RowKey::Group(id.clone()), Some(RowValue::Group(row.encode())));
        }
        if !self.configs.configs().is_empty() {
            rows.put(RowKey::GroupConfigs(id.clone()), Some(RowValue::GroupConfigs(Arc::new(self.configs.clone()))));
        }
    }
}

/// The keys of all rows of the kinds that a [`SourceState`] becomes.
pub(super) fn keys(stored: &LoadedRows) -> impl Iterator<Item = RowKey> {
    let groups = stored.groups.iter().map(|(id, _)| RowKey::Group(id.clone()));
    groups
        .chain(stored.group_configs.iter().map(|(id, _)| RowKey::GroupConfigs(id.clone())))
        .chain(stored.offsets.iter().map(|(key, _)| RowKey::Offset(key.group.clone(), key.part)))
        .chain(stored.windows.iter().map(|(key, _)| RowKey::Window(key.group.clone(), key.part)))
        .chain(stored.txns.iter().map(|(id, _)| RowKey::Txn(id.clone())))
        .chain(stored.acls.iter().map(|acl| RowKey::Acl(Arc::new(acl.clone()))))
        .chain(stored.quotas.iter().map(|(entity, _)| RowKey::Quota(entity.clone())))
}

fn on_cluster(operation: &str, what: &str) -> impl FnOnce(ClientError) -> Failure {
    Failure::needing(format!("{operation} on the cluster, or give --without {what}"))
}

pub(super) fn listed(names: impl IntoIterator<Item = String>) -> String {
    names.into_iter().collect::<Vec<_>>().join(", ")
}
