//! Groups of all four types, their lag and their diagnoses.

pub(crate) mod admin;
pub(crate) mod closing_members;
pub(crate) mod consumer_groups;
pub(crate) mod diagnoses;
pub(crate) mod lags;
pub(crate) mod share_groups;
pub(crate) mod streams_groups;
