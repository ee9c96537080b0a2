//! The console's routes for lost commits. They are those of the admin port, which also checks the rights.

use serde::Deserialize;

use super::routes::{Audit, Change, ChangeRoute, FILTERED, ReadRoute, Sent, change, get, on, read};
use super::{ApiError, Console};
use crate::Caller;
use crate::admin::lost_commits::{Remedy, number};

pub(super) const READS: &[ReadRoute] = &[
    get("/v1/lost-commits", |console, caller, _, _| {
        read(FILTERED, async move { console.reply(console.ops.lost_commits(None, "", caller).await?) })
    }),
    get("/v1/lost-commits/{number}", |console, caller, [name, ..], _| {
        let number = number(name)?;
        read(FILTERED, async move { console.reply(console.ops.inspect_lost_commit(number, caller).await?) })
    }),
];

pub(super) const CHANGES: &[ChangeRoute] = &[
    on("POST", "/v1/lost-commits/{number}/replay", |console, caller, [name, ..], sent| {
        let Options { force } = sent.json()?;
        remedy(console, caller, name, Remedy::Replay { forced: force }, sent)
    }),
    on("POST", "/v1/lost-commits/{number}/dismiss", |console, caller, [name, ..], sent| {
        sent.no_fields()?;
        remedy(console, caller, name, Remedy::Dismiss, sent)
    }),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    #[serde(default)]
    force: bool,
}

fn remedy<'a>(
    console: &'a Console,
    caller: &'a Caller,
    name: &str,
    remedy: Remedy,
    sent: Sent<'a>,
) -> Result<Change<'a>, ApiError> {
    let number = number(name)?;
    let work =
        async move { console.reply(console.ops.remedy_lost_commit(number, remedy, sent.requester, caller).await?) };
    // The work writes its own audit lines.
    change(Audit::new(remedy.name(), name).only_if_denied(), FILTERED, work)
}
