//! The commands that act as clients.

pub(crate) mod clients;
pub(crate) mod demo;
pub(crate) mod demo_verify;
pub(crate) mod doctor;
pub(crate) mod finding_records;
pub(crate) mod produce_consume;
pub(crate) mod produce_files;
pub(crate) mod produce_partitions;
pub(crate) mod topic_and_group;
pub(crate) mod usage;
