//! Buckets that demand more than plain S3 does, and keys that change. Small servers on loopback play them.

use std::io::{self, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use oncelog_backends::bucket::{self, BucketSettings, S3KeySource, S3RequestOptions};
use oncelog_cluster::backend::BucketObjects;
use oncelog_config::{BucketAddressing, BucketDeletes, BucketEncryption};
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::mocks::{NO_OBJECTS, http, https, listen, read_request, response};
use crate::{Certificates, SECRET, assert_says, check, objects, write_file};

const URL: &str = "s3://name/prefix";
const KEYS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "AKIAFIXED"), ("AWS_SECRET_ACCESS_KEY", SECRET)];

pub(crate) fn all() {
    check("uploads have the headers that a policy demands", headers);
    check("objects are deleted one by one where that is needed", single_deletes);
    check("an error has the service's code and message, and advice only for a known cause", errors);
    check("a missing object may be denied, and one that exists is not taken for missing", denied_reads);
    check("a virtual host is reached through a proxy", proxy);
    check("a bucket with versions is noticed", versions);
    check("keys in files are read again", key_files);
    check("a container's address for keys is used without a token", container_keys);
}

fn open(
    endpoint: &str,
    policy: S3RequestOptions<'_>,
    variables: &[(&str, &str)],
) -> Result<Arc<dyn BucketObjects>, String> {
    let env = &|name: &str| KEYS.iter().chain(variables).find(|it| it.0 == name).map(|it| it.1.to_owned());
    let (endpoint, credentials) = (Some(endpoint), S3KeySource::Keys);
    bucket::open(&BucketSettings { url: URL, endpoint, region: None, credentials, keys_file: None, policy, env })
}

fn refusal(status: &str, code: &str, message: &str) -> String {
    response(status, &format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>"))
}

fn headers() {
    let folder = TempDir::new().unwrap();
    let key_file = write_file(folder.path(), "key", "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=\n");
    let none = S3RequestOptions::NONE;
    for (policy, header) in [
        (S3RequestOptions { encryption: BucketEncryption::S3, ..none }, "x-amz-server-side-encryption: AES256"),
        (S3RequestOptions { encryption: BucketEncryption::Kms, ..none }, "x-amz-server-side-encryption: aws:kms\r"),
        (S3RequestOptions { encryption: BucketEncryption::Dsse, ..none }, "x-amz-server-side-encryption: aws:kms:dsse"),
        (S3RequestOptions { kms_key: Some("alias/own"), ..none }, "encryption-aws-kms-key-id: alias/own"),
        (S3RequestOptions { customer_key_file: Some(&key_file), ..none }, "encryption-customer-key: MDEyMzQ1"),
        (
            S3RequestOptions { has_checksums: true, ..none },
            "x-amz-checksum-sha256: LXEWQrcmsEQBYnyp+6wy9chTD7GQPMTbAiWHF5IaSIE=",
        ),
    ] {
        let endpoint = http(move |head| match head.contains(header) {
            true => response("200 OK", ""),
            false => refusal("403 Forbidden", "AccessDenied", "an explicit deny in a resource-based policy"),
        });
        let put = |policy| open(&endpoint, policy, &[]).unwrap().put("id/1", Bytes::from("x"));
        assert_says(put(none), &["AccessDenied", "an explicit deny"]);
        assert_eq!(put(policy), Ok(()), "{header}");
    }
    let short = write_file(folder.path(), "short", SECRET);
    let refused = |policy| open("http://127.0.0.1:1", policy, &[]).map(drop);
    assert_says(refused(S3RequestOptions { customer_key_file: Some(&short), ..none }), &["32 bytes"]);
    assert_says(refused(S3RequestOptions { kms_key: Some("k"), encryption: BucketEncryption::S3, ..none }), &["kms"]);
    assert_says(
        refused(S3RequestOptions { addressing: BucketAddressing::VirtualHost, ..none }),
        &["not an IP address"],
    );
}

fn single_deletes() {
    let deleted = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&deleted);
    let endpoint = http(move |head| match head.strip_prefix("DELETE /name/prefix/") {
        Some(rest) if rest.starts_with("id/gone ") => refusal("404 Not Found", "NoSuchKey", "no"),
        Some(rest) => {
            noted.lock().push(rest.split(' ').next().unwrap().to_owned());
            response("204 No Content", "")
        }
        None => refusal("400 Bad Request", "NotImplemented", "POST ?delete is not implemented"),
    });
    let names = ["id/1", "id/gone", "id/2"].map(str::to_owned);
    let delete =
        |deletes| open(&endpoint, S3RequestOptions { deletes, ..S3RequestOptions::NONE }, &[]).unwrap().delete(&names);
    assert_says(delete(BucketDeletes::Bulk), &["cluster.bucket_deletes", "NotImplemented"]);
    assert_eq!(delete(BucketDeletes::Single), Ok(()));
    deleted.lock().sort();
    assert_eq!(*deleted.lock(), ["id/1", "id/2"]);
}

