//! What the bucket and the database hold when a command begins.

use oncelog_store::StoreError;

use super::choice::{Choice, choose};
use super::database::Database;
use crate::journal::format::ObjectName;
use crate::restore::signs::Sign;
use crate::services::bucket::Bucket;

#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub(super) struct Survey {
    pub(super) bucket: Bucket,
    /// `None` if it is empty, or plays no part.
    pub(super) database: Option<Database>,
    pub(super) choice: Choice,
    /// Whether the database has the newest checkpoint, and so the frames that follow it.
    pub(super) is_continued: bool,
    /// Whether `leave` has written the newest checkpoint. A restore writes a newer one, so this holds only once.
    pub(super) has_left: bool,
    pub(super) sign_names: Vec<ObjectName>,
    /// The last sign of the last leader that gave one.
    pub(super) sign: Option<Sign>,
}

impl Survey {
    pub(super) fn take(
        bucket: Bucket,
        mut database: Option<Database>,
        at_wall_ms: Option<i64>,
    ) -> Result<Self, StoreError> {
        let sign_names = bucket.signs()?;
        let sign = bucket.last_sign()?;
        let choice = choose(&bucket, at_wall_ms)?;
        let is_continued = match &mut database {
            Some(database) => database.contains(choice.newest.at)? && database.contains(choice.highest)?,
            None => false,
        };
        let has_left = bucket.has_left_at(choice.highest)?;
        Ok(Self { bucket, database, choice, is_continued, has_left, sign_names, sign })
    }
}
