//! Flips one random bit in a broker's data directory. Clients then get the right answers or an error.
//!
//! `FLIP_TRIES` sets the number of tries, `TEST_SEED` the first seed, and `FLIP_PROGRAM` another build of the broker.

mod ledger;

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use oncelog_test_support::dice::{Dice, first_seed};
use parking_lot::Mutex;

use crate::process::child::{Server, eventually, quiet, run};
use ledger::{Ledger, Outcome};

const THREADS: usize = 4;

/// The kinds of files, by the end of their names. Segments are listed several times to get more flips.
const KINDS: [&str; 15] = [
    ".log",
    ".log",
    ".log",
    ".log",
    ".index",
    ".timeindex",
    ".txnindex",
    ".gaps",
    ".snapshot",
    "-checkpoint",
    ".metadata",
    "journal-0",
    "meta.db",
    "meta.db-wal",
    "",
];

/// Returns a number below `bound`. The kept seed gives its case only with these bits of a draw.
fn below(dice: &mut Dice, bound: usize) -> usize {
    usize::try_from(dice.draw() >> 16).unwrap() % bound
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Stopped,
    Killed,
    Running,
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths.into_iter().flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Chooses a byte of the file, if the dice are not to.
type Aim = fn(&[u8]) -> Option<usize>;

/// Finds the length of the first batch that follows a gap.
fn length_after_gap(log: &[u8]) -> Option<usize> {
    let number = |at: usize| i32::from_be_bytes(log[at..at + 4].try_into().unwrap());
    let mut at = 0;
    loop {
        let next_offset = number(at + 4) + number(at + 23) + 1;
        at += 12 + usize::try_from(number(at + 8)).unwrap();
        if number(at + 4) > next_offset {
            return Some(at + 8);
        }
    }
}

/// Flips a bit on the device, and returns the kind of file and a description.
fn flip(data: &Path, dice: &mut Dice, aim: Aim) -> (&'static str, String) {
    loop {
        let kind = KINDS[below(dice, KINDS.len())];
        let mut found = files(data);
        found.retain(|path| path.to_str().unwrap().ends_with(kind) && path.metadata().is_ok_and(|it| it.len() > 0));
        let Some(path) = found.get(below(dice, found.len().max(1))) else { continue };
        let file = File::options().read(true).write(true).open(path).unwrap();
        let mut bytes = vec![0; usize::try_from(file.metadata().unwrap().len()).unwrap()];
        file.read_exact_at(&mut bytes, 0).unwrap();
        // The journal and meta.db are mostly zeros that nothing reads.
        let is_used = |at: usize| bytes[at.saturating_sub(8)..=at].iter().any(|byte| *byte != 0);
        let mut places = std::iter::repeat_with(|| below(dice, bytes.len())).take(200);
        let at = places.find(|at| is_used(*at)).unwrap_or(0);
        let (at, bit) = (aim(&bytes).unwrap_or(at), below(dice, 8));
        file.write_all_at(&[bytes[at] ^ 1 << bit], at as u64).unwrap();
        file.sync_all().unwrap();
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).unwrap();
        let name = path.strip_prefix(data).unwrap().to_str().unwrap();
        let kind = KINDS.into_iter().find(|kind| name.ends_with(kind)).unwrap();
        return (kind, format!("bit {bit} of byte {at} in {name}"));
    }
}

fn end(server: &mut Server, state: State) {
    match state {
        State::Stopped => drop(server.terminate()),
        State::Killed => server.kill(),
        State::Running => {}
    }
}

fn command(program: &Path, server: &Server, words: &[&str]) {
    let said = run(quiet(program, server.dir()).args(words));
    assert_eq!(said.code, Some(0), "{words:?}: {}{}", said.stdout, said.stderr);
}

