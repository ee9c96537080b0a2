//! What the real servers cannot be made to do, played by small servers on loopback.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use oncelog_backends::bucket::S3KeySource;
use oncelog_test_support::child::{now, until};
use oncelog_test_support::servers::{Postgres, Seaweed};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tempfile::TempDir;

use crate::database::identity;
use crate::objects::{self, assert_all_say, noise};
use crate::{Certificates, SECRET, assert_says, check, s3, write_file};

const URL: &str = "s3://name/prefix";
pub(crate) const NO_OBJECTS: &str = "<ListBucketResult></ListBucketResult>";

pub(crate) fn all() {
    check("an old PostgreSQL and another kind of server are refused", wrong_databases);
    check("the answers of a wrong S3 are explained", wrong_buckets);
    check("a busy S3 is asked again", busy_bucket);
    check("the certificate of S3 is verified", bucket_tls);
    check("keys come from a token service or a metadata service", temporary_keys);
    check("keys stay in use while their renewal fails", failed_renewals);
}

/// Serves each connection on a thread until the program ends, and returns the address.
pub(crate) fn listen(serve: impl Fn(TcpStream) -> io::Result<()> + Send + Sync + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, serve) = (listener.local_addr().unwrap().to_string(), Arc::new(serve));
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let serve = Arc::clone(&serve);
            std::thread::spawn(move || serve(stream));
        }
    });
    address
}

