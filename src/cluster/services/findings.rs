//! What can be wrong with the database or the bucket while a cluster still works. Brokers, `cluster status` and the
//! doctor all take their sentences from here.

use std::fmt;

use bytes::Bytes;

use crate::services::backend::{BucketObjects, Unavailable};

/// Vacuum normally keeps the age below 200 million. The server stops writing at 2,144 million.
const OLD_TRANSACTION_ID: i64 = 1_000_000_000;
const PROBE: &[u8] = b"oncelog checks that it can use this bucket";

/// What a server says about itself.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "these are independent facts, not states")]
pub struct PostgresFacts {
    /// The host that answered, with its port.
    pub host: String,
    /// For example `15.18`.
    pub version: String,
    /// The cluster that the database holds.
    pub cluster_id: Option<String>,
    pub is_primary: bool,
    /// A standby is read-only too.
    pub is_read_only: bool,
    pub synchronous_standby_names: String,
    pub connected_standbys: u32,
    /// How many standbys are synchronous now. `None` means that standbys are connected, but that the role may not see their
    /// state, for which it needs `pg_read_all_stats`.
    pub synchronous_standbys: Option<u32>,
    /// Whether the storage is declared to be replicated, and no commit waits. It may then be a standby that is not listed.
    pub is_confirmed_by_storage: bool,
    pub has_fsync: bool,
    pub uses_tls: bool,
    /// Whether the role may create the schema, or tables in it if it exists.
    pub may_create_schema: bool,
    /// The age of the oldest transaction id that is not frozen, in any database of the server.
    pub transaction_id_age: i64,
    /// The replication slot that holds back most WAL, if that is more than `max_wal_size`.
    pub holding_slot: Option<String>,
    /// A slot whose WAL the server has removed.
    pub lost_slot: Option<String>,
    pub has_unlimited_slots: bool,
    pub logs_parameters: bool,
}

/// What the database must have, as the settings describe its storage.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "the needs are independent")]
pub struct DatabaseNeeds {
    /// False if the storage is replicated, or for a trial.
    pub standby: bool,
    pub fsync: bool,
}

/// The texts name no figure that changes, so that each is logged once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServiceFinding {
    FsyncOff,
    NoStandby,
    StandbyAway,
    SlotHoldsWal(String),
    SlotLost(String),
    OldTransactionIds,
    /// Why a new connection fails.
    DatabaseLogin(String),
    /// Why the keys that were read last fail.
    BucketKeys(String),
    NoSpareStandby,
    UnlimitedSlots,
    RecordsInLog,
}

impl ServiceFinding {
    /// Whether somebody must act. The others are advice.
    pub fn is_problem(&self) -> bool {
        !matches!(self, Self::NoSpareStandby | Self::UnlimitedSlots | Self::RecordsInLog)
    }

    /// A few words for the doctor's list of checks.
    pub fn title(&self) -> &'static str {
        match self {
            Self::FsyncOff => "fsync is off",
            Self::NoStandby => "it has no synchronous standby",
            Self::StandbyAway => "no standby is synchronous now",
            Self::SlotHoldsWal(_) | Self::SlotLost(_) | Self::UnlimitedSlots => "a replication slot needs care",
            Self::OldTransactionIds => "its transaction ids are old",
            Self::DatabaseLogin(_) | Self::BucketKeys(_) => "a secret is refused",
            Self::NoSpareStandby => "it has no standby to spare",
            Self::RecordsInLog => "it logs records",
        }
    }
}

impl fmt::Display for ServiceFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FsyncOff => {
                f.write_str("the database has fsync = off, so a power cut can lose acknowledged records: set fsync = on, or \
                 cluster.database_needs_fsync = false if its storage is durable without it, as on Neon")
            }
            Self::NoStandby => f.write_str(
                "the database has no synchronous standby, so losing its machine loses acknowledged records: set \
                 synchronous_standby_names, or cluster.database_replication if that is intended",
            ),
            Self::StandbyAway => f.write_str(
                "every commit waits for a standby that is not connected: start it, or check synchronous_standby_names",
            ),
            Self::SlotHoldsWal(slot) => write!(
                f,
                "the replication slot {slot} holds back more WAL than max_wal_size, which fills the database's disk: \
                 bring its standby back, or drop the slot"
            ),
            Self::SlotLost(slot) => write!(
                f,
                "the replication slot {slot} has lost its WAL, so its standby cannot catch up: drop the slot, and create \
                 the standby again"
            ),
            Self::OldTransactionIds => f.write_str(
                "the database has transaction ids that are over a billion old, and stops writing before their wraparound: \
                 end the transaction or drop the slot that holds vacuum back",
            ),
            Self::DatabaseLogin(why) => {
                write!(f, "a new connection fails, so this broker would not survive a failover: {why}")
            }
            Self::BucketKeys(why) => write!(f, "the changed keys for the bucket do not work: {why}"),
            Self::NoSpareStandby => f.write_str(
                "commits stop while any one standby restarts: for production, add a standby and set \
                 synchronous_standby_names = 'ANY 1 (*)'",
            ),
            Self::UnlimitedSlots => f.write_str(
                "a replication slot whose standby is away can fill the database's disk: set max_slot_wal_keep_size",
            ),
            Self::RecordsInLog => f.write_str(
                "the database logs the parameters of statements, which hold records and credentials: set \
                 log_parameter_max_length = 0",
            ),
        }
    }
}