fn errors() {
    for (status, code, message) in [
        ("400 Bad Request", "KMS.KMSInvalidStateException", "arn:aws:kms:key/1 is pending deletion"),
        ("403 Forbidden", "AccountProblem", "There is a problem with your account"),
        ("403 Forbidden", "AllAccessDisabled", "All access to this object has been disabled"),
        ("507 Full", "XMinioStorageFull", "Storage backend has reached its minimum free drive threshold"),
    ] {
        let endpoint = http(move |_| refusal(status, code, &format!("\n{message}.")));
        let said = open(&endpoint, S3RequestOptions::NONE, &[]).unwrap().put("id/1", Bytes::new()).unwrap_err().why;
        assert!(said.ends_with(&format!("{code} \"{message}\" when asked to write objects")), "{said}");
        assert!(!said.contains("cluster."), "{said}");
    }
    let echo = http(|head| refusal("400 Bad Request", "InvalidArgument", &head.replace('&', " ")));
    let bucket = open(&echo, S3RequestOptions::NONE, &[("AWS_SESSION_TOKEN", SECRET)]).unwrap();
    let said = bucket.put("id/1", Bytes::new()).unwrap_err().why;
    assert!(said.contains("[hidden]") && !said.contains("AKIAFIXED"), "{said}");
    crate::assert_no_secret(&said);
}

fn denied_reads() {
    let endpoint = http(|head| {
        let object = "<Key>prefix/id/there</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>";
        let more = "<IsTruncated>true</IsTruncated><NextContinuationToken>a</NextContinuationToken>";
        match head.lines().next().filter(|line| line.contains("list-type")) {
            Some(line) if line.contains("there") => {
                response("200 OK", &format!("<ListBucketResult><Contents>{object}</Contents></ListBucketResult>"))
            }
            Some(line) if line.contains("later") => {
                response("200 OK", &format!("<ListBucketResult>{more}</ListBucketResult>"))
            }
            Some(line) if line.contains("missing") => response("200 OK", NO_OBJECTS),
            Some(_) | None => refusal("403 Forbidden", "AccessDenied", ""),
        }
    });
    let bucket = open(&endpoint, S3RequestOptions::NONE, &[]).unwrap();
    assert_eq!(bucket.get("id/missing", None), Ok(None));
    for name in ["id/there", "id/later", "id/unlisted"] {
        assert_says(bucket.get(name, None), &["the permission to read"]);
    }
}

/// No name server is asked, because only the proxy resolves the bucket's host.
fn proxy() {
    let (folder, certificates) = (TempDir::new().unwrap(), Certificates::for_host("CA", "name.s3.invalid"));
    let ca = write_file(folder.path(), "ca", &certificates.ca);
    let server =
        https(&certificates, |head| match head.starts_with("GET /?") && head.contains("host: name.s3.invalid") {
            true => response("200 OK", NO_OBJECTS),
            false => refusal("400 Bad Request", "SecondLevelDomainForbidden", "use a virtual host"),
        });
    let asked = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&asked);
    let proxy = listen(move |mut near| {
        noted.lock().push(read_request(&near, Duration::ZERO)?.lines().next().unwrap().to_owned());
        let far = TcpStream::connect(&server)?;
        near.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        std::thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &far, &mut &near));
            io::copy(&mut &near, &mut &far).map(drop)
        })
    });
    let policy = S3RequestOptions { addressing: BucketAddressing::VirtualHost, ..S3RequestOptions::NONE };
    let url = format!("http://{proxy}");
    let variables = [("AWS_CA_BUNDLE", ca.to_str().unwrap()), ("HTTPS_PROXY", &url), ("NO_PROXY", "a,127.0.0.1")];
    assert_eq!(open("https://s3.invalid", policy, &variables).unwrap().list("id"), Ok(Vec::new()));

    let plain = http(|_| response("200 OK", NO_OBJECTS));
    assert_eq!(open(&plain, S3RequestOptions::NONE, &variables[..2]).unwrap().list("id"), Ok(Vec::new()));
    assert_says(
        open("https://127.0.0.1:1", S3RequestOptions::NONE, &variables).unwrap().list("id"),
        &["refuses", "HTTPS_PROXY"],
    );
    assert_eq!(*asked.lock(), ["CONNECT name.s3.invalid:443 HTTP/1.1"]);
}

