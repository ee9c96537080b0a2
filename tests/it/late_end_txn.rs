//! An EndTxn that the network delays until its producer is in the next transaction (T-261, C-01).

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread::{self, JoinHandle};

use kafka_protocol::messages::{EndTxnResponse, ResponseHeader};
use kafka_protocol::protocol::Decodable;
use oncelog_test_support::error_codes::{INVALID_TXN_STATE, PRODUCER_FENCED};

use crate::broker::TestBroker;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::{Appended, Isolation, produce_request};
use crate::raw::txn::end_txn_request;
use crate::raw::{Client, framed};

/// A proxy's connection to the broker, and the request that it has not passed on.
struct Held {
    upstream: TcpStream,
    frame: Vec<u8>,
}

/// Starts a proxy that takes one request and then cuts the client off, which cannot know the request's fate.
fn holding_proxy(broker: SocketAddr) -> (SocketAddr, JoinHandle<Held>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let hold = move || {
        let (mut client, _) = listener.accept().unwrap();
        Held { upstream: oncelog_test_support::child::connect(broker).unwrap(), frame: read_frame(&mut client) }
    };
    (address, thread::spawn(hold))
}

fn read_frame(stream: &mut TcpStream) -> Vec<u8> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut frame = vec![0; usize::try_from(u32::from_be_bytes(length)).unwrap()];
    stream.read_exact(&mut frame).unwrap();
    frame
}

impl Held {
    /// Passes the request on, and returns the error code of the response.
    fn deliver(mut self, version: i16) -> i16 {
        self.upstream.write_all(&framed(&self.frame)).unwrap();
        let mut response = bytes::Bytes::from(read_frame(&mut self.upstream));
        ResponseHeader::decode(&mut response, 1).unwrap();
        EndTxnResponse::decode(&mut response, version).unwrap().error_code
    }
}

/// A producer of either protocol, which the version of its EndTxn decides.
struct Producer {
    client: Client,
    version: i16,
    pid: Pid,
    sequence: i32,
}

impl Producer {
    fn write(&mut self, value: &str) {
        if self.version < 5 {
            assert_eq!(self.client.add_partitions("id", self.pid, &[("t", 0)]), [0]);
        }
        let batch = Batch::transactional(self.pid, self.sequence, 1).values(value, 1);
        let request = produce_request("t", 0, Some("id"), batch.bytes());
        assert_eq!(Appended::of(&self.client.call(if self.version < 5 { 9 } else { 12 }, &request)).code, 0);
        self.sequence += 1;
    }

    fn end(&mut self, commit: bool) -> i16 {
        let response = self.client.end_retrying_in(self.version, "id", self.pid, commit);
        if response.error_code == 0 && self.version >= 5 {
            self.pid.epoch = response.producer_epoch;
            self.sequence = 0;
        }
        response.error_code
    }
}

/// The second transaction always ends the other way than the first. The classic rows show the harm that the late
/// request does when the epoch stays the same.
#[test]
fn only_version_2_refuses_a_late_end() {
    for (version, commit, late_code, own_code, visible) in [
        (5, true, PRODUCER_FENCED, 0, &["first-0"][..]),
        (5, false, PRODUCER_FENCED, 0, &["second-0"]),
        (3, true, 0, INVALID_TXN_STATE, &["first-0", "second-0"]),
        (3, false, 0, INVALID_TXN_STATE, &[]),
    ] {
        let row = format!("EndTxn {version}, commit {commit}");
        let broker = TestBroker::with(|config| config.transactions.version = 2);
        let mut client = broker.connect();
        assert_eq!(client.create_topic("t", 1), 0);
        let pid = client.owner("id");
        let mut producer = Producer { client, version, pid, sequence: 0 };
        producer.write("first");

        let (proxy, held) = holding_proxy(broker.address());
        assert!(Client::connect(proxy).try_call(version, &end_txn_request("id", pid, commit)).is_err(), "{row}");
        assert_eq!(producer.end(commit), 0, "{row}: the retry");
        producer.write("second");

        assert_eq!(held.join().unwrap().deliver(version), late_code, "{row}: the late request");
        let is_open = producer.client.state_of("id").as_deref() == Ok("Ongoing");
        assert_eq!(is_open, late_code != 0, "{row}: the second transaction");
        assert_eq!(producer.end(!commit), own_code, "{row}: its own end");
        assert_eq!(producer.client.read_all("t", 0, Isolation::ReadCommitted), visible, "{row}");
    }
}
