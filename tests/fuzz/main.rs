//! Fuzz targets for everything that oncelog parses itself. `tests/fuzz/run` builds and runs them.
//!
//! `FUZZ_TARGET` names the target. If `FUZZ_SEEDS` names a directory, the target's seeds are written there first.

#![cfg_attr(feature = "libfuzzer", no_main)]
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    clippy::disallowed_methods,
    reason = "a panic is how a target reports, and its files are scratch files"
)]

#[cfg(feature = "broker")]
mod broker;
mod schemas;
mod search;

use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs};

type Seeds = Vec<Vec<u8>>;

struct Target {
    name: &'static str,
    seeds: fn() -> Seeds,
    check: fn(&[u8]),
}

const DECODERS: &[Target] = &[
    Target { name: "avro", seeds: schemas::avro_seeds, check: schemas::check_avro },
    Target { name: "protobuf", seeds: schemas::protobuf_seeds, check: schemas::check_protobuf },
    Target { name: "descriptor", seeds: schemas::descriptor_seeds, check: schemas::check_descriptor },
    Target { name: "json", seeds: schemas::json_seeds, check: schemas::check_json },
    Target { name: "encoders", seeds: schemas::encoder_seeds, check: schemas::check_encoders },
    Target { name: "search", seeds: search::seeds, check: search::check },
];

static CHOSEN: LazyLock<&Target> = LazyLock::new(|| {
    let name = env::var("FUZZ_TARGET").unwrap_or_default();
    let targets = DECODERS.iter();
    #[cfg(feature = "broker")]
    let targets = targets.chain(broker::TARGETS);
    targets.into_iter().find(|target| target.name == name).expect("FUZZ_TARGET must name a target")
});

#[cfg(feature = "libfuzzer")]
libfuzzer_sys::fuzz_target!(init: set_up(), |input: &[u8]| (CHOSEN.check)(input));

/// Without libFuzzer, it checks the files that its arguments name.
#[cfg(not(feature = "libfuzzer"))]
fn main() {
    set_up();
    env::args_os().skip(1).for_each(|path| (CHOSEN.check)(&fs::read(path).unwrap()));
}

/// Panics end the process as they do the broker's, so one that is contained is no finding.
fn set_up() {
    oncelog_payload::panics::end_process_on_panic();
    let Some(dir) = env::var_os("FUZZ_SEEDS") else { return };
    for (number, seed) in (CHOSEN.seeds)().iter().enumerate() {
        fs::write(Path::new(&dir).join(format!("seed-{number}")), seed).unwrap();
    }
}
