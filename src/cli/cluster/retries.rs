//! Makes a command's calls wait through an outage of the database or the bucket. A move can take hours, and cannot resume.
//!
//! A call is repeated until it succeeds, its error is a lasting one, or its time for retries is over.

use std::io::{self, IsTerminal, Write};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use oncelog_cluster::backend::{
    BrokerRoster, BucketObjects, ClusterIdentity, FramePosition, FrameRow, HaltReason, JournalBounds, ListedObject,
    Outage, RosterRow, SharedJournal, Unavailable,
};
use oncelog_cluster::{Bucket, ClusterSetup, ClusterTiming, FIRST_RETRY_MS};

#[cfg(test)]
mod tests;

/// How long one call is repeated.
const RETRY_LIMIT_MS: i64 = 15 * 60_000;
/// The same while the back end has never answered, which more likely means a wrong address.
const FIRST_RETRY_LIMIT_MS: i64 = 10_000;
const LONGEST_PAUSE_MS: u64 = 5_000;
/// The time between two lines about one outage.
const REMINDER_MS: i64 = 30_000;

type Say = Arc<dyn Fn(&str) + Send + Sync>;

/// Makes the calls of both back ends wait, and say so on standard error.
pub(super) fn waiting(setup: ClusterSetup) -> ClusterSetup {
    waiting_with(setup, Arc::new(say))
}

/// The same for the bucket that a copy is written to.
pub(super) fn waiting_target(target: Arc<dyn BucketObjects>, setup: &ClusterSetup) -> Arc<dyn BucketObjects> {
    let waiter = Waiter::new("the copy's bucket", Arc::clone(&setup.timing), Arc::new(say));
    Arc::new(Patient { inner: target, waiter })
}

fn say(line: &str) {
    // On a terminal, the line replaces the progress bar, which is then drawn again below it.
    let erase = if io::stderr().is_terminal() { "\r\x1b[K" } else { "" };
    drop(writeln!(io::stderr(), "{erase}{line}"));
}

fn waiting_with(setup: ClusterSetup, say: Say) -> ClusterSetup {
    let database = Waiter::new("the database", Arc::clone(&setup.timing), Arc::clone(&say));
    let bucket = Waiter::new("the bucket", Arc::clone(&setup.timing), say);
    let connect = setup.connect;
    ClusterSetup {
        connect: Arc::new(move || Box::new(Patient { inner: connect(), waiter: Arc::clone(&database) })),
        objects: Arc::new(Patient { inner: setup.objects, waiter: bucket }),
        ..setup
    }
}

/// Waits for one back end. All threads and connections share it, so an outage is reported once.
struct Waiter {
    name: &'static str,
    timing: Arc<dyn ClusterTiming>,
    say: Say,
    contact: Mutex<Contact>,
}

#[derive(Default)]
struct Contact {
    has_answered: bool,
    /// When the last line about the present outage was written.
    said_mono_ms: Option<i64>,
}

impl Waiter {
    fn new(name: &'static str, timing: Arc<dyn ClusterTiming>, say: Say) -> Arc<Self> {
        Arc::new(Self { name, timing, say, contact: Mutex::default() })
    }

    fn repeat<T>(&self, mut call: impl FnMut() -> Result<T, Unavailable>) -> Result<T, Unavailable> {
        let began_mono_ms = self.timing.now().mono_ms;
        let mut pause_ms = FIRST_RETRY_MS;
        loop {
            match call() {
                Ok(answer) => {
                    self.note_answer(pause_ms > FIRST_RETRY_MS);
                    return Ok(answer);
                }
                Err(error) => self.note_failure(error, began_mono_ms)?,
            }
            self.timing.pause(pause_ms);
            pause_ms = (2 * pause_ms).min(LONGEST_PAUSE_MS);
        }
    }

    fn note_answer(&self, has_waited: bool) {
        let mut contact = self.contact.lock();
        contact.has_answered = true;
        if has_waited && contact.said_mono_ms.take().is_some() {
            (self.say)(&format!("{} responds again", self.name));
        }
    }

