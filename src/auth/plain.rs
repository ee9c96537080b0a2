//! SASL/PLAIN (RFC 4616).

use super::AuthError;

/// Returns the user and the password, neither of which may be empty (S-821). Acting as another user is refused (S-823).
pub fn parse(message: &[u8]) -> Result<(&str, &str), AuthError> {
    const MALFORMED: AuthError = AuthError::Malformed("PLAIN message");
    let mut parts = std::str::from_utf8(message).map_err(|_| MALFORMED)?.split('\0');
    let [Some(acts_as), Some(user), Some(password), None] = std::array::from_fn(|_| parts.next()) else {
        return Err(MALFORMED);
    };
    if user.is_empty() || password.is_empty() {
        return Err(MALFORMED);
    }
    if !acts_as.is_empty() && acts_as != user {
        return Err(AuthError::AuthorizationId);
    }
    Ok((user, password))
}

/// Builds the client's message.
pub fn message(user: &str, password: &str) -> Vec<u8> {
    format!("\0{user}\0{password}").into_bytes()
}
