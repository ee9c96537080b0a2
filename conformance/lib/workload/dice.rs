//! Seeded random numbers.

use std::time::Duration;

use oncelog_test_support::dice as simulator;

/// The simulator's generator. Each participant has its own.
#[derive(Debug, Clone)]
pub struct Dice(simulator::Dice);

impl Dice {
    /// The same arguments give the same sequence.
    pub fn new(seed: u64, player: u64) -> Self {
        let mut dice = simulator::Dice::new(seed ^ player.wrapping_mul(0xD605_1F16_5B4A_9C6B));
        dice.draw();
        Self(dice)
    }

    /// Returns a number in `0..sides`.
    pub fn roll(&mut self, sides: u32) -> u32 {
        u32::try_from(self.0.roll(u64::from(sides))).unwrap()
    }

    /// Returns true with probability `chance / 1000`.
    pub fn permille(&mut self, chance: u32) -> bool {
        self.roll(1_000) < chance
    }

    pub fn partition(&mut self, partitions: i32) -> i32 {
        i32::try_from(self.roll(u32::try_from(partitions).unwrap())).unwrap()
    }

    pub fn ms(&mut self, from: u32, to: u32) -> Duration {
        Duration::from_millis(u64::from(from + self.roll(to - from)))
    }

    /// Returns padding that is usually short, and sometimes long enough to roll segments.
    pub fn padding(&mut self) -> String {
        let most = if self.permille(100) { 3_000 } else { 120 };
        "x".repeat(usize::try_from(self.roll(most)).unwrap())
    }
}
