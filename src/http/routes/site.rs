//! What a handler knows of its port.

use std::sync::Arc;

use hyper::StatusCode;
use serde::Serialize;

use crate::ApiError;
use crate::admin::{AdminState, BrokerOps};
use crate::console::Console;
use crate::response::OpsError;
use crate::{ApiReply, ApiResult};

pub(crate) enum Site {
    Admin(AdminState),
    Console(Arc<Console>),
}

impl Site {
    /// Fails while there is no broker.
    pub(crate) fn ops(&self) -> Result<&Arc<BrokerOps>, ApiError> {
        match self {
            Self::Admin(AdminState::Running(ops)) => Ok(ops),
            Self::Admin(AdminState::Waiting { why, .. }) => Err(ApiError::unavailable(why.lock().clone())),
            Self::Console(console) => Ok(&console.ops),
        }
    }

    pub(crate) fn reply(&self, body: impl Serialize) -> ApiResult {
        self.reply_with(StatusCode::OK, body)
    }

    /// People read the admin port's responses in a terminal, so those are indented.
    pub(crate) fn reply_with(&self, status: StatusCode, body: impl Serialize) -> ApiResult {
        let bytes = match self {
            Self::Admin(_) => (serde_json::to_string_pretty(&body).map_err(ApiError::internal)? + "\n").into_bytes(),
            Self::Console(console) => console.json(body)?,
        };
        Ok(ApiReply::Json(status, bytes))
    }

    /// The commands print the admin port's errors, so those name a command.
    pub(crate) fn refused(&self, why: OpsError) -> ApiError {
        if why == OpsError::Unknown && matches!(self, Self::Admin(_)) {
            ApiError::unknown("there is no such transactional id (`oncelog txn list` shows those that exist)")
        } else {
            why.into()
        }
    }
}
