//! A response body that a task writes piece by piece: server-sent events, or an export.

use std::pin::Pin;
use std::task::{Context, Poll};

use hyper::body::{Body, Bytes, Frame};
use hyper::header::HeaderValue;
use hyper::{Response, StatusCode};
use tokio::sync::mpsc::Receiver;

use crate::response::build_response;

/// `None` is the end.
pub(super) type Piece = Option<Bytes>;

/// The connection is then closed in the middle of the body, so the client cannot take a part for the whole.
#[derive(Debug, thiserror::Error)]
#[error("the response was not completed")]
pub(crate) struct CutShort;

/// A client sends `id` as `Last-Event-ID` to resume after this event. `data` is JSON on one line.
pub(super) fn event(name: &str, id: &str, data: &[u8]) -> Bytes {
    [format!("event: {name}\nid: {id}\ndata: ").as_bytes(), data, b"\n\n"].concat().into()
}

/// Dropping the body signals to the sender that the client has disconnected.
pub(crate) struct Stream(Receiver<Piece>);

pub(super) fn response(kind: &'static str, pieces: Receiver<Piece>) -> Response<Stream> {
    let mut response = build_response(StatusCode::OK, kind, "").map(|_| Stream(pieces));
    // Without this header, nginx buffers the pieces.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

impl Body for Stream {
    type Data = Bytes;
    type Error = CutShort;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, CutShort>>> {
        self.0.poll_recv(context).map(|piece| piece.ok_or(CutShort).transpose().map(|piece| piece.map(Frame::data)))
    }
}