impl PostgresFacts {
    pub fn findings(&self, needs: DatabaseNeeds) -> Vec<ServiceFinding> {
        let all = [
            (needs.fsync && !self.has_fsync).then_some(ServiceFinding::FsyncOff),
            self.standby_finding(needs.standby).filter(|_| self.is_primary),
            self.holding_slot.clone().map(ServiceFinding::SlotHoldsWal),
            self.lost_slot.clone().map(ServiceFinding::SlotLost),
            (self.transaction_id_age > OLD_TRANSACTION_ID).then_some(ServiceFinding::OldTransactionIds),
            self.has_unlimited_slots.then_some(ServiceFinding::UnlimitedSlots),
            self.logs_parameters.then_some(ServiceFinding::RecordsInLog),
        ];
        all.into_iter().flatten().collect()
    }

    /// Says why no new cluster may begin on this server. One that runs already only reports these findings.
    pub fn objection_to_new_cluster(&self, needs: DatabaseNeeds) -> Option<String> {
        let mut losing = self.findings(needs);
        losing.retain(|finding| matches!(finding, ServiceFinding::FsyncOff | ServiceFinding::NoStandby));
        let reasons: Vec<String> = losing.iter().map(ServiceFinding::to_string).collect();
        let trial = "for a trial, set cluster.database_replication = \"none\"";
        (!reasons.is_empty()).then(|| format!("no cluster is created, because {}; {trial}", reasons.join("; and ")))
    }

    fn standby_finding(&self, wants_standby: bool) -> Option<ServiceFinding> {
        let needed = needed_standbys(&self.synchronous_standby_names);
        if needed == 0 {
            wants_standby.then_some(ServiceFinding::NoStandby)
        } else if self.synchronous_standbys.unwrap_or(self.connected_standbys) < needed {
            (!self.is_confirmed_by_storage).then_some(ServiceFinding::StandbyAway)
        } else {
            (wants_standby && self.connected_standbys == needed).then_some(ServiceFinding::NoSpareStandby)
        }
    }
}

/// Reads the number in `ANY 2 (a, b, c)`, `FIRST 2 (a, b)` or `2 (a, b)`. A plain list needs one.
fn needed_standbys(names: &str) -> u32 {
    let number = names.split_once('(').and_then(|(front, _)| front.split_whitespace().last()?.parse().ok());
    number.unwrap_or(u32::from(!names.trim().is_empty()))
}

/// Makes each kind of request that brokers and commands make, on an object outside every cluster's folder. `name` must
/// be unique.
pub fn try_requests(objects: &dyn BucketObjects, name: &str) -> Result<(), Unavailable> {
    objects.list(name)?;
    objects.put(name, Bytes::from_static(PROBE))?;
    let beyond_end = PROBE.len() as u64 + 1;
    let reads = [None, Some(8..14), Some(beyond_end..beyond_end + 1)].map(|range| objects.get(name, range));
    let names = [name.to_owned()];
    objects.delete(&names)?;
    for (read, written) in reads.into_iter().zip([Some(PROBE), PROBE.get(8..14), Some(&[])]) {
        if read?.as_deref() != written {
            let why = "the bucket does not return at once what was uploaded, which oncelog needs";
            return Err(Unavailable::lasting(why.to_owned()));
        }
    }
    // Garbage collection deletes again after a lost answer, and a restore asks for objects that may not exist.
    objects.delete(&names)?;
    objects.get(&format!("{name}-missing"), None).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_standbys_are_counted_against_the_setting() {
        for (names, connected_standbys, synchronous_standbys, finding) in [
            ("", 1, Some(0), Some(ServiceFinding::NoStandby)),
            ("*", 0, Some(0), Some(ServiceFinding::StandbyAway)),
            ("a", 1, Some(0), Some(ServiceFinding::StandbyAway)),
            ("ANY 2 (a, b, c)", 1, None, Some(ServiceFinding::StandbyAway)),
            ("a, b", 1, None, Some(ServiceFinding::NoSpareStandby)),
            ("2 (a, b)", 2, Some(2), Some(ServiceFinding::NoSpareStandby)),
            ("ANY 1 (\"db-2\",\"db-3\")", 2, None, None),
            ("FIRST 1(a, b)", 2, Some(1), None),
        ] {
            let facts = PostgresFacts {
                is_primary: true,
                has_fsync: true,
                synchronous_standby_names: names.to_owned(),
                connected_standbys,
                synchronous_standbys,
                ..PostgresFacts::default()
            };
            assert_eq!(
                facts.findings(DatabaseNeeds { standby: true, fsync: true }),
                Vec::from_iter(finding),
                "{names}"
            );
            let on_storage = PostgresFacts { is_confirmed_by_storage: true, ..facts };
            assert_eq!(on_storage.findings(DatabaseNeeds { standby: false, fsync: true }), [], "{names}");
        }
    }
}
