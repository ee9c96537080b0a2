//! Watches what a cluster's promise rests on: the database's settings and standbys, and the secrets for both services.
//!
//! Each look at the database signs in again, so that a password that has stopped working shows before a fail-over does it.
//! An outage is left to the connections that do the work.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use oncelog_backends::postgres::PostgresDatabase;
use oncelog_cluster::backend::{BucketObjects, Outage};
use oncelog_cluster::findings::{DatabaseNeeds, ServiceFinding, try_requests};
use oncelog_config::{Cluster, DatabaseReplication};
use oncelog_metrics::ServiceProblem;

use super::StartError;
use super::following::Member;
use super::threads::thread;

/// How often the files with secrets are read.
const TICK: Duration = Duration::from_secs(1);
/// The ticks between two looks at the database, and between two tries while something is wrong.
const CALM_TICKS: u64 = 30;
const ALERT_TICKS: u64 = 5;

struct ServiceWatch {
    database: PostgresDatabase,
    objects: Arc<dyn BucketObjects>,
    needs: DatabaseNeeds,
    of_database: Vec<ServiceFinding>,
    of_bucket: Option<ServiceFinding>,
    /// Every try uses this object, because keys that may not delete would leave one each time.
    probe_name: String,
    /// The fingerprints of the secrets that were tried last.
    database_secrets: Result<u64, String>,
    bucket_keys: Result<u64, String>,
    login: Login,
    /// The cluster that the last proven login has led to.
    cluster_id: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Login {
    Proven,
    /// Every failure counts, because a wrong host looks like an outage.
    Changed,
}

impl ServiceWatch {
    fn step(&mut self, tick: u64) -> Vec<ServiceFinding> {
        let secrets = self.database.fingerprint();
        let period = if self.of_database.iter().any(ServiceFinding::is_problem) { ALERT_TICKS } else { CALM_TICKS };
        if secrets != self.database_secrets {
            self.login = Login::Changed;
            self.database_secrets = secrets;
            self.look_at_database();
        } else if tick.is_multiple_of(period) {
            self.look_at_database();
        }
        let keys = self.objects.keys_fingerprint();
        if keys != self.bucket_keys {
            self.bucket_keys = keys;
            self.try_bucket();
        } else if self.of_bucket.is_some() && tick.is_multiple_of(ALERT_TICKS) {
            self.try_bucket();
        }
        self.of_database.iter().chain(&self.of_bucket).cloned().collect()
    }

    fn look_at_database(&mut self) {
        let is_login = |finding: &ServiceFinding| matches!(finding, ServiceFinding::DatabaseLogin(_));
        let refusal = match self.database.inspect() {
            Ok(facts)
                if self.login == Login::Changed && self.cluster_id.is_some() && facts.cluster_id != self.cluster_id =>
            {
                Some(format!(
                    "the changed connection string leads to a database at {} without this cluster",
                    facts.host
                ))
            }
            Ok(facts) => {
                if self.login == Login::Changed && self.database_secrets.is_ok() {
                    tracing::info!("the changed secrets for the database work");
                }
                self.login = Login::Proven;
                self.cluster_id.clone_from(&facts.cluster_id);
                self.of_database = facts.findings(self.needs);
                // The leader sees this in every roster.
                self.of_database.retain(|finding| *finding != ServiceFinding::NoStandby);
                None
            }
            Err(error) if error.outage == Outage::Lasting || self.login == Login::Changed => Some(error.why),
            Err(_) => return,
        };
        self.of_database.retain(|finding| !is_login(finding));
        self.of_database.extend(self.database_secrets.clone().err().or(refusal).map(ServiceFinding::DatabaseLogin));
    }

