//! The bucket of cluster mode: S3, or a folder.

mod failure;
mod folder;
mod keys;
mod listing;
mod role_keys;
mod s3;
mod settings;
mod transport;

use std::path::Path;
use std::sync::Arc;

use oncelog_cluster::backend::{BucketObjects, Unavailable};
use oncelog_config::{BucketAddressing, BucketDeletes, BucketEncryption};

pub struct BucketSettings<'a> {
    /// `s3://name/prefix` or `file:///folder`.
    pub url: &'a str,
    pub endpoint: Option<&'a str>,
    pub region: Option<&'a str>,
    pub credentials: S3KeySource,
    pub keys_file: Option<&'a Path>,
    pub policy: S3RequestOptions<'a>,
    /// Looks up the `AWS_` variables, and those for a proxy.
    pub env: &'a dyn Fn(&str) -> Option<String>,
}

/// What a service, or the policy of a bucket, demands of requests.
#[derive(Debug, Clone, Copy)]
pub struct S3RequestOptions<'a> {
    pub addressing: BucketAddressing,
    pub deletes: BucketDeletes,
    pub has_checksums: bool,
    pub encryption: BucketEncryption,
    pub kms_key: Option<&'a str>,
    pub customer_key_file: Option<&'a Path>,
}

impl S3RequestOptions<'_> {
    pub const NONE: Self = Self {
        addressing: BucketAddressing::Auto,
        deletes: BucketDeletes::Bulk,
        has_checksums: false,
        encryption: BucketEncryption::Default,
        kms_key: None,
        customer_key_file: None,
    };
}

/// Where the keys for S3 come from. There is no fallback from one source to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum S3KeySource {
    /// `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, and optionally `AWS_SESSION_TOKEN`, as variables or in files.
    Keys,
    /// The token in `AWS_WEB_IDENTITY_TOKEN_FILE` is exchanged for keys of `AWS_ROLE_ARN`.
    WebIdentity,
    /// The metadata service of the container or the machine.
    Instance,
}

/// Checks the settings, without a request. Async code may open and drop a bucket, but not call it.
pub fn open(settings: &BucketSettings<'_>) -> Result<Arc<dyn BucketObjects>, String> {
    match settings.url.trim().split_once("://") {
        Some(("s3", location)) => Ok(Arc::new(settings::open_s3(location, settings)?)),
        Some(("file", path)) => Ok(Arc::new(folder::Folder::new(path)?)),
        _ => Err("cluster.bucket must be a URL such as s3://NAME/PREFIX or file:///DIRECTORY".to_owned()),
    }
}

/// Refuses a name that could lead out of the prefix, or that a folder uses for an unfinished object.
fn check_name(name: &str) -> Result<(), Unavailable> {
    if name.split('/').any(|part| part.is_empty() || part.starts_with('.')) {
        return Err(Unavailable::lasting(format!("{name:?} is not a valid name in the bucket")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_settings_are_explained_and_not_quoted() {
        let keys = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "hunter2")];
        let spaced = [("AWS_ACCESS_KEY_ID", "hunter2\nid"), keys[1]];
        let (local, url) = ("http://127.0.0.1:1", "s3://name/prefix");
        for (url, endpoint, region, credentials, variables, cause) in [
            ("name", local, None, S3KeySource::Keys, &keys[..], "cluster.bucket must be a URL"),
            ("file://folder", local, None, S3KeySource::Keys, &keys, "three slashes"),
            ("s3://id:hunter2@name", local, None, S3KeySource::Keys, &keys, "cluster.bucket lacks a valid name"),
            ("s3://name/a/../b", local, None, S3KeySource::Keys, &keys, "prefix in cluster.bucket"),
            ("s3://name/a?key=hunter2", local, None, S3KeySource::Keys, &keys, "prefix in cluster.bucket"),
            (url, "127.0.0.1:1", None, S3KeySource::Keys, &keys, "cluster.bucket_endpoint"),
            (url, "http://id:hunter2@127.0.0.1:1", None, S3KeySource::Keys, &keys, "cluster.bucket_endpoint"),
            (url, local, Some("eu west"), S3KeySource::Keys, &keys, "cluster.bucket_region"),
            (url, local, None, S3KeySource::Keys, &[], "AWS_ACCESS_KEY_ID is not set"),
            (url, local, None, S3KeySource::Keys, &keys[..1], "AWS_SECRET_ACCESS_KEY is not set"),
            (url, local, None, S3KeySource::Keys, &spaced, "AWS_ACCESS_KEY_ID has"),
            (url, local, None, S3KeySource::WebIdentity, &keys, "AWS_WEB_IDENTITY_TOKEN_FILE is not set"),
        ] {
            let env = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
            let (endpoint, policy) = (Some(endpoint), S3RequestOptions::NONE);
            let settings = BucketSettings { url, endpoint, region, credentials, keys_file: None, policy, env: &env };
            let said = open(&settings).err().unwrap();
            assert!(said.contains(cause) && !said.contains("hunter2"), "{said}");
        }
    }
}
