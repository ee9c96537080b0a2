//! The tools that work on the files of a data directory: [`backup`], [`verify`], [`repair`] and [`import`].
//!
//! This crate must not know the command line, nor a broker's memory. Its errors and reports are sentences for the user.

pub mod backup;
pub mod import;
pub mod progress;
pub mod repair;
pub mod size;
pub mod verify;
