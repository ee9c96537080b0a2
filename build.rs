//! Records the compiler, the optimization level and the commit from which the program is built.

#![allow(clippy::print_stdout, reason = "Cargo reads a build script's standard output")]

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    let rustc = env::var("RUSTC").unwrap_or_else(|_| "rustc".to_owned());
    let version = output_of(&rustc, &["--version"]).unwrap_or_default();
    println!("cargo::rustc-env=BUILT_WITH_RUSTC={}", version.split(' ').nth(1).unwrap_or("unknown"));
    println!("cargo::rustc-env=BUILT_WITH_OPT_LEVEL={}", env::var("OPT_LEVEL").unwrap_or_default());

    println!("cargo::rerun-if-env-changed=ONCELOG_REVISION");
    // An image's build passes `unknown` if it was given no commit.
    let named = env::var("ONCELOG_REVISION").ok().filter(|revision| !["", "unknown"].contains(&revision.as_str()));
    let revision = named.or_else(archived_commit).or_else(checked_out_commit);
    println!("cargo::rustc-env=BUILT_FROM_REVISION={}", revision.as_deref().unwrap_or("unknown"));
}

/// `git archive` replaces the placeholder, as `.gitattributes` tells it to.
fn archived_commit() -> Option<String> {
    let commit = "$Format:%H$";
    commit.get(..12).filter(|_| !commit.starts_with('$')).map(str::to_owned)
}

/// Sources that were unpacked inside another repository must not get that one's commit.
///
/// A commit alone must not link the program again, so a working copy names the commit at which it last built changed sources.
fn checked_out_commit() -> Option<String> {
    if !Path::new(".git").exists() {
        return None;
    }
    let sources = ["ls-files", "Cargo.lock", "Cargo.toml", "console", "src", ":!*tests.rs", ":!*/tests/*"];
    // Cargo would run this script at each build if it watched a file that is deleted.
    for source in output_of("git", &sources)?.lines().filter(|source| Path::new(source).exists()) {
        println!("cargo::rerun-if-changed={source}");
    }
    output_of("git", &["rev-parse", "--short=12", "HEAD"])
}

fn output_of(program: &str, args: &[&str]) -> Option<String> {
    let output = Command::new(program).args(args).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
