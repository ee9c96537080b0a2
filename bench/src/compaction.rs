//! Fills a topic of which 1 % is live, has it compacted, and measures what that costs transactions.

use std::path::Path;
use std::time::Duration;

use crate::child::{Server, now};
use crate::figures::{figure, heading, mib, peak_kib, resident_kib};
use crate::paired::{Pair, under_load};
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;

const TOPIC: &str = "table";
/// How often each key is written.
const VERSIONS: u64 = 100;
const RECORD_BYTES: u64 = 1_000;
const BATCH_RECORDS: u64 = 500;
const PRODUCERS: i32 = 16;
/// The time limit for compaction.
const LIMIT: Duration = Duration::from_secs(3_600);

/// The broker is compared with one that does not compact. For `time` before and after, neither does, which checks the method.
pub(crate) fn run(program: &Path, gigabytes: f64, time: Duration) {
    #[expect(clippy::cast_possible_truncation, reason = "a part of a key does not matter")]
    let keys = ((gigabytes * 1e9) as u64 / RECORD_BYTES / VERSIONS).max(1);
    heading(&format!(
        "{gigabytes} GB with {keys} keys, each written {VERSIONS} times; {PRODUCERS} producers beside it"
    ));
    let start = || Server::of(program, &["topics.compaction_check_interval_ms=200"]);
    let (server, control) = (start(), start());
    assert_eq!(server.connect().create_topic_with(TOPIC, 1, &[("retention.ms", "-1")]), 0, "CreateTopics");
    fill(&server, keys);
    let before = size(&server);
    under_load(&server, &control, PRODUCERS, |pair| measure(&server, pair, time));
    let after = size(&server);
    figure("size before", &mib(before));
    figure("size after", &format!("{}, {:.2} %", mib(after), 100.0 * after as f64 / before as f64));
    let records = server.connect().read_from((TOPIC, 0), 0, Isolation::ReadCommitted);
    let latest = (VERSIONS - 1) * keys..VERSIONS * keys;
    assert!(records.iter().map(|(offset, _)| offset.cast_unsigned()).eq(latest), "{} records are left", records.len());
    figure("records left, each the latest of its key", &records.len().to_string());
}

fn fill(server: &Server, keys: u64) {
    let record = |number: u64| {
        let value = vec![b'v'; usize::try_from(RECORD_BYTES).unwrap() - 26];
        (Some(format!("{number:016}").into_bytes()), Some(value))
    };
    let batch = |first: u64| {
        let records = (first..keys.min(first + BATCH_RECORDS)).map(record).collect();
        Batch { records, ..Batch::plain(1) }.bytes()
    };
    let batches: Vec<Vec<u8>> = (0..keys).step_by(usize::try_from(BATCH_RECORDS).unwrap()).map(batch).collect();
    let (mut client, began) = (server.connect(), now());
    for batch in (0..VERSIONS).flat_map(|_| &batches) {
        assert_eq!(client.produce_bytes(TOPIC, 0, None, batch.clone()).code, 0, "Produce");
    }
    figure("time to fill the topic", &format!("{:.1} s", began.elapsed().as_secs_f64()));
}

fn measure(server: &Server, pair: &Pair, time: Duration) {
    let without_cleaner = || {
        let began = now();
        pair.rounds(|| began.elapsed() >= time).summary()
    };
    figure("transactions a second before it, against the other broker", &without_cleaner());
    let (idle_kib, peak_before_kib, began) = (resident_kib(server.pid()), peak_kib(server.pid()), now());
    let mut busy_kib = idle_kib;
    let settings = [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")];
    assert_eq!(server.connect().set_topic(TOPIC, &settings), 0, "IncrementalAlterConfigs");
    let during = pair.rounds(|| {
        assert!(began.elapsed() < LIMIT, "compaction does not end: {}", server.log());
        busy_kib = busy_kib.max(resident_kib(server.pid()));
        let metrics = server.metrics().unwrap();
        metrics["oncelog_compaction_passes_total"] > 0.0 && metrics["oncelog_compaction_dirty_bytes"] == 0.0
    });
    figure("during compaction", &during.summary());
    figure("after it", &without_cleaner());
    figure("time to compact it, without the other broker's turns", &format!("{} s", during.subject_time().as_secs()));
    figure("passes", &server.metrics().unwrap()["oncelog_compaction_passes_total"].to_string());
    figure("resident memory before compaction", &mib(idle_kib << 10));
    figure("most resident memory seen during it", &mib(busy_kib << 10));
    figure(
        "peak memory of the process before and after it",
        &format!("{}, {}", mib(peak_before_kib << 10), mib(peak_kib(server.pid()) << 10)),
    );
}

/// The total size of the topic's segments.
fn size(server: &Server) -> u64 {
    let files = std::fs::read_dir(server.dir().join(format!("data/{TOPIC}-0"))).unwrap().map(Result::unwrap);
    let segments = files.filter(|file| file.path().extension().is_some_and(|extension| extension == "log"));
    segments.map(|file| file.metadata().unwrap().len()).sum()
}
