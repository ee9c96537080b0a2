//! Integration tests that connect to a complete broker over loopback.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![expect(clippy::indexing_slicing, reason = "a test that finds less than it asked for has failed")]

#[allow(dead_code, reason = "what every test may do with a broker, whichever of it they do")]
mod broker;

mod abandoned_requests;
mod acks_one;
mod admin;
mod applications;
mod audit;
mod backup;
mod bad_batches;
mod cases;
mod chores;
mod client_metrics;
mod clients;
mod closing_members;
mod cluster;
mod cluster_ages;
mod cluster_objects;
mod cluster_restore;
mod command_usage;
mod commands;
mod compaction;
mod compression;
mod configs;
mod console;
mod consumer_groups;
mod damage;
mod declared_topics;
mod demo;
mod demo_verify;
mod diagnoses;
mod doctor;
mod epoch_per_txn;
mod faults;
mod flips;
mod full_disk;
mod groups;
mod hidden_aborts;
mod history;
mod history_records;
mod hostile;
mod import;
mod journal;
mod lags;
mod large_fetches;
mod late_requests;
mod limits;
mod lineage;
mod listeners;
mod log;
mod lost_commits;
mod members;
mod named_ids;
mod names;
mod operators;
mod pauses;
mod process;
mod produce_consume;
mod produce_files;
mod produce_partitions;
mod quotas;
mod recovery;
mod recreated_topics;
mod refusals;
mod released;
mod repair;
mod restored;
mod retention;
mod rounds;
mod route_memory;
mod scrub;
mod security;
mod sessions;
mod share_groups;
mod sign_in;
mod smoke;
mod streams_groups;
mod tool_markers;
mod tracing;
mod txn_rules;
mod verify;

use oncelog_test_support::raw;
