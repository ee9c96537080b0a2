//! Sets the database back behind the bucket at random points, while the clients live on.
//!
//! The model takes promises back only if the cluster has said that something is lost.

use super::restores::Restores;
use super::{Mode, Run};
use crate::cluster::setbacks::{DatabaseCopy, Sequel};
use crate::dice::Dice;
use crate::history::Promises;
use crate::reader::Readers;
use crate::sizes::small_disk;

pub(super) struct Setbacks {
    dice: Dice,
    /// The database is copied once in so many turns, and set back once in so many afterwards.
    copy_rate: u64,
    setback_rate: u64,
    copy: Option<(DatabaseCopy, Promises, Readers)>,
    sequels: Vec<Sequel>,
}

/// Plays one seed, and returns how the cluster has gone on after each setback.
pub fn run(seed: u64) -> Vec<Sequel> {
    let mut run = Run::new(seed, Mode::Cluster, false);
    let mut dice = Dice::new(!seed);
    let (copy_rate, setback_rate) = (dice.pick(&[30, 100]), dice.pick(&[5, 30, 100]));
    // A restore of an older bucket would leave the copy of the database in another history.
    run.restores = Restores::never();
    run.setbacks = Some(Setbacks { dice, copy_rate, setback_rate, copy: None, sequels: Vec::new() });
    run.go();
    run.setbacks.map(|setbacks| setbacks.sequels).unwrap_or_default()
}

impl Run {
    pub(super) fn copy_database_or_set_it_back(&mut self) {
        let (Some(setbacks), Some(cluster)) = (&mut self.setbacks, &self.cluster) else { return };
        if self.harness.lost_power() || self.harness.broken.is_some() {
            return;
        }
        if setbacks.copy.is_none() && setbacks.dice.once_in(setbacks.copy_rate) {
            let copy = cluster.borrow_mut().copy_database(&mut self.harness);
            setbacks.copy = copy.map(|copy| (copy, self.history.promises(), self.readers.clone()));
            return;
        }
        let Some((copy, promises, readers)) = setbacks.copy.take_if(|_| setbacks.dice.once_in(setbacks.setback_rate))
        else {
            return;
        };
        let (sequel, took_ms) = cluster.borrow_mut().set_database_back(&copy, self.harness.now);
        setbacks.sequels.push(sequel);
        match sequel {
            Sequel::Silent | Sequel::Rescued => {}
            Sequel::Restored | Sequel::HaltedLate | Sequel::Fenced => {
                self.history.go_back_to(&promises);
                self.readers = readers;
                self.plains.iter_mut().for_each(|plain| plain.has_seen_restore = true);
            }
        }
        self.advance(took_ms);
        self.edge.drop_requests();
        self.begin_again(small_disk());
        self.restart_if_failed();
    }
}
