//! S3, as SeaweedFS serves it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use oncelog_backends::bucket::S3KeySource;
use oncelog_cluster::backend::BucketObjects;
use oncelog_test_support::child::{eventually, now};
use oncelog_test_support::servers::{Keys, Seaweed};

use crate::objects::{self, assert_all_say, noise};
use crate::{SECRET, assert_says, check, in_async_code};

pub(crate) fn all() {
    let server = Seaweed::start();
    let bucket = open(&server.url(), &server.endpoint(), Seaweed::KEYS);
    objects::all(&*bucket);
    let most_bytes = server.disk_bytes();
    check("a prefix is optional, and hides its neighbors", || prefixes(&server));
    check("a wrong bucket, key or right never looks like a missing object", || mistakes(&server));
    check("a silent server is given up", || silence(&server, &*bucket));
    check("deleted objects free their space", || {
        eventually("free space", || (server.disk_bytes() + (1 << 19) < most_bytes).then_some(()));
    });
    check("async code may open and drop a bucket", || {
        in_async_code(|| drop((bucket, open(&server.url(), &server.endpoint(), Seaweed::KEYS))));
    });
}

pub(crate) fn restart() {
    let mut server = Seaweed::start();
    let bucket = open(&server.url(), &server.endpoint(), Seaweed::KEYS);
    bucket.put("id/kept", Bytes::from("kept")).unwrap();
    check("a stopped server fails at once, and a restarted one is found", || {
        server.stop();
        assert_says(bucket.get("id/kept", None), &["refuses connections", "cluster.bucket_endpoint"]);
        server.start_again();
        assert_eq!(eventually("the object", || bucket.get("id/kept", None).ok()), Some(Bytes::from("kept")));
    });
}

pub(crate) fn open(url: &str, endpoint: &str, keys: Keys) -> Arc<dyn BucketObjects> {
    let variables = [("AWS_ACCESS_KEY_ID", keys.id), ("AWS_SECRET_ACCESS_KEY", keys.secret)];
    objects::open(url, Some(endpoint), S3KeySource::Keys, &variables)
}

fn prefixes(server: &Seaweed) {
    let at = |path: &str| open(&format!("s3://{}{path}", Seaweed::BUCKET), &server.endpoint(), Seaweed::KEYS);
    at("/a/b=c/").put("id/1", Bytes::from("x")).unwrap();
    assert_eq!(at("").get("a/b=c/id/1", None), Ok(Some(Bytes::from("x"))));
    assert_eq!(at("/").list("a").unwrap()[0].name, "b=c/id/1");
    assert_eq!(at("").folders().unwrap(), ["a"]);
    assert_eq!(at("/a/b=c").folders().unwrap(), ["id"]);
    assert_eq!(at("/a/b").folders(), Ok(Vec::new()));
}

fn mistakes(server: &Seaweed) {
    let (url, endpoint, keys) = (server.url(), server.endpoint(), Seaweed::KEYS);
    assert_says(open("s3://missing/x", &endpoint, keys).put("id/1", Bytes::new()), &["the bucket missing"]);
    let missing = open("s3://missing/x", &endpoint, keys);
    let parts = ["does not exist", "cluster.bucket"];
    assert_says(missing.get("id/1", None), &parts);
    assert_says(missing.list("id"), &parts);
    assert_says(missing.folders(), &parts);
    assert_all_say(&*open(&url, &endpoint, Keys { id: SECRET, ..keys }), &["AWS_ACCESS_KEY_ID"]);
    assert_all_say(&*open(&url, &endpoint, Keys { secret: SECRET, ..keys }), &["AWS_SECRET_ACCESS_KEY"]);
    assert_all_say(&*open(&url, &endpoint, Seaweed::FOREIGN_KEYS), &["denies", "cluster.bucket_credentials"]);

    open(&url, &endpoint, keys).put("id/kept", Bytes::from("kept")).unwrap();
    let reader = open(&url, &endpoint, Seaweed::READ_ONLY_KEYS);
    assert_says(reader.put("id/1", noise(8 << 20)), &["the permission to write objects"]);
    assert_says(reader.delete(&["id/kept".to_owned()]), &["the permission to delete objects"]);
    assert_eq!(reader.get("id/kept", None), Ok(Some(Bytes::from("kept"))));
}

fn silence(server: &Seaweed, bucket: &dyn BucketObjects) {
    server.pause();
    let began = now();
    let ends_within = |seconds| assert!(began.elapsed() < Duration::from_secs(seconds), "{:?}", began.elapsed());
    std::thread::scope(|scope| {
        scope.spawn(|| assert_says(bucket.put("id/large", noise(16 << 20)), &["did not respond"]));
        std::thread::scope(|scope| {
            scope.spawn(|| assert_says(bucket.get("id/kept", None), &["did not respond"]));
            scope.spawn(|| assert_says(bucket.list("id"), &["did not respond"]));
            scope.spawn(|| assert_says(bucket.put("id/small", noise(100)), &["did not respond"]));
        });
        ends_within(20);
    });
    // The kernel's buffers can take the whole upload, and the server then gets time to store it.
    ends_within(50);
    server.resume();
    assert_eq!(bucket.get("id/kept", None), Ok(Some(Bytes::from("kept"))));
}