    /// Fails if the call must not be repeated.
    fn note_failure(&self, error: Unavailable, began_mono_ms: i64) -> Result<(), Unavailable> {
        let mono_ms = self.timing.now().mono_ms;
        let mut contact = self.contact.lock();
        contact.has_answered |= matches!(error.outage, Outage::Busy | Outage::Failed);
        let retry_limit_ms = match error.outage {
            Outage::Lasting => return Err(error),
            Outage::Unreachable if !contact.has_answered => FIRST_RETRY_LIMIT_MS,
            Outage::Unreachable | Outage::Busy | Outage::Failed => RETRY_LIMIT_MS,
        };
        let waited_ms = mono_ms - began_mono_ms;
        if waited_ms >= retry_limit_ms {
            return Err(Unavailable::lasting(format!("gave up after {} s: {error}", waited_ms / 1_000)));
        }
        if contact.said_mono_ms.is_none_or(|said_ms| mono_ms - said_ms >= REMINDER_MS) {
            contact.said_mono_ms = Some(mono_ms);
            (self.say)(&format!("waiting up to {} s, because {error}", (retry_limit_ms - waited_ms) / 1_000));
        }
        Ok(())
    }
}

struct Patient<T> {
    inner: T,
    waiter: Arc<Waiter>,
}

impl BucketObjects for Patient<Arc<dyn BucketObjects>> {
    fn put(&self, name: &str, bytes: Bytes) -> Result<(), Unavailable> {
        self.waiter.repeat(|| self.inner.put(name, bytes.clone()))
    }

    /// A data object or a sign may fail for good. [`Bucket`] then reads a manifest, which waits if the whole bucket fails.
    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unavailable> {
        self.waiter.repeat(|| match self.inner.get(name, range.clone()) {
            Err(error) if error.outage == Outage::Failed && (Bucket::is_data(name) || Bucket::is_sign(name)) => {
                Ok(Err(error))
            }
            answer => answer.map(Ok),
        })?
    }

    fn list(&self, folder: &str) -> Result<Vec<ListedObject>, Unavailable> {
        self.waiter.repeat(|| self.inner.list(folder))
    }

    fn list_after(&self, folder: &str, after: &str, most: usize) -> Result<Vec<ListedObject>, Unavailable> {
        self.waiter.repeat(|| self.inner.list_after(folder, after, most))
    }

    fn folders(&self) -> Result<Vec<String>, Unavailable> {
        self.waiter.repeat(|| self.inner.folders())
    }

    fn delete(&self, names: &[String]) -> Result<(), Unavailable> {
        self.waiter.repeat(|| self.inner.delete(names))
    }
}

impl SharedJournal for Patient<Box<dyn SharedJournal>> {
    fn identity(&mut self) -> Result<Option<ClusterIdentity>, Unavailable> {
        self.waiter.repeat(|| self.inner.identity())
    }

    fn create(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable> {
        self.waiter.repeat(|| self.inner.create(id, first))
    }

    /// If only the answer was lost, brokers may be serving the new journal. Replacing it again would lose their records.
    fn recreate(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable> {
        let mut was_tried = false;
        self.waiter.repeat(|| {
            if was_tried && self.inner.identity()?.is_some() && self.inner.bounds()?.last.number >= first.at.number {
                return Ok(());
            }
            was_tried = true;
            self.inner.recreate(id, first)
        })
    }

    /// If only the answer was lost, the repeated append returns false. The caller's resync then finds the frame.
    fn append(&mut self, after: FramePosition, row: &FrameRow) -> Result<bool, Unavailable> {
        self.waiter.repeat(|| self.inner.append(after, row))
    }

    fn read(&mut self, after: FramePosition) -> Result<Vec<FrameRow>, Unavailable> {
        self.waiter.repeat(|| self.inner.read(after))
    }

    fn contains(&mut self, at: FramePosition) -> Result<bool, Unavailable> {
        self.waiter.repeat(|| self.inner.contains(at))
    }

    fn bounds(&mut self) -> Result<JournalBounds, Unavailable> {
        self.waiter.repeat(|| self.inner.bounds())
    }

    fn trim(&mut self, at: FramePosition) -> Result<bool, Unavailable> {
        self.waiter.repeat(|| self.inner.trim(at))
    }

    fn announce(&mut self, me: Option<&RosterRow>, leads: bool) -> Result<BrokerRoster, Unavailable> {
        self.waiter.repeat(|| self.inner.announce(me, leads))
    }

    fn withdraw(&mut self, node: i32, writer: i64) -> Result<(), Unavailable> {
        self.waiter.repeat(|| self.inner.withdraw(node, writer))
    }

    fn forget(&mut self, node: i32, trace: Option<&[u8]>) -> Result<(), Unavailable> {
        self.waiter.repeat(|| self.inner.forget(node, trace))
    }

    fn halt(&mut self, halt: &HaltReason) -> Result<(), Unavailable> {
        self.waiter.repeat(|| self.inner.halt(halt))
    }
}
