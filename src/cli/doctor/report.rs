//! Prints the report of `oncelog doctor`, with one line for each check.

use std::fmt::Display;
use std::io::{self, Write};
use std::time::Duration;

use super::DoctorError;

pub(crate) struct Report<'a> {
    out: &'a mut (dyn Write + Send),
    written: io::Result<()>,
    heading: String,
    problems: Vec<String>,
}

impl<'a> Report<'a> {
    pub(crate) fn new(out: &'a mut (dyn Write + Send)) -> Self {
        Self { out, written: Ok(()), heading: String::new(), problems: Vec::new() }
    }

    pub(crate) fn heading(&mut self, heading: String) {
        self.line(&heading);
        self.heading = heading;
    }

    pub(crate) fn ok(&mut self, what: impl Display) {
        self.line(&format!("  ok    {what}"));
    }

    /// Prints a remark that is not a failure.
    pub(crate) fn note(&mut self, what: impl Display) {
        self.line(&format!("  note  {what}"));
    }

    /// Prints a failed check. `sentence` is printed at the end, so it must stand alone and say what to do.
    pub(crate) fn fail(&mut self, what: impl Display, sentence: String) {
        self.line(&format!("  FAIL  {what}"));
        self.problems.push(sentence);
    }

    pub(crate) fn timed_out(&mut self, limit: Duration) {
        let limit = limit.as_secs();
        let sentence = format!("not done within {limit} s (--timeout-s); it was at: {}", self.heading);
        self.fail(format!("not done within {limit} s"), sentence);
    }

    pub(crate) fn has_failed(&self) -> bool {
        !self.problems.is_empty()
    }

    /// Ends the report. Returns the first problem as the error, and prints the others.
    pub(crate) fn finish(mut self) -> Result<(), DoctorError> {
        let mut problems = std::mem::take(&mut self.problems).into_iter();
        let first = problems.next();
        for sentence in problems {
            self.line(&sentence);
        }
        if first.is_none() {
            self.line("everything answers");
        }
        // A problem with the broker takes precedence over an output error, such as a closed pipe.
        match first {
            Some(sentence) => Err(DoctorError::Problem(sentence)),
            None => Ok(self.written?),
        }
    }

    fn line(&mut self, line: &str) {
        if self.written.is_ok() {
            self.written = writeln!(self.out, "{line}");
        }
    }
}
