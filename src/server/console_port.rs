//! The console's socket. A port that the user did not choose never keeps the broker from starting.

use std::net::SocketAddr;

use tokio::net::{TcpListener, TcpSocket};

use super::{StartError, bind};
use crate::config::{Console, ConsoleBind, HostPort};

/// Bound, and not yet listened on.
pub(super) struct ConsolePort {
    socket: TcpSocket,
    at: HostPort,
    is_required: bool,
}

impl ConsolePort {
    pub(super) fn bind(settings: &Console) -> Result<Option<Self>, StartError> {
        let (at, is_required) = match &settings.bind {
            ConsoleBind::Off => return Ok(None),
            ConsoleBind::IfFree(at) => (at, false),
            ConsoleBind::Required(at) => (at, true),
        };
        or_without(bind("console.bind", at).map(|socket| Self { socket, at: at.clone(), is_required }), is_required)
    }

    /// To be called after all other ports listen. Two sockets can be bound to one port, and the second to listen fails.
    pub(super) fn listen(self) -> Result<Option<(TcpListener, SocketAddr)>, StartError> {
        let Self { socket, at, is_required } = self;
        let listening = socket.local_addr().and_then(|own| Ok((socket.listen(1024)?, own)));
        or_without(
            listening.map_err(|why| StartError(format!("console.bind = {at} cannot be bound: {why}"))),
            is_required,
        )
    }
}

fn or_without<T>(opened: Result<T, StartError>, is_required: bool) -> Result<Option<T>, StartError> {
    match opened {
        Err(why) if !is_required => {
            tracing::warn!("the broker runs without its console: {why}");
            Ok(None)
        }
        opened => opened.map(Some),
    }
}

/// Logs the address to open in a browser.
pub(super) fn announce(at: SocketAddr, settings: &Console) {
    let address = if at.ip().is_unspecified() { format!("localhost:{}", at.port()) } else { at.to_string() };
    tracing::info!(read_only = settings.read_only, "the console is at http://{address}");
}
