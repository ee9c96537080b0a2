//! Detects Apache Kafka's data in `data_dir`, as when a container's image was replaced and its volume kept. The record
//! format is the same but the metadata is not, so the files are left alone and clients must copy the records.

use std::fs::read_to_string;
use std::io::ErrorKind;
use std::path::Path;

use super::StartError;

/// Kafka keeps this file in each of its log directories.
const FILE: &str = "meta.properties";
/// The data directories of Kafka's images, relative to common mount points.
const SUBDIRS: &[&str] = &["", "data", "kafka/data", "kafka-logs", "kraft-combined-logs"];
/// The default data directories of those images.
const DEFAULT_DIRS: &[&str] =
    &["/var/lib/kafka/data", "/bitnami/kafka/data", "/tmp/kraft-combined-logs", "/tmp/kafka-logs"];
const ADVICE: &str =
    "copy the running Kafka into an empty data_dir with `oncelog import`, see docs/guide/from-kafka.md";

/// Refuses a directory that Kafka has used and oncelog has not. Nothing in it is changed.
pub(super) fn refuse(root: &Path) -> Result<(), StartError> {
    if root.join("meta.db").exists() {
        return Ok(());
    }
    match SUBDIRS.iter().find_map(|below| kafka_data(&root.join(below))) {
        Some(description) => Err(StartError(format!(
            "data_dir = {} holds {description}, and is left as it is: {ADVICE}",
            root.display()
        ))),
        None => {
            warn_about_default_dirs(root);
            Ok(())
        }
    }
}

/// Warns about Kafka's data outside `data_dir` before the broker starts empty.
fn warn_about_default_dirs(root: &Path) {
    for dir in DEFAULT_DIRS.iter().map(Path::new).filter(|dir| *dir != root) {
        if let Some(description) = kafka_data(dir) {
            tracing::warn!("{} holds {description}, which are not served here: {ADVICE}", dir.display());
        }
    }
}

/// Describes the data in a directory if it is Kafka's.
fn kafka_data(dir: &Path) -> Option<String> {
    let path = dir.join(FILE);
    match read_to_string(&path) {
        Ok(text) => Some(describe(&text)),
        Err(error) if error.kind() == ErrorKind::PermissionDenied && path.exists() => {
            Some("data of Apache Kafka".to_owned())
        }
        Err(_) => None,
    }
}

/// Describes a `meta.properties` file. Version 0 comes from a broker with ZooKeeper, and version 1 from one with KRaft.
fn describe(text: &str) -> String {
    let value = |key: &str| {
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        pairs.map(|(key, value)| (key.trim(), value.trim())).find(|(known, _)| *known == key).map(|(_, value)| value)
    };
    let version = match value("version") {
        Some("0") => "with ZooKeeper".to_owned(),
        Some("1") => "with KRaft".to_owned(),
        Some(other) => format!("meta.properties version {other}"),
        None => "meta.properties without a version".to_owned(),
    };
    let node = value("node.id").or(value("broker.id")).map(|id| format!(", node {id}"));
    let cluster = value("cluster.id").unwrap_or("unknown");
    format!("data of Apache Kafka ({version}, cluster id {cluster}{})", node.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meta_properties_are_described() {
        let kraft = "#\n#Thu Jan 01 00:00:00 UTC 2026\ncluster.id=4L6g3nShT-eMCtK--X86sw\nversion=1\nnode.id=1\n";
        let zookeeper = "version=0\r\nbroker.id=1001\r\ncluster.id = uQ7bYw\r\n";
        for (text, want) in [
            (kraft, "data of Apache Kafka (with KRaft, cluster id 4L6g3nShT-eMCtK--X86sw, node 1)"),
            (zookeeper, "data of Apache Kafka (with ZooKeeper, cluster id uQ7bYw, node 1001)"),
            ("version=7", "data of Apache Kafka (meta.properties version 7, cluster id unknown)"),
            ("", "data of Apache Kafka (meta.properties without a version, cluster id unknown)"),
        ] {
            assert_eq!(describe(text), want);
        }
    }
}
