//! Copies the state to the bucket, chooses the copies to retain, and deletes the objects that none of them needs.

pub(crate) mod checkpoint;
pub(crate) mod cut;
pub(crate) mod emergency_snapshots;
pub(crate) mod garbage;
pub(crate) mod history;
pub(crate) mod inventory;
pub(crate) mod layers;
pub(crate) mod lifetime;
pub(crate) mod manifest;
pub(crate) mod named;
pub(crate) mod packing;
pub(crate) mod pages;
pub(crate) mod purge;
pub(crate) mod tails;
