//! What every bucket must do, and what a folder must do besides.

use std::sync::Arc;

use bytes::Bytes;
use oncelog_backends::bucket::{self, BucketSettings, S3KeySource, S3RequestOptions};
use oncelog_cluster::backend::{BucketObjects, ListedObject};
use tempfile::TempDir;

use crate::{assert_says, check, write_file};

/// The bucket must be empty, and is so again afterwards.
pub(crate) fn all(bucket: &dyn BucketObjects) {
    check("objects and their ranges are read back", || ranges(bucket));
    check("listings are sorted, and end at their folder", || listings(bucket));
    check("a listing and a deletion have more than a thousand names", || many(bucket));
    check("several threads store large objects", || large(bucket));
    assert_eq!(bucket.folders(), Ok(Vec::new()));
}

pub(crate) fn open(
    url: &str,
    endpoint: Option<&str>,
    credentials: S3KeySource,
    variables: &[(&str, &str)],
) -> Arc<dyn BucketObjects> {
    let env = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
    let policy = S3RequestOptions::NONE;
    bucket::open(&BucketSettings { url, endpoint, region: None, credentials, keys_file: None, policy, env: &env })
        .unwrap()
}

/// Returns bytes that do not compress. The block's length is a prime, so that a misplaced part shows.
pub(crate) fn noise(bytes: usize) -> Bytes {
    let states = std::iter::successors(Some(1_u64), |state| Some(state.wrapping_mul(6_364_136_223_846_793_005) | 1));
    let block: Vec<u8> = states.map(|state| state.to_be_bytes()[0]).take(262_147).collect();
    Bytes::from(block.repeat(bytes.div_ceil(block.len()))).slice(..bytes)
}

/// Asserts that every call fails with these words, and that none looks like an empty bucket.
#[track_caller]
pub(crate) fn assert_all_say(bucket: &dyn BucketObjects, parts: &[&str]) {
    assert_says(bucket.put("id/data/1", Bytes::from("x")), parts);
    assert_says(bucket.get("id/data/1", None), parts);
    assert_says(bucket.get("id/data/1", Some(0..1)), parts);
    assert_says(bucket.list("id/data"), parts);
    assert_says(bucket.list_after("id/data", "0", 1), parts);
    assert_says(bucket.folders(), parts);
    assert_says(bucket.delete(&["id/data/1".to_owned()]), parts);
}

fn delete(bucket: &dyn BucketObjects, names: &[&str]) {
    bucket.delete(&names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>()).unwrap();
}

fn ranges(bucket: &dyn BucketObjects) {
    assert_eq!(bucket.get("id/data/1", None), Ok(None));
    // A retry after a lost answer stores an object again.
    (0..2).for_each(|_| bucket.put("id/data/1", Bytes::from("0123456789")).unwrap());
    bucket.put("id/data/empty", Bytes::new()).unwrap();
    for (range, found) in [
        (None, "0123456789"),
        (Some(0..10), "0123456789"),
        (Some(2..5), "234"),
        (Some(8..100), "89"),
        (Some(9..u64::MAX), "9"),
        (Some(3..3), ""),
        (Some(10..12), ""),
        (Some(50..60), ""),
    ] {
        assert_eq!(bucket.get("id/data/1", range.clone()), Ok(Some(Bytes::from(found))), "{range:?}");
        assert_eq!(bucket.get("id/data/empty", range.clone()), Ok(Some(Bytes::new())), "{range:?}");
        assert_eq!(bucket.get("id/data/2", range.clone()), Ok(None), "{range:?}");
    }
    delete(bucket, &[]);
    delete(bucket, &["id/data/1", "id/data/2", "id/data/empty", "other/data/1"]);
    assert_eq!(bucket.get("id/data/1", None), Ok(None));
}

