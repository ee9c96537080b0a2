//! Shows how far a long command has come, on standard error.

use std::cell::Cell;
use std::io::{self, IsTerminal, Write};

use oncelog_clock::Clock;

const LINE_MS: i64 = 1_000;
const BAR_MS: i64 = 100;
const BAR_WIDTH: u64 = 30;

/// A stage is shown at once, and its count now and then. A terminal gets a bar that is drawn over, and a log gets lines.
pub struct ProgressLine {
    clock: Clock,
    is_terminal: bool,
    /// The last stage that was shown, and when.
    shown: Cell<(String, i64)>,
    has_open_line: Cell<bool>,
}

impl ProgressLine {
    pub fn new(clock: Clock) -> Self {
        Self { clock, is_terminal: io::stderr().is_terminal(), shown: Cell::default(), has_open_line: Cell::new(false) }
    }

    pub fn stage(&self, text: &str) {
        self.show(text, false, false);
    }

    /// `whole` describes the total.
    pub fn share(&self, doing: &str, done: u64, total: u64, whole: &str) {
        self.show(&share(doing, done, total, whole, self.is_terminal), self.is_terminal, done == total);
    }

    fn show(&self, text: &str, is_bar: bool, is_last: bool) {
        let stage = text.split(':').next().unwrap_or_default().to_owned();
        let (before, mono_ms) = self.shown.take();
        let is_new = stage != before;
        let is_due = is_new || is_last || self.clock.mono_ms() >= mono_ms + if is_bar { BAR_MS } else { LINE_MS };
        self.shown.set((stage, if is_due { self.clock.mono_ms() } else { mono_ms }));
        if is_due {
            if is_new {
                self.end_line();
            }
            self.has_open_line.set(is_bar);
            drop(if is_bar { write!(io::stderr(), "\r{text}\x1b[K") } else { writeln!(io::stderr(), "{text}") });
        }
    }

    /// Takes the bar off the terminal, until it is next due.
    pub fn erase(&self) {
        if self.has_open_line.take() {
            drop(write!(io::stderr(), "\r\x1b[K"));
        }
    }

    /// Call this before other output.
    pub fn end_line(&self) {
        if self.has_open_line.take() {
            drop(writeln!(io::stderr()));
        }
    }
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        self.end_line();
    }
}

fn share(doing: &str, done: u64, total: u64, whole: &str, with_bar: bool) -> String {
    let of = |full: u64| done.saturating_mul(full).checked_div(total).unwrap_or(full);
    let cells = || (0..BAR_WIDTH).map(|cell| if cell < of(BAR_WIDTH) { '#' } else { '-' }).collect::<String>();
    let bar = if with_bar { format!("[{}] ", cells()) } else { String::new() };
    format!("{doing}: {bar}{} % of {whole}", of(100))
}

/// Tells the user something on standard error. A closed one must not stop the command.
pub fn warn(sentence: &str) {
    drop(writeln!(io::stderr(), "oncelog: {}", sentence.replace(char::is_control, " ")));
}

#[cfg(test)]
mod tests {
    use super::share;

    #[test]
    fn a_share_is_shown_with_and_without_a_bar() {
        assert_eq!(share("uploading", 500, 2_000, "2.0 kB", false), "uploading: 25 % of 2.0 kB");
        assert_eq!(share("uploading", 0, 0, "0 bytes", false), "uploading: 100 % of 0 bytes");
        assert_eq!(share("up", 1, 3, "3 bytes", true), "up: [##########--------------------] 33 % of 3 bytes");
    }
}
