//! Implements `oncelog healthcheck`.

use std::time::Duration;

use super::admin_client::{AdminPort, AdminRequest, call_admin};

/// Requests `/readyz`. Returns the body, including warnings, if the broker is ready, and otherwise the reason.
pub fn ready(admin: &AdminPort) -> Result<String, String> {
    if admin.address.port == 0 {
        return Err("admin.bind has port 0, so the actual port is unknown: set a fixed port".to_owned());
    }
    let request = AdminRequest { method: "GET", path: "/readyz", operator: None };
    let response = call_admin(admin, &request, Duration::ZERO).map_err(|why| why.to_string())?;
    match response.status {
        200 => Ok(response.body),
        403 | 503 => Err(response.body.trim_end().replace("\n- ", "; ")),
        _ => Err(admin.wrong_service().to_string()),
    }
}
