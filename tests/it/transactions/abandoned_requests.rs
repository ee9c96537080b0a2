//! V-134 with a whole broker, with and without TLS: what a client has given up is not applied later.

use kafka_protocol::messages::{ApiVersionsRequest, MetadataRequest};
use oncelog_test_support::error_codes::{OUT_OF_ORDER_SEQUENCE_NUMBER, TRANSACTION_ABORTABLE};

use crate::process::child::{Server, eventually};
use crate::process::serve;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::{Isolation, fetch_request, produce_request};
use crate::raw::txn::{add_partitions_request, end_txn_request};

struct Stage {
    server: Server,
    has_tls: bool,
    control: Client,
    /// The log end of the topic `gate`.
    gate: i64,
}

impl Stage {
    fn both() -> [Self; 2] {
        [false, true].map(|has_tls| {
            let server = serve(if has_tls { &["listeners.external.protocol=SSL", "tls.dev_certs=true"] } else { &[] });
            let mut control = connect(&server, has_tls);
            assert_eq!(control.create_topic("gate", 1), 0);
            Self { server, has_tls, control, gate: 0 }
        })
    }

    /// Sends frames that wait for a Fetch until [`release`](Self::release). Returns once the broker has seen them.
    fn park(&mut self, frames: impl FnOnce(&mut Client) -> Vec<Vec<u8>>) -> Client {
        let mut client = connect(&self.server, self.has_tls);
        assert_eq!(client.api_versions().error_code, 0);
        let fetch = fetch_request("gate", 0, self.gate, Isolation::ReadUncommitted);
        let fetch = fetch.with_min_bytes(1).with_max_wait_ms(60_000);
        let front = [client.framed(0, &ApiVersionsRequest::default()), client.framed(12, &fetch)].concat();
        let all = [front, frames(&mut client).concat()].concat();
        client.send_bytes(&all);
        client.receive_frame();
        client
    }

    fn release(&mut self) {
        self.gate = self.control.produce("gate", 0, None, &Batch::plain(1)).base_offset + 1;
    }
}

fn connect(server: &Server, has_tls: bool) -> Client {
    if has_tls { server.connect().tls(&server.dir().join("data/certs/ca.crt"), None) } else { server.connect() }
}

#[test]
fn after_a_close_only_records_without_acks_are_stored() {
    for mut stage in Stage::both() {
        for (records, acks) in [(1, 1), (1_000, -1), (3_000, 1), (1, 0), (3_000, 0)] {
            let topic = format!("t{records}-{acks}");
            assert_eq!(stage.control.create_topic(&topic, 1), 0);
            let request = produce_request(&topic, 0, None, Batch::plain(records).bytes()).with_acks(acks);
            let mut client = stage.park(|client| vec![client.framed(9, &request)]);
            client.shut();
            stage.release();
            client.ended();
            let next = stage.control.produce(&topic, 0, None, &Batch::plain(1)).base_offset;
            assert_eq!(next, if acks == 0 { records.try_into().unwrap() } else { 0 }, "{topic} {}", stage.has_tls);
        }
    }
}

/// The connection stays open here, as it seems to when the end of its stream is held up by a full receive buffer.
#[test]
fn a_batch_that_waited_through_an_abort_fails_the_next_transaction() {
    for mut stage in Stage::both() {
        for (id, batches, is_after_metadata) in [("one", 1, false), ("five", 5, false), ("after", 2, true)] {
            assert_eq!(stage.control.create_topic(id, 1), 0);
            let producer = stage.control.owner(id);
            assert_eq!(stage.control.add_partitions(id, producer, &[(id, 0)]), [0]);
            let mut client = stage.park(|client| {
                let metadata = is_after_metadata.then(|| client.framed(9, &MetadataRequest::default()));
                let batch = |n| Batch::transactional(producer, n * 500, 500).values("aborted", 500).bytes();
                let batches = (0..batches).map(|n| client.framed(9, &produce_request(id, 0, Some(id), batch(n))));
                metadata.into_iter().chain(batches).collect()
            });
            stage.control.end_txn_surely(id, producer, false);
            assert_eq!(stage.control.add_partitions(id, producer, &[(id, 0)]), [0]);
            stage.release();
            // The responses to the Fetch, the Metadata and the batches.
            for _ in 0..1 + i32::from(is_after_metadata) + batches {
                client.receive_frame();
            }
            let batch = Batch::transactional(producer, 0, 1).values("committed", 1);
            let mut next = connect(&stage.server, stage.has_tls);
            next.api_versions();
            assert_eq!(next.produce(id, 0, Some(id), &batch).code, OUT_OF_ORDER_SEQUENCE_NUMBER);
            assert_eq!(stage.control.end_txn(id, producer, true), TRANSACTION_ABORTABLE);
        }
    }
}

#[test]
fn an_abort_of_another_producer_or_on_the_same_connection_cancels_nothing() {
    for mut stage in Stage::both() {
        assert_eq!(stage.control.create_topic("t", 1), 0);
        let [ours, other] = ["ours", "other"].map(|id| {
            let producer = stage.control.owner(id);
            assert_eq!(stage.control.add_partitions(id, producer, &[("t", 0)]), [0]);
            producer
        });
        let batch = Batch::transactional(ours, 0, 1).values("kept", 1).bytes();
        let _client = stage.park(|client| {
            vec![
                client.framed(3, &end_txn_request("ours", ours, false)),
                client.framed(3, &add_partitions_request("ours", ours, &[("t", 0)])),
                client.framed(9, &produce_request("t", 0, Some("ours"), batch)),
                client.framed(3, &end_txn_request("ours", ours, true)),
            ]
        });
        stage.control.end_txn_surely("other", other, false);
        stage.release();
        eventually("the commit", || {
            (stage.control.read_all("t", 0, Isolation::ReadCommitted) == ["kept-0"]).then_some(())
        });
    }
}
