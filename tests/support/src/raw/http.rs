//! An HTTP client that sends the headers that a test specifies, and adds only the content length.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// A response whose body has not been read yet.
pub struct Answer {
    pub status: u16,
    pub head: String,
    pub body: BufReader<TcpStream>,
}

/// `line` is the method and path. The request uses HTTP/1.0, so that the response is not chunked and ends with the
/// connection.
pub fn request(at: SocketAddr, line: &str, headers: &[&str], body: &str) -> Answer {
    let mut socket = TcpStream::connect(at).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let headers: String = headers.iter().flat_map(|header| [header, "\r\n"]).collect();
    let whole = format!("{line} HTTP/1.0\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len());
    socket.write_all(whole.as_bytes()).unwrap();
    let (mut body, mut head) = (BufReader::new(socket), String::new());
    while body.read_line(&mut head).unwrap() > 2 {}
    Answer { status: head.split(' ').nth(1).unwrap().parse().unwrap(), head, body }
}

impl Answer {
    pub fn bytes(mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.body.read_to_end(&mut bytes).unwrap();
        bytes
    }

    pub fn json(self) -> serde_json::Value {
        serde_json::from_slice(&self.bytes()).unwrap()
    }
}
