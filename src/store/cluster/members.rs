//! What a broker tells the others about itself.

use super::backend::{Member, Roster, SharedJournal, Unavailable};
use super::{FORMAT, Setup};
use crate::engine::fields::{Reader, Writer};

const VERSION: u8 = 1;
/// The reason for the halt in a database that the cluster has moved out of.
pub(super) const LEFT: &str = "it has left this database";
/// The reason for the halt of a cluster whose adoption is not final.
pub(super) const DRAFT: &str = "it is the draft of an adoption";

/// Later releases may add fields at the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    pub leads: bool,
    /// The number of the newest group that it knows to be confirmed.
    pub position: i64,
    /// The highest format that it can read.
    pub format: u8,
    pub release: String,
}

impl Description {
    /// Returns `None` if a newer release has written it in another way.
    pub fn of(member: &Member) -> Option<Self> {
        let mut from = Reader::versioned(&member.body, VERSION)?;
        Some(Self {
            leads: from.u8()? != 0,
            position: from.i64()?,
            format: from.u8()?,
            release: from.text()?.to_owned(),
        })
    }
}

pub(super) fn announce(
    journal: &mut dyn SharedJournal,
    setup: &Setup,
    leads: bool,
    position: i64,
) -> Result<Roster, Unavailable> {
    let body =
        Writer::versioned(VERSION).u8(leads.into()).i64(position).u8(FORMAT).text(env!("CARGO_PKG_VERSION")).finish();
    journal.announce(Some(&Member { node: setup.node, writer: setup.writer, body: body.into() }), leads)
}

/// Whether the reason that a broker cannot join is one that a restore removes.
pub fn advises_restore(why: &str) -> bool {
    why.contains("`oncelog cluster restore`")
}

/// Tells an operator what to do about a halt.
pub fn halted_advice(reason: &str) -> String {
    let advice = match reason {
        LEFT => "Set cluster.database to the new one",
        DRAFT => "Stop the single node, and run `oncelog cluster adopt` on its directory without --draft",
        _ => "Run `oncelog cluster restore`",
    };
    format!("the cluster is halted, because {reason}. {advice}")
}
