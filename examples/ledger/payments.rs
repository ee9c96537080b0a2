//! The text format of payments, used both in the file and in records.

use std::fmt;
use std::fs::{File, read_to_string};
use std::io::{BufWriter, Write};
use std::path::Path;

use crate::Failure;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Payment {
    /// Unique among all payments.
    pub(crate) id: u64,
    pub(crate) account: String,
    /// Negative for a withdrawal.
    pub(crate) cents: i64,
}

impl fmt::Display for Payment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},{},{}", self.id, self.account, self.cents)
    }
}

impl Payment {
    /// Reads `id,account,cents`.
    pub(crate) fn parse(line: &str) -> Result<Self, Failure> {
        let mut fields = line.split(',');
        let read = |(id, account, cents): (&str, &str, &str)| {
            let (id, cents) = (id.parse::<u64>().ok()?, cents.parse::<i64>().ok()?);
            Some(Self { id, account: account.to_owned(), cents })
        };
        match (fields.next(), fields.next(), fields.next(), fields.next()) {
            (Some(id), Some(account), Some(cents), None) => read((id, account, cents)),
            _ => None,
        }
        .ok_or_else(|| Failure::Other(format!("{line:?} is not a payment: id,account,cents")))
    }
}

/// Reads all payments of a file, skipping the header line.
pub(crate) fn read_file(file: &Path) -> Result<Vec<Payment>, Failure> {
    let text = read_to_string(file).map_err(|error| Failure::Other(format!("{}: {error}", file.display())))?;
    text.lines().skip(1).map(Payment::parse).collect()
}

/// Writes a file of pseudo-random payments from a fixed seed.
pub(crate) fn make_file(file: &Path, payments: u32) -> Result<(), Failure> {
    let mut out = BufWriter::new(File::create(file)?);
    writeln!(out, "payment,account,cents")?;
    let mut random: u64 = 0x1ed9_e12b_0a1a_2ce5;
    let mut draw = |below: u64| {
        // xorshift64 is random enough for sample data.
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        random % below
    };
    for id in 1..=u64::from(payments) {
        let account = format!("account-{:02}", draw(40));
        let cents = i64::try_from(draw(150_000)).unwrap_or(0) - 50_000;
        writeln!(out, "{}", Payment { id, account, cents })?;
    }
    Ok(out.flush()?)
}
