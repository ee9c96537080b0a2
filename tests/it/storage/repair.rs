//! Runs `oncelog backup`, `restore` and `repair` on damaged directories, and a broker on the result.

#![expect(clippy::disallowed_methods, reason = "the tests damage files")]

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_engine::SortedMap;
use oncelog_store::faults::{DiskFaults, FaultyDisk, Operation};
use oncelog_store::names::{LOSS_NOTES, is_loss_note, partition_file, root_file};
use oncelog_test_support::dice::{Dice, repair_seeds};

use crate::broker::TestBroker;
use crate::process::child::{eventually, page};
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;
use crate::raw::http::request;
use crate::storage::backup::{refused, said, text, well};
use crate::storage::verify::state;
use crate::topics::retention::names;

type Records = Vec<(i64, String)>;

/// Fills the topic `t` with committed, aborted and plain batches of two records, and waits for compaction if it is on.
fn fill(broker: &TestBroker, policy: &str) {
    let mut client = broker.connect();
    let configs = [("internal.segment.bytes", "500"), ("cleanup.policy", policy), ("min.cleanable.dirty.ratio", "0")];
    assert_eq!(client.create_topic_with("t", 1, &configs), 0);
    let owner = client.owner("pay");
    let keyed = |mut batch: Batch, value: String, round: i32| {
        let record = |key: String| (Some(key.clone().into_bytes()), Some(format!("{value}-{key}").into_bytes()));
        batch.records = vec![record("same".to_owned()), record(format!("{}", round % 7))];
        batch
    };
    for round in 0..12 {
        assert_eq!(client.add_partitions("pay", owner, &[("t", 0)]), [0]);
        let batch = keyed(Batch::transactional(owner, 2 * round, 2), format!("txn{round}"), round);
        assert_eq!(client.produce("t", 0, Some("pay"), &batch).code, 0);
        if round % 2 == 0 {
            assert_eq!(client.produce("t", 0, None, &keyed(Batch::plain(2), format!("plain{round}"), 0)).code, 0);
        }
        client.end_txn_surely("pay", owner, round % 3 != 1);
    }
    if policy == "compact" {
        let (path, active) = (broker.config().data_dir.join("t-0/compaction-checkpoint"), logs(broker).pop().unwrap());
        let active: i64 = active.file_stem().unwrap().to_str().unwrap().parse().unwrap();
        let is_clean = |text: String| text.lines().nth(1).unwrap().split(' ').nth(1) == Some(&active.to_string());
        eventually("all sealed segments are compacted", || {
            (fs::read_to_string(&path).is_ok_and(is_clean) && names(broker, "t-0", ".swap").is_empty()).then_some(())
        });
    }
}

fn filled(policy: &str) -> TestBroker {
    let broker = TestBroker::with(|config| config.topics.compaction_check_interval_ms = 5);
    fill(&broker, policy);
    broker
}

fn logs(broker: &TestBroker) -> Vec<PathBuf> {
    names(broker, "t-0", ".log").iter().map(|name| broker.config().data_dir.join("t-0").join(name)).collect()
}

fn committed(broker: &TestBroker) -> Records {
    broker.connect().read_from(("t", 0), 0, Isolation::ReadCommitted)
}

/// Makes a backup that shares no file with the broker.
fn back_up(broker: &TestBroker, name: &str) -> PathBuf {
    let apart = broker.dir().path().join(name);
    well(&["backup", text(&apart), "--admin", &broker.admin().to_string()]);
    apart
}

fn flip(path: &Path, bit: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[bit / 8] ^= 1 << (bit % 8);
    fs::File::options()
        .write(true)
        .open(path)
        .and_then(|mut file| std::io::Write::write_all(&mut file, &bytes))
        .unwrap();
}

fn bits(path: &Path) -> usize {
    usize::try_from(fs::metadata(path).unwrap().len()).unwrap() * 8
}

/// Parses the offsets of the lines that begin with `lost`.
fn lost(plan: &str) -> Vec<i64> {
    let range = |line: &str| {
        let words = line.split_once(": offset").unwrap().1.split([' ', ';']);
        let numbers: Vec<i64> = words.filter_map(|word| word.parse().ok()).collect();
        numbers[0]..=numbers[numbers.len() - 1]
    };
    plan.lines().filter(|line| line.starts_with("lost: ")).flat_map(range).collect()
}

