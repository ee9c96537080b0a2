//! V-134 for the waits within the handler of Produce.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;

use bytes::Bytes;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, TopicName, TransactionalId};
use kafka_protocol::protocol::StrBytes;
use parking_lot::Mutex;

use oncelog_engine::Producer;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::batch::samples::{TestRecord, assemble, encode, header};
use oncelog_engine::catalog::CreateTopic;
use oncelog_engine::partition::TxnProtocol;
use oncelog_runtime::broker::ValidatedBatch;
use oncelog_runtime::messages::CoordinatorMessage;
use oncelog_wire::Api;

use crate::api::Ctx;
use crate::api::data_tests::Bench;
use crate::api::presence::HangupCheck;
use crate::api::produce::handle;
use crate::api::service::HandledRequest;

struct Socket {
    is_closed: bool,
    looks: AtomicUsize,
}

impl HangupCheck for Socket {
    fn set_reset(&self, _: bool) {}

    fn has_hung_up(&self) -> bool {
        self.looks.fetch_add(1, Ordering::Relaxed);
        self.is_closed
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wait {
    Nothing,
    EarlierBatch,
    CodecSlot,
    ImplicitAdd,
}

async fn start<F: Future + ?Sized>(mut future: Pin<&mut F>) -> Option<F::Output> {
    let polled = poll_fn(|context| Poll::Ready(future.as_mut().poll(context))).await;
    if let Poll::Ready(done) = polled { Some(done) } else { None }
}

fn request(topic: &'static str, acks: i16, header: &BatchHeader) -> ProduceRequest {
    let batch = Bytes::from(assemble(header, &encode(&[TestRecord::default()])));
    let data = TopicProduceData::default()
        .with_name(TopicName(StrBytes::from_static_str(topic)))
        .with_partition_data(vec![PartitionProduceData::default().with_records(Some(batch))]);
    let id = header.is_transactional().then(|| TransactionalId(StrBytes::from_static_str("id")));
    ProduceRequest::default().with_acks(acks).with_transactional_id(id).with_topic_data(vec![data])
}

async fn next_offset(ctx: &Ctx, topic: &str) -> i64 {
    let bytes = Bytes::from(assemble(&header(1), &encode(&[TestRecord::default()])));
    let (header, timestamp_type) = (BatchHeader::read(&bytes).unwrap(), TimestampType::CreateTime);
    let batch =
        ValidatedBatch { header, bytes, id: None, durable: false, timestamp_type, protocol: TxnProtocol::Classic };
    let part = ctx.broker.catalog().part_id(topic, 0).unwrap();
    ctx.broker.produce(part, batch, None).await.unwrap().base_offset
}

/// Returns whether the batch was stored, and whether the socket was asked.
async fn produce(wait: Wait, acks: i16, is_closed: bool) -> (bool, bool) {
    let bench = Bench::new().await;
    let (ctx, topic) = (bench.ctx(), if wait == Wait::CodecSlot { "gzip" } else { "t" });
    let configs = vec![("compression.type".to_owned(), Some("gzip".to_owned()))];
    ctx.broker.create_topics(None, vec![CreateTopic { configs, ..CreateTopic::by_defaults("gzip") }]).await.unwrap();
    let Producer { id, epoch } = ctx.broker.init_producer(Some("id".into()), 60_000, None, None).await.unwrap();
    let transactional =
        BatchHeader { attributes: 1 << 4, producer_id: id, producer_epoch: epoch, base_sequence: 0, ..header(1) };
    let sent = if wait == Wait::ImplicitAdd { transactional } else { header(1) };
    let call = bench.encoded(Api::Produce, 12, &request(topic, acks, &sent));
    let socket = Arc::new(Socket { is_closed, looks: AtomicUsize::new(0) });
    call.peer.state.presence.watch(Arc::<Socket>::downgrade(&socket));

    let pool = ctx.broker.reader().codec_pool();
    let position = pool.enqueue(call.peer.connection, wait == Wait::EarlierBatch);
    let earlier = match &position {
        Some(position) => Some(position.turn().await),
        None => None,
    };
    let (gate, opened) = std::sync::mpsc::channel::<()>();
    let opened = Arc::new(Mutex::new(opened));
    let mut jobs = Vec::new();
    for opened in std::iter::repeat_n(opened, if wait == Wait::CodecSlot { 4 } else { 0 }) {
        let mut job = Box::pin(pool.work(move |_| Some(opened.lock().recv())));
        assert!(start(job.as_mut()).await.is_none());
        jobs.push(job);
    }
    // After this message, the addition is left to the coordinator's own thread.
    ctx.broker.router().coordinator.push(CoordinatorMessage::Wake);
    let mut handled = pin!(handle(&ctx, &call));
    let early = start(handled.as_mut()).await;
    drop((earlier, gate, jobs));
    let reply = match early {
        Some(reply) => reply,
        None => handled.await,
    };
    assert!(matches!(reply, Ok(HandledRequest::Short(_) | HandledRequest::Nothing)), "{reply:?}");
    let is_stored = next_offset(&ctx, topic).await == 1;
    bench.running.stop().await.unwrap();
    (is_stored, socket.looks.load(Ordering::Relaxed) > 0)
}

/// Returns whether a batch that waited was stored. The coordinator's thread can be so quick that there is no wait.
async fn is_stored_after(wait: Wait, acks: i16, is_closed: bool) -> bool {
    for _ in 0..100 {
        let (is_stored, has_looked) = produce(wait, acks, is_closed).await;
        if has_looked {
            return is_stored;
        }
        assert_eq!(wait, Wait::ImplicitAdd, "the socket was not asked");
    }
    panic!("the socket was never asked after {wait:?}");
}

#[tokio::test]
async fn a_batch_that_waited_is_stored_only_if_its_client_is_still_there() {
    for wait in [Wait::EarlierBatch, Wait::CodecSlot, Wait::ImplicitAdd] {
        assert!(is_stored_after(wait, -1, false).await, "{wait:?}");
        assert!(!is_stored_after(wait, -1, true).await, "{wait:?}");
        assert_eq!(is_stored_after(wait, 0, true).await, wait != Wait::ImplicitAdd, "{wait:?} with acks=0");
    }
}

#[tokio::test]
async fn a_request_that_did_not_wait_does_not_ask_the_socket() {
    assert_eq!(produce(Wait::Nothing, -1, false).await, (true, false));
}
