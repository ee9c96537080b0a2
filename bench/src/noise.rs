//! Random numbers that are the same in every run.

/// A xorshift generator.
pub(crate) struct Noise(u64);

impl Noise {
    /// The generator of the writer with this number.
    pub(crate) fn of(number: i32) -> Self {
        Self(0x9E37_79B9_7F4A_7C15 + u64::try_from(number).unwrap())
    }

    /// Returns incompressible bytes. `count` must be a multiple of eight.
    pub(crate) fn bytes(&mut self, count: usize) -> Vec<u8> {
        (0..count / 8).flat_map(|_| self.draw().to_ne_bytes()).collect()
    }

    pub(crate) fn below(&mut self, end: i32) -> i32 {
        i32::try_from(self.draw() >> 33).unwrap() % end
    }

    fn draw(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }
}
