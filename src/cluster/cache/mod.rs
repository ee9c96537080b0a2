//! The bytes on the local disk: reading, downloading and evicting them, and the view on which a follower opens a log.

pub(crate) mod chunks;
pub(crate) mod downloads;
pub(crate) mod eviction;
pub(crate) mod reading;
pub(crate) mod scrub;
pub(crate) mod view;
pub(crate) mod warming;
