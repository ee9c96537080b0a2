use super::*;

#[test]
fn damaged_and_gone_are_final() {
    use Availability::{Damaged, Gone, Open, Unloaded};
    let view = |availability| match availability {
        Open => PartitionView::open(0, 5, 5, None),
        Unloaded | Damaged | Gone => PartitionView::unavailable(availability),
    };
    let check = |steps: &[Availability], last: Availability| {
        let shared = SharedPartition::unloaded(0);
        steps.iter().for_each(|step| shared.publish(view(*step)));
        assert_eq!(shared.published(), view(last), "{steps:?}");
    };
    check(&[Open], Open);
    check(&[Damaged], Damaged);
    check(&[Open, Damaged, Open], Damaged);
    check(&[Open, Gone, Open], Gone);
    check(&[Damaged, Gone], Gone);
    check(&[Gone, Damaged], Gone);
    check(&[Gone, Unloaded], Gone);
}

#[test]
fn a_sync_in_flight_does_not_bring_a_damaged_partition_back() {
    let shared = SharedPartition::unloaded(0);
    shared.publish(PartitionView::open(0, 5, 5, None));
    shared.publish(PartitionView::unavailable(Availability::Damaged));
    let mut outbox = Vec::new();
    crate::owners::group_commit::publish_flushed(&shared, PartitionView::open(0, 9, 9, None), &mut outbox);
    assert!(outbox.is_empty());
    assert_eq!(shared.published().availability, Availability::Damaged);
}

#[test]
fn a_late_view_does_not_replace_the_oldest_open_transaction() {
    let shared = SharedPartition::unloaded(0);
    let holder = OldestOpenTxn { producer: Producer { id: 1, epoch: 0 }, started_wall_ms: 7 };
    shared.publish(PartitionView::open(0, 9, 9, None));
    shared.publish(PartitionView::open(0, 5, 3, Some(holder)));
    assert_eq!(shared.published(), PartitionView::open(0, 9, 9, None));
    shared.publish(PartitionView::open(0, 9, 9, Some(holder)));
    assert_eq!(shared.published().oldest_open, Some(holder), "an equally recent view replaces it");
}