#[test]
fn after_any_flipped_bit_both_kinds_of_repair_end_with_a_ready_broker() {
    for seed in repair_seeds(12) {
        let mut dice = Dice::new(seed);
        let seed = usize::try_from(seed).unwrap();
        let (when, gives_up) = (["stopped", "killed", "running"][seed % 3], seed % 2 == 0);
        let mut broker = filled(["delete", "compact"][seed / 6 % 2]);
        let (backup, truth, files) = (back_up(&broker, "backup"), committed(&broker), logs(&broker));
        let path = &files[dice.index(files.len())];
        let bit = dice.index(bits(path));
        println!("seed {seed}: bit {bit} of {}, {when}", path.display());
        match when {
            "stopped" => broker.stop(),
            "killed" => broker.crash(),
            _ => {}
        }
        flip(path, bit);
        if when == "running" {
            broker.stop();
        }
        let data = text(&broker.config().data_dir).to_owned();
        let plan = match gives_up {
            true => well(&["repair", &data, "--give-up"]),
            false => well(&["repair", &data, "--from", text(&backup)]),
        };
        let lost = lost(&plan);
        assert!(lost.len() <= if gives_up { 2 } else { 0 }, "{plan}");
        assert!(well(&["verify", &data]).ends_with("all sound\n"), "{plan}");
        broker.start_again(|_| {});
        let left: Records = truth.into_iter().filter(|(offset, _)| !lost.contains(offset)).collect();
        assert_eq!(committed(&broker), left, "{plan}");
        assert!(page(&broker.admin().to_string(), "/readyz").is_some(), "{plan}");
        let mut next = Batch::plain(1);
        next.records[0].0 = Some(b"key".to_vec());
        assert_eq!(broker.connect().produce("t", 0, None, &next).base_offset, 48, "{plan}");
    }
}

#[test]
fn the_broker_leads_to_the_command_and_a_consumer_reads_across_its_gaps() {
    let mut broker = filled("delete");
    let (truth, files, data) = (committed(&broker), logs(&broker), broker.config().data_dir.clone());
    refused(&["repair", text(&data), "--give-up"], "is in use by");
    broker.stop();
    fs::remove_file(&files[1]).unwrap();
    fs::remove_file(files.last().unwrap()).unwrap();
    flip(&files[0], 70 * 8);
    broker.start_again(|_| {});
    assert_ne!(broker.connect().produce("t", 0, None, &Batch::plain(1)).code, 0);
    let readiness = std::io::read_to_string(request(broker.admin(), "GET /readyz", &[], "").body).unwrap();
    assert!(readiness.contains("oncelog repair"), "{readiness}");
    broker.stop();
    assert!(said(&["verify", text(&data)]).stderr.contains("oncelog repair"));

    let before = state(&data.join("t-0"));
    let shown = well(&["repair", text(&data), "--give-up", "--dry-run"]);
    let unflagged = said(&["repair", text(&data)]);
    assert!(unflagged.code == Some(1) && unflagged.stderr.contains("--from BACKUP"), "{unflagged:?}");
    assert_eq!(state(&data.join("t-0")), before);
    let plan = well(&["repair", text(&data), "--give-up"]);
    assert_eq!(lost(&plan), lost(&shown));
    assert!(plan.contains("the committed transaction of \"pay\" at offset 0 has lost records"), "{plan}");
    assert!(well(&["repair", text(&data)]).contains("nothing is damaged"));

    fs::write(data.join("repair.unfinished"), "t-0\n").unwrap();
    refused(&["--data-dir", text(&data), "--set", "admin.bind=127.0.0.1:0"], "was interrupted");
    well(&["repair", text(&data)]);
    broker.start_again(|_| {});
    let left = truth.into_iter().filter(|(offset, _)| !lost(&plan).contains(offset)).map(|(_, value)| value);
    let mut left: Vec<String> = left.collect();
    let read = |broker: &TestBroker| broker.connect().read_all("t", 0, Isolation::ReadCommitted);
    assert_eq!(read(&broker), left, "{plan}");
    assert_eq!(broker.connect().produce("t", 0, None, &Batch::plain(1).values("next", 1)).base_offset, 48);
    left.push("next-0".to_owned());
    assert_eq!(read(&broker), left);
}

#[test]
fn a_backup_of_another_broker_or_topic_is_not_used() {
    let (mut broker, other) = (filled("delete"), filled("delete"));
    let (foreign, earlier) = (back_up(&other, "backup"), back_up(&broker, "backup"));
    assert_eq!(broker.connect().delete_topic("t"), 0);
    fill(&broker, "delete");
    broker.stop();
    fs::remove_file(&logs(&broker)[1]).unwrap();
    let data = text(&broker.config().data_dir);
    refused(&["repair", data, "--from", text(&foreign)], "is a backup of the broker with cluster id");
    let said = said(&["repair", data, "--from", text(&earlier)]);
    assert!(said.code == Some(1) && said.stdout.contains("the backup has no such log"), "{said:?}");
    refused(&["repair", text(&earlier), "--give-up"], "is a backup");
}

