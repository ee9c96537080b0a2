//! A response body of server-sent events.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use hyper::body::{Body, Bytes, Frame};
use hyper::header::HeaderValue;
use hyper::{Response, StatusCode};
use tokio::sync::mpsc::Receiver;

use crate::http::response::build_response;

pub(super) struct Event {
    pub(super) name: &'static str,
    /// The value that a client sends as `Last-Event-ID` to resume after this event.
    pub(super) id: String,
    /// JSON on one line.
    pub(super) data: Vec<u8>,
}

/// The body ends when the sender is dropped. Dropping the body signals to the sender that the client has disconnected.
pub(in crate::http) struct Stream(Receiver<Event>);

pub(super) fn response(events: Receiver<Event>) -> Response<Stream> {
    let mut response = build_response(StatusCode::OK, "text/event-stream", "").map(|_| Stream(events));
    // Without this header, nginx buffers the events.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

impl Body for Stream {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.0.poll_recv(context).map(|event| {
            let Event { name, id, data } = event?;
            let head = format!("event: {name}\nid: {id}\ndata: ");
            Some(Ok(Frame::data([head.as_bytes(), &data, b"\n\n"].concat().into())))
        })
    }
}
