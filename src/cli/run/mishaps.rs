//! Ends a run with what went wrong. Clients report these things badly or not at all.

use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_monitoring::fault_view;
use oncelog_server::RunningBroker;

use crate::table::{time, warn};

/// Returns whether the run fails: for a read of aborted records, or for a fault that never fired, if those count.
pub(super) async fn report(running: &RunningBroker, reads_fail: bool, unfired_fail: bool) -> bool {
    let broker = &running.broker;
    let mishaps = broker.faults().map(|faults| faults.mishaps().clone()).unwrap_or_default();
    for (id, timeout) in mishaps.timeouts {
        let after = time(Some(timeout.timeout_ms.into()));
        let advice = if timeout.is_connected {
            "which fenced its producer. End it sooner, or raise transaction.timeout.ms"
        } else {
            "and blocked readers until then. Its program had gone without ending it; abort the transaction before an exit"
        };
        warn(&format!("a transaction of {id:?} timed out after {after}, {advice}."));
    }
    for (id, [old, new]) in mishaps.takeovers {
        warn(&format!(
            "{} fenced {}, which was still at work. Both use the transactional.id {id:?}; give each its own, or \
             close the old producer first.",
            named(&new),
            named(&old)
        ));
    }
    let readers = broker.reader().aborted_reads().all_readers().await;
    let has_failed = reads_fail && !readers.is_empty() || unfired_fail && !mishaps.unfired.is_empty();
    let flag = if reads_fail { ", or give --allow-aborted-reads if that is meant" } else { "" };
    for reader in readers {
        warn(&format!(
            "{} read aborted records of topic {:?} ({} in all). Set isolation.level=read_committed{flag}.",
            named(&reader.client),
            reader.topic,
            reader.records
        ));
    }
    let flag = if unfired_fail { " That fails the run, unless you give --allow-unfired-faults." } else { "" };
    for unfired in mishaps.unfired {
        let view = fault_view(unfired, broker.clock().now());
        let words = [Some(view.fault), view.api, view.error, view.transactional_id, view.client_id];
        let words: Vec<String> = words.into_iter().flatten().collect();
        warn(&format!("fault {} ({}) never fired, because no request matched it.{flag}", view.number, words.join(" ")));
    }
    has_failed
}

fn named(client: &TxnClient) -> String {
    format!("client {:?} at {}", client.client_id.as_deref().unwrap_or_default(), client.address)
}