/// Reads a request, with a pause after each 64 KiB of its body, and returns its head.
pub(crate) fn read_request(stream: impl Read, pause: Duration) -> io::Result<String> {
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while reader.read_line(&mut head)? > 2 {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = reader.take(length.unwrap_or(0));
    while io::copy(&mut body.by_ref().take(64 << 10), &mut io::sink())? > 0 {
        std::thread::sleep(pause);
    }
    Ok(head)
}

/// `status` may be followed by headers.
pub(crate) fn response(status: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\nConnection: close\r\nETag: \"1\"\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// Returns the URL of a server that answers a request's head.
pub(crate) fn http(answer: impl Fn(&str) -> String + Send + Sync + 'static) -> String {
    let serve =
        move |stream: TcpStream| (&stream).write_all(answer(&read_request(&stream, Duration::ZERO)?).as_bytes());
    format!("http://{}", listen(serve))
}

/// Like `http`, with TLS. Returns the address.
pub(crate) fn https(certificates: &Certificates, answer: impl Fn(&str) -> String + Send + Sync + 'static) -> String {
    let chain = vec![CertificateDer::from_pem_slice(certificates.server.as_bytes()).unwrap()];
    let key = PrivateKeyDer::from_pem_slice(certificates.key.as_bytes()).unwrap();
    #[expect(deprecated, reason = "ring is the only provider in this build")]
    let config = Arc::new(rustls::ServerConfig::builder().with_no_client_auth().with_single_cert(chain, key).unwrap());
    listen(move |stream| {
        let mut stream = rustls::StreamOwned::new(rustls::ServerConnection::new(Arc::clone(&config)).unwrap(), stream);
        let head = read_request(&mut stream, Duration::ZERO)?;
        stream.write_all(answer(&head).as_bytes())
    })
}

fn wrong_databases() {
    let greeting = |bytes: &'static [u8]| {
        Postgres::url_of(&listen(move |mut stream| {
            stream.read_exact(&mut [0; 8])?;
            stream.write_all(bytes)?;
            io::copy(&mut stream, &mut io::sink()).map(drop)
        }))
    };
    let old = greeting(b"R\0\0\0\x08\0\0\0\0S\0\0\0\x18server_version\x0013.9\0Z\0\0\0\x05I");
    assert_says(identity(&format!("{old}?sslmode=disable"), None), &["PostgreSQL 13.9", "14 or later"]);
    let web = greeting(b"HTTP/1.1 400 Bad Request\r\n\r\n");
    assert_says(identity(&web, None), &["does not respond as PostgreSQL does", "cluster.database"]);
}

fn wrong_buckets() {
    let elsewhere = http(|_| panic!("a redirect was followed"));
    let error =
        |code: &str| format!("<Error><Code>{code}</Code><Message>No.</Message><Region>eu-west-1</Region></Error>");
    for (status, body, parts) in [
        ("404 Not Found", "<html>no</html>".to_owned(), ["does not respond as S3 does", "cluster.bucket_endpoint"]),
        ("404 Not Found", error("NoSuchBucket"), ["does not exist", "cluster.bucket"]),
        ("400 Bad Request", error("AuthorizationHeaderMalformed"), ["cluster.bucket_region", "eu-west-1"]),
        ("301 Moved\r\nx-amz-bucket-region: ap-east-1", String::new(), ["cluster.bucket_region", "ap-east-1"]),
        (&format!("307 Moved\r\nLocation: {elsewhere}"), String::new(), ["somewhere else", "cluster.bucket_endpoint"]),
        ("403 Forbidden", error("RequestTimeTooSkewed"), ["clock", "the bucket name"]),
        ("400 Bad Request", error("ExpiredToken"), ["session token", "cluster.bucket_credentials"]),
        ("503 Busy", error("SlowDown"), ["SlowDown", "when asked to"]),
    ] {
        let answer = response(status, &body);
        assert_all_say(&*s3::open(URL, &http(move |_| answer.clone()), Seaweed::KEYS), &parts);
    }
    let page = s3::open(URL, &http(|_| response("200 OK", "<html></html>")), Seaweed::KEYS);
    assert_says(page.list("id"), &["does not respond as S3 does"]);
    assert_says(page.folders(), &["does not respond as S3 does"]);
    let more = "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>";
    let short = s3::open(URL, &http(|_| response("200 OK", more)), Seaweed::KEYS);
    assert_says(short.list("id"), &["cut short"]);
    assert_says(short.folders(), &["cut short"]);
    assert_says(s3::open(URL, "http://no..name", Seaweed::KEYS).list("id"), &["does not resolve"]);

    let partly = |code: &str| {
        let body = format!(
            "<DeleteResult><Error><Key>prefix/id/1</Key><Code>{code}</Code><Message>no</Message></Error></DeleteResult>"
        );
        s3::open(URL, &http(move |_| response("200 OK", &body)), Seaweed::KEYS).delete(&["id/1".to_owned()])
    };
    assert_says(partly("AccessDenied"), &["the permission to delete objects"]);
    assert_eq!(partly("NoSuchKey"), Ok(()));
}

fn busy_bucket() {
    let calls = AtomicU32::new(0);
    let endpoint = http(move |_| match calls.fetch_add(1, Ordering::Relaxed) {
        0 => response("503 Busy", ""),
        1 => String::new(),
        _ => response("200 OK", ""),
    });
    assert_eq!(s3::open(URL, &endpoint, Seaweed::KEYS).put("id/1", Bytes::from("x")), Ok(()));
}

fn bucket_tls() {
    let (folder, certificates) = (TempDir::new().unwrap(), Certificates::new("right"));
    let address = https(&certificates, |_| response("200 OK", NO_OBJECTS));
    let list = |address: &str, ca: &str| {
        let file = write_file(folder.path(), "ca.crt", ca);
        let variables =
            [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", SECRET), ("AWS_CA_BUNDLE", file.to_str().unwrap())];
        objects::open(URL, Some(&format!("https://{address}")), S3KeySource::Keys, &variables).list("id")
    };
    assert_eq!(list(&address, &certificates.ca), Ok(Vec::new()));
    assert_says(list(&address, &Certificates::new("wrong").ca), &["no known CA", "AWS_CA_BUNDLE"]);
    assert_says(list(&address.replace("127.0.0.1", "localhost"), &certificates.ca), &["another name"]);
    let plain = listen(|mut stream| {
        stream.write_all(response("400 Bad Request", "").as_bytes())?;
        io::copy(&mut stream, &mut io::sink()).map(drop)
    });
    assert_says(list(&plain, &certificates.ca), &["failed in TLS", "http://"]);
}

/// Every source of keys is given an address on loopback.
fn temporary_keys() {
    let endpoint = http(|head| match head.contains("Credential=TEMPORARY/") && head.contains(SECRET) {
        true => response("200 OK", NO_OBJECTS),
        false => response("403 Forbidden", ""),
    });
    let tokens = http(|head| {
        let keys = format!(
            "<AccessKeyId>TEMPORARY</AccessKeyId><SecretAccessKey>{SECRET}</SecretAccessKey>\
             <SessionToken>{SECRET}</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>"
        );
        let result = "AssumeRoleWithWebIdentityResult";
        match head.contains(&format!("WebIdentityToken={SECRET}-right")) {
            true => response("200 OK", &format!("<R><{result}><Credentials>{keys}</Credentials></{result}></R>")),
            false => response("400 Bad Request", &format!("<Code>InvalidIdentityToken</Code>{head}")),
        }
    });
    let asked = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&asked);
    let metadata = http(move |head| {
        counter.fetch_add(1, Ordering::Relaxed);
        let keys = format!(
            r#"{{"AccessKeyId":"TEMPORARY","SecretAccessKey":"{SECRET}","Token":"{SECRET}","Expiration":"2999-01-01T00:00:00Z"}}"#
        );
        response("200 OK", if head.contains("security-credentials/role") { &keys } else { "role" })
    });
    let folder = TempDir::new().unwrap();
    let list = |credentials, token_file: &str| {
        let token_file = folder.path().join(token_file);
        let variables = [
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &*metadata),
            ("AWS_ENDPOINT_URL_STS", &tokens),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", token_file.to_str().unwrap()),
            ("AWS_ROLE_ARN", "arn:aws:iam::1:role/broker"),
            ("AWS_ACCESS_KEY_ID", "STATIC"),
            ("AWS_SECRET_ACCESS_KEY", SECRET),
        ];
        objects::open(URL, Some(&endpoint), credentials, &variables).list("id")
    };
    ["right", "wrong"].iter().for_each(|name| drop(write_file(folder.path(), name, &format!("{SECRET}-{name}"))));
    assert_eq!(list(S3KeySource::WebIdentity, "right"), Ok(Vec::new()));
    assert_says(list(S3KeySource::WebIdentity, "wrong"), &["cluster.bucket_credentials", "InvalidIdentityToken"]);
    assert_says(list(S3KeySource::WebIdentity, "missing"), &["cluster.bucket_credentials", "token file"]);
    assert_says(list(S3KeySource::Keys, "right"), &["denies"]);
    assert_eq!(asked.load(Ordering::Relaxed), 0, "the metadata service was asked without having been chosen");
    assert_eq!(list(S3KeySource::Instance, "wrong"), Ok(Vec::new()));
}