/// Runs one try, and returns the rows of the summary that it counts for.
fn play(program: &Path, seed: u64, aim: Aim, story: &mut String) -> Vec<String> {
    let dice = &mut Dice::new(seed);
    let journal = ["storage.journal_bytes=0", "storage.journal_bytes=1048576"][below(dice, 4).min(1)];
    let settings = [journal, "storage.reserve_bytes=0", "console.bind=off", "topics.compaction_check_interval_ms=5"];
    let mut server = Server::of(program, &settings);
    let mut ledger = Ledger::new(&mut server.connect());
    ledger.write(&mut server.connect(), dice);
    end(&mut server, [State::Stopped, State::Killed][below(dice, 2)]);
    server.start_again();
    ledger.write(&mut server.connect(), dice);
    ledger.finish(&mut server.connect(), dice);
    eventually("compaction", || (server.metrics()?.get("oncelog_compaction_passes_total")? > &0.0).then_some(()));
    command(program, &server, &["backup", "backup", "--admin", &server.admin()]);
    // A backup shares sealed segments with its source.
    assert_eq!(
        run(std::process::Command::new("cp").args(["-a", "backup", "sound"]).current_dir(server.dir())).code,
        Some(0)
    );

    let state = [State::Stopped, State::Killed, State::Running][below(dice, 3)];
    end(&mut server, state);
    let (kind, place) = flip(&server.dir().join("data"), dice, aim);
    *story = format!("{journal}, {state:?}, {place}");
    let mut worst = Outcome::Right;
    if state == State::Running {
        worst = ledger.check(server.address());
        end(&mut server, [State::Stopped, State::Killed][below(dice, 2)]);
    }
    for _ in 0..2 {
        if !server.start_unless_refused() {
            worst = Outcome::Refused;
            continue;
        }
        worst = worst.max(ledger.check(server.address()));
        end(&mut server, [State::Stopped, State::Killed][below(dice, 2)]);
    }
    let mut rows = vec![format!("{:12} {worst:?}", if kind.is_empty() { "other" } else { kind })];
    // A repair does not take a log for its topic's if `partition.metadata` says otherwise.
    if kind == ".log" || (worst == Outcome::Error && place.contains('/') && kind != ".metadata") {
        let how = [&["--from", "sound"][..], &["--give-up"]][below(dice, 2)];
        *story += &format!(", repair {}", how[0]);
        command(program, &server, &[&["repair", "data"], how].concat());
        server.start_again();
        if how == ["--give-up"] && place.ends_with("leader-epoch-checkpoint") {
            ledger.allow_flipped_epoch();
        }
        ledger.check_repaired(server.address(), usize::from(how == ["--give-up"]));
        assert!(server.page("/readyz").is_some(), "the repaired broker is not ready");
        rows.push(format!("repair {} ends ready", how[0]));
    }
    rows
}

#[test]
fn a_consumer_gets_an_error_if_only_a_gap_of_compaction_lies_before_the_damage() {
    let mut story = String::new();
    play(Path::new(env!("CARGO_BIN_EXE_oncelog")), 615_849_352, length_after_gap, &mut story);
    assert!(story.contains("table-0/00000000000000000022.log"), "the seed makes another case: {story}");
}

#[test]
fn a_flipped_bit_gives_the_right_answers_or_an_error() {
    let first = first_seed();
    let seeds = first..first + std::env::var("FLIP_TRIES").map_or(6, |tries| tries.parse::<u64>().unwrap());
    let program = std::env::var_os("FLIP_PROGRAM").map_or(env!("CARGO_BIN_EXE_oncelog").into(), PathBuf::from);
    println!("seeds {seeds:?}");
    let (next, counts, failed) = (AtomicU64::new(first), Mutex::new(BTreeMap::new()), Mutex::new(Vec::new()));
    let work = || {
        for seed in std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|it| seeds.contains(it))
        {
            let mut story = String::new();
            match catch_unwind(AssertUnwindSafe(|| play(&program, seed, |_| None, &mut story))) {
                Ok(rows) => rows.into_iter().for_each(|row| *counts.lock().entry(row).or_insert(0) += 1),
                Err(panic) => {
                    let why = panic.downcast_ref::<String>().map_or("", String::as_str);
                    failed.lock().push(format!("TEST_SEED={seed} ({story}): {why:.400}"));
                }
            }
        }
    };
    std::thread::scope(|scope| (0..THREADS).for_each(|_| drop(scope.spawn(work))));
    counts.into_inner().iter().for_each(|(row, count)| println!("{count:5} {row}"));
    let failed = failed.into_inner();
    assert!(failed.is_empty(), "{} tries failed:\n{}", failed.len(), failed.join("\n"));
}
