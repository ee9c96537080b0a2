//! SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677), both sides. As in Kafka, there is no SASLprep and no channel
//! binding.

use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::{digest, hmac, pbkdf2};

use oncelog_engine::access::{MAX_ITERATIONS, MIN_ITERATIONS, ScramCredential, ScramMechanism};

use super::{AuthError, random, same_secret};

/// Kafka's default number of PBKDF2 iterations.
pub const DEFAULT_ITERATIONS: u32 = 4096;
pub(crate) const SALT_BYTES: usize = 26;
/// The maximum size of a message. The first two messages are kept until the proof arrives.
const MESSAGE_BYTES: usize = 4096;

fn hmac_of(mechanism: ScramMechanism) -> hmac::Algorithm {
    match mechanism {
        ScramMechanism::Sha256 => hmac::HMAC_SHA256,
        ScramMechanism::Sha512 => hmac::HMAC_SHA512,
    }
}

fn derivation_of(mechanism: ScramMechanism) -> pbkdf2::Algorithm {
    match mechanism {
        ScramMechanism::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
        ScramMechanism::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
    }
}

pub(super) fn sign(mechanism: ScramMechanism, key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac_of(mechanism), key), text.as_bytes()).as_ref().to_vec()
}

fn hash(mechanism: ScramMechanism, bytes: &[u8]) -> Vec<u8> {
    digest::digest(hmac_of(mechanism).digest_algorithm(), bytes).as_ref().to_vec()
}

fn xor(a: &[u8], b: &[u8]) -> Vec<u8> {
    a.iter().zip(b).map(|(a, b)| a ^ b).collect()
}

/// Returns one base-36 digit for each byte, which is the form of salts and nonces in Kafka's Java code.
pub(super) fn base36(bytes: &[u8]) -> String {
    bytes.iter().filter_map(|byte| char::from_digit(u32::from(byte % 36), 36)).collect()
}

fn new_nonce() -> String {
    base36(&random::<SALT_BYTES>())
}

pub fn new_salt() -> Vec<u8> {
    new_nonce().into_bytes()
}

/// Computes `SaltedPassword`, which AlterUserScramCredentials carries. This takes milliseconds.
pub fn salted_password(mechanism: ScramMechanism, password: &[u8], salt: &[u8], iterations: u32) -> Vec<u8> {
    let mut salted = vec![0; mechanism.key_bytes()];
    let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    pbkdf2::derive(derivation_of(mechanism), iterations, salt, password, &mut salted);
    salted
}

/// Derives the stored credential from a salted password.
pub fn credential_from_salted(
    mechanism: ScramMechanism,
    salted: &[u8],
    salt: &[u8],
    iterations: u32,
) -> ScramCredential {
    let stored_key = hash(mechanism, &sign(mechanism, salted, "Client Key"));
    ScramCredential { iterations, salt: salt.to_vec(), stored_key, server_key: sign(mechanism, salted, "Server Key") }
}

/// Derives the stored credential from a password and a new salt. This takes milliseconds.
pub fn credential(mechanism: ScramMechanism, password: &[u8], iterations: u32) -> ScramCredential {
    let salt = new_salt();
    credential_from_salted(mechanism, &salted_password(mechanism, password, &salt, iterations), &salt, iterations)
}

/// Returns whether the credential was derived from this password. This takes milliseconds.
pub fn matches(mechanism: ScramMechanism, stored: &ScramCredential, password: &[u8]) -> bool {
    let salted = salted_password(mechanism, password, &stored.salt, stored.iterations);
    same_secret(&hash(mechanism, &sign(mechanism, &salted, "Client Key")), &stored.stored_key)
}

fn text(message: &[u8]) -> Option<&str> {
    std::str::from_utf8(message).ok().filter(|text| text.len() <= MESSAGE_BYTES && !text.contains('\0'))
}

/// The value of the next attribute, which must have this name.
fn attribute<'a>(attributes: &mut impl Iterator<Item = &'a str>, name: char) -> Option<&'a str> {
    attributes.next()?.strip_prefix(name)?.strip_prefix('=').filter(|value| !value.is_empty())
}

