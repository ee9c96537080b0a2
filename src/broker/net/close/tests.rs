use oncelog_wire::frame::FrameError;

use super::{CloseReason, ConnectionLog, LOG_INTERVAL};
use std::time::Duration;
use tokio::time::Instant;

#[test]
fn each_cause_is_logged_once_in_ten_seconds() {
    let log = ConnectionLog::default();
    let start = Instant::now();
    let second = Duration::from_secs(1);
    let table = [
        ("http", start, Some(0)),
        ("http", start, None),
        ("http", start + 9 * second, None),
        ("tls", start + 9 * second, Some(0)),
        ("http", start + LOG_INTERVAL, Some(2)),
        ("http", start + LOG_INTERVAL + second, None),
        ("http", start + 3 * LOG_INTERVAL, Some(1)),
    ];
    for (cause, now, expected) in table {
        assert_eq!(log.should_log(cause, now), expected, "{cause} after {:?}", now.duration_since(start));
    }
}

#[test]
fn messages_give_advice_and_escape_control_characters() {
    let http = CloseReason::from(FrameError::Http).to_string();
    assert!(http.starts_with("an HTTP request on the Kafka port"), "{http}");
    let client = "x\n2026-01-01 INFO fake \u{1b}[2J".to_owned();
    let why = oncelog_wire::Malformed::Truncated;
    let line = CloseReason::Malformed { api: oncelog_wire::Api::Fetch, version: 4, client, why }.to_string();
    assert!(!line.contains(['\n', '\u{1b}']), "{line}: C-119");
}
