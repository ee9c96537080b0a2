//! Says in one sentence why a request to S3 failed.

use std::{fmt, io};

use hyper::http::request::Parts;
use object_store::client::{HttpError, HttpErrorKind};
use reqwest::Response;
use rustls::CertificateError;

use oncelog_auth::causes;
use oncelog_cluster::backend::Outage;

use super::transport::PATIENCE;

/// It holds nothing of a request, and of an answer only the status, single words and a message without keys.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Failure {
    UnknownHost,
    Unreachable(io::ErrorKind),
    Closed,
    Silent,
    Tls(&'static str),
    NotS3,
    /// A listing ends in the middle, or announces more objects and no way to ask for them.
    CutShort,
    Refused(Refusal),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Refusal {
    pub(super) status: u16,
    /// S3's name for the error, such as `NoSuchKey`. It is empty if the answer has none.
    pub(super) code: String,
    /// The service's own words, which may be empty.
    message: String,
    /// Where the bucket is, if the answer says so.
    region: Option<String>,
}

const CHECK_ENDPOINT: &str = "check cluster.bucket_endpoint";
const MOST_MESSAGE_CHARS: usize = 400;
/// The headers whose whole value is a secret.
const SECRET_HEADERS: [&str; 4] =
    ["authorization", "x-amz-security-token", "x-amz-server-side-encryption-customer-key", "x-aws-ec2-metadata-token"];

/// Yields the contents of the XML elements that begin with `tag`, if they are single words.
fn words<'a>(body: &'a str, tag: &'a str) -> impl Iterator<Item = &'a str> {
    body.split(tag).skip(1).filter_map(|rest| rest.split('<').next()).filter(|text| is_word(text))
}

/// Returns the text of the first XML element that begins with `tag`, which is empty if there is none.
fn element<'a>(body: &'a str, tag: &str) -> &'a str {
    body.split(tag).nth(1).and_then(|rest| rest.split('<').next()).unwrap_or_default().trim()
}