#[test]
fn a_damaged_source_fails_the_backup_and_a_damaged_backup_replaces_nothing() {
    let (mut broker, mut sound) = (filled("delete"), filled("delete"));
    sound.stop();
    let (files, admin, target) = (logs(&broker), broker.admin().to_string(), broker.dir().path().join("backup"));
    let (first, last, data) = (&files[0], files.last().unwrap(), sound.config().data_dir.clone());
    // A record of a closed segment, a base offset, a leader epoch, and the very last batch.
    for (path, bit, offsets) in [
        (first, 75 * 8, "offsets 0 to 1"),
        (first, 7 * 8 + 3, "offsets 0 to 1"),
        (first, 12 * 8 + 6, "at offset 0"),
        (last, bits(last) - 30, "the offsets from 47 on"),
    ] {
        flip(path, bit);
        let name = format!("t-0/{} at byte", path.file_name().unwrap().display());
        for expected in [name.as_str(), offsets, "--even-damaged"] {
            refused(&["backup", text(&target), "--admin", &admin], expected);
        }
        assert!(!target.exists() && !target.with_extension("partial").exists());
        well(&["backup", text(&target), "--admin", &admin, "--even-damaged"]);
        let before = state(&data);
        refused(&["restore", text(&target), text(&data), "--replace"], "so nothing was removed");
        assert_eq!(state(&data), before);
        let empty = broker.dir().path().join("empty");
        assert!(said(&["restore", text(&target), text(&empty)]).stderr.contains(&name));
        well(&["repair", text(&empty), "--give-up"]);
        [&target, &empty].into_iter().for_each(|dir| fs::remove_dir_all(dir).unwrap());
        flip(path, bit);
    }
    // A copy must not give a damaged list of aborted transactions a new checksum.
    broker.stop();
    broker.start_again(|_| {});
    flip(&broker.config().data_dir.join("t-0").join(&names(&broker, "t-0", ".txnindex")[0]), 17 * 8);
    refused(&["backup", text(&target), "--admin", &broker.admin().to_string()], ".txnindex");
}

#[test]
fn every_file_that_a_broker_writes_is_listed_and_can_be_replaced() {
    let faults = DiskFaults::default();
    faults.start_recording();
    let watch = |parts: &mut oncelog_server::BrokerDependencies| {
        let faults = faults.clone();
        parts.wrap_disk = Box::new(move |disk| Arc::new(FaultyDisk::new(disk, faults)));
    };
    let eager = |config: &mut oncelog_config::Config| {
        (config.topics.compaction_check_interval_ms, config.storage.reserve_bytes) = (5, 4096);
    };
    let mut broker = TestBroker::on(eager, watch);
    fill(&broker, "compact");
    // The gap of a restore seals the last segment, which compaction then cleans.
    let latest = |broker: &TestBroker| -> SortedMap<String, (i64, String)> {
        let key = |value: &str| value.split_once('-').unwrap().1.to_owned();
        committed(broker).into_iter().map(|record| (key(&record.1), record)).collect()
    };
    let (backup, truth, data) = (back_up(&broker, "backup"), latest(&broker), broker.config().data_dir.clone());
    for step in ["killed", "stopped", "torn", "repaired"] {
        if step == "stopped" {
            broker.stop()
        } else {
            broker.crash()
        }
        let (mut files, mut torn) = (logs(&broker), fs::File::options());
        if step == "torn" {
            std::io::Write::write_all(&mut torn.append(true).open(files.pop().unwrap()).unwrap(), &[0; 9]).unwrap();
            broker.start_again(watch);
            assert_eq!(latest(&broker), truth);
            broker.stop();
        } else if step == "repaired" {
            flip(&files[0], 16 * 8);
            well(&["repair", text(&data)]);
        }
        well(&["restore", text(&backup), text(&data), "--replace"]);
        broker.start_again(watch);
        assert_eq!(latest(&broker), truth, "{step}");
    }
    let created = faults.recorded().into_iter().filter(|(operation, _)| *operation == Operation::Create);
    let is_file =
        |path: &PathBuf| !["t-0", "__transactions-0", LOSS_NOTES].iter().any(|folder| path == Path::new(folder));
    let created: Vec<PathBuf> = created.map(|(_, path)| path).filter(is_file).collect();
    for path in &created {
        let name = path.file_name().unwrap().to_str().unwrap();
        let is_known = if path.starts_with("t-0") || path.starts_with("__transactions-0") {
            partition_file(name).is_some()
        } else if path.starts_with(LOSS_NOTES) {
            is_loss_note(name)
        } else {
            root_file(name).is_some()
        };
        assert!(is_known, "store/names.rs lacks {}", path.display());
    }
    for end in [".log.cleaned", ".swap", ".torn", "compaction-checkpoint.tmp"] {
        assert!(created.iter().any(|path| text(path).ends_with(end)), "no {end} was written");
    }
}

fn is_ready(broker: &TestBroker) -> bool {
    page(&broker.admin().to_string(), "/readyz").is_some()
}

