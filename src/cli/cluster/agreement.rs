//! Finds out whether the database or the bucket lacks what the other has, for `cluster status` and the doctor.

use oncelog_cluster::backend::SharedJournal;
use oncelog_cluster::{Bucket, JournalEvidence, SnapshotFate, passed_rescues};
use oncelog_store::StoreError;

const LACKS_CHECKPOINT: &str = "the bucket lacks the last checkpoint: check that its volume is mounted, and that cluster.bucket \
                                does not lead to an older copy";

/// Each has a sentence for the operator.
pub(super) enum Disagreement {
    DatabaseBehind(String),
    BucketBehind(String),
    /// Nobody has to act.
    KeptRescue(String),
}

/// Both must hold the same cluster.
pub(super) fn disagreements(bucket: &Bucket, journal: &mut dyn SharedJournal) -> Result<Vec<Disagreement>, StoreError> {
    let is_halted = journal.identity()?.is_some_and(|identity| identity.halted.is_some());
    let bounds = journal.bounds()?;
    let evidence = JournalEvidence::read(bucket)?;
    match evidence.compare(journal)? {
        // As for a broker, the reason of the halt explains it.
        Some(_) if is_halted => return Ok(Vec::new()),
        Some(behind) => return Ok(vec![Disagreement::DatabaseBehind(behind.to_string())]),
        None if evidence.lack_checkpoint_of(bounds) => {
            return Ok(vec![Disagreement::BucketBehind(LACKS_CHECKPOINT.to_owned())]);
        }
        None => {}
    }
    let mut found = Vec::new();
    for (frame, fate) in passed_rescues(bucket, Some(journal))? {
        let kind = if fate == SnapshotFate::Waiting { Disagreement::DatabaseBehind } else { Disagreement::KeptRescue };
        found.extend(fate.sentence(frame).map(kind));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use oncelog_clock::Clock;
    use oncelog_cluster::memory::{MemJournal, MemObjects};
    use oncelog_cluster::{
        BEHIND, CheckpointRun, ClaimResult, ClusterSetup, EmergencySnapshot, JoinError, JournalFollower, LeaderWriter,
        RestoreRequest,
    };
    use oncelog_config::Config;
    use oncelog_server::BackEnds;
    use tempfile::TempDir;

    use super::*;

    #[derive(Default)]
    struct Caches(Vec<TempDir>);

    impl Caches {
        fn setup(&mut self, journal: &MemJournal, objects: &MemObjects) -> ClusterSetup {
            let journal = journal.clone();
            let back_ends =
                BackEnds { connect: Arc::new(move || Box::new(journal.clone())), objects: Arc::new(objects.clone()) };
            self.0.push(TempDir::new().unwrap());
            back_ends.setup(&Config::builtin(), self.0.last().unwrap().path(), &Clock::system()).unwrap()
        }
    }

    fn lead(setup: &ClusterSetup) -> Arc<LeaderWriter> {
        let mut follower = Box::new(JournalFollower::start(setup).unwrap());
        while follower.poll().unwrap().frames > 0 {}
        let ClaimResult::Won(writer) = follower.claim().unwrap() else { panic!("nobody leads") };
        writer
    }

    fn take_checkpoints(writer: &LeaderWriter, count: usize) {
        for _ in 0..count {
            let mut checkpoint = CheckpointRun::begin(writer).unwrap();
            let finished = std::iter::repeat_with(|| checkpoint.step(writer).unwrap()).flatten().next().unwrap();
            assert!(writer.trim(finished.at).unwrap());
            writer.confirm().unwrap();
        }
    }

    #[test]
    fn the_side_that_lacks_something_is_named_as_a_broker_names_it() {
        let (journal, objects, mut caches) = (MemJournal::default(), MemObjects::default(), Caches::default());
        let writer = lead(&caches.setup(&journal, &objects));
        take_checkpoints(&writer, 1);
        let (old_journal, old_objects) = (journal.fork(), objects.fork());
        take_checkpoints(&writer, 4);
        let (recent_journal, with_checkpoints) = (journal.fork(), objects.fork());
        writer.confirm().unwrap();
        let mut rescue = EmergencySnapshot::begin(&writer).unwrap();
        while !rescue.step(&writer).unwrap() {}
        let (new_journal, restored) = (MemJournal::default(), objects.fork());
        let forced = RestoreRequest { skips_leader_check: true, accepts_loss: true, ..RestoreRequest::default() };
        oncelog_cluster::restore(&caches.setup(&new_journal, &restored), forced, &|_| {}).unwrap();
        let (forked_journal, forked) = (recent_journal.fork(), objects.fork());
        take_checkpoints(&lead(&caches.setup(&forked_journal, &forked)), 1);

        for (what, journal, objects, expected) in [
            ("both are whole", &journal, &objects, "nothing"),
            ("an old database", &old_journal, &with_checkpoints, "the database"),
            ("a database without the rescue's frame", &recent_journal, &objects, "the database"),
            ("the database from before a restore", &journal, &restored, "the database"),
            ("a leader has gone on without the rescue", &forked_journal, &forked, "the database, and brokers join"),
            ("an old bucket", &journal, &old_objects, "the bucket"),
            ("the bucket from before a restore", &new_journal, &objects, "the bucket"),
            ("a restore has followed the rescue", &new_journal, &restored, "a note"),
        ] {
            let bucket = Bucket::new(Arc::new(objects.clone()), writer.replicated_state().cluster_id());
            let found = disagreements(&bucket, &mut journal.clone()).unwrap();
            let blamed = match (found.as_slice(), JournalFollower::join(&caches.setup(journal, objects))) {
                ([], Ok(_)) => "nothing",
                ([Disagreement::DatabaseBehind(why)], Err(JoinError::Behind(_, said))) if *why == said => {
                    "the database"
                }
                ([Disagreement::DatabaseBehind(why)], Ok(_)) if why.starts_with(BEHIND) => {
                    "the database, and brokers join"
                }
                ([Disagreement::BucketBehind(_)], Err(JoinError::Store(_))) => "the bucket",
                ([Disagreement::KeptRescue(_)], Ok(_)) => "a note",
                _ => "something else",
            };
            assert_eq!(blamed, expected, "{what}");
        }
    }

    #[test]
    fn the_alert_has_the_same_words() {
        let rules = include_str!("../../../helm/oncelog/files/alerts/oncelog.rules.yml").to_lowercase();
        assert!(rules.split_whitespace().collect::<Vec<_>>().join(" ").contains(BEHIND));
    }
}
