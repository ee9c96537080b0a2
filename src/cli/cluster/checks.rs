//! The doctor's checks of the database and the bucket.

use oncelog_cluster::Bucket;
use oncelog_cluster::backend::{BucketObjects, ClusterIdentity, Unavailable};
use oncelog_cluster::findings::{PostgresFacts, ServiceFinding, try_requests};
use oncelog_cluster::members::BrokerDescription;
use oncelog_cluster::members::differences::{differences, unfit_members};
use oncelog_config::{Cluster, DatabaseReplication};
use oncelog_server::{BackEnds, open_bucket, open_database};

use super::agreement::{Disagreement, disagreements};
use crate::doctor::Report;

const EMPTY_DATABASE: &str = "check cluster.database and cluster.bucket, because the cluster in this bucket may be \
    running on another database. Only if its database is lost, stop its brokers and run `oncelog cluster restore`, \
    which refuses while a leader is running. To start a new cluster from a copy, add --into";
const HIDES_TIMELINE: &str = "it hides its timeline, so a new leader cannot notice that a lagging replica was promoted, and \
    fences nobody: let the user call pg_walfile_name() and pg_current_wal_lsn(), or run `oncelog cluster restore` after \
    every failover that may lose commits";
const KEEPS_VERSIONS: &str = "it keeps every deleted object as an old version: let a lifecycle rule expire noncurrent versions and delete markers";

pub(crate) fn check(settings: &Cluster, report: &mut Report<'_>) {
    report.heading("the database".to_owned());
    let identity = check_database(settings, report).map_err(|why| report.fail("it cannot be used", why));
    if !settings.is_enabled {
        return;
    }
    report.heading(format!("the bucket {}", settings.bucket.as_deref().unwrap_or_default()));
    let folders = open_bucket(settings).and_then(|objects| check_bucket(&*objects, report).map_err(|error| error.why));
    let (Ok(identity), Ok(folders)) = (identity, folders.map_err(|why| report.fail("it cannot be used", why))) else {
        return;
    };
    if let Err(why) = check_other_clusters(settings, identity.as_ref(), &folders, report) {
        report.fail("its directories cannot be listed", why);
    }
    match identity {
        Some(identity) if folders.contains(&identity.id) => {
            report.ok("it holds the database's cluster");
            if let Err(why) = check_agreement(settings, &identity, report) {
                report.fail("it cannot be compared with the database", why);
            }
        }
        None => match is_unused(settings, &folders) {
            Ok(true) => report.ok("it is empty like the database, so the first broker creates the cluster"),
            Ok(false) => report.fail("it is not empty, but the database is", EMPTY_DATABASE.to_owned()),
            Err(why) => report.fail("its directories cannot be listed", why),
        },
        Some(_) => report.fail(
            "it has no checkpoint of the database's cluster",
            "the bucket does not hold the cluster of this database: check cluster.bucket and its prefix".to_owned(),
        ),
    }
}

fn is_unused(settings: &Cluster, folders: &[String]) -> Result<bool, String> {
    Ok(Bucket::used_among(&open_bucket(settings)?, folders).map_err(|error| error.why)?.is_empty())
}

/// Brokers ignore another cluster in their prefix, but a restore into an empty database cannot tell which one is meant.
fn check_other_clusters(
    settings: &Cluster,
    identity: Option<&ClusterIdentity>,
    folders: &[String],
    report: &mut Report<'_>,
) -> Result<(), String> {
    let clusters = Bucket::clusters_among(&open_bucket(settings)?, folders).map_err(|error| error.why)?;
    for other in clusters.iter().filter(|id| identity.is_none_or(|own| own.id != **id)) {
        report.note(format!("its directory {other} holds a cluster that the database does not"));
    }
    if clusters.len() > 1 {
        let why =
            "a restore into an empty database needs a prefix with one cluster: move the others to their own prefixes";
        report.fail("it holds several clusters", why.to_owned());
    }
    Ok(())
}

