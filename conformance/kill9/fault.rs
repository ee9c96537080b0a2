//! The faults injected in the middle of a round.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use crate::ballast::Ballast;
use crate::clients::TRANSACTION_TIMEOUT_MS;
use crate::dice::Dice;
use crate::process::{Broker, Failed};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    Kill,
    KillTwice,
    /// SIGKILL, and again during the next startup.
    KillInStart,
    /// SIGSTOP for longer than the transaction timeout, then SIGCONT.
    Freeze,
    /// SIGTERM.
    Terminate,
    /// The disk is full for a while.
    Fill,
    /// SIGKILL while the disk is full.
    FillAndKill,
}

/// Every fault occurs within ten rounds.
const ORDER: [Fault; 10] = [
    Fault::Kill,
    Fault::KillInStart,
    Fault::Freeze,
    Fault::Fill,
    Fault::KillTwice,
    Fault::Terminate,
    Fault::KillInStart,
    Fault::Kill,
    Fault::FillAndKill,
    Fault::KillTwice,
];

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::Kill => "kill",
            Self::KillTwice => "kill, kill",
            Self::KillInStart => "kill, kill in start",
            Self::Freeze => "freeze",
            Self::Terminate => "terminate",
            Self::Fill => "full disk",
            Self::FillAndKill => "full disk, kill",
        };
        f.pad(name)
    }
}

impl Fault {
    /// Returns the fault of a round. A kill replaces the full-disk faults if the volume may not be filled.
    pub(crate) fn of(round: u32, can_fill: bool) -> Self {
        let turn = usize::try_from(round.wrapping_sub(1)).unwrap() % ORDER.len();
        match ORDER[turn] {
            Self::Fill | Self::FillAndKill if !can_fill => Self::Kill,
            fault @ (Self::Kill
            | Self::KillTwice
            | Self::KillInStart
            | Self::Freeze
            | Self::Terminate
            | Self::Fill
            | Self::FillAndKill) => fault,
        }
    }

    /// Injects the fault and returns when the broker serves again. `probe` runs while the disk is full.
    pub(crate) fn inject(
        self,
        broker: &mut Broker,
        dice: &mut Dice,
        volume: &Path,
        probe: &mut dyn FnMut(),
    ) -> Result<(), Failed> {
        match self {
            Self::Kill => {
                broker.kill();
                start(broker)
            }
            Self::KillTwice => {
                broker.kill();
                start(broker)?;
                std::thread::sleep(dice.ms(1, 400));
                broker.kill();
                start(broker)
            }
            Self::KillInStart => {
                broker.kill();
                for _ in 0..1 + dice.roll(3) {
                    broker.spawn();
                    std::thread::sleep(dice.ms(0, 60));
                    broker.kill();
                }
                start(broker)
            }
            Self::Freeze => {
                broker
                    .freeze(Duration::from_millis(u64::try_from(TRANSACTION_TIMEOUT_MS).unwrap()) + dice.ms(100, 800));
                broker.runs()
            }
            Self::Terminate => {
                broker.terminate()?;
                start(broker)
            }
            Self::Fill => {
                let ballast = Ballast::fill(volume);
                probe();
                std::thread::sleep(dice.ms(100, 700));
                drop(ballast);
                broker.serves()
            }
            Self::FillAndKill => {
                let ballast = Ballast::fill(volume);
                probe();
                broker.kill();
                broker.spawn();
                std::thread::sleep(dice.ms(50, 500));
                drop(ballast);
                // Startup may fail on a full disk, but it must succeed once there is space.
                if broker.runs().is_err() {
                    broker.spawn();
                }
                broker.serves()
            }
        }
    }
}

fn start(broker: &mut Broker) -> Result<(), Failed> {
    broker.spawn();
    broker.serves()
}
