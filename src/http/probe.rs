//! `oncelog healthcheck`.

use std::time::Duration;

use super::admin_client::{AdminPort, AdminRequest, call_admin};

/// Asks `/readyz` of the broker whose `admin.bind` is given. Gives what it says when it is ready, warnings included.
///
/// # Errors
/// Why it is not ready, or why it could not be asked, in one sentence.
pub fn ready(admin: &AdminPort) -> Result<String, String> {
    if admin.address.port == 0 {
        return Err("admin.bind has port 0, which any free port may be: write a port to make it known".to_owned());
    }
    let address = &admin.address;
    let request = AdminRequest { method: "GET", path: "/readyz", operator: None };
    let answer = call_admin(admin, &request, Duration::ZERO).map_err(|why| why.to_string())?;
    match answer.status {
        200 => Ok(answer.body),
        403 | 503 => Err(answer.body.trim_end().replace("\n- ", "; ")),
        _ => Err(format!("what answers at {address} is not oncelog's admin port")),
    }
}
