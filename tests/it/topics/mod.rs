//! Topics and their configs, with retention and compaction.

pub(crate) mod admin;
pub(crate) mod compaction;
pub(crate) mod compression;
pub(crate) mod configs;
pub(crate) mod declared_topics;
pub(crate) mod lifetimes;
pub(crate) mod names;
pub(crate) mod recreated_topics;
pub(crate) mod retention;
