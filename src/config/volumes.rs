//! Finds a volume that was mounted for a Kafka image. After a switch to oncelog's image the data belongs in that
//! volume, because other directories are lost with the container.

use std::path::Path;

/// The usual data directories and mount points of Kafka images.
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

/// Returns the first of [`KAFKA_DIRS`] that is a mount point. Returns `None` if the user mounted a volume at
/// `default_dir`, the image's own data directory.
pub(super) fn for_kafka(mounts: &str, default_dir: &Path) -> Option<&'static str> {
    let volumes = mounts.lines().filter_map(volume).collect::<Vec<_>>();
    if volumes.iter().any(|(source, at)| Path::new(at) == default_dir && !is_anonymous(source)) {
        return None;
    }
    KAFKA_DIRS.iter().find(|dir| volumes.iter().any(|(_, at)| at == *dir)).copied()
}

/// Extracts the source and the mount point from a line of `/proc/self/mountinfo`.
fn volume(line: &str) -> Option<(&str, &str)> {
    let mut fields = line.split(' ').skip(3);
    Some((fields.next()?, fields.next()?))
}

/// Whether the container engine created the volume itself, under a random name.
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
