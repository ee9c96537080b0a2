//! Builds the S3 client from the settings. No error quotes a setting, because a key may have been put there.

use std::path::Path as FilePath;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::path::Path;
use object_store::{BackoffConfig, RetryConfig};
use reqwest::Url;
use rustls::ClientConfig;

use oncelog_auth::tls::{Trust, client_config, trusting_nobody};

use super::s3::S3;
use super::transport::Transport;
use super::{BucketSettings, Credentials};

/// A retry begins only this soon after the first try, so that a call to a bucket that is away ends after about ten seconds.
const RETRY_WINDOW: Duration = Duration::from_secs(2);

pub(super) fn open_s3(location: &str, settings: &BucketSettings<'_>) -> Result<S3, String> {
    let (name, prefix) = location.split_once('/').unwrap_or((location, ""));
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !is_made_of(name, "-._") {
        return Err("cluster.bucket lacks a valid name: write it as s3://NAME/PREFIX, without keys".to_owned());
    }
    let prefix = Path::parse(prefix).ok().filter(|_| is_made_of(prefix, "/-._=+!"));
    let prefix =
        prefix.ok_or("the prefix in cluster.bucket must be names of A-Z, a-z, 0-9 and -._=+! between slashes")?;
    let region = given(settings, settings.region, ["AWS_REGION", "AWS_DEFAULT_REGION"]);
    let region = region.unwrap_or_else(|| "us-east-1".to_owned());
    if !is_made_of(&region, "-_") {
        return Err("cluster.bucket_region, or else AWS_REGION, must be a name such as eu-west-1".to_owned());
    }
    let endpoint = given(settings, settings.endpoint, ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]);
    let endpoint = endpoint.map(|url| base_url(&url, "cluster.bucket_endpoint")).transpose()?;
    let is_plain = endpoint.as_ref().is_some_and(|url| url.starts_with("http://"));
    let tls = tls_config(settings, !is_plain || settings.credentials == Credentials::WebIdentity)?;

    let backoff = BackoffConfig { init_backoff: Duration::from_millis(50), max_backoff: RETRY_WINDOW / 4, base: 3.0 };
    let builder = with_credentials(AmazonS3Builder::new(), settings)?
        .with_bucket_name(name)
        .with_region(&region)
        .with_http_connector(Transport::new(tls)?)
        .with_retry(RetryConfig { backoff, max_retries: 3, retry_timeout: RETRY_WINDOW });
    let builder = match &endpoint {
        Some(endpoint) => builder.with_endpoint(endpoint),
        // Amazon's certificate does not cover a bucket's name with dots, and host names have no capitals.
        None => builder.with_virtual_hosted_style_request(is_made_of(name, "-") && name == name.to_lowercase()),
    };
    let store = builder.build().map_err(|_| "cluster.bucket and the settings beside it do not fit together")?;
    let title = format!("the bucket {name} {}", endpoint.map_or(format!("in {region}"), |url| format!("at {url}")));
    S3::new(store, prefix, title, settings.credentials)
}

fn is_made_of(text: &str, punctuation: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}

/// A variable that was filled from a file often ends with a line break.
fn variable(settings: &BucketSettings<'_>, name: &str) -> Option<String> {
    (settings.env)(name).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

fn given(settings: &BucketSettings<'_>, setting: Option<&str>, variables: [&str; 2]) -> Option<String> {
    let setting = setting.map(str::trim).filter(|value| !value.is_empty()).map(str::to_owned);
    setting.or_else(|| variables.iter().find_map(|name| variable(settings, name)))
}

/// Returns the URL without a slash at its end. The library panics on one that it cannot parse.
fn base_url(text: &str, setting: &str) -> Result<String, String> {
    let is_base = |url: &Url| {
        let has_more = !url.username().is_empty() || url.password().or(url.query()).or(url.fragment()).is_some();
        ["http", "https"].contains(&url.scheme()) && !has_more && url.as_str().parse::<hyper::Uri>().is_ok()
    };
    let url = Url::parse(text).ok().filter(is_base).map(|url| url.as_str().trim_end_matches('/').to_owned());
    url.ok_or_else(|| format!("{setting} must be a URL such as https://HOST:PORT or http://HOST:PORT, without keys"))
}

/// The library asks the machine's metadata address if it is given no other source, so the first two arms must fail rather
/// than leave theirs incomplete.
fn with_credentials(mut builder: AmazonS3Builder, settings: &BucketSettings<'_>) -> Result<AmazonS3Builder, String> {
    let (mode, required, optional): (_, &[_], &[_]) = match settings.credentials {
        Credentials::Keys => (
            "keys",
            &[("AWS_ACCESS_KEY_ID", Key::AccessKeyId), ("AWS_SECRET_ACCESS_KEY", Key::SecretAccessKey)],
            &[("AWS_SESSION_TOKEN", Key::Token)],
        ),
        Credentials::WebIdentity => (
            "web-identity",
            &[("AWS_WEB_IDENTITY_TOKEN_FILE", Key::WebIdentityTokenFile), ("AWS_ROLE_ARN", Key::RoleArn)],
            &[("AWS_ROLE_SESSION_NAME", Key::RoleSessionName), ("AWS_ENDPOINT_URL_STS", Key::StsEndpoint)],
        ),
        Credentials::Instance => (
            "instance",
            &[],
            &[
                ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", Key::ContainerCredentialsRelativeUri),
                ("AWS_CONTAINER_CREDENTIALS_FULL_URI", Key::ContainerCredentialsFullUri),
                ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", Key::ContainerAuthorizationTokenFile),
                ("AWS_EC2_METADATA_SERVICE_ENDPOINT", Key::MetadataEndpoint),
            ],
        ),
    };
    if let Some((name, _)) = required.iter().find(|(name, _)| variable(settings, name).is_none()) {
        return Err(format!("{name} is not set, but cluster.bucket_credentials is {mode}, which needs it"));
    }
    for (name, key) in required.iter().chain(optional) {
        let Some(mut value) = variable(settings, name) else { continue };
        if name.contains("ENDPOINT") {
            value = base_url(&value, name)?;
        } else if !name.ends_with("_FILE") && !value.chars().all(|c| c.is_ascii_graphic()) {
            // The library panics on a key that does not fit into a header.
            return Err(format!("{name} has a space, a line break or a character outside ASCII"));
        }
        builder = builder.with_config(*key, value);
    }
    Ok(builder)
}

/// Without `is_used` it trusts nobody, so that a machine without CAs can use an `http://` endpoint.
fn tls_config(settings: &BucketSettings<'_>, is_used: bool) -> Result<ClientConfig, String> {
    let config = match variable(settings, "AWS_CA_BUNDLE") {
        _ if !is_used => trusting_nobody(),
        Some(file) => {
            client_config(&Trust::file(Some(FilePath::new(&file))), None).map_err(|why| format!("AWS_CA_BUNDLE: {why}"))
        }
        None => client_config(&Trust::System, None).map_err(|why| format!("{why} for the bucket in AWS_CA_BUNDLE")),
    };
    config.map(Arc::unwrap_or_clone)
}