fn listings(bucket: &dyn BucketObjects) {
    assert_eq!((bucket.list("a/data"), bucket.folders()), (Ok(Vec::new()), Ok(Vec::new())));
    let names = ["a-b/data/1", "a/data/2", "a/data/10", "a/data/1-x", "a/data/1/deep", "a/data2/1", "_Z/x", "top"];
    names.iter().for_each(|name| bucket.put(name, Bytes::from(*name)).unwrap());
    let listed = |name: &str| ListedObject { name: name.to_owned(), bytes: ("a/data/".len() + name.len()) as u64 };
    assert_eq!(bucket.list("a/data"), Ok(["1-x", "1/deep", "10", "2"].map(listed).to_vec()));
    assert_eq!(bucket.list("a/dat"), Ok(Vec::new()));
    assert_eq!(bucket.folders().unwrap(), ["_Z", "a", "a-b"]);
    delete(bucket, &["a-b/data/1"]);
    assert_eq!(bucket.folders().unwrap(), ["_Z", "a"]);
    delete(bucket, &names);
}

fn many(bucket: &dyn BucketObjects) {
    let names: Vec<String> = (0..1_010).map(|n| format!("id/many/{n:020}")).collect();
    std::thread::scope(|scope| {
        for share in names.chunks(130) {
            scope.spawn(move || share.iter().for_each(|name| bucket.put(name, Bytes::new()).unwrap()));
        }
    });
    let listed: Vec<String> = bucket.list("id/many").unwrap().iter().map(|it| format!("id/many/{}", it.name)).collect();
    assert!(listed == names, "{} names are listed", listed.len());
    let name = |n: usize| format!("{n:020}");
    for (after, most, expected) in [
        ("0".to_owned(), 1_005, 0..1_005),
        (name(3), 2, 4..6),
        ("0000000000000000010".to_owned(), 2, 100..102),
        (name(1_000), 50, 1_001..1_010),
        (name(1_009), 1, 0..0),
    ] {
        let listed: Vec<String> =
            bucket.list_after("id/many", &after, most).unwrap().into_iter().map(|it| it.name).collect();
        assert!(listed == expected.map(name).collect::<Vec<_>>(), "after {after}: {:?}", listed.first());
    }
    assert_eq!(bucket.list_after("id/man", "0", 1), Ok(Vec::new()));
    bucket.delete(&names).unwrap();
    assert_eq!(bucket.list("id/many"), Ok(Vec::new()));
}

fn large(bucket: &dyn BucketObjects) {
    let whole = noise(16 << 20);
    std::thread::scope(|scope| {
        for skipped in [0, 7 << 20, 11 << 20] {
            let (name, bytes) = (format!("id/data/{skipped}"), whole.slice(skipped..));
            scope.spawn(move || {
                bucket.put(&name, bytes.clone()).unwrap();
                assert!(bucket.get(&name, Some(4_000_000..5_000_000)).unwrap().unwrap() == bytes[4_000_000..5_000_000]);
                assert!(bucket.get(&name, None).unwrap().unwrap() == bytes);
                delete(bucket, &[&name]);
            });
        }
    });
}

pub(crate) fn folder() {
    let root = TempDir::new().unwrap();
    let at = |path: &str| open(&format!("file://{}{path}", root.path().display()), None, S3KeySource::Keys, &[]);
    all(&*at(""));
    check("an unfinished object is not listed, and no name leaves the folder", || {
        write_file(&root.path().join("id/data"), ".unfinished", "x");
        assert_eq!((at("").list("id/data"), at("").folders()), (Ok(Vec::new()), Ok(Vec::new())));
        assert_says(at("/id").put("../out", Bytes::new()), &["not a valid name"]);
    });
    check("a missing folder is not an empty one, and is not created", || {
        assert_all_say(&*at("/missing"), &["does not exist", "cluster.bucket"]);
        assert!(!root.path().join("missing").exists());
        write_file(root.path(), "file", "x");
        assert_says(at("").put("file/1", Bytes::new()), &["cannot be written: not a directory"]);
    });
}
