//! Builds the S3 client from the settings. No error quotes a setting, because a key may have been put there.

use std::path::{Path as FilePath, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};
use object_store::path::Path;
use object_store::{BackoffConfig, RetryConfig};
use reqwest::{NoProxy, Proxy, Url};
use rustls::ClientConfig;

use oncelog_auth::tls::{ServerTrust, client_config, trusting_nobody};
use oncelog_config::{BucketAddressing, BucketDeletes, BucketEncryption};

use super::keys::{ID, KeyFiles, RenewedKeys, SECRET, TOKEN, Token, check_key};
use super::role_keys::RoleKeys;
use super::s3::{Keys, S3};
use super::transport::Transport;
use super::{BucketSettings, S3KeySource, S3RequestOptions};
use crate::files;

/// A retry begins only this soon after the first try, so that a call to a bucket that is away ends after about ten seconds.
const RETRY_WINDOW: Duration = Duration::from_secs(2);
const MISMATCH: &str = "cluster.bucket and the settings beside it do not fit together";
const CONTAINER_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const CONTAINER_TOKEN: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN";
const CONTAINER_TOKEN_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";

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
    let uses_https = !is_plain || settings.credentials == S3KeySource::WebIdentity;
    let proxy = if uses_https { proxy(settings)? } else { None };
    let detour = if proxy.is_some() && !is_plain { " (through HTTPS_PROXY, unless NO_PROXY lists it)" } else { "" };
    let transport = Transport::new(tls_config(settings, uses_https)?, proxy)?;

    let backoff = BackoffConfig { init_backoff: Duration::from_millis(50), max_backoff: RETRY_WINDOW / 4, base: 3.0 };
    let builder = AmazonS3Builder::new()
        .with_bucket_name(name)
        .with_region(&region)
        .with_http_connector(transport)
        .with_retry(RetryConfig { backoff, max_retries: 3, retry_timeout: RETRY_WINDOW });
    let builder = with_address(builder, name, endpoint.as_deref(), settings.policy.addressing)?;
    let (builder, keys) = with_keys(with_policy(builder, &settings.policy)?, settings)?;
    let store = builder.build().map_err(|_| MISMATCH)?;
    let title = format!("the bucket {name} {}", endpoint.map_or(format!("in {region}"), |url| format!("at {url}")));
    S3::new(store, prefix, title + detour, keys)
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

fn with_address(
    builder: AmazonS3Builder,
    name: &str,
    endpoint: Option<&str>,
    addressing: BucketAddressing,
) -> Result<AmazonS3Builder, String> {
    let is_virtual = match addressing {
        BucketAddressing::Path => false,
        BucketAddressing::VirtualHost => true,
        // Amazon's certificate does not cover a bucket's name with dots, and host names have no capitals.
        BucketAddressing::Auto => endpoint.is_none() && is_made_of(name, "-") && name == name.to_lowercase(),
    };
    let builder = builder.with_virtual_hosted_style_request(is_virtual);
    match endpoint {
        Some(endpoint) if is_virtual => {
            let url = base_url(&endpoint.replacen("://", &format!("://{name}."), 1), "").map_err(|_| {
                "cluster.bucket_addressing is virtual-host, so cluster.bucket_endpoint needs a name, not an IP address"
            })?;
            Ok(builder.with_endpoint(url))
        }
        Some(endpoint) => Ok(builder.with_endpoint(endpoint)),
        None => Ok(builder),
    }
}