fn is_word(text: &str) -> bool {
    (1..=48).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

pub(super) fn has_parameter(request: &Parts, name: &str) -> bool {
    request.uri.query().unwrap_or_default().split('&').any(|pair| pair.split('=').next() == Some(name))
}

/// Returns what no message may repeat: the key's id, the signature and the tokens.
fn secrets_of(request: &Parts) -> Vec<&str> {
    let headers = SECRET_HEADERS.iter().filter_map(|name| request.headers.get(*name)?.to_str().ok());
    let mut secrets: Vec<&str> = headers.collect();
    let texts = [secrets.first().copied(), request.uri.query()];
    for name in ["Credential=", "Signature=", "WebIdentityToken="] {
        let values = texts.iter().flatten().filter_map(|text| text.split_once(name)?.1.split(['/', ',', '&']).next());
        secrets.extend(values);
    }
    secrets.retain(|secret| !secret.is_empty());
    secrets
}

/// Returns the message that follows the error's code, in one line.
fn message_of(body: &str, code: &str, request: &Parts) -> String {
    let error = body.split("<Error>").find(|error| error.contains(&format!("<Code>{code}<"))).unwrap_or_default();
    let entities = [("&quot;", "'"), ("&#34;", "'"), ("&apos;", "'"), ("&#39;", "'"), ("&amp;", "&")];
    let message =
        entities.iter().fold(element(error, "<Message>").to_owned(), |text, (from, to)| text.replace(from, to));
    let secrets = secrets_of(request);
    let shown = |word| if secrets.iter().any(|secret| str::contains(word, secret)) { "[hidden]" } else { word };
    let words: Vec<&str> = message.split_whitespace().map(shown).collect();
    words.join(" ").trim_end_matches('.').chars().filter(|c| !c.is_control()).take(MOST_MESSAGE_CHARS).collect()
}

impl Failure {
    pub(super) fn of_client(error: &reqwest::Error) -> Self {
        if let Some(error) = causes(error).find_map(|cause| cause.downcast_ref::<rustls::Error>()) {
            return Self::Tls(of_tls(error));
        }
        let system = causes(error).find_map(|cause| cause.downcast_ref::<io::Error>()).map(io::Error::kind);
        if error.is_timeout() {
            Self::Silent
        } else if causes(error).any(|cause| cause.to_string() == "dns error") {
            Self::UnknownHost
        } else if causes(error).filter_map(|cause| cause.downcast_ref()).any(hyper::Error::is_parse) {
            Self::NotS3
        } else {
            system.filter(|_| error.is_connect()).map_or(Self::Closed, Self::Unreachable)
        }
    }

    /// The library would take any page for an empty listing. A deletion of many objects reports its errors with status 200.
    pub(super) fn of_answer(request: &Parts, response: &Response, body: &[u8]) -> Option<Self> {
        let text = || String::from_utf8_lossy(body);
        let code = if !response.status().is_success() {
            words(&text(), "<Code>").next().unwrap_or_default().to_owned()
        } else if has_parameter(request, "list-type") {
            return Self::of_listing(&text());
        } else if has_parameter(request, "delete") {
            words(&text(), "<Code>").find(|code| *code != "NoSuchKey")?.to_owned()
        } else {
            return None;
        };
        let in_header = response.headers().get("x-amz-bucket-region").and_then(|value| value.to_str().ok());
        let region = in_header.filter(|region| is_word(region)).map(str::to_owned);
        let region = region.or_else(|| words(&text(), "<Region>").next().map(str::to_owned));
        let message = message_of(&text(), &code, request);
        Some(Self::Refused(Refusal { status: response.status().as_u16(), code, message, region }))
    }

    fn of_listing(page: &str) -> Option<Self> {
        let Some((_, rest)) = page.split_once("<ListBucketResult") else { return Some(Self::NotS3) };
        let is_empty_element = rest.split_once('>').is_some_and(|(attributes, _)| attributes.ends_with('/'));
        let is_closed = is_empty_element || rest.contains("</ListBucketResult>");
        let has_more = element(rest, "<IsTruncated>").eq_ignore_ascii_case("true");
        let can_go_on = !element(rest, "<NextContinuationToken>").is_empty();
        (!is_closed || has_more && !can_go_on).then_some(Self::CutShort)
    }

    /// Finds the failure that the transport gave to the library. Without one, the library could not read an answer.
    pub(super) fn of_library(error: &object_store::Error) -> Self {
        causes(error).find_map(|cause| cause.downcast_ref::<Self>()).cloned().unwrap_or(Self::NotS3)
    }

    pub(super) fn outage(&self) -> Outage {
        match self {
            Self::UnknownHost | Self::Unreachable(_) | Self::Closed | Self::Silent | Self::CutShort => {
                Outage::Unreachable
            }
            Self::Refused(refusal) if refusal.status == 500 || refusal.code == "InternalError" => Outage::Failed,
            Self::Refused(refusal) if refusal.may_pass() => Outage::Busy,
            Self::Tls(_) | Self::NotS3 | Self::Refused(_) => Outage::Lasting,
        }
    }

    /// The kind tells the library whether to try again. All of our requests may be repeated, but a silent one has used up
    /// the time of its call.
    pub(super) fn into_library_error(self) -> HttpError {
        let may_pass = self.outage() != Outage::Lasting && self != Self::Silent;
        HttpError::new(if may_pass { HttpErrorKind::Request } else { HttpErrorKind::Unknown }, self)
    }

    pub(super) fn has_code(&self, wanted: &str) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.code == wanted)
    }

    /// Continues a sentence that begins with the bucket. `action` is what was asked of it, such as "list objects".
    pub(super) fn predicate(&self, action: &str) -> String {
        match self {
            Self::UnknownHost => format!("{self}: {CHECK_ENDPOINT} and cluster.bucket_region"),
            Self::Unreachable(_) | Self::NotS3 => format!("{self}: {CHECK_ENDPOINT}"),
            Self::Closed | Self::Silent | Self::CutShort | Self::Tls(_) => self.to_string(),
            Self::Refused(refusal) => match refusal.predicate(action) {
                Some(predicate) if refusal.code.is_empty() => predicate,
                Some(predicate) => format!("{predicate} ({refusal})"),
                None => format!("{self} when asked to {action}"),
            },
        }
    }
}

/// Continues a sentence about any server, also one that hands out keys.
impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownHost => f.write_str("has a host name that does not resolve"),
            Self::Unreachable(io::ErrorKind::ConnectionRefused) => f.write_str("refuses connections"),
            Self::Unreachable(kind) => write!(f, "cannot be reached ({kind})"),
            Self::Closed => f.write_str("closed the connection"),
            Self::Silent => write!(f, "did not respond for {} s", PATIENCE.as_secs()),
            Self::Tls(predicate) => f.write_str(predicate),
            Self::CutShort => f.write_str("sent a listing that is cut short"),
            Self::NotS3 => f.write_str("does not respond as S3 does"),
            Self::Refused(Refusal { status, code, .. }) if code.is_empty() => {
                write!(f, "responded with status {status}")
            }
            Self::Refused(refusal) => write!(f, "responded with the error {refusal}"),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { code, message, .. } = self;
        if message.is_empty() { f.write_str(code) } else { write!(f, "{code} \"{message}\"") }
    }
}

