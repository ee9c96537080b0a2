//! SASL/OAUTHBEARER (RFC 7628) with signed JSON Web Tokens (RFC 7519). Only public-key algorithms are accepted.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;
use serde_json::Value;

use super::{AuthError, scram};

/// A client's message.
pub struct BearerMessage<'a> {
    /// The authorization id; empty if there is none.
    pub acts_as: String,
    pub token: &'a str,
}

/// Parses a client's message (S-841). Extensions are ignored.
pub fn parse(message: &[u8]) -> Result<BearerMessage<'_>, AuthError> {
    let parse = || {
        let (acts_as, rest) = scram::split_gs2(std::str::from_utf8(message).ok()?)?;
        let mut pairs = rest.strip_prefix('\x01')?.strip_suffix("\x01\x01")?.split('\x01');
        let (scheme, token) = pairs.find_map(|pair| pair.strip_prefix("auth="))?.split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then(|| BearerMessage { acts_as, token: token.trim() })
    };
    parse().ok_or(AuthError::Malformed("OAUTHBEARER message"))
}

/// Builds the client's message.
pub fn message(token: &str) -> Vec<u8> {
    format!("n,,\x01auth=Bearer {token}\x01\x01").into_bytes()
}

/// The claims that a token must have.
#[derive(Debug, Clone)]
pub struct ExpectedClaims {
    /// The required `iss`, if it is checked.
    pub issuer: Option<String>,
    /// The token's `aud` must contain one of these. If the list is empty, the token must have no `aud`.
    pub audiences: Vec<String>,
    /// The claim that names the user.
    pub subject_claim: String,
    /// How far the issuer's clock may differ from ours (S-843).
    pub skew_ms: i64,
}

/// The claims of a valid token.
#[derive(Debug, PartialEq, Eq)]
pub struct TokenClaims {
    pub subject: String,
    /// The remaining validity, always above 0.
    pub lifetime_ms: i64,
}

/// The signing keys of a JWKS document (RFC 7517).
#[derive(Debug, Default)]
pub struct TokenKeySet(Vec<Key>);

#[derive(Debug)]
struct Key {
    id: Option<String>,
    algorithm: Option<String>,
    public: Public,
}