fn versions() {
    for (header, keeps) in [("", false), ("\r\nx-amz-version-id: null", false), ("\r\nx-amz-version-id: 3HL4k", true)] {
        let endpoint = http(move |_| response(&format!("200 OK{header}"), ""));
        let bucket = open(&endpoint, S3RequestOptions::NONE, &[]).unwrap();
        bucket.put("id/1", Bytes::new()).unwrap();
        assert_eq!(bucket.keeps_versions(), keeps, "{header}");
    }
}

fn key_files() {
    let folder = TempDir::new().unwrap();
    let valid = Arc::new(Mutex::new(0));
    let current = Arc::clone(&valid);
    let endpoint = http(move |head| {
        let round = *current.lock();
        match head.contains(&format!("Credential=AKIA{round}/")) && head.contains(&format!("token: {SECRET}-{round}")) {
            true => response("200 OK", NO_OBJECTS),
            false => refusal("403 Forbidden", "InvalidAccessKeyId", ""),
        }
    });
    let write = |round: u32| {
        let (id, token) = (format!("AKIA{round}"), format!("{SECRET}-{round}"));
        let own = format!("aws_access_key_id = {id}\naws_secret_access_key = {SECRET}\naws_session_token = {token}");
        let shared = format!("[default]\naws_access_key_id = other\n[broker]\n{own}\n");
        for (name, text) in
            [("id", id), ("secret", SECRET.to_owned()), ("token", token), ("own", own), ("shared", shared)]
        {
            write_file(folder.path(), name, &format!("{text}\n"));
        }
    };
    write(0);
    let [id, secret, token, shared] =
        ["id", "secret", "token", "shared"].map(|it| format!("{}/{it}", folder.path().display()));
    let apart =
        [("AWS_ACCESS_KEY_ID_FILE", &*id), ("AWS_SECRET_ACCESS_KEY_FILE", &secret), ("AWS_SESSION_TOKEN_FILE", &token)];
    let profile = [("AWS_SHARED_CREDENTIALS_FILE", &*shared), ("AWS_PROFILE", "broker")];
    let own = folder.path().join("own");
    let (credentials, policy) = (S3KeySource::Keys, S3RequestOptions::NONE);
    let by_setting = BucketSettings {
        url: URL,
        endpoint: Some(&endpoint),
        region: None,
        credentials,
        keys_file: Some(&own),
        policy,
        env: &|_| None,
    };
    let buckets = [
        open(&endpoint, policy, &apart).unwrap(),
        objects::open(URL, Some(&endpoint), credentials, &profile),
        bucket::open(&by_setting).unwrap(),
    ];
    for round in 1..=3 {
        let before = buckets.each_ref().map(|bucket| bucket.keys_fingerprint());
        *valid.lock() = round;
        buckets.iter().for_each(|bucket| assert_says(bucket.list("id"), &["InvalidAccessKeyId"]));
        write(round);
        for (bucket, before) in buckets.iter().zip(before) {
            assert_eq!(bucket.list("id"), Ok(Vec::new()));
            assert_ne!(bucket.keys_fingerprint().unwrap(), before.unwrap());
        }
    }
    let in_variable = [apart[0], apart[1], ("AWS_SESSION_TOKEN", &format!("{SECRET}-3"))];
    assert_eq!(open(&endpoint, policy, &in_variable).unwrap().list("id"), Ok(Vec::new()));
    for (bucket, name) in buckets.iter().zip(["id", "shared", "own"]) {
        write_file(folder.path(), name, "");
        assert_says(bucket.keys_fingerprint(), &[name]);
        assert_eq!(bucket.list("id"), Ok(Vec::new()), "a file that is being written takes no keys away");
    }
}

fn container_keys() {
    let endpoint = http(|head| match head.contains("Credential=CONTAINER/") {
        true => response("200 OK", NO_OBJECTS),
        false => response("403 Forbidden", ""),
    });
    let keys = r#"{"AccessKeyId":"CONTAINER","SecretAccessKey":"s","Token":"t","Expiration":"2999-01-01T00:00:00Z"}"#;
    let container = http(move |_| response("200 OK", keys));
    let metadata = http(|_| response("404 Not Found", ""));
    let variables =
        [("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*container), ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &metadata)];
    assert_eq!(objects::open(URL, Some(&endpoint), S3KeySource::Instance, &variables).list("id"), Ok(Vec::new()));
}
