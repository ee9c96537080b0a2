//! Tells an *unreadable* object from a bucket that is away.
//!
//! An object is unreadable if the server keeps refusing it, while it gives out another one. That may pass, so nothing may
//! conclude that the object is missing. It is `Busy` unless the caller has asked for [`Bucket::passing_unreadable`].

use std::fmt::Write;
use std::ops::Range;

use bytes::Bytes;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;
use oncelog_store::error::{DamageCause, DataDamage};

use super::Bucket;
use super::faulty::WHOLE;
use crate::services::backend::{Outage, Unavailable};

/// An object must be refused this often, and another be read after each time.
const REFUSALS: usize = 3;

/// Why a read has no answer.
pub(super) enum Unread {
    BucketAway(Unavailable),
    Object(DataDamage),
}

/// What an unreadable object gives.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IfUnreadable {
    Busy,
    FailedRead,
}

impl From<Unavailable> for Unread {
    fn from(error: Unavailable) -> Self {
        Self::BucketAway(error)
    }
}

impl From<Unread> for Unavailable {
    fn from(unread: Unread) -> Self {
        match unread {
            Unread::BucketAway(error) => error,
            Unread::Object(damage) => Self::lasting(with_advice(&damage)),
        }
    }
}

fn with_advice(damage: &DataDamage) -> String {
    format!("{}. Make the object readable, or delete it to give it up", damage.why)
}

/// Silence and overload strike large reads first, so they say nothing about an object.
fn is_refusal(error: &Unavailable) -> bool {
    match error.outage {
        Outage::Failed | Outage::Lasting => !is_in(Bug::UnreadableTakenForOutage),
        Outage::Busy | Outage::Unreachable => false,
    }
}

impl Bucket {
    /// Makes an unreadable object `Damaged` with a failed read, for callers that go on without it and give nothing up.
    pub(crate) fn passing_unreadable(self) -> Self {
        Self { if_unreadable: IfUnreadable::FailedRead, ..self }
    }

    pub(super) fn error_of(&self, unread: Unread) -> StoreError {
        match unread {
            Unread::BucketAway(error) => error.into(),
            Unread::Object(damage) if damage.is_failed_read() && self.if_unreadable == IfUnreadable::Busy => {
                StoreError::Busy(with_advice(&damage))
            }
            Unread::Object(damage) => StoreError::Damaged(damage),
        }
    }

    pub(super) fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unread> {
        let mut refusals = 0;
        loop {
            let error = match self.objects.get(name, range.clone()) {
                Ok(found) => return Ok(found),
                Err(error) if is_refusal(&error) => error,
                Err(error) => return Err(error.into()),
            };
            let is_known = self.faulty.is_unreadable(name);
            if !is_known && !self.gives_another(name)? {
                return Err(error.into());
            }
            refusals += 1;
            if is_known || refusals == REFUSALS {
                if is_in(Bug::UnreadableTakenForMissing) {
                    return Ok(None);
                }
                let why = format!("object {name} cannot be read, although other objects can. For this one, {error}");
                let damage = DataDamage { why, cause: DamageCause::FailedRead };
                self.faulty.note(name, range.filter(|range| !range.is_empty()).unwrap_or(WHOLE), &damage);
                return Err(Unread::Object(damage));
            }
        }
    }

    /// Whether one of the newest manifests or the newest sign can be read.
    fn gives_another(&self, refused: &str) -> Result<bool, Unavailable> {
        let gives = |name: String| match (name != refused).then(|| self.objects.get(&name, Some(0..0))) {
            Some(Ok(found)) => Ok(found.is_some()),
            Some(Err(error)) if !is_refusal(&error) => Err(error),
            Some(Err(_)) | None => Ok(false),
        };
        for at in self.manifests()?.iter().rev().take(2) {
            if gives(self.checkpoint_name(at))? {
                return Ok(true);
            }
        }
        self.signs()?.last().map_or(Ok(false), |sign| gives(self.sign_name(sign)))
    }

    /// Takes the whole name of an object, and downloads nothing. A listing answers for an unreadable one.
    pub(crate) fn has(&self, name: &str) -> Result<bool, Unavailable> {
        match self.get(name, Some(0..0)) {
            Ok(found) => Ok(found.is_some()),
            Err(Unread::BucketAway(error)) => Err(error),
            Err(Unread::Object(_)) => {
                let (folder, own) = name.rsplit_once('/').unwrap_or(("", name));
                // A name sorts above its beginning, and ends with one of ten digits.
                let after = own.strip_suffix(|_| true).unwrap_or_default();
                Ok(self.objects.list_after(folder, after, 10)?.iter().any(|listed| listed.name == own))
            }
        }
    }

    fn unreadable_list_name(&self) -> String {
        format!("{}/unreadable", self.id)
    }

    /// Tells the commands, which cannot try every object, where to look.
    pub(crate) fn put_unreadable_list(&self, objects: &[(String, Range<u64>)]) -> Result<(), Unavailable> {
        let mut text = String::new();
        for (name, range) in objects {
            writeln!(text, "{name} {} {}", range.start, range.end).expect("a string takes any text");
        }
        self.objects.put(&self.unreadable_list_name(), text.into())
    }

    /// Repeats the reads that a leader has listed, and returns a sentence for each object that is still unreadable.
    pub fn still_unreadable(&self) -> Result<Vec<String>, Unavailable> {
        let list = self.get(&self.unreadable_list_name(), None)?.unwrap_or_default();
        let mut sentences = Vec::new();
        for (name, range) in String::from_utf8_lossy(&list).lines().filter_map(parse_line) {
            match self.get(name, Some(range).filter(|range| *range != WHOLE)) {
                Ok(_) => {}
                Err(Unread::Object(damage)) => sentences.push(damage.why),
                Err(Unread::BucketAway(error)) => return Err(error),
            }
        }
        Ok(sentences)
    }
}

fn parse_line(line: &str) -> Option<(&str, Range<u64>)> {
    let [name, start, end] = line.split(' ').collect::<Vec<_>>().try_into().ok()?;
    Some((name, start.parse().ok()?..end.parse().ok()?)).filter(|(_, range)| !range.is_empty())
}
