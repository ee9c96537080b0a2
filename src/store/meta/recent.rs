//! The table `recent` holds the newest commits as lists of statements, so that a small commit writes a single page.
//!
//! When its slots are used up, one transaction *folds* them into the other tables, and writes only the last change of each
//! row. The slots are then overwritten from the first on. Startup folds what it finds.
//!
//! The table is used only beside a journal, whose row tells which commits are folded.

use rusqlite::{Connection, Error};

use oncelog_engine::fields::RowReader;

use super::checksum::{Checksum, damaged, unreadable};
use super::redo::{self, KnownRows};
use crate::disk::Disk;
use crate::{StoreError, StoreSizes};

/// Earlier releases see an empty table, because they refuse the version in which it has rows.
pub(super) const TABLE: &str = "CREATE TABLE IF NOT EXISTS recent (slot INTEGER PRIMARY KEY, body BLOB NOT NULL)";

/// No slot is created unless the disk has this many times the space that all slots take.
const FREE_SPACE_FACTOR: usize = 16;
/// The checksum, the commit's number, and the length of the statements in this slot.
const HEADER_BYTES: usize = 16;

/// The commits that are not folded yet.
#[derive(Default)]
pub(super) struct Recent {
    statements: Vec<u8>,
    /// The length of each commit's statements.
    lengths: Vec<usize>,
    used_slots: usize,
    /// A slot's row is created at its first use.
    created_slots: usize,
}

fn slots_for(statements: &[u8], sizes: &StoreSizes) -> usize {
    statements.len().div_ceil(sizes.slot_bytes - HEADER_BYTES).max(1)
}

/// It covers the slot's key, so that a damaged one is noticed too.
fn slot_checksum(slot: i64, summed: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(&slot.to_be_bytes()), summed).to_be_bytes()
}

impl Recent {
    pub(super) fn count(&self) -> usize {
        self.lengths.len()
    }

    fn bytes_of(&self, count: usize) -> usize {
        self.lengths.iter().take(count).sum()
    }

    /// A new slot makes the database grow, which would keep a full disk from reusing the write-ahead log. So none is created
    /// unless the disk is known to have space.
    pub(super) fn has_room_for(&self, statements: &[u8], disk: &dyn Disk) -> bool {
        let sizes = disk.sizes();
        let end = self.used_slots + slots_for(statements, &sizes);
        let needed_bytes = (FREE_SPACE_FACTOR * sizes.recent_slots * sizes.slot_bytes) as u64;
        let has_space = || disk.free_bytes().is_ok_and(|free| free >= needed_bytes);
        end <= self.created_slots || end <= sizes.recent_slots && has_space()
    }

    /// Commits the statements. A transaction may still be open after a failure.
    pub(super) fn commit(
        &mut self,
        db: &Connection,
        number: u64,
        statements: &[u8],
        sizes: &StoreSizes,
    ) -> Result<(), Error> {
        let slots = self.used_slots..self.used_slots + slots_for(statements, sizes);
        if slots.len() > 1 {
            db.prepare_cached("BEGIN")?.raw_execute()?;
        }
        let mut contents = statements.chunks(sizes.slot_bytes - HEADER_BYTES);
        for slot in slots.clone() {
            self.write_slot(db, slot, number, contents.next().unwrap_or_default(), sizes)?;
        }
        if slots.len() > 1 {
            db.prepare_cached("COMMIT")?.raw_execute()?;
        }
        self.used_slots = slots.end;
        self.created_slots = self.created_slots.max(slots.end);
        self.statements.extend_from_slice(statements);
        self.lengths.push(statements.len());
        Ok(())
    }

