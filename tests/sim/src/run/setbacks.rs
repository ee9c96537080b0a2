//! Sets the database and the bucket back independently, at random points, while the clients live on.
//!
//! The model takes promises back only if the cluster has said that something is lost.

use super::restores::Restores;
use super::{Mode, Run};
use crate::cluster::BucketCopy;
use crate::cluster::setbacks::{Copies, DatabaseCopy, Sequel};
use crate::dice::Dice;
use crate::history::Promises;
use crate::reader::Readers;
use crate::sizes::small_disk;

pub(super) struct Setbacks {
    dice: Dice,
    /// Each side is copied once in so many turns, and a setback comes once in so many afterwards.
    database_rate: u64,
    bucket_rate: u64,
    setback_rate: u64,
    database: Option<(DatabaseCopy, Known)>,
    bucket: Option<(BucketCopy, Known)>,
    pub(super) sequels: Vec<Sequel>,
}

/// What the clients had been told when a copy was made.
struct Known {
    promises: Promises,
    readers: Readers,
}

/// Plays one seed. Returns how the cluster has gone on after each setback, and the number of turns.
pub fn run(seed: u64) -> (Vec<Sequel>, u64) {
    let mut run = Run::new(seed, Mode::Cluster, false);
    let mut dice = Dice::new(!seed);
    // A restore of an older bucket would leave the copies in another history.
    run.restores = Restores::never();
    run.setbacks = Some(Setbacks {
        database_rate: dice.pick(&[30, 100]),
        bucket_rate: dice.pick(&[0, 30, 100]),
        setback_rate: dice.pick(&[5, 30, 100]),
        dice,
        database: None,
        bucket: None,
        sequels: Vec::new(),
    });
    run.go();
    (run.setbacks.map(|setbacks| setbacks.sequels).unwrap_or_default(), run.turns)
}

impl Run {
    pub(super) fn copy_or_set_back(&mut self) {
        let (Some(setbacks), Some(cluster)) = (&mut self.setbacks, &self.cluster) else { return };
        if self.harness.lost_power() || self.harness.broken.is_some() {
            return;
        }
        let known = || Known { promises: self.history.promises(), readers: self.readers.clone() };
        if setbacks.database.is_none() && setbacks.dice.once_in(setbacks.database_rate) {
            setbacks.database = cluster.borrow_mut().copy_database(&mut self.harness).map(|copy| (copy, known()));
        } else if setbacks.bucket.is_none() && setbacks.dice.once_in(setbacks.bucket_rate) {
            // A restore takes no time here, so its checkpoint can be a millisecond ahead and would pass for newer than the copy.
            if cluster.borrow_mut().has_root_after(self.harness.now) {
                return;
            }
            setbacks.bucket = cluster.borrow_mut().copy_bucket(&mut self.harness).map(|copy| (copy, known()));
            // A restore chooses a state by its time, so no later checkpoint may have the time of the copy.
            self.advance(1);
        } else if setbacks.dice.once_in(setbacks.setback_rate) {
            self.set_back();
        }
    }

    fn set_back(&mut self) {
        let (Some(setbacks), Some(cluster)) = (&mut self.setbacks, &self.cluster) else { return };
        let (database, bucket) = (setbacks.database.take(), setbacks.bucket.take());
        let (copies, known) = match (&database, &bucket) {
            (database, Some((bucket, known))) => {
                (Copies::Bucket(bucket, database.as_ref().map(|(database, _)| database)), known)
            }
            (Some((database, known)), None) => (Copies::Database(database), known),
            (None, None) => return,
        };
        let (sequel, took_ms) = cluster.borrow_mut().set_back(&copies, self.harness.now);
        setbacks.sequels.push(sequel);
        match sequel {
            Sequel::Silent | Sequel::Rescued | Sequel::Bridged => {}
            Sequel::Restored | Sequel::HaltedLate | Sequel::Fenced | Sequel::Earlier => {
                self.history.go_back_to(&known.promises);
                self.restores.unused.go_back(&self.harness, &self.outputs, &self.readers, &known.readers, false);
                self.readers = known.readers.clone();
                cluster.borrow_mut().reading.forget();
                self.plains.iter_mut().for_each(|plain| plain.has_seen_restore = true);
            }
        }
        self.advance(took_ms);
        self.edge.drop_requests();
        self.begin_again(small_disk());
        self.restart_if_failed();
    }
}
