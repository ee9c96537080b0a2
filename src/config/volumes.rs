//! A volume that somebody mounted for Kafka's image is where its data is expected, also after the image was exchanged.
//! Records in any other directory of the container would go with it.

use std::path::Path;

/// Where Kafka's images keep their data, and where volumes are mounted for them.
const KAFKA_DIRS: &[&str] = &[
    "/var/lib/kafka/data",
    "/var/lib/kafka",
    "/bitnami/kafka/data",
    "/bitnami/kafka",
    "/bitnami",
    "/kafka/data",
    "/kafka",
    "/tmp/kraft-combined-logs",
    "/tmp/kafka-logs",
];

/// The first of these places that has a volume, by what `/proc/self/mountinfo` says. There is none where somebody has
/// named a volume for `own`, the image's directory: that is where the data is wanted then.
pub(super) fn for_kafka(mounts: &str, own: &Path) -> Option<&'static str> {
    let volumes = mounts.lines().filter_map(volume).collect::<Vec<_>>();
    if volumes.iter().any(|(source, at)| Path::new(at) == own && !is_anonymous(source)) {
        return None;
    }
    KAFKA_DIRS.iter().find(|place| volumes.iter().any(|(_, at)| at == *place)).copied()
}

/// What is mounted, and where.
fn volume(line: &str) -> Option<(&str, &str)> {
    let mut fields = line.split(' ').skip(3);
    Some((fields.next()?, fields.next()?))
}

/// Whether it is the volume that an engine makes for an image by itself, under a random name.
fn is_anonymous(source: &str) -> bool {
    let name = source.strip_suffix("/_data").and_then(|path| path.rsplit('/').next());
    name.is_some_and(|name| name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_for_kafka_is_taken() {
        let anonymous = format!("/docker/volumes/{}/_data /var/lib/oncelog", "0f".repeat(32));
        let table: &[(&[&str], Option<&str>)] = &[
            (&[], None),
            (&[&anonymous], None),
            (&[&anonymous, "/docker/volumes/kafka/_data /var/lib/kafka/data"], Some("/var/lib/kafka/data")),
            (&[&anonymous, "/mnt/mine/data /var/lib/kafka/data"], Some("/var/lib/kafka/data")),
            (&["/docker/volumes/kafka/_data /bitnami", &anonymous], Some("/bitnami")),
            (&[&anonymous, "/docker/volumes/logs/_data /var/lib/kafka/log"], None),
            (&["/docker/volumes/own/_data /var/lib/oncelog", "/docker/volumes/kafka/_data /var/lib/kafka/data"], None),
            (&["/mnt/mine/own /var/lib/oncelog", "/mnt/mine/old /kafka"], None),
        ];
        for (mounts, want) in table {
            let lines =
                mounts.iter().map(|mount| format!("412 398 254:0 {mount} rw,relatime master:1 - ext4 /dev/vda rw"));
            let text = lines.collect::<Vec<_>>().join("\n");
            assert_eq!(for_kafka(&text, Path::new("/var/lib/oncelog")), *want, "{text}");
        }
    }
}
