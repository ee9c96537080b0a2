//! The thread that stores findings and repeats their reads. It sleeps while nothing is damaged.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use crate::messages::{Outgoing, PartitionMessage};
use crate::scheduler::router::Router;
use crate::waiting::sleeper::SweepMessage;
use crate::waiting::sleeper::{ShuttingDown, SweepSleeper};

/// The pauses after startup are short, so that a broker whose files were put right is ready soon. They double.
const FIRST_PAUSE: Duration = Duration::from_millis(5);
const PAUSE: Duration = Duration::from_secs(1);

pub struct DamageWatcher {
    router: Arc<Router>,
    sleeper: SweepSleeper,
}

impl DamageWatcher {
    /// `waker` must end a pause of `sleeper`.
    pub fn new(router: Arc<Router>, sleeper: SweepSleeper, waker: Sender<SweepMessage>) -> Self {
        router.partitions.damages().watcher.get_or_init(|| waker);
        Self { router, sleeper }
    }

    /// Runs until it receives `Stop`.
    pub fn run(self) {
        let Err(ShuttingDown) = self.watch();
        self.router.store_damages();
    }

    fn watch(&self) -> Result<Infallible, ShuttingDown> {
        let partitions = &self.router.partitions;
        let mut pause = FIRST_PAUSE;
        loop {
            partitions.damages().finish_recall(&|part| partitions.slot(part).is_some());
            self.router.store_damages();
            self.recheck()?;
            self.router.store_damages();
            let is_idle = partitions.damages().is_idle();
            self.sleeper.pause(if is_idle { None } else { Some(pause) })?;
            pause = if is_idle { PAUSE } else { PAUSE.min(pause * 2) };
        }
    }

    fn recheck(&self) -> Result<(), ShuttingDown> {
        let partitions = &self.router.partitions;
        let mut between_steps = || {
            if partitions.damages().awaits_store() {
                self.router.store_damages();
            }
            self.sleeper.pause(Some(Duration::ZERO))
        };
        for part in partitions.damages().parts() {
            between_steps()?;
            match partitions.slot(part) {
                None => partitions.damages().forget(part),
                Some(slot) if slot.shared.is_unloaded() => {
                    self.router.deliver(Outgoing::Partition(part, PartitionMessage::Load));
                }
                Some(slot) => {
                    let mono_ms = self.sleeper.clock().mono_ms();
                    partitions.damages().recheck(part, &slot.shared, mono_ms, &mut between_steps)?;
                }
            }
        }
        Ok(())
    }
}