fn with_policy(mut builder: AmazonS3Builder, policy: &S3RequestOptions<'_>) -> Result<AmazonS3Builder, String> {
    builder = builder.with_disable_bulk_delete(policy.deletes == BucketDeletes::Single);
    if policy.has_checksums {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    policy.kms_key.map_or(Ok(()), |key| check_key("cluster.bucket_kms_key", key))?;
    let with_header = |builder: AmazonS3Builder, value| match "aws_server_side_encryption".parse() {
        Ok(key) => Ok(builder.with_config(key, value)),
        Err(error) => Err(format!("cluster.bucket_encryption cannot be applied: {error}")),
    };
    match (policy.encryption, policy.kms_key, policy.customer_key_file) {
        (BucketEncryption::Default, None, None) => Ok(builder),
        (BucketEncryption::S3, None, None) => with_header(builder, "AES256"),
        (BucketEncryption::Kms, None, None) => with_header(builder, "aws:kms"),
        (BucketEncryption::Dsse, None, None) => with_header(builder, "aws:kms:dsse"),
        (BucketEncryption::Default | BucketEncryption::Kms, Some(key), None) => {
            Ok(builder.with_sse_kms_encryption(key))
        }
        (BucketEncryption::Dsse, Some(key), None) => Ok(builder.with_dsse_kms_encryption(key)),
        (BucketEncryption::Default, None, Some(file)) => Ok(builder.with_ssec_encryption(customer_key(file)?)),
        (BucketEncryption::S3, Some(_), None) => {
            Err("cluster.bucket_kms_key needs cluster.bucket_encryption = kms or dsse".to_owned())
        }
        (_, _, Some(_)) => Err("cluster.bucket_customer_key_file excludes cluster.bucket_encryption and \
                                cluster.bucket_kms_key: keep one kind of encryption"
            .to_owned()),
    }
}

/// It is read once, because no object can be read with another key than it was written with.
fn customer_key(file: &FilePath) -> Result<String, String> {
    let key = files::line(file).map_err(|why| format!("cluster.bucket_customer_key_file: {why}"))?;
    let digits = key.trim().strip_suffix('=').filter(|digits| digits.len() == 43 && is_made_of(digits, "+/"));
    digits.map(|digits| format!("{digits}=")).ok_or_else(|| {
        "cluster.bucket_customer_key_file must hold 32 bytes in base64, as from `openssl rand -base64 32`".to_owned()
    })
}

/// The setting comes first, then a file for each key. As for Amazon's tools, its credentials file yields to plain variables.
fn key_files(settings: &BucketSettings<'_>) -> Result<Option<KeyFiles>, String> {
    let file = |name: &str| variable(settings, &format!("{name}_FILE")).map(PathBuf::from);
    let profile = variable(settings, "AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
    match (settings.keys_file, file(ID), file(SECRET)) {
        (Some(path), ..) => Ok(Some(KeyFiles::Shared { path: path.to_owned(), profile })),
        (None, Some(id), Some(secret)) => {
            let token = file(TOKEN).map(Token::File).or_else(|| variable(settings, TOKEN).map(Token::Variable));
            Ok(Some(KeyFiles::Apart { id, secret, token }))
        }
        (None, None, None) => {
            let path = file("AWS_SHARED_CREDENTIALS").filter(|_| variable(settings, ID).is_none());
            Ok(path.map(|path| KeyFiles::Shared { path, profile }))
        }
        (None, ..) => Err(format!("{ID}_FILE and {SECRET}_FILE need each other: set both, or neither")),
    }
}

fn with_keys(builder: AmazonS3Builder, settings: &BucketSettings<'_>) -> Result<(AmazonS3Builder, Keys), String> {
    let service = match settings.credentials {
        S3KeySource::Keys => match key_files(settings)? {
            Some(files) => {
                let keys = RenewedKeys::new(files).map_err(|why| format!("the keys for the bucket: {why}"))?;
                let keys = Arc::new(keys);
                return Ok((builder.with_credentials(Arc::clone(&keys) as _), Keys::Files(keys)));
            }
            None => return Ok((with_variables(builder, settings)?, Keys::Fixed)),
        },
        S3KeySource::WebIdentity | S3KeySource::Instance if settings.keys_file.is_some() => {
            return Err("cluster.bucket_keys_file needs cluster.bucket_credentials = keys".to_owned());
        }
        S3KeySource::WebIdentity => "token service",
        S3KeySource::Instance => "metadata service",
    };
    // The library hands out its client for the service only as a part of a store.
    let store = with_variables(builder.clone(), settings)?.build().map_err(|_| MISMATCH)?;
    let keys = Arc::new(RoleKeys::new(Arc::clone(store.credentials()), service));
    Ok((builder.with_credentials(Arc::clone(&keys) as _), Keys::Role(keys)))
}

/// The library asks the machine's metadata address if it is given no other source, or an incomplete one.
fn with_variables(mut builder: AmazonS3Builder, settings: &BucketSettings<'_>) -> Result<AmazonS3Builder, String> {
    let (mode, required, optional): (_, &[_], &[_]) = match settings.credentials {
        S3KeySource::Keys => {
            ("keys", &[(ID, Key::AccessKeyId), (SECRET, Key::SecretAccessKey)], &[(TOKEN, Key::Token)])
        }
        S3KeySource::WebIdentity => (
            "web-identity",
            &[("AWS_WEB_IDENTITY_TOKEN_FILE", Key::WebIdentityTokenFile), ("AWS_ROLE_ARN", Key::RoleArn)],
            &[("AWS_ROLE_SESSION_NAME", Key::RoleSessionName), ("AWS_ENDPOINT_URL_STS", Key::StsEndpoint)],
        ),
        S3KeySource::Instance => (
            "instance",
            &[],
            &[
                ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", Key::ContainerCredentialsRelativeUri),
                (CONTAINER_URI, Key::ContainerCredentialsFullUri),
                (CONTAINER_TOKEN_FILE, Key::ContainerAuthorizationTokenFile),
                ("AWS_EC2_METADATA_SERVICE_ENDPOINT", Key::MetadataEndpoint),
            ],
        ),
    };
    let is_set = |name| variable(settings, name).is_some();
    if let Some((name, _)) = required.iter().find(|(name, _)| !is_set(name)) {
        return Err(format!("{name} is not set, but cluster.bucket_credentials is {mode}, which needs it"));
    }
    if settings.credentials == S3KeySource::Instance && is_set(CONTAINER_URI) && !is_set(CONTAINER_TOKEN_FILE) {
        if is_set(CONTAINER_TOKEN) {
            return Err(format!("{CONTAINER_TOKEN} is not supported: name a file with it in {CONTAINER_TOKEN_FILE}"));
        }
        // The library uses the address only with a file, so it gets an empty one.
        builder = builder.with_config(Key::ContainerAuthorizationTokenFile, "/dev/null");
    }
    for (name, key) in required.iter().chain(optional) {
        let Some(mut value) = variable(settings, name) else { continue };
        if name.contains("ENDPOINT") {
            value = base_url(&value, name)?;
        } else if !name.ends_with("_FILE") {
            check_key(name, &value)?;
        }
        builder = builder.with_config(*key, value);
    }
    Ok(builder)
}

/// Only `https://` addresses go through it, so it sees no key, and no request to a metadata service.
fn proxy(settings: &BucketSettings<'_>) -> Result<Option<Proxy>, String> {
    let Some(url) = given(settings, None, ["HTTPS_PROXY", "https_proxy"]) else { return Ok(None) };
    let proxy = Proxy::https(url).map_err(|_| "HTTPS_PROXY must be a URL such as http://HOST:PORT")?;
    let direct = given(settings, None, ["NO_PROXY", "no_proxy"]);
    Ok(Some(proxy.no_proxy(direct.as_deref().and_then(NoProxy::from_string))))
}

/// Without `is_used` it trusts nobody, so that a machine without CAs can use an `http://` endpoint.
fn tls_config(settings: &BucketSettings<'_>, is_used: bool) -> Result<ClientConfig, String> {
    let config = match variable(settings, "AWS_CA_BUNDLE") {
        _ if !is_used => trusting_nobody(),
        Some(file) => client_config(&ServerTrust::file(Some(FilePath::new(&file))), None)
            .map_err(|why| format!("AWS_CA_BUNDLE: {why}")),
        None => {
            client_config(&ServerTrust::System, None).map_err(|why| format!("{why} for the bucket in AWS_CA_BUNDLE"))
        }
    };
    config.map(Arc::unwrap_or_clone)
}
