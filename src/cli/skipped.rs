//! Shows the records that a reset of a group's offsets passes.

use std::ops::Range;
use std::time::Duration;

use oncelog_client::{ClientError, ClusterClient, Isolation, PartitionName};
use oncelog_engine::SortedMap;

use super::table::{escape, with_header};

const MAX_PARTITIONS: usize = 10;
const RECORDS_PER_PARTITION: usize = 5;
/// A long run of aborted records must not hold up the reset.
const FETCHES_PER_PARTITION: usize = 8;
const TEXT_CHARS: usize = 60;

/// Lists the first committed records in each range. A partition that cannot be read is no reason to refuse the reset.
pub(super) async fn describe(cluster: &mut ClusterClient, ranges: &[(&PartitionName, Range<i64>)]) -> String {
    let mut rows = Vec::new();
    let mut notes = Vec::new();
    for (part, range) in ranges.iter().take(MAX_PARTITIONS) {
        let name = format!("{}-{}", escape(&part.topic), part.index);
        match first_records(cluster, part, range.clone()).await {
            Ok((records, next)) => {
                if records.is_empty() && next >= range.end {
                    let beyond = first_records(cluster, part, range.end..i64::MAX).await.map(|(records, _)| records);
                    if let Some(offset) = beyond.unwrap_or_default().first().and_then(|cells| cells.first()) {
                        notes.push(format!("none in {name}, but only markers or aborted records; its next record is at offset {offset}\n"));
                    }
                }
                rows.extend(records.into_iter().map(|cells| [vec![name.clone()], cells].concat()));
                notes.extend((next < range.end).then(|| format!("and up to {} more in {name}\n", range.end - next)));
            }
            Err(failure) => notes.push(format!("those in {name} cannot be read: {failure}\n")),
        }
    }
    if ranges.len() > MAX_PARTITIONS {
        notes.push(format!("and those in {} more partitions\n", ranges.len() - MAX_PARTITIONS));
    }
    let table = if rows.is_empty() {
        String::new()
    } else {
        with_header(&["PARTITION", "OFFSET", "KEY", "VALUE"], rows.into_iter())
    };
    let text = table + &notes.concat();
    if text.is_empty() { text } else { format!("\nthe group skips these records:\n{text}\n") }
}

/// Also returns the first offset that is not covered.
async fn first_records(
    cluster: &mut ClusterClient,
    part: &PartitionName,
    mut left: Range<i64>,
) -> Result<(Vec<Vec<String>>, i64), ClientError> {
    let mut rows = Vec::new();
    for _ in 0..FETCHES_PER_PARTITION {
        let from = SortedMap::from([(part.clone(), left.start)]);
        let Some(read) = cluster.read(&from, Isolation::ReadCommitted, Duration::ZERO).await?.pop() else { continue };
        for batch in read.batches() {
            for record in read.records(&batch?) {
                let record = record?;
                if record.offset >= left.end || rows.len() == RECORDS_PER_PARTITION {
                    return Ok((rows, record.offset));
                }
                rows.push(vec![record.offset.to_string(), short(record.key), short(record.value)]);
            }
        }
        left.start = read.next;
        if left.is_empty() || read.next >= read.end {
            break;
        }
    }
    Ok((rows, left.start))
}

fn short(bytes: Option<&[u8]>) -> String {
    let Some(bytes) = bytes else { return "-".to_owned() };
    match str::from_utf8(bytes).ok().filter(|text| !text.starts_with('\0')) {
        None => format!("({} bytes)", bytes.len()),
        Some(text) => {
            let mut characters = text.chars();
            let start: String = characters.by_ref().take(TEXT_CHARS).collect();
            escape(&start) + characters.next().map_or("", |_| "…")
        }
    }
}