    fn write_slot(
        &self,
        db: &Connection,
        slot: usize,
        number: u64,
        content: &[u8],
        sizes: &StoreSizes,
    ) -> Result<(), Error> {
        let (Ok(key), Ok(length)) = (i64::try_from(slot), u32::try_from(content.len())) else {
            return Err(Error::InvalidQuery);
        };
        let mut largest = [0; StoreSizes::REAL.slot_bytes];
        let body = largest.get_mut(..sizes.slot_bytes).ok_or(Error::InvalidQuery)?;
        let (checksum, summed) = body.split_at_mut(HEADER_BYTES + content.len()).0.split_at_mut(4);
        let mut fields = &mut *summed;
        for field in [&number.to_be_bytes()[..], &length.to_be_bytes(), content] {
            bytes::BufMut::put_slice(&mut fields, field);
        }
        checksum.copy_from_slice(&slot_checksum(key, summed));
        let sql = match slot < self.created_slots {
            true => "UPDATE recent SET body = ?2 WHERE slot = ?1",
            false => "INSERT INTO recent VALUES (?1, ?2)",
        };
        match db.prepare_cached(sql)?.execute((key, &*body))? {
            // Only a damaged page can have lost the row.
            0 => Err(Error::SqliteFailure(rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_CORRUPT), None)),
            _ => Ok(()),
        }
    }

    /// Runs the oldest commits on the other tables, inside the caller's transaction. That must also count them in the rows
    /// of the journal and the checksum. Call [`folded`](Self::folded) once it is committed.
    pub(super) fn fold(
        &self,
        db: &Connection,
        count: usize,
        checksum: &mut Checksum,
        known: &mut KnownRows,
    ) -> Result<(), Error> {
        let statements = self.statements.split_at(self.bytes_of(count)).0;
        if statements.is_empty() {
            return Ok(());
        }
        let last_decision = db.prepare_cached("SELECT max(seq) FROM owed")?.query_row([], |row| row.get(0))?;
        redo::execute(db, &redo::last_changes(statements, last_decision)?, checksum, known)
    }

    pub(super) fn folded(&mut self, count: usize) {
        self.statements.drain(..self.bytes_of(count));
        self.lengths.drain(..count);
        if self.lengths.is_empty() {
            self.used_slots = 0;
        }
    }

    /// Overwrites the statements in all slots. Every commit must be folded.
    pub(super) fn blank(&self, db: &Connection, sizes: &StoreSizes) -> Result<(), Error> {
        let transaction = db.unchecked_transaction()?;
        for slot in 0..self.created_slots {
            self.write_slot(db, slot, 0, &[], sizes)?;
        }
        transaction.commit()
    }

    /// Reads the commits after the one numbered `folded`, which can only be folded.
    pub(super) fn read(db: &Connection, folded: u64) -> Result<Self, StoreError> {
        let mut slots = db.prepare("SELECT slot, body FROM recent ORDER BY slot").map_err(unreadable)?;
        let slots = slots.query_map([], |row| Ok((row.get::<_, i64>(0)?, row.get::<_, Vec<u8>>(1)?)));
        let mut recent = Self::default();
        let mut last = folded;
        for (expected, found) in (0..).zip(slots.map_err(unreadable)?) {
            let (slot, body) = found.map_err(unreadable)?;
            let (number, content) = decode(slot, &body)
                .filter(|(number, _)| slot == expected && *number <= last.saturating_add(1))
                .ok_or_else(|| {
                    damaged(&format!("slot {expected} of its recent commits does not match its checksum"))
                })?;
            if number > folded {
                recent.statements.extend_from_slice(content);
                let before = if number == last { recent.lengths.pop() } else { None };
                recent.lengths.push(before.unwrap_or(0) + content.len());
                last = number;
            }
        }
        Ok(recent)
    }
}

/// Returns the number of a slot's commit, and its part of the statements.
fn decode(slot: i64, body: &[u8]) -> Option<(u64, &[u8])> {
    let mut from = RowReader::new(body);
    let checksum = from.array()?;
    let number = from.u64()?;
    let content = from.blob()?;
    (slot_checksum(slot, body.get(4..HEADER_BYTES + content.len())?) == checksum).then_some((number, content))
}