/// Decodes a `saslname`.
fn unescape(name: &str) -> Option<String> {
    let mut pieces = name.split('=');
    let mut plain = pieces.next()?.to_owned();
    for piece in pieces {
        let (code, rest) = piece.split_at_checked(2)?;
        plain.push(match code {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        plain.push_str(rest);
    }
    Some(plain)
}

/// Strips a GS2 header without channel binding. Returns the authorization id, which may be empty, and the rest.
pub(super) fn split_gs2(message: &str) -> Option<(String, &str)> {
    let (acts_as, rest) = message.strip_prefix("n,")?.split_once(',')?;
    Some((if acts_as.is_empty() { String::new() } else { unescape(acts_as.strip_prefix("a=")?)? }, rest))
}

/// A client's first message.
#[derive(Debug)]
pub struct ClientFirst<'a> {
    /// The user name, decoded.
    pub user: String,
    /// The client's part of the nonce.
    pub nonce: &'a str,
    header: &'a str,
    bare: &'a str,
}

/// Parses a client's first message (S-831). Channel binding, delegation tokens and acting as another user are refused.
pub fn parse_client_first(message: &[u8]) -> Result<ClientFirst<'_>, AuthError> {
    const MALFORMED: AuthError = AuthError::Malformed("first SCRAM message");
    let message = text(message).ok_or(MALFORMED)?;
    if message.starts_with("y,") || message.starts_with("p=") {
        return Err(AuthError::Unsupported("channel binding"));
    }
    let (acts_as, bare) = split_gs2(message).ok_or(MALFORMED)?;
    let mut attributes = bare.split(',');
    let user = attribute(&mut attributes, 'n').and_then(unescape).ok_or(MALFORMED)?;
    let nonce = attribute(&mut attributes, 'r').filter(|nonce| nonce.bytes().all(|byte| byte.is_ascii_graphic()));
    if attributes.any(|extension| extension.eq_ignore_ascii_case("tokenauth=true")) {
        return Err(AuthError::Unsupported("a delegation token"));
    }
    if !acts_as.is_empty() && acts_as != user {
        return Err(AuthError::AuthorizationId);
    }
    Ok(ClientFirst { user, nonce: nonce.ok_or(MALFORMED)?, header: message.strip_suffix(bare).ok_or(MALFORMED)?, bare })
}

/// A client's final message.
pub struct ClientFinal<'a> {
    /// The client's nonce followed by the server's.
    pub nonce: &'a str,
    header: Vec<u8>,
    without_proof: &'a str,
    proof: Vec<u8>,
}

/// Reads a client's final message (S-834).
pub fn parse_client_final(message: &[u8]) -> Result<ClientFinal<'_>, AuthError> {
    let parse = || {
        let (without_proof, proof) = text(message)?.rsplit_once(",p=")?;
        let mut attributes = without_proof.split(',');
        let header = STANDARD.decode(attribute(&mut attributes, 'c')?).ok()?;
        let nonce = attribute(&mut attributes, 'r')?;
        Some(ClientFinal { nonce, header, without_proof, proof: STANDARD.decode(proof).ok()? })
    };
    parse().ok_or(AuthError::Malformed("final SCRAM message"))
}

/// A server's challenge.
#[derive(Debug)]
pub struct ServerFirst<'a> {
    /// The client's nonce followed by the server's.
    pub nonce: &'a str,
    pub salt: Vec<u8>,
    /// The number of PBKDF2 iterations.
    pub iterations: u32,
    whole: &'a str,
}

/// Reads a server's challenge (S-833).
pub fn parse_server_first(message: &[u8]) -> Result<ServerFirst<'_>, AuthError> {
    let parse = || {
        let whole = text(message)?;
        let mut attributes = whole.split(',');
        let nonce = attribute(&mut attributes, 'r')?;
        let salt = STANDARD.decode(attribute(&mut attributes, 's')?).ok()?;
        Some(ServerFirst { nonce, salt, iterations: attribute(&mut attributes, 'i')?.parse().ok()?, whole })
    };
    parse().ok_or(AuthError::Malformed("SCRAM challenge"))
}

/// A server that has sent its challenge.
pub struct ScramServer {
    pub(super) mechanism: ScramMechanism,
    pub(super) user: String,
    header: String,
    client_nonce: String,
    nonce: String,
    transcript: String,
}

