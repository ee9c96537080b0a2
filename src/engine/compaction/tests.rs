use std::convert::Infallible;

use super::*;
use crate::batch::BatchHeader;
use crate::batch::samples::{TestRecord, assemble, encode, header};
use crate::batch::thin::{KeyId, each_record};

const DEFAULTS: CompactionConfig = CompactionConfig {
    min_dirty_ratio: 0.5,
    min_lag_ms: 0,
    max_lag_ms: None,
    delete_retention_ms: 0,
    follow_up_ms: 0,
    segment_bytes: 1 << 30,
    segment_ms: 1000,
    merge_span_ms: None,
};

/// Segment `n` was written from time `100 n` to `100 n + 50`.
struct Times;

impl SegmentTimes for Times {
    type Error = Infallible;

    fn first_ms(&self, at: usize) -> Result<i64, Infallible> {
        Ok(i64::try_from(at).unwrap().saturating_mul(100))
    }

    fn newest_ms(&self, at: usize) -> Result<i64, Infallible> {
        Ok(self.first_ms(at)?.saturating_add(50))
    }

    fn modified_ms(&self, at: usize) -> Result<i64, Infallible> {
        self.newest_ms(at)
    }
}

#[test]
fn a_log_is_due_by_its_settings() {
    let segments =
        [(0, 10), (10, 20), (20, 30), (30, 40), (40, 45)].map(|(base, end)| SegmentSpan { base, end, bytes: 100 });
    let clean = |clean_end| CompactionProgress { clean_end, goal_end: clean_end, ..CompactionProgress::default() };
    let lags = |min_lag_ms, max_lag_ms| CompactionConfig { min_lag_ms, max_lag_ms, ..DEFAULTS };
    let expiring = |horizon_ms| CompactionProgress { horizon_ms: Some(horizon_ms), ..clean(40) };
    for (rule, settings, progress, stable, now_ms, wanted) in [
        ("T-550: not the active segment", DEFAULTS, clean(0), 45, 500, (40, true, false)),
        ("T-550: not an open transaction", DEFAULTS, clean(0), 29, 500, (20, true, false)),
        ("nothing is stable", DEFAULTS, clean(0), 9, 500, (0, false, false)),
        ("the ratio is reached", DEFAULTS, clean(20), 45, 500, (40, true, false)),
        ("it is not", DEFAULTS, clean(30), 45, 500, (40, false, false)),
        (
            "a pass was cut short",
            DEFAULTS,
            CompactionProgress { goal_end: 40, ..clean(35) },
            45,
            500,
            (40, true, false),
        ),
        ("T-550: min.compaction.lag.ms", lags(250, None), clean(0), 45, 500, (30, true, false)),
        ("one millisecond more", lags(251, None), clean(0), 45, 500, (20, true, false)),
        ("max.compaction.lag.ms", lags(0, Some(200)), clean(30), 45, 500, (40, false, false)),
        ("it has passed", lags(0, Some(199)), clean(30), 45, 500, (40, true, false)),
        ("also in the active segment", lags(0, Some(99)), clean(40), 45, 500, (40, false, true)),
        ("segment.ms", DEFAULTS, clean(40), 45, 1450, (40, false, false)),
        ("it has passed without an append", DEFAULTS, clean(40), 45, 1451, (40, false, true)),
        ("T-552: a delete horizon", DEFAULTS, expiring(501), 45, 500, (40, false, false)),
        (
            "T-556: a tombstone is last",
            DEFAULTS,
            CompactionProgress { goal_end: 41, ..clean(40) },
            40,
            500,
            (40, false, false),
        ),
        ("it is no longer", DEFAULTS, CompactionProgress { goal_end: 41, ..clean(40) }, 41, 500, (40, true, false)),
        ("it is reached", DEFAULTS, expiring(500), 45, 500, (40, true, false)),
    ] {
        let Ok(need) = settings.need(&segments, &Times, &progress, stable, now_ms);
        assert_eq!((need.end, need.is_due, need.wants_roll), wanted, "{rule}");
    }
}

fn id_of(key: Vec<u8>) -> KeyId {
    let batch = assemble(&header(1), &encode(&[TestRecord { key: Some(key), ..TestRecord::default() }]));
    let mut id = None;
    each_record(&batch, &BatchHeader::read(&batch).unwrap(), |record| id = record.key).unwrap();
    id.unwrap()
}

#[test]
fn a_map_stays_within_its_memory_and_confuses_no_keys() {
    for (max_bytes, length, least_keys) in [(0, 500, 1), (4096, 2, 192), (4096, 32, 74), (65_536, 500, 1198)] {
        let key = |number: u16| id_of(vec![0; length].into_iter().skip(2).chain(number.to_be_bytes()).collect());
        let mut map = CompactionKeyMap::new(max_bytes, 7);
        let keys = (0..).find(|number| !map.insert(&key(*number), i64::from(*number))).unwrap();
        assert!(keys >= least_keys && map.bytes() <= max_bytes.max(64), "{keys} keys in {} bytes", map.bytes());
        assert!(map.insert(&key(0), -5), "a full map still updates its keys");
        assert_eq!((map.get(&key(0)), map.get(&key(keys))), (Some(-5), None));
        assert!((1..keys).all(|number| map.get(&key(number)) == Some(i64::from(number))));
    }
}

#[test]
fn progress_is_read_back_only_if_it_is_whole() {
    for horizon_ms in [None, Some(1_700_000_000_000)] {
        let progress = CompactionProgress { gaps_end: 30, clean_end: 25, goal_end: 40, horizon_ms };
        let text = progress.to_text();
        assert_eq!(CompactionProgress::from_text(&text), Some(progress));
        assert_eq!(CompactionProgress::from_text(&text.replace(" 25 ", " 35 ")), None);
        assert_eq!(CompactionProgress::from_text(text.trim_end()), None);
    }
}
