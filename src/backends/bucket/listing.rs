//! Takes the keys out of a listing that the S3 library cannot represent. None of them is ours.
//!
//! S3 allows any text as a key. The library fails a whole page for one key with an empty part, a part `.` or `..`, or a
//! control character. It also drops a slash at either end, so that such a key would pass for another one.

use object_store::path::Path;
use quick_xml::escape::unescape;

/// Returns the page without such objects and folders. What leads to the next page stays.
pub(super) fn without_odd_keys(page: &str) -> String {
    let page = without_odd(page, "Contents", "Key", "");
    without_odd(&page, "CommonPrefixes", "Prefix", "/")
}

/// Leaves out each element `entry` whose `field` is not a path followed by `ending`. A key cannot imitate a tag, because
/// XML escapes its `<`.
fn without_odd(page: &str, entry: &str, field: &str, ending: &str) -> String {
    let start_tag = format!("<{entry}>");
    let end_tag = format!("</{entry}>");
    let field_tag = format!("<{field}>");
    let mut kept = String::with_capacity(page.len());
    for part in page.split_inclusive(&end_tag) {
        let (before, element) = part.split_once(&start_tag).unwrap_or((part, ""));
        let key = element.split_once(&field_tag).and_then(|(_, rest)| rest.split('<').next());
        let is_odd = key.is_some_and(|key| !is_path(key, ending));
        kept.push_str(if is_odd { before } else { part });
    }
    kept
}

fn is_path(escaped: &str, ending: &str) -> bool {
    let Ok(key) = unescape(escaped) else { return false };
    let name = key.strip_suffix(ending).unwrap_or(&key);
    Path::parse(name).is_ok_and(|path| path.as_ref() == name)
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::sync::Arc;

    use oncelog_cluster::backend::{BucketObjects, ListedObject};
    use reqwest::Url;

    use crate::bucket::{BucketSettings, S3KeySource, S3RequestOptions, open};

    /// Lists one entry on each page, so that a page can have nothing but a foreign key.
    fn page(keys: &[String], query: &BTreeMap<String, String>, escapes_controls: bool) -> String {
        let given = |name: &str| query.get(name).map_or("", String::as_str);
        let mut entries = BTreeSet::new();
        for key in keys.iter().filter(|key| key.as_str() > given("start-after")) {
            let Some(rest) = key.strip_prefix(given("prefix")) else { continue };
            match rest.split_once('/').filter(|_| query.contains_key("delimiter")) {
                Some((folder, _)) => entries.insert((format!("{}{folder}/", given("prefix")), true)),
                None => entries.insert((key.clone(), false)),
            };
        }
        let escape = |c: char| match c {
            '<' => "&lt;".to_owned(),
            '&' => "&amp;".to_owned(),
            _ if c == '+' || escapes_controls && c.is_control() => format!("&#x{:X};", u32::from(c)),
            _ => c.to_string(),
        };
        let at: usize = given("continuation-token").parse().unwrap_or(0);
        let entry = entries.iter().nth(at).map_or(String::new(), |(name, is_folder)| {
            let name: String = name.chars().map(escape).collect();
            let facts = "<LastModified>2026-01-01T00:00:00Z</LastModified><Size>1</Size>";
            match is_folder {
                true => format!("<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>"),
                false => format!("<Contents><Key>{name}</Key>{facts}</Contents>"),
            }
        });
        let next = format!("<NextContinuationToken>{}</NextContinuationToken>", at + 1);
        format!("<ListBucketResult>{entry}{}</ListBucketResult>", if at + 1 < entries.len() { &next } else { "" })
    }

    /// Returns a bucket that can only be listed. As some versions of Ceph do, it denies access to a missing object.
    fn bucket(prefix: &str, keys: Vec<String>, escapes_controls: bool) -> Arc<dyn BucketObjects> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let mut head = String::new();
                let mut reader = BufReader::new(&stream);
                while reader.read_line(&mut head).unwrap() > 2 {}
                let url = Url::parse(&format!("http://bucket{}", head.split(' ').nth(1).unwrap())).unwrap();
                let (status, body) = match url.query() {
                    Some(_) => ("200 OK", page(&keys, &url.query_pairs().into_owned().collect(), escapes_controls)),
                    None => ("403 Forbidden", "<Error><Code>AccessDenied</Code></Error>".to_owned()),
                };
                let head = format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}", body.len());
                write!(&stream, "{head}\r\n\r\n{body}").unwrap();
            }
        });
        let env = |name: &str| ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].contains(&name).then(|| "key".to_owned());
        let settings = BucketSettings {
            url: &format!("s3://name/{prefix}"),
            endpoint: Some(&endpoint),
            region: None,
            credentials: S3KeySource::Keys,
            keys_file: None,
            policy: S3RequestOptions::NONE,
            env: &env,
        };
        open(&settings).unwrap()
    }

    #[test]
    fn no_foreign_key_fails_a_listing_or_passes_for_an_object() {
        let odd =
            ["", "/", "/1", "a//b", "./1", "a/../1", "..", ".a/1", "1/", "a\u{1}", "\0/a", "1\r", "1\n", "\u{7f}"];
        let usual = ["<Key>&</Contents>", "1 ", "é/%2F"];
        for (prefix, escapes_controls) in [("a+b/", true), ("", false)] {
            let mut keys = Vec::from(["id/data/0", "id/data/2", "id/draft.old"].map(str::to_owned));
            for folder in ["", "exports/", "id/", "id/data/"] {
                keys.extend(odd.map(|name| format!("{folder}{name}")));
            }
            keys.extend(usual.map(|name| format!("id/data/{name}")));
            let bucket = bucket(prefix, keys.iter().map(|key| format!("{prefix}{key}")).collect(), escapes_controls);
            let names = |listed: Vec<ListedObject>| Vec::from_iter(listed.into_iter().map(|object| object.name));
            assert_eq!(bucket.folders().unwrap(), ["id"]);
            assert_eq!(names(bucket.list("id/data").unwrap()), ["0", "1 ", "2", "<Key>&</Contents>", "é/%2F"]);
            assert_eq!(names(bucket.list_after("id/data", "0", 2).unwrap()), ["1 ", "2"]);
            assert_eq!(bucket.get("id/draft", None), Ok(None));
            assert!(bucket.get("id/data/0", None).is_err());
        }
    }
}