impl ScramServer {
    /// Returns the server's state and the challenge to send.
    pub fn new(mechanism: ScramMechanism, first: ClientFirst<'_>, stored: &ScramCredential) -> (Self, Vec<u8>) {
        let nonce = format!("{}{}", first.nonce, new_nonce());
        let challenge = format!("r={nonce},s={},i={}", STANDARD.encode(&stored.salt), stored.iterations);
        let transcript = format!("{},{challenge}", first.bare);
        let header = first.header.to_owned();
        let client_nonce = first.nonce.to_owned();
        (Self { mechanism, user: first.user, header, client_nonce, nonce, transcript }, challenge.into_bytes())
    }

    /// Checks the nonce and the proof, and returns the server's final message (S-835).
    pub fn verify(&self, message: &[u8], stored: &ScramCredential) -> Result<Vec<u8>, AuthError> {
        let last = parse_client_final(message)?;
        // librdkafka before 2.6.1 puts its own nonce in front once more. That one form is as safe as the right one: it
        // holds this exchange's whole nonce, and the proof covers it.
        if last.nonce != self.nonce && last.nonce.strip_prefix(&self.client_nonce) != Some(&self.nonce) {
            return Err(AuthError::Nonce);
        }
        if last.header != self.header.as_bytes() || last.proof.len() != self.mechanism.key_bytes() {
            return Err(AuthError::Malformed("final SCRAM message"));
        }
        let signed = format!("{},{}", self.transcript, last.without_proof);
        let client_key = xor(&last.proof, &sign(self.mechanism, &stored.stored_key, &signed));
        if !same_secret(&hash(self.mechanism, &client_key), &stored.stored_key) {
            return Err(AuthError::credentials(&self.user));
        }
        Ok(format!("v={}", STANDARD.encode(sign(self.mechanism, &stored.server_key, &signed))).into_bytes())
    }
}

/// The client's side of one exchange.
pub struct ScramClient {
    mechanism: ScramMechanism,
    password: String,
    nonce: String,
    bare: String,
    server_signature: Option<Vec<u8>>,
}

impl ScramClient {
    pub fn new(mechanism: ScramMechanism, user: &str, password: &str) -> Self {
        Self::with_nonce(mechanism, user, password, new_nonce())
    }

    pub(super) fn with_nonce(mechanism: ScramMechanism, user: &str, password: &str, nonce: String) -> Self {
        let bare = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        Self { mechanism, password: password.to_owned(), nonce, bare, server_signature: None }
    }

    pub fn first(&self) -> Vec<u8> {
        format!("n,,{}", self.bare).into_bytes()
    }

    /// Returns the client's final message. Fails if the challenge is malformed, belongs to another exchange, or has an
    /// iteration count that Kafka does not allow.
    pub fn prove(&mut self, server_first: &[u8]) -> Result<Vec<u8>, AuthError> {
        let mechanism = self.mechanism;
        let challenge = parse_server_first(server_first)?;
        if challenge.nonce.strip_prefix(&self.nonce).is_none_or(str::is_empty) {
            return Err(AuthError::Nonce);
        }
        if !(MIN_ITERATIONS..=MAX_ITERATIONS).contains(&challenge.iterations) {
            return Err(AuthError::Unsupported("the server's number of SCRAM iterations"));
        }
        let salted = salted_password(mechanism, self.password.as_bytes(), &challenge.salt, challenge.iterations);
        let keys = credential_from_salted(mechanism, &salted, &challenge.salt, challenge.iterations);
        let without_proof = format!("c=biws,r={}", challenge.nonce);
        let signed = format!("{},{},{without_proof}", self.bare, challenge.whole);
        let proof = xor(&sign(mechanism, &salted, "Client Key"), &sign(mechanism, &keys.stored_key, &signed));
        self.server_signature = Some(sign(mechanism, &keys.server_key, &signed));
        Ok(format!("{without_proof},p={}", STANDARD.encode(proof)).into_bytes())
    }

    /// Checks that the server's final message proves that the server has the user's credential.
    pub fn verify(&self, server_final: &[u8]) -> Result<(), AuthError> {
        let given = text(server_final).and_then(|text| STANDARD.decode(attribute(&mut text.split(','), 'v')?).ok());
        let both = given.zip(self.server_signature.as_ref());
        both.is_some_and(|(given, right)| same_secret(&given, right)).then_some(()).ok_or(AuthError::ServerSignature)
    }
}
