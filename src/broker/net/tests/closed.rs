//! V-134: a request that has waited does not start once its client has closed the connection.

use tokio::net::TcpSocket;

use super::*;

const THROTTLE_MS: i32 = 100_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wait {
    EarlierRequest,
    Throttle,
    FrameMemory,
    DecodedMemory,
}

const WAITS: [Wait; 4] = [Wait::EarlierRequest, Wait::Throttle, Wait::FrameMemory, Wait::DecodedMemory];

/// The end of the stream is within the read-ahead buffer, beyond it, and beyond a full receive buffer.
const RECORD_BYTES: [usize; 3] = [10, 9_000, 200_000];

fn unacked(id: i32, records: usize) -> Vec<u8> {
    let mut frame = produce(id, records);
    frame[16..18].fill(0);
    frame
}

/// Has `frames` wait, closes the sending side if `closes`, and then ends the wait.
async fn after_wait(wait: Wait, frames: &[u8], closes: bool) -> (Broker, TcpStream) {
    // The pool for short frames holds four of them.
    let limits = NetLimits {
        config: Net { request_memory_bytes: 1 << 20, ..Config::builtin().net },
        linger: Duration::from_secs(50),
        ..NetLimits::default()
    };
    let mut broker = Broker::start(limits).await;
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_send_buffer_size(1 << 20).unwrap();
    let mut client = socket.connect(broker.address).await.unwrap();
    let (net, mut held) = (Arc::clone(&broker.net), Vec::new());
    match wait {
        Wait::EarlierRequest => {
            client.write_all(&[&alone(0), frames].concat()).await.unwrap();
            broker.expect_started([0]).await;
        }
        Wait::Throttle => {
            client.write_all(&alone(0)).await.unwrap();
            broker.expect_started([0]).await;
            broker.script.peer.lock().as_ref().unwrap().state.mute.extend(THROTTLE_MS);
            broker.reply(0, HandledRequest::Nothing);
            client.write_all(frames).await.unwrap();
        }
        Wait::FrameMemory | Wait::DecodedMemory => {
            // One byte of a pool is left. A request that waits takes it, which shows that it does.
            let [short, long, decoded, _] = net.budget.free_bytes();
            if wait == Wait::DecodedMemory {
                for taken in (0..decoded - 1).step_by(64 << 10) {
                    let bytes = (decoded - 1 - taken).min(64 << 10);
                    held.push(net.budget.for_decoding(bytes).take(bytes).await);
                }
            } else {
                for bytes in [short / 4, short / 4, short / 4, short / 4 - 1, long - 1] {
                    held.push(net.budget.for_frame(bytes).take(bytes).await);
                }
            }
            client.write_all(frames).await.unwrap();
            tokio::time::timeout(Duration::from_secs(20), exhausted(&net)).await.expect("a request that waits");
        }
    }
    if closes {
        client.shutdown().await.unwrap();
    }
    match wait {
        Wait::EarlierRequest => broker.reply(0, HandledRequest::Nothing),
        Wait::Throttle => skip_time(Duration::from_millis(THROTTLE_MS.try_into().unwrap())).await,
        Wait::FrameMemory | Wait::DecodedMemory => drop(held),
    }
    (broker, client)
}

async fn exhausted(net: &NetworkState) {
    while !net.budget.free_bytes().contains(&0) {
        tokio::task::yield_now().await;
    }
}

async fn skip_time(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

#[tokio::test]
async fn a_request_that_waited_starts_only_if_its_client_is_still_there() {
    for (wait, bytes) in WAITS.into_iter().flat_map(|wait| RECORD_BYTES.map(|bytes| (wait, bytes))) {
        for frames in [produce(1, bytes), [produce(1, 10), produce(2, 10), alone(3), produce(4, bytes / 8)].concat()] {
            println!("{wait:?}, {} bytes", frames.len());
            after_wait(wait, &frames, false).await.0.expect_started([1]).await;
            after_wait(wait, &frames, true).await.0.expect(Event::Ended("left")).await;
        }
    }
}

#[tokio::test]
async fn a_produce_outlives_its_connection_only_without_acks_and_transaction() {
    let mut transactional = BytesMut::from(&[0, 1, b'x', 0, 0, 0, 0, 0, 9][..]);
    transactional.put_slice(&produce(0, 10)[22..]);
    for (wait, bytes) in WAITS.into_iter().flat_map(|wait| [10, 9_000].map(|bytes| (wait, bytes))) {
        println!("{wait:?}, {bytes} bytes");
        let dropped = [produce(1, 10), alone(2), frame(Api::Produce, 7, 3, &transactional)].concat();
        let frames = [dropped, unacked(4, bytes), unacked(5, 10)].concat();
        let (mut broker, _client) = after_wait(wait, &frames, true).await;
        broker.expect_started([4, 5]).await;
        // They may take longer than other requests get after a close.
        for _ in 0..3 {
            broker.expect_quiet().await;
            skip_time(Duration::from_secs(60)).await;
        }
        [4, 5].into_iter().for_each(|id| broker.reply(id, HandledRequest::Nothing));
        broker.expect(Event::Ended("left")).await;
    }
}

#[tokio::test]
async fn a_leave_outlives_its_connection_after_every_kind_of_wait() {
    for wait in WAITS {
        for bytes in [10, 9_000] {
            println!("{wait:?}, {bytes} bytes");
            let leave = frame(Api::LeaveGroup, 2, 2, &[0, 1, b'g', 0, 1, b'm']);
            let (mut broker, _client) = after_wait(wait, &[produce(1, bytes), leave, alone(3)].concat(), true).await;
            broker.expect_started([2]).await;
            broker.respond(2);
            broker.expect(Event::Ended("left")).await;
        }
    }
}

#[tokio::test]
async fn a_request_that_waited_for_its_connection_to_be_admitted_is_dropped_too() {
    let mut broker = Broker::start(NetLimits {
        config: Net { max_connections: 1, ..Config::builtin().net },
        ..NetLimits::default()
    })
    .await;
    let (mut first, mut second) = (broker.connect().await, broker.connect().await);
    second.write_all(&produce(2, 10)).await.unwrap();
    second.shutdown().await.unwrap();
    first.write_all(&alone(1)).await.unwrap();
    broker.expect_started([1]).await;
    broker.respond(1);
    expect_responses(&mut first, [1]).await;
    drop(first);
    broker.expect(Event::Ended("left")).await;
    broker.expect(Event::Ended("left")).await;
}
