use oncelog_engine::{PartitionId, Refusal};

use super::verdicts;

/// G-466: unknown partitions keep their position in the response.
#[test]
fn verdicts_are_in_the_order_of_the_request() {
    let unknown = Some(Refusal::UnknownTopicOrPartition);
    let covered = Some(Refusal::GroupSubscribedToTopic);
    let (part, none) = (Ok(PartitionId(1)), Err(Refusal::UnknownTopicOrPartition));
    assert_eq!(verdicts(&[], Vec::new()), []);
    assert_eq!(verdicts(&[none, none], Vec::new()), [unknown, unknown]);
    let deleted = vec![Ok(()), Err(Refusal::GroupSubscribedToTopic), Ok(())];
    assert_eq!(verdicts(&[none, part, part, none, part], deleted), [unknown, None, covered, unknown, None]);
}