#[test]
fn a_clean_shutdown_of_a_damaged_log_does_not_free_its_last_offsets() {
    let mut broker = TestBroker::with(|config| config.storage.journal_bytes = 0);
    assert_eq!(broker.connect().create_topic("t", 1), 0);
    for end in [TestBroker::stop, TestBroker::crash] {
        assert_eq!(broker.connect().produce("t", 0, None, &Batch::plain(3)).code, 0);
        end(&mut broker);
        if fs::metadata(&logs(&broker)[0]).unwrap().len() > Batch::plain(3).bytes().len() as u64 {
            [20, 120].into_iter().for_each(|back| flip(&logs(&broker)[0], bits(&logs(&broker)[0]) - back));
        }
        broker.start_again(|_| {});
    }
    // This run never opens the partition.
    broker.stop();
    let data = text(&broker.config().data_dir).to_owned();
    assert!(said(&["repair", &data]).stderr.contains("damage remains"));
    well(&["repair", &data, "--give-up"]);
    broker.start_again(|_| {});
    assert!(broker.connect().produce("t", 0, None, &Batch::plain(1)).base_offset >= 6);
}

#[test]
fn a_lost_directory_is_given_up_or_put_back_in_part_in_one_run() {
    for uses_backup in [false, true] {
        let mut broker = filled("delete");
        let restart = |broker: &mut TestBroker| {
            broker.stop();
            broker.start_again(|_| {});
            assert_eq!(broker.connect().produce("t", 0, None, &Batch::plain(1)).code, 0);
        };
        restart(&mut broker);
        let (backup, saved) = (back_up(&broker, "backup"), committed(&broker));
        restart(&mut broker);
        broker.stop();
        let data = broker.config().data_dir.clone();
        fs::remove_dir_all(data.join("t-0")).unwrap();
        let from = ["--from", text(&backup)];
        well(&[&["repair", text(&data), "--give-up"], &from[..if uses_backup { 2 } else { 0 }]].concat());
        broker.start_again(|_| {});
        assert_eq!(committed(&broker), if uses_backup { saved } else { Vec::new() });
        assert_eq!(broker.connect().produce("t", 0, None, &Batch::plain(1)).base_offset, 50);
        assert!(is_ready(&broker));
    }
}

#[test]
fn a_topic_named_journal_of_an_earlier_release_is_repaired() {
    let mut broker = TestBroker::with(|config| config.storage.journal_bytes = 0);
    assert_eq!(broker.connect().create_topic("journal", 1), 0);
    (0..4).for_each(|_| assert_eq!(broker.connect().produce("journal", 0, None, &Batch::plain(1)).code, 0));
    broker.crash();
    let data = broker.config().data_dir.clone();
    fs::rename(data.join("journal+topic-0"), data.join("journal-0")).unwrap();
    flip(&data.join(format!("journal-0/{:020}.log", 0)), 70 * 8);
    assert_eq!(lost(&well(&["repair", text(&data), "--give-up"])), [0]);
    broker.start_again(|_| {});
    assert_eq!(broker.connect().read_all("journal", 0, Isolation::ReadCommitted).len(), 3);
}

#[test]
fn a_backup_that_was_damaged_later_can_be_restored_and_repaired() {
    let mut broker = filled("delete");
    let (backup, last) = (back_up(&broker, "backup"), logs(&broker).pop().unwrap());
    let truth = committed(&broker);
    broker.stop();
    // The active segment is copied, so the manifest has its checksum.
    flip(&backup.join("t-0").join(last.file_name().unwrap()), 70 * 8);
    let data = broker.config().data_dir.clone();
    fs::remove_dir_all(&data).unwrap();
    refused(&["restore", text(&backup), text(&data)], "--even-damaged");
    let restored = said(&["restore", text(&backup), text(&data), "--even-damaged"]);
    assert!(restored.code == Some(0) && restored.stderr.contains("oncelog repair"), "{restored:?}");
    let lost = lost(&well(&["repair", text(&data), "--give-up"]));
    broker.start_again(|_| {});
    assert_eq!(committed(&broker), truth.into_iter().filter(|(offset, _)| !lost.contains(offset)).collect::<Records>());
}

#[test]
fn a_backup_names_a_segment_that_has_vanished_and_can_be_kept_without_it() {
    for at_end in [false, true] {
        let broker = filled("delete");
        let (files, target, admin) = (logs(&broker), broker.dir().path().join("backup"), broker.admin().to_string());
        fs::remove_file(&files[if at_end { files.len() - 1 } else { 0 }]).unwrap();
        refused(&["backup", text(&target), "--admin", &admin], "--even-damaged");
        assert_eq!(said(&["backup", text(&target), "--admin", &admin, "--even-damaged"]).code, Some(0));
    }
}
