//! P4: once an id is handed to a newer producer, later requests from an older one change nothing.

use oncelog_engine::Producer;

use crate::edge::{Answered, ClientReply, Exchange, Request};
use crate::history::History;

/// Returns the transactional id and producer of a request.
#[must_use]
pub fn owner(request: &Request) -> Option<(&str, Producer)> {
    match request {
        Request::Add { id, producer, .. }
        | Request::AddGroup { id, producer, .. }
        | Request::Stage { id, producer, .. }
        | Request::End { id, producer, .. }
        | Request::Produce { id: Some(id), producer: Some(producer), .. } => Some((id, *producer)),
        _ => None,
    }
}

/// Whether a request that arrives now comes from a former owner. A retried EndTxn counts as coming from the producer
/// that it returned.
#[must_use]
pub fn is_fenced(exchange: &Exchange, history: &History) -> bool {
    let ended = exchange.attempt.filter(|_| matches!(exchange.request, Request::End { .. }));
    let successor = ended.and_then(|attempt| history.attempts[attempt].successor);
    owner(&exchange.request).is_some_and(|(id, producer)| history.is_fenced(id, successor.unwrap_or(producer)))
}

/// Checks the response to a fenced producer. A duplicate of a batch stored earlier may still be acknowledged.
pub fn check(answered: &Answered) {
    if !answered.exchange.fenced {
        return;
    }
    match &answered.reply {
        ClientReply::Refused(_) => {}
        ClientReply::Produced(at) => assert!(*at < answered.exchange.log_end, "P4: a former owner wrote: {answered:?}"),
        _ => panic!("P4: a former owner is obeyed: {answered:?}"),
    }
}

/// Checks that no InitProducerId which a client has given up fences the producer that the same client has got since.
pub fn check_own_init(answered: &Answered, history: &mut History) {
    let Exchange { who, request: Request::Init { .. }, connection: Some(connection), .. } = answered.exchange else {
        return;
    };
    if matches!(answered.reply, ClientReply::Producer(_)) {
        let before = history.initialized.insert(who, connection);
        assert!(before.is_none_or(|before| before <= connection), "P4: a client has fenced itself: {answered:?}");
    }
}