fn failed_renewals() {
    failed_renewal(S3KeySource::WebIdentity, response("400 Bad Request", "<Code>ExpiredTokenException</Code>"));
    failed_renewal(S3KeySource::WebIdentity, response("200 OK", "<html>a proxy's page</html>"));
    failed_renewal(S3KeySource::Instance, response("429 Too Many Requests", ""));
    failed_renewal(S3KeySource::Instance, String::new());
}

/// Keys have numbers, and the service fails while its number is 0. Their date makes a renewal due at every call.
fn failed_renewal(credentials: S3KeySource, failure: String) {
    const DUE: &str = "2001-01-01T00:00:00Z";
    let issued = Arc::new(AtomicU32::new(1));
    let valid = Arc::new(AtomicU32::new(1));
    let number = Arc::clone(&issued);
    let service = http(move |head| {
        let result = "AssumeRoleWithWebIdentityResult";
        let body = match number.load(Ordering::SeqCst) {
            0 => return failure.clone(),
            id if head.contains("WebIdentityToken=") => format!(
                "<R><{result}><Credentials><AccessKeyId>{id}</AccessKeyId><SecretAccessKey>{SECRET}</SecretAccessKey>\
                 <SessionToken>{SECRET}</SessionToken><Expiration>{DUE}</Expiration></Credentials></{result}></R>"
            ),
            id if head.contains("security-credentials/role") => {
                format!(
                    r#"{{"AccessKeyId":"{id}","SecretAccessKey":"{SECRET}","Token":"{SECRET}","Expiration":"{DUE}"}}"#
                )
            }
            _ => "role".to_owned(),
        };
        response("200 OK", &body)
    });
    let number = Arc::clone(&valid);
    let endpoint = http(move |head| match head.contains(&format!("Credential={}/", number.load(Ordering::SeqCst))) {
        true => response("200 OK", NO_OBJECTS),
        false => response("400 Bad Request", "<Code>ExpiredToken</Code>"),
    });
    let folder = TempDir::new().unwrap();
    drop(write_file(folder.path(), "token", SECRET));
    let token_file = folder.path().join("token");
    let variables = [
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &*service),
        ("AWS_ENDPOINT_URL_STS", &service),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", token_file.to_str().unwrap()),
        ("AWS_ROLE_ARN", "arn:aws:iam::1:role/broker"),
    ];
    let bucket = objects::open(URL, Some(&endpoint), credentials, &variables);
    assert_eq!(bucket.list("id"), Ok(Vec::new()));
    issued.store(0, Ordering::SeqCst);
    for _ in 0..3 {
        assert_eq!(bucket.list("id"), Ok(Vec::new()));
    }
    valid.store(2, Ordering::SeqCst);
    assert_says(bucket.list("id"), &["gives no keys", "with the last keys", "ExpiredToken"]);
    issued.store(2, Ordering::SeqCst);
    until("the new keys are in use", || bucket.list("id").is_ok());
}

pub(crate) fn slow_s3() {
    check("a slow upload goes on while it makes progress, and a stalled download does not", || {
        let slow = listen(|stream| {
            read_request(&stream, Duration::from_millis(80))?;
            (&stream).write_all(response("200 OK", "").as_bytes())
        });
        let stalled = listen(|mut stream| {
            read_request(&stream, Duration::ZERO)?;
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf")?;
            io::copy(&mut stream, &mut io::sink()).map(drop)
        });
        let open = |address: &str| s3::open(URL, &format!("http://{address}"), Seaweed::KEYS);
        let began = now();
        std::thread::scope(|scope| {
            scope.spawn(|| assert_says(open(&stalled).get("id/1", None), &["did not respond for 8 s"]));
            assert_eq!(open(&slow).put("id/1", noise(16 << 20)), Ok(()));
        });
        assert!(began.elapsed() > Duration::from_secs(20));
    });
}
