//! The seeds and random numbers of all tests. They are in the lowest crate, so that every unit test can reach them.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::arithmetic_side_effects,
    reason = "a test that cannot go on has failed"
)]

/// Returns the seed at which a random test begins: `TEST_SEED`, or else the constant in `tests/seed`.
pub fn first_seed() -> u64 {
    let seed = std::env::var("TEST_SEED").unwrap_or_else(|_| include_str!("../../tests/seed").to_owned());
    seed.trim().parse().expect("TEST_SEED must be a number")
}

/// Multiplies a test's number of repetitions by `TEST_SCALE`, which long runs set.
pub fn scaled(usual: u32) -> u32 {
    usual * number_in("TEST_SCALE").unwrap_or(1)
}

/// Returns the seeds of a random test. Each is printed when its turn comes, so a failed test's last one repeats the failure.
pub fn seeds(usual: u32) -> impl Iterator<Item = u64> {
    printed_seeds(scaled(usual))
}

/// Prints and returns the seed of a test that needs only one.
pub fn one_seed() -> u64 {
    printed_seeds(1).next().unwrap()
}

/// Like [`seeds`], but `REPAIR_SEEDS` can set their number.
pub fn repair_seeds(usual: u32) -> impl Iterator<Item = u64> {
    printed_seeds(number_in("REPAIR_SEEDS").unwrap_or(scaled(usual)))
}

fn printed_seeds(count: u32) -> impl Iterator<Item = u64> {
    let first = first_seed();
    (first..first + u64::from(count)).inspect(|seed| eprintln!("TEST_SEED={seed}"))
}

fn number_in(variable: &str) -> Option<u32> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} must be a number")))
}

/// A SplitMix64 generator.
#[derive(Debug, Clone)]
pub struct Dice(u64);

impl Dice {
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    pub fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// A number below `sides`.
    pub fn roll(&mut self, sides: u64) -> u64 {
        self.draw() % sides.max(1)
    }

    /// As `roll`, as an index.
    pub fn index(&mut self, sides: usize) -> usize {
        usize::try_from(self.roll(u64::try_from(sides).unwrap())).unwrap()
    }

    /// As `roll`, as milliseconds.
    pub fn ms(&mut self, sides: i64) -> i64 {
        i64::try_from(self.roll(u64::try_from(sides).unwrap())).unwrap()
    }

    /// True once in `sides` times; never for 0.
    pub fn once_in(&mut self, sides: u64) -> bool {
        sides > 0 && self.roll(sides) == 0
    }

    pub fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.index(from.len())]
    }
}
