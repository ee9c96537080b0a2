//! A low-level Kafka client that sends exactly the request and version that a test specifies.

pub mod admin;
mod at_rest;
pub mod batch;
pub mod data;
pub mod groups;
pub mod http;
pub mod secure;
pub mod streams;
pub mod txn;
pub mod versioned;

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

/// A test fails if a response takes longer than this.
const PATIENCE: Duration = Duration::from_secs(30);

/// One connection.
pub struct Client {
    stream: secure::Stream,
    next_id: i32,
    client_id: Option<StrBytes>,
    /// Whether ApiVersions is still to be sent, as soon as a transactional request needs it.
    owes_api_versions: bool,
    responses: i32,
}

/// A handle for receiving the response to an in-flight request.
#[derive(Debug, Clone, Copy)]
pub struct Sent {
    id: i32,
    version: i16,
}

/// The result of reading a connection until it closes.
#[derive(Debug, PartialEq, Eq)]
pub struct Ended {
    pub received: Vec<u8>,
}

impl Client {
    pub fn connect(address: SocketAddr) -> Self {
        Self::try_connect(address).unwrap()
    }

    pub fn try_connect(address: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.set_write_timeout(Some(PATIENCE))?;
        let stream = secure::Stream { socket: stream, tls: None };
        let client_id = Some(StrBytes::from_static_str("raw"));
        Ok(Self { stream, next_id: 1, client_id, owes_api_versions: true, responses: 0 })
    }

    /// Makes it a client that reconnects without ApiVersions, so that its requests may be late (T-261).
    pub fn without_api_versions(mut self) -> Self {
        self.owes_api_versions = false;
        self
    }

    /// Sends ApiVersions before the first request to the transaction coordinator, unless a response is outstanding.
    fn greet_for<R: Request>(&mut self) -> io::Result<()> {
        use ApiKey::{AddOffsetsToTxn, AddPartitionsToTxn, EndTxn, InitProducerId, TxnOffsetCommit};
        let keys = [InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit, EndTxn];
        self.owes_api_versions &= R::KEY != ApiVersionsRequest::KEY;
        if self.owes_api_versions && keys.map(|key| key as i16).contains(&R::KEY) && self.next_id == self.responses + 1
        {
            self.try_call(0, &ApiVersionsRequest::default())?;
        }
        Ok(())
    }

    /// The address that the broker sees.
    pub fn own_address(&self) -> SocketAddr {
        self.stream.socket.local_addr().unwrap()
    }

    /// Sets the client id.
    pub fn named(mut self, client_id: Option<&str>) -> Self {
        self.client_id = client_id.map(text);
        self
    }

