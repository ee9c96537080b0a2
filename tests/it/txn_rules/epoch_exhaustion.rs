//! Epoch exhaustion (T-127 to T-129, T-147).

use oncelog_clock::Clock;
use oncelog_engine::coordinator::rows::{ChangedRows, RowKey, RowValue};
use oncelog_store::meta::{CoordinatorStore, MetaDb};
use oncelog_test_support::error_codes::{
    CONCURRENT_TRANSACTIONS, INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED,
};

use super::{FREE, Scene};
use crate::broker::TestBroker;
use crate::raw::batch::{Batch, NOBODY, Pid};

/// The highest epoch that is ever handed out.
const LAST: i16 = 32_766;

/// Restarts the broker with this epoch stored for every transactional id. Counting up to it would take minutes.
fn restart_with_epoch(broker: &mut TestBroker, epoch: i16) {
    broker.stop();
    let (mut meta, ..) =
        MetaDb::open(&broker.disk(), &broker.config().data_dir, "", Clock::system().wall_ms()).unwrap();
    let mut rows = ChangedRows::default();
    for (id, mut txn) in meta.load().unwrap().txns {
        txn.producer.epoch = epoch;
        rows.put(RowKey::Txn(id), Some(RowValue::Txn(txn)));
    }
    meta.commit(&rows).unwrap();
    Box::new(meta).close().unwrap();
    broker.start_again(|_| {});
}

#[test]
fn the_last_epoch_is_followed_by_a_new_producer_id() {
    let mut scene = Scene::new();
    let idle = scene.connect().owner("idle");
    let open = scene.connect().owner("open");
    restart_with_epoch(&mut scene.broker, LAST - 1);
    let mut client = scene.connect();
    let mut init = |pair| client.init_in(4, Some("idle"), pair);
    let at = |epoch| Pid { epoch, ..idle };
    assert_eq!(init(at(LAST - 1)), (0, at(LAST)), "T-147");
    assert_eq!(init(at(LAST - 1)), (0, at(LAST)), "T-129 R: the bump's answer was lost");
    for stale in [0, 5, LAST - 2] {
        assert_eq!(init(at(stale)).0, PRODUCER_FENCED, "T-129 R, X-81: {stale}");
    }
    let (code, new) = init(at(LAST));
    assert_eq!((code, new.epoch), (0, 0), "T-128");
    assert_ne!(new.id, idle.id, "T-128");
    assert_eq!(init(at(LAST)), (0, new), "T-120: the rotation's answer was lost");
    assert_eq!(init(at(LAST - 1)).0, PRODUCER_FENCED, "T-120: only the last epoch is taken for that");
    assert_eq!(init(NOBODY), (0, Pid { epoch: 1, ..new }));
    assert_eq!(init(at(LAST)).0, PRODUCER_FENCED, "T-117: somebody else came meanwhile");

    let owner = client.owner("open");
    assert_eq!(owner, Pid { epoch: LAST, ..open });
    assert_eq!(client.add_partitions("open", owner, &[(FREE, 0)]), [0]);
    assert_eq!(client.produce(FREE, 0, Some("open"), &Batch::transactional(owner, 0, 1)).code, 0);
    assert_eq!(
        client.init_in(4, Some("open"), NOBODY).0,
        CONCURRENT_TRANSACTIONS,
        "T-147: the fence uses up the last epoch of all"
    );
    let next = client.owner("open");
    assert_eq!(next.epoch, 0, "T-147: the classic column");
    assert_ne!(next.id, owner.id);
    assert_eq!(
        client.produce(FREE, 0, Some("open"), &Batch::transactional(owner, 1, 1)).code,
        INVALID_PRODUCER_EPOCH,
        "T-607a"
    );
    assert_eq!(client.end_txn("open", owner, true), INVALID_PRODUCER_ID_MAPPING, "T-607d, rotated");
    assert_eq!(client.add_partitions("open", owner, &[(FREE, 0)]), [INVALID_PRODUCER_ID_MAPPING], "T-607b, rotated");
    assert_eq!(client.add_offsets("open", owner, "group"), INVALID_PRODUCER_ID_MAPPING, "T-607b, rotated");
}