impl Refusal {
    /// Status 501 means that the server lacks the operation.
    fn may_pass(&self) -> bool {
        matches!(self.status, 408 | 429 | 502..) || ["RequestTimeout", "SlowDown"].contains(&self.code.as_str())
    }

    /// Returns `None` unless the code tells the cause.
    fn predicate(&self, action: &str) -> Option<String> {
        let keys = "from cluster.bucket_credentials";
        Some(match (self.code.as_str(), self.status) {
            ("NoSuchBucket" | "InvalidBucketName", _) => {
                "does not exist: create it, or correct cluster.bucket".to_owned()
            }
            ("InvalidAccessKeyId", _) => format!("does not know the access key {keys}: check AWS_ACCESS_KEY_ID"),
            ("SignatureDoesNotMatch", _) => format!("refused the secret key {keys}: check AWS_SECRET_ACCESS_KEY"),
            ("ExpiredToken" | "InvalidToken", _) => {
                format!("refused the session token {keys}: check AWS_SESSION_TOKEN")
            }
            ("RequestTimeTooSkewed", _) => "refuses requests because this machine's clock is wrong".to_owned(),
            ("PermanentRedirect" | "AuthorizationHeaderMalformed" | "IllegalLocationConstraintException", _)
            | (_, 301 | 307) => match &self.region {
                Some(region) => format!("is in another region: set cluster.bucket_region to {region}"),
                None => format!("is somewhere else: {CHECK_ENDPOINT} and cluster.bucket_region"),
            },
            ("NotImplemented", _) if action.starts_with("delete") => {
                "cannot delete many objects in one request: set cluster.bucket_deletes to single".to_owned()
            }
            ("AccessDenied", _) | ("", 401 | 403) => format!("denies the keys {keys} the permission to {action}"),
            ("", ..=428) => format!("does not respond as S3 does (status {}): {CHECK_ENDPOINT}", self.status),
            _ => return None,
        })
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other errors have one remedy")]
fn of_tls(error: &rustls::Error) -> &'static str {
    let rustls::Error::InvalidCertificate(error) = error else {
        return "failed in TLS: if it offers none, cluster.bucket_endpoint must begin with http://";
    };
    match error {
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "has a certificate for another name: use a host in cluster.bucket_endpoint that the certificate lists"
        }
        CertificateError::Expired
        | CertificateError::ExpiredContext { .. }
        | CertificateError::NotValidYet
        | CertificateError::NotValidYetContext { .. } => "has a certificate that has expired or is not valid yet",
        _ => "has a certificate that no known CA has issued: name the file of its CA in AWS_CA_BUNDLE",
    }
}

#[cfg(test)]
mod tests {
    use super::{Failure, Outage, Refusal};

    #[test]
    fn only_a_failure_or_a_denial_can_be_that_of_one_object() {
        for (status, code, outage) in [
            (500, "", Outage::Failed),
            (200, "InternalError", Outage::Failed),
            (403, "InvalidObjectState", Outage::Lasting),
            (503, "SlowDown", Outage::Busy),
            (502, "", Outage::Busy),
        ] {
            let refusal = Refusal { status, code: code.to_owned(), message: String::new(), region: None };
            assert_eq!(Failure::Refused(refusal).outage(), outage, "{status} {code}");
        }
    }

    #[test]
    fn a_listing_that_is_cut_short_is_an_error() {
        let page = |inside: &str| format!("<ListBucketResult xmlns=\"a/b\">{inside}</ListBucketResult>");
        let has_more = "<IsTruncated>true</IsTruncated>";
        for (text, is_cut_short) in [
            (page("<IsTruncated>false</IsTruncated>"), false),
            (page(&format!("{has_more}<NextContinuationToken>1/a=</NextContinuationToken>")), false),
            ("<ListBucketResult/>".to_owned(), false),
            (page(has_more), true),
            (page(&format!("{has_more}<NextContinuationToken></NextContinuationToken>")), true),
            (page(&format!("{has_more}<NextMarker>a</NextMarker>")), true),
            ("<ListBucketResult><Contents><Key>a</Key></Contents>".to_owned(), true),
        ] {
            assert_eq!(Failure::of_listing(&text), is_cut_short.then_some(Failure::CutShort), "{text}");
        }
    }
}