    /// Sends a request and waits for the response.
    pub fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let sent = self.send(version, request);
        self.receive::<R>(sent)
    }

    /// Like `call`, but returns I/O errors. A malformed response still panics.
    pub fn try_call<R: Request>(&mut self, version: i16, request: &R) -> io::Result<R::Response> {
        let sent = self.try_send(version, request)?;
        self.try_receive::<R>(sent)
    }

    /// Like `send`, but returns I/O errors.
    pub fn try_send<R: Request>(&mut self, version: i16, request: &R) -> io::Result<Sent> {
        self.greet_for::<R>()?;
        let (sent, frame) = self.number(version, request);
        self.stream.write_all(&frame)?;
        Ok(sent)
    }

    /// Like `receive`, but returns I/O errors.
    pub fn try_receive<R: Request>(&mut self, sent: Sent) -> io::Result<R::Response> {
        let frame = self.try_receive_frame()?;
        Ok(answer::<R>(sent, frame))
    }

    /// Sends a request without waiting. Responses arrive in request order.
    pub fn send<R: Request>(&mut self, version: i16, request: &R) -> Sent {
        self.greet_for::<R>().expect("an answer to ApiVersions");
        let (sent, frame) = self.number(version, request);
        self.send_bytes(&frame);
        sent
    }

    /// Sends a body in a version that the codec lacks, and returns the body of the response.
    pub fn call_encoded<R: Request>(&mut self, version: i16, body: &[u8]) -> Bytes {
        self.send_bytes(&frame::<R>(Sent { id: 0, version }, self.client_id.clone(), body));
        let mut frame = self.receive_frame();
        ResponseHeader::decode(&mut frame, R::Response::header_version(version)).unwrap();
        frame
    }

    /// Encodes a request, so that several can be sent with one write.
    pub fn framed<R: Request>(&mut self, version: i16, request: &R) -> Vec<u8> {
        self.number(version, request).1
    }

    /// Assigns the next correlation id and encodes the request.
    fn number<R: Request>(&mut self, version: i16, request: &R) -> (Sent, Vec<u8>) {
        let mut body = BytesMut::new();
        request.encode(&mut body, version).unwrap();
        let sent = Sent { id: self.next_id, version };
        self.next_id += 1;
        (sent, frame::<R>(sent, self.client_id.clone(), &body))
    }

    /// Reads the next response, which must belong to `sent`.
    pub fn receive<R: Request>(&mut self, sent: Sent) -> R::Response {
        let frame = self.receive_frame();
        answer::<R>(sent, frame)
    }

    /// Reads the next frame and returns it without its length prefix.
    pub fn receive_frame(&mut self) -> Bytes {
        self.try_receive_frame().expect("a whole answer")
    }

    /// Like `receive_frame`, but returns I/O errors.
    pub fn try_receive_frame(&mut self) -> io::Result<Bytes> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let mut frame = vec![0; usize::try_from(i32::from_be_bytes(length)).unwrap()];
        self.stream.read_exact(&mut frame)?;
        self.responses += 1;
        Ok(Bytes::from(frame))
    }

    /// Sends raw bytes. If the peer has closed the connection, only the next read reports it.
    pub fn send_bytes(&mut self, bytes: &[u8]) {
        match self.stream.write_all(bytes) {
            Err(error) if !is_end(error.kind()) => panic!("cannot send: {error}"),
            Ok(()) | Err(_) => {}
        }
    }

    /// Sends as many of the bytes as the peer takes within `time`, and then reads nothing for as long.
    pub fn send_and_ignore(&mut self, bytes: &[u8], time: Duration) {
        self.stream.socket.set_write_timeout(Some(time)).unwrap();
        if self.stream.write_all(bytes).is_ok() {
            std::thread::sleep(time);
        }
    }

    /// Shuts down the write half of the connection.
    pub fn shut(&mut self) {
        if let Err(error) = self.stream.socket.shutdown(Shutdown::Write) {
            assert_eq!(error.kind(), ErrorKind::NotConnected, "{error}");
        }
    }

    /// Reads until the peer closes the connection, and panics on a timeout.
    pub fn ended(mut self) -> Ended {
        let mut received = Vec::new();
        if let Err(error) = self.stream.read_to_end(&mut received) {
            assert!(is_end(error.kind()), "the connection stays open: {error}");
        }
        Ended { received }
    }
}

/// A reset counts as a close, because a peer that closes with unread data causes one.
fn is_end(kind: ErrorKind) -> bool {
    matches!(kind, ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::ConnectionAborted)
}

/// Decodes a response, which must match the request and have no trailing bytes (C-113).
fn answer<R: Request>(sent: Sent, mut frame: Bytes) -> R::Response {
    let header = ResponseHeader::decode(&mut frame, R::Response::header_version(sent.version)).unwrap();
    assert_eq!(header.correlation_id, sent.id, "answers come in the order of the requests (V-133)");
    let response = R::Response::decode(&mut frame, sent.version).unwrap();
    assert!(!frame.has_remaining(), "{} bytes after the answer to key {}", frame.remaining(), R::KEY);
    response
}

/// Builds a frame from the length, this version's header and the body.
fn frame<R: Request>(sent: Sent, client_id: Option<StrBytes>, body: &[u8]) -> Vec<u8> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(sent.version)
        .with_correlation_id(sent.id)
        .with_client_id(client_id);
    let mut rest = BytesMut::new();
    header.encode(&mut rest, R::header_version(sent.version)).unwrap();
    rest.put_slice(body);
    framed(&rest)
}

/// Adds a length prefix.
pub fn framed(bytes: &[u8]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(4 + bytes.len());
    frame.put_i32(i32::try_from(bytes.len()).unwrap());
    frame.put_slice(bytes);
    frame
}

pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