fn check_agreement(settings: &Cluster, identity: &ClusterIdentity, report: &mut Report<'_>) -> Result<(), String> {
    let BackEnds { connect, objects } = BackEnds::of(settings)?;
    let bucket = Bucket::new(objects, &identity.id);
    let found = disagreements(&bucket, &mut *connect()).map_err(|error| error.to_string())?;
    if identity.halted.is_none() && found.iter().all(|it| matches!(it, Disagreement::KeptRescue(_))) {
        report.ok("the bucket and the database are consistent with each other");
    }
    for disagreement in found {
        match disagreement {
            Disagreement::DatabaseBehind(why) => report.fail("the database is behind the bucket", why),
            Disagreement::BucketBehind(why) => report.fail("it is behind the database", why),
            Disagreement::KeptRescue(why) => report.note(why),
        }
    }
    Ok(())
}

fn check_database(settings: &Cluster, report: &mut Report<'_>) -> Result<Option<ClusterIdentity>, String> {
    let database = open_database(settings)?;
    let facts = database.inspect().map_err(|error| error.why)?;
    let security = if facts.uses_tls { "with" } else { "without" };
    report.ok(format!("PostgreSQL {} responds at {}, {security} TLS", facts.version, facts.host));
    database.ignored_variables().iter().for_each(|sentence| report.note(sentence));
    check_facts(&facts, settings, report);
    let mut journal = database.journal();
    let identity = journal.identity().map_err(|error| error.why)?;
    match &identity {
        Some(ClusterIdentity { halted: Some(halt), .. }) => report.fail("its cluster is halted", halt.advice()),
        Some(ClusterIdentity { id, halted: None }) => report.ok(format!("it holds cluster {id}")),
        None if facts.may_create_schema => report.ok("it holds no cluster yet, and the user may create one"),
        None => return Err("the user may not create the schema oncelog: grant it CREATE on the database".to_owned()),
    }
    if database.timeline().map_err(|error| error.why)?.number == 0 {
        report.note(HIDES_TIMELINE);
    }
    if identity.is_some() {
        check_members(&BrokerDescription::all(&journal.announce(None, false).map_err(|error| error.why)?), report);
    }
    Ok(identity)
}

/// A difference is no failure, because every rolling change passes through one.
fn check_members(members: &[BrokerDescription], report: &mut Report<'_>) {
    let differences = differences(members);
    if differences.is_empty() && members.iter().filter_map(BrokerDescription::settings).count() > 1 {
        report.ok("its members agree on the settings for access control and retention");
    }
    for difference in differences {
        report.note(difference);
    }
    for why in unfit_members(members) {
        report.fail("a member cannot lead", format!("{why}: its log and its /readyz say how to fix this"));
    }
}

fn check_facts(facts: &PostgresFacts, settings: &Cluster, report: &mut Report<'_>) {
    let findings = facts.findings(oncelog_server::database_needs(settings));
    if !facts.has_fsync && !settings.database_needs_fsync {
        report.ok("fsync is off, and its storage is declared to be durable without it");
    }
    match (facts.synchronous_standby_names.is_empty(), settings.database_replication) {
        (false, _) if findings.contains(&ServiceFinding::StandbyAway) => {}
        (false, _) => report.ok("commits wait for a synchronous standby"),
        (true, DatabaseReplication::Standby) => {}
        (true, DatabaseReplication::Storage) => {
            report.ok("it has no standby, and its storage is declared to be replicated")
        }
        (true, DatabaseReplication::None) => {
            report.note("it is not replicated, so it is the only copy of the newest records")
        }
    }
    for finding in findings {
        if finding.is_problem() {
            report.fail(finding.title(), finding.to_string());
        } else {
            report.note(finding);
        }
    }
}

/// Returns the folders.
fn check_bucket(objects: &dyn BucketObjects, report: &mut Report<'_>) -> Result<Vec<String>, Unavailable> {
    let folders = objects.folders()?;
    try_requests(objects, &format!("doctor-{}", uuid::Uuid::new_v4()))?;
    report.ok("objects can be listed, uploaded, read in ranges and deleted");
    if objects.keeps_versions() {
        report.note(KEEPS_VERSIONS);
    }
    Ok(folders)
}
