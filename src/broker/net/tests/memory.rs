//! Requests and responses that exceed the memory limits.

use oncelog_wire::frame::FrameLimits;

use super::*;

/// A frame longer than the budget waits until it can take the whole pool. Short frames do not wait for it.
#[tokio::test]
async fn a_long_frame_passes_alone() {
    let frame = FrameLimits { max_bytes: 3 << 20, plain_max_bytes: 1 << 20 };
    let mut broker = Broker::start(NetLimits {
        config: Net { request_memory_bytes: 1 << 20, ..Config::builtin().net },
        frame,
        ..NetLimits::default()
    })
    .await;
    let free = broker.net.budget().free_bytes();
    let (mut first, mut second, mut third) = (broker.connect().await, broker.connect().await, broker.connect().await);
    first.write_all(&produce(1, 100_000)).await.unwrap();
    broker.expect_started([1]).await;
    let sending = async {
        second.write_all(&produce(2, 2 << 20)).await.unwrap();
    };
    let busy = async {
        broker.expect_quiet().await;
        third.write_all(&alone(3)).await.unwrap();
        broker.expect_started([3]).await;
        broker.respond(3);
        broker.respond(1);
        broker.expect_started([2]).await;
        assert_eq!(broker.net.budget().free_bytes()[1], 0, "it holds the whole pool");
        broker.respond(2);
    };
    tokio::join!(sending, busy);
    expect_responses(&mut first, [1]).await;
    expect_responses(&mut second, [2]).await;
    expect_responses(&mut third, [3]).await;
    assert_eq!(broker.net.budget().free_bytes(), free);
    broker.stopped().await;
}

/// An oversized Produce is refused in request order, without its records, and the connection stays open.
#[tokio::test]
async fn a_produce_that_is_too_long_is_answered() {
    let frame = FrameLimits { max_bytes: 1 << 20, plain_max_bytes: 1 << 20 };
    let mut broker = Broker::start(NetLimits {
        config: Net { request_memory_bytes: 1 << 20, ..Config::builtin().net },
        frame,
        ..NetLimits::default()
    })
    .await;
    let mut client = broker.connect().await;
    client.write_all(&[produce(1, 3 << 20), produce(2, 10)].concat()).await.unwrap();
    let (id, body) = read_response(&mut client).await.unwrap();
    let without_records = &produce(1, 0)[14..];
    assert_eq!((id, body.as_bytes()), (1, &*String::from_utf8_lossy(without_records).into_owned().into_bytes()));
    broker.expect_started([2]).await;
    broker.respond(2);
    expect_responses(&mut client, [2]).await;
    broker.stopped().await;
}

/// A service whose responses exceed the pipe's capacity. The test sets whether others wait for memory.
struct Large {
    has_waiters: bool,
}

const LARGE_BYTES: usize = 5 << 20;

impl RequestService for Large {
    fn call(&self, _peer: &Arc<ClientPeer>, _request: IncomingRequest) -> HandlerFuture {
        Box::pin(std::future::ready(HandledRequest::Response(vec![Bytes::from(vec![0; LARGE_BYTES])])))
    }

    fn refuse_long(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> HandlerFuture {
        self.call(peer, request)
    }

    fn has_memory_waiters(&self) -> bool {
        self.has_waiters
    }
}

/// A client that does not read is disconnected only when others need the memory. A slow reader stays connected.
#[tokio::test(start_paused = true)]
async fn a_stalled_reader_is_closed_when_others_need_memory() {
    let seconds = Duration::from_secs;
    let table = [
        (true, 0, ("slow_reader", seconds(20)), "the first ten seconds filled the pipe"),
        (false, 0, ("idle", seconds(610)), "no request needs the memory"),
        (true, 20_000, ("idle", seconds(809)), "200 kB in ten seconds are enough, and it takes all"),
    ];
    for (has_waiters, bytes_a_second, ends, name) in table {
        let service = Arc::new(Large { has_waiters });
        let reading = async |client: &mut tokio::io::DuplexStream| {
            let mut left = if bytes_a_second == 0 { 0 } else { LARGE_BYTES };
            while left > 0 {
                let mut some = vec![0; bytes_a_second.min(left)];
                client.read_exact(&mut some).await.unwrap();
                left -= some.len();
                tokio::time::sleep(seconds(1)).await;
            }
        };
        let (cause, after) = in_paused_time::ends(service, vec![produce(1, 5)], seconds(0), reading).await;
        assert_eq!((cause, after.as_secs()), (ends.0, ends.1.as_secs()), "{name}");
    }
}