#[derive(Debug)]
enum Public {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    /// A curve has one algorithm, which is named here.
    Curve(&'static str, UnparsedPublicKey<Vec<u8>>),
}

/// A token's header. It is parsed before the signature is checked, so no other field is kept.
#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<serde::de::IgnoredAny>,
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

impl TokenKeySet {
    /// Parses a JWKS document, and skips keys of unsupported types and uses.
    pub fn parse(json: &[u8]) -> Result<Self, String> {
        let document: Value = serde_json::from_slice(json).map_err(|error| format!("it is not JSON: {error}"))?;
        let keys = document.get("keys").and_then(Value::as_array).ok_or("it has no list named \"keys\"")?;
        Ok(Self(keys.iter().filter_map(Key::parse).collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks a token's signature and claims (S-843).
    pub fn verify(&self, token: &str, expected: &ExpectedClaims, now_ms: i64) -> Result<TokenClaims, AuthError> {
        const MALFORMED: AuthError = AuthError::Token("is not a JSON Web Token");
        let (signed, signature) = token.rsplit_once('.').ok_or(MALFORMED)?;
        let (header, claims) = signed.split_once('.').ok_or(MALFORMED)?;
        let header: Header = decode(header).and_then(|json| serde_json::from_slice(&json).ok()).ok_or(MALFORMED)?;
        let signature = decode(signature).ok_or(MALFORMED)?;
        if signature.is_empty() || header.alg.starts_with("HS") {
            return Err(AuthError::Token("is not signed with a public-key algorithm"));
        }
        if header.crit.is_some() {
            return Err(AuthError::Token("has critical extensions"));
        }
        let verdict = self.0.iter().filter_map(|key| key.verify(&header, signed.as_bytes(), &signature)).max();
        if !verdict.ok_or(AuthError::UnknownKey)? {
            return Err(AuthError::Token("has a wrong signature"));
        }
        expected.check(&decode(claims).and_then(|json| serde_json::from_slice(&json).ok()).ok_or(MALFORMED)?, now_ms)
    }
}

impl Key {
    fn parse(key: &Value) -> Option<Self> {
        let text = |name: &str| key.get(name)?.as_str();
        let bytes = |name: &str| decode(text(name)?);
        // Some issuers write numbers with a leading zero, as Java's BigInteger does.
        let number = |name: &str| Some(bytes(name)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>());
        let point = || Some([vec![4], bytes("x")?, bytes("y")?].concat());
        let public = match (text("kty")?, text("crv")) {
            ("RSA", _) => Public::Rsa(RsaPublicKeyComponents { n: number("n")?, e: number("e")? }),
            ("EC", Some("P-256")) => {
                Public::Curve("ES256", UnparsedPublicKey::new(&signature::ECDSA_P256_SHA256_FIXED, point()?))
            }
            ("EC", Some("P-384")) => {
                Public::Curve("ES384", UnparsedPublicKey::new(&signature::ECDSA_P384_SHA384_FIXED, point()?))
            }
            ("OKP", Some("Ed25519")) => {
                Public::Curve("EdDSA", UnparsedPublicKey::new(&signature::ED25519, bytes("x")?))
            }
            _ => return None,
        };
        let id = text("kid").map(str::to_owned);
        let algorithm = text("alg").map(str::to_owned);
        text("use").is_none_or(|purpose| purpose == "sig").then_some(Self { id, algorithm, public })
    }

    /// Returns `None` if the header does not select this key.
    fn verify(&self, header: &Header, signed: &[u8], given: &[u8]) -> Option<bool> {
        if (header.kid.is_some() && header.kid != self.id)
            || self.algorithm.as_ref().is_some_and(|algorithm| *algorithm != header.alg)
        {
            return None;
        }
        match &self.public {
            Public::Curve(algorithm, key) => (*algorithm == header.alg).then(|| key.verify(signed, given).is_ok()),
            Public::Rsa(key) => {
                let padding = match header.alg.as_str() {
                    "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
                    "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
                    "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
                    "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
                    "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
                    "PS512" => &signature::RSA_PSS_2048_8192_SHA512,
                    _ => return None,
                };
                Some(key.verify(padding, signed, given).is_ok())
            }
        }
    }
}

impl ExpectedClaims {
    fn check(&self, claims: &Value, now_ms: i64) -> Result<TokenClaims, AuthError> {
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the cast saturates, and parts of a millisecond do not matter"
        )]
        let until = |time: &Value| Some(((time.as_f64()? * 1000.0) as i64).saturating_sub(now_ms));
        let left_ms = claims.get("exp").and_then(until).ok_or(AuthError::Token("has no expiry time"))?;
        if left_ms <= -self.skew_ms {
            return Err(AuthError::Token("has expired"));
        }
        if claims.get("nbf").is_some_and(|start| until(start).is_none_or(|wait_ms| wait_ms > self.skew_ms)) {
            return Err(AuthError::Token("is not valid yet"));
        }
        if self.issuer.is_some() && claims.get("iss").and_then(Value::as_str) != self.issuer.as_deref() {
            return Err(AuthError::Token("is not from sasl.oauth.issuer"));
        }
        let is_ours = |audience: &Value| self.audiences.iter().any(|expected| audience == expected);
        let is_for_us = match claims.get("aud") {
            None => self.audiences.is_empty(),
            Some(Value::Array(audiences)) => audiences.iter().any(is_ours),
            Some(audience) => is_ours(audience),
        };
        if !is_for_us {
            return Err(AuthError::Token("is not for sasl.oauth.audience"));
        }
        let subject = claims.get(&self.subject_claim).and_then(Value::as_str).filter(|name| !name.trim().is_empty());
        let subject = subject.ok_or(AuthError::Token("names no user in sasl.oauth.subject_claim"))?.to_owned();
        Ok(TokenClaims { subject, lifetime_ms: if left_ms > 0 { left_ms } else { left_ms + self.skew_ms } })
    }
}
