//! Basic types that all layers share: ids, offsets, producers and time.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

/// Position of a record in its partition.
pub type Offset = i64;

/// A producer epoch. A higher one fences a lower one. No client is given 32767 (T-127).
pub type Epoch = i16;

/// A partition's internal id. It is never reused, so a recreated topic shares no state with the deleted one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct PartitionId(pub i64);

/// A topic's UUID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicId(pub [u8; 16]);

/// How a request refers to a topic. A name also finds a recreated topic, and an id does not.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicKey {
    Name(TopicName),
    Id(TopicId),
}

/// Identifies a waiting request. Exactly one reply is sent to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplyTo(pub u64);

/// A producer id and its epoch. An id is never allocated twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Producer {
    pub id: i64,
    pub epoch: Epoch,
}

/// How a transaction ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Outcome {
    Commit,
    Abort,
}

/// One reading of both clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Now {
    /// Monotonic milliseconds since the process started. Deadlines use this clock. In the coordinator it
    /// leaves out the broker's [pauses](crate::pauses).
    pub mono_ms: i64,
    /// Milliseconds since 1970. This clock can jump, so timeouts must not depend on it (T-606).
    pub wall_ms: i64,
}

impl Now {
    /// Returns the age of an event that may predate this process. `wall_ms` is when it happened, and `known_mono_ms` is
    /// when this process learned of it. The latter gives a lower bound if the wall clock was set back.
    pub(crate) fn ms_since(self, wall_ms: i64, known_mono_ms: i64) -> i64 {
        let wall = self.wall_ms.saturating_sub(wall_ms);
        let known = self.mono_ms.saturating_sub(known_mono_ms);
        wall.max(known).max(0)
    }
}

/// The group membership that a client claims in a commit, SyncGroup or Heartbeat (T-244, G-428).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberClaim {
    /// Negative if the client claims no generation.
    pub generation: i32,
    /// Empty if the client claims no member id.
    pub member: MemberId,
    /// Its `group.instance.id`, if it is a static member.
    pub instance: Option<InstanceId>,
}

impl MemberClaim {
    /// Admin clients, and consumers that assign their partitions themselves, claim none.
    pub fn has_generation(&self) -> bool {
        self.generation >= 0
    }
}

macro_rules! text_id {
    ($(#[$doc:meta] $name:ident),+ $(,)?) => {$(
        #[$doc]
        #[derive(Clone, PartialEq, Eq, Hash)]
        pub struct $name(Arc<str>);

        impl Ord for $name {
            /// A search mostly ends at a clone of its key, whose text need not be read.
            #[inline]
            fn cmp(&self, other: &Self) -> Ordering {
                if Arc::ptr_eq(&self.0, &other.0) { Ordering::Equal } else { self.0.cmp(&other.0) }
            }
        }

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl $name {
            pub fn as_str(&self) -> &str {
                &self.0
            }

            pub fn is_empty(&self) -> bool {
                self.0.is_empty()
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self(Arc::from(text))
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self(Arc::from(text))
            }
        }

        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:?}", &*self.0)
            }
        }
    )+};
}

text_id! {
    /// A `transactional.id`.
    TransactionalId,
    /// A group's id.
    GroupId,
    /// A member's id within its group.
    MemberId,
    /// A static member's `group.instance.id`.
    InstanceId,
    /// A topic's name.
    TopicName,
}
