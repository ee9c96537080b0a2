//! Reads the whole topic as a `read_committed` consumer does, and has it judged.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::desk::Desk;
use super::judge::{Findings, Judge, Note, PARTS};
use crate::client::{ClientError, Cluster, Isolation, OffsetSpec, PartitionName};

/// How long it is waited for records.
const WAIT: Duration = Duration::from_millis(500);
/// Longest time without a step ahead. Open transactions of writers that are gone are over long before.
const HELD: Duration = Duration::from_secs(90);
const OFFSET_OUT_OF_RANGE: i16 = 1;

/// Compares what has been answered by now with what can be read.
pub(super) async fn check(desk: &Desk) -> Result<Findings, ClientError> {
    let mut cluster = desk.connect("demo-verify-reader").await?;
    let gone = desk.account().gone;
    // What is answered now lies before the ends that are asked for then.
    let mut judge = Judge::new(desk.series());
    let ends = places(&mut cluster, OffsetSpec::End).await?;
    let mut starts = places(&mut cluster, OffsetSpec::Start).await?;
    for (index, part) in Desk::parts().iter().enumerate() {
        if let (Some(start), Some(end)) = (starts.get_mut(index), ends.get(index)) {
            *start = read(&mut cluster, index, part, *start..*end, &mut judge).await?;
        }
    }
    let mut findings = judge.judge(&starts, &ends);
    findings.answered = findings.answered.saturating_add(gone);
    findings.taken = findings.taken.saturating_add(gone);
    if findings.are_good() {
        desk.forget(&starts);
    }
    Ok(findings)
}

async fn places(cluster: &mut Cluster, at: OffsetSpec) -> Result<[i64; PARTS], ClientError> {
    let found = cluster.offsets(&Desk::parts(), Isolation::ReadUncommitted, at).await?;
    Ok(Desk::parts().map(|part| found.get(&part).copied().unwrap_or(0)))
}

/// Reads a partition up to its end, and says where it begins by then.
async fn read(
    cluster: &mut Cluster,
    index: usize,
    part: &PartitionName,
    range: std::ops::Range<i64>,
    judge: &mut Judge,
) -> Result<i64, ClientError> {
    let (mut start, mut at, mut moved) = (range.start, range.start, Instant::now());
    while at < range.end {
        let from = BTreeMap::from([(part.clone(), at)]);
        let reads = match cluster.read(&from, Isolation::ReadCommitted, WAIT).await {
            Err(failure) if failure.code() == Some(OFFSET_OUT_OF_RANGE) => {
                start = cluster.offset(part, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
                if start <= at {
                    return Err(failure);
                }
                at = start;
                continue;
            }
            reads => reads?,
        };
        for own in reads {
            for (offset, value) in &own.values {
                // Others may write here too.
                if let Ok(note) = serde_json::from_str::<Note>(value) {
                    judge.see((index, start), *offset, &note);
                }
            }
            if own.next > at {
                (at, moved) = (own.next, Instant::now());
            }
        }
        if moved.elapsed() > HELD {
            let why = format!(
                "an open transaction holds read_committed readers back at offset {at} of {}-{index}",
                part.topic
            );
            return Err(ClientError::Protocol { what: "Fetch", why });
        }
    }
    Ok(start)
}
