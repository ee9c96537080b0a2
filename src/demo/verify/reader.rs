//! Reads the whole topic as a `read_committed` consumer and checks its records.

use std::time::Duration;

use tokio::time::Instant;

use oncelog_client::codes::OFFSET_OUT_OF_RANGE;
use oncelog_client::{ClientError, ClusterClient, Isolation, OffsetSpec, PartitionName};
use oncelog_engine::SortedMap;

use super::checker::{Checker, Findings, PARTS, TxnTag};
use super::shared::SharedState;

const FETCH_WAIT: Duration = Duration::from_millis(500);
/// The maximum time without progress. The transactions of dead writers time out well before that.
const STALL_TIMEOUT: Duration = Duration::from_secs(90);

/// Compares the commits acknowledged so far with the readable records.
pub(super) async fn check(shared: &SharedState) -> Result<Findings, ClientError> {
    let mut cluster = shared.connect("demo-verify-reader").await?;
    let gone = shared.acks().gone;
    // The snapshot comes first, so that all its records are below the end offsets.
    let mut checker = Checker::new(shared.series());
    let ends = offsets(&mut cluster, OffsetSpec::End).await?;
    let mut starts = offsets(&mut cluster, OffsetSpec::Start).await?;
    for (index, part) in SharedState::parts().iter().enumerate() {
        if let (Some(start), Some(end)) = (starts.get_mut(index), ends.get(index)) {
            *start = read(&mut cluster, index, part, *start..*end, &mut checker).await?;
        }
    }
    let mut findings = checker.finish(&starts, &ends);
    findings.answered = findings.answered.saturating_add(gone);
    findings.expired = findings.expired.saturating_add(gone);
    if findings.are_good() {
        shared.forget(&starts);
    }
    Ok(findings)
}

async fn offsets(cluster: &mut ClusterClient, at: OffsetSpec) -> Result<[i64; PARTS], ClientError> {
    let found = cluster.offsets(&SharedState::parts(), Isolation::ReadUncommitted, at).await?;
    Ok(SharedState::parts().map(|part| found.get(&part).copied().unwrap_or(0)))
}

/// Reads a partition to its end, and returns the last known log start offset.
async fn read(
    cluster: &mut ClusterClient,
    index: usize,
    part: &PartitionName,
    range: std::ops::Range<i64>,
    checker: &mut Checker,
) -> Result<i64, ClientError> {
    let mut start = range.start;
    let mut at = range.start;
    let mut moved = Instant::now();
    while at < range.end {
        let from = SortedMap::from([(part.clone(), at)]);
        let reads = match cluster.read(&from, Isolation::ReadCommitted, FETCH_WAIT).await {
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
        for fetched in reads {
            for (offset, value) in &fetched.values()? {
                // Other applications may write to this topic too.
                if let Ok(tag) = serde_json::from_str::<TxnTag>(value) {
                    checker.add(index, start, *offset, &tag);
                }
            }
            if fetched.next > at {
                at = fetched.next;
                moved = Instant::now();
            }
        }
        if moved.elapsed() > STALL_TIMEOUT {
            let why = format!(
                "an open transaction holds read_committed readers back at offset {at} of {}-{index}",
                part.topic
            );
            return Err(ClientError::Protocol { what: "Fetch", why });
        }
    }
    Ok(start)
}