    fn try_bucket(&mut self) {
        let name = &self.probe_name;
        let tried =
            self.bucket_keys.clone().and_then(|_| try_requests(&*self.objects, name).map_err(|error| error.why));
        self.of_bucket = tried.err().map(ServiceFinding::BucketKeys);
        if self.of_bucket.is_none() {
            tracing::info!("the changed keys for the bucket work");
        }
    }
}

pub fn database_needs(settings: &Cluster) -> DatabaseNeeds {
    DatabaseNeeds {
        standby: settings.database_replication == DatabaseReplication::Standby,
        fsync: settings.database_needs_fsync,
    }
}

fn label(finding: &ServiceFinding) -> Option<ServiceProblem> {
    match finding {
        ServiceFinding::FsyncOff => Some(ServiceProblem::FsyncOff),
        ServiceFinding::StandbyAway => Some(ServiceProblem::StandbyAway),
        ServiceFinding::SlotHoldsWal(_) => Some(ServiceProblem::SlotHoldsWal),
        ServiceFinding::SlotLost(_) => Some(ServiceProblem::SlotLost),
        ServiceFinding::OldTransactionIds => Some(ServiceProblem::OldTransactionIds),
        ServiceFinding::DatabaseLogin(_) => Some(ServiceProblem::DatabaseLogin),
        ServiceFinding::BucketKeys(_) => Some(ServiceProblem::BucketKeys),
        ServiceFinding::NoStandby
        | ServiceFinding::NoSpareStandby
        | ServiceFinding::UnlimitedSlots
        | ServiceFinding::RecordsInLog => None,
    }
}

fn log_changes(before: &[ServiceFinding], now: &[ServiceFinding]) {
    for finding in now.iter().filter(|finding| !before.contains(finding)) {
        tracing::warn!("{finding}");
    }
    if before.iter().any(ServiceFinding::is_problem) && !now.iter().any(ServiceFinding::is_problem) {
        tracing::info!("the problems with the database and the bucket have ended");
    }
}

/// The thread runs while the broker follows and while it leads.
pub(super) fn start(
    member: &Member,
    database: PostgresDatabase,
    objects: Arc<dyn BucketObjects>,
) -> Result<(), StartError> {
    for sentence in database.ignored_variables() {
        tracing::warn!("{sentence}");
    }
    let mut watch = ServiceWatch {
        needs: database_needs(&member.config.cluster),
        of_database: Vec::new(),
        of_bucket: None,
        probe_name: format!("doctor-{}", uuid::Uuid::new_v4()),
        login: Login::Proven,
        cluster_id: None,
        database_secrets: database.fingerprint(),
        bucket_keys: objects.keys_fingerprint(),
        database,
        objects,
    };
    let membership = Arc::downgrade(&member.membership);
    let metrics = Arc::clone(&member.metrics);
    let is_leaving = Arc::clone(&member.is_leaving);
    let work = move || {
        let mut before = Vec::new();
        for tick in (0..).take_while(|_| !is_leaving.load(Ordering::Relaxed)) {
            let now = watch.step(tick);
            let Some(membership) = Weak::upgrade(&membership) else { return };
            log_changes(&before, &now);
            metrics.set_service_problems(&now.iter().filter_map(label).collect::<Vec<_>>());
            membership.set_problems(now.iter().filter(|it| it.is_problem()).map(ServiceFinding::to_string).collect());
            drop(membership);
            before = now;
            std::thread::sleep(TICK);
        }
    };
    thread("service-watch", work).map(drop)
}

#[cfg(test)]
mod tests {
    use oncelog_cluster::findings::PostgresFacts;
    use oncelog_config::Config;

    use super::*;

    #[test]
    fn only_its_own_setting_excuses_a_database_without_fsync() {
        let facts = PostgresFacts { is_primary: true, has_fsync: false, ..PostgresFacts::default() };
        for (database_replication, database_needs_fsync, finding) in [
            (DatabaseReplication::Storage, true, Some(ServiceFinding::FsyncOff)),
            (DatabaseReplication::Storage, false, None),
            (DatabaseReplication::None, false, None),
            (DatabaseReplication::Standby, false, Some(ServiceFinding::NoStandby)),
        ] {
            let settings = Cluster { database_replication, database_needs_fsync, ..Config::builtin().cluster };
            assert_eq!(facts.findings(database_needs(&settings)), Vec::from_iter(finding), "{database_replication:?}");
        }
    }
}
