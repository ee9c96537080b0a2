//! A trial run that commits one transaction, aborts another, and reads both back.

use std::time::Duration;

use tokio::time::Instant;

use oncelog_client::codes::{GROUP_ID_NOT_FOUND, UNKNOWN_TOPIC_OR_PARTITION};
use oncelog_client::{
    BootstrapOptions, ClientError, ClusterClient, Isolation, KafkaProducer, OffsetSpec, PartitionName,
};
use oncelog_engine::SortedMap;

use super::report::Report;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The broker aborts a transaction that this command leaves open after this time.
const TIMEOUT_MS: i32 = 30_000;

pub(super) struct Trial {
    bootstrap: BootstrapOptions,
    /// A random name that serves as topic, group and transactional id.
    name: String,
    parts: [PartitionName; 2],
}

type Values = Vec<String>;

impl Trial {
    pub(super) fn new(bootstrap: BootstrapOptions) -> Self {
        let name = format!("oncelog-doctor-{:08x}", uuid::Uuid::new_v4().as_fields().0);
        let parts = [PartitionName::new(&name, 0), PartitionName::new(&name, 1)];
        Self { bootstrap, name, parts }
    }

    /// Runs the trial and reports unexpected results.
    pub(super) async fn run(&self, report: &mut Report<'_>) {
        report.heading("a transaction".to_owned());
        let mut producer = None;
        if let Err(failure) = self.steps(&mut producer, report).await {
            if let Some(mut producer) = producer {
                // If there is nothing to abort or the abort fails too, the first failure is the one to report.
                drop(producer.end(false).await);
            }
            let sentence = format!("a transaction does not go through: {failure}");
            report.fail(failure, sentence);
        }
    }

    async fn connect(&self) -> Result<ClusterClient, ClientError> {
        ClusterClient::connect(&self.bootstrap, "oncelog-doctor", REQUEST_TIMEOUT).await
    }

    async fn steps(&self, producer: &mut Option<KafkaProducer>, report: &mut Report<'_>) -> Result<(), ClientError> {
        let mut watch = Stopwatch(Instant::now());
        let mut cluster = self.connect().await?;
        cluster.ensure_topic(&self.name, 2, &[]).await?;
        report.ok(format!("topic {} with two partitions {}", self.name, watch.lap()));
        let producer =
            producer.insert(KafkaProducer::transactional(self.connect().await?, &self.name, TIMEOUT_MS).await?);
        report.ok(format!("producer of the same transactional.id {}", watch.lap()));

        // No marker follows either offset, so groups.offsets_skip_markers does not change them.
        self.write(producer, "committed", 0).await?;
        self.expect(&mut cluster, Isolation::ReadCommitted, &[], report).await?;
        report.ok(format!("records in both and an offset of the group written {}", watch.lap()));
        producer.end(true).await?;
        report.ok(format!("committed {}", watch.lap()));
        self.write(producer, "aborted", 2).await?;
        producer.end(false).await?;
        report.ok(format!("a second transaction aborted {}", watch.lap()));

        self.expect(&mut cluster, Isolation::ReadCommitted, &["committed"], report).await?;
        if cluster.shows_only_committed(&self.name).await? {
            self.expect(&mut cluster, Isolation::ReadUncommitted, &["committed"], report).await?;
            report.ok(format!(
                "both isolation levels return only the committed records, as the broker's default says {}",
                watch.lap()
            ));
        } else {
            self.expect(&mut cluster, Isolation::ReadUncommitted, &["committed", "aborted"], report).await?;
            report.ok(format!(
                "read_committed has the committed records, and read_uncommitted has all records {}",
                watch.lap()
            ));
        }
        let [first, _] = &self.parts;
        match cluster.committed(&self.name, first).await? {
            Some(0) => report.ok(format!("the group's offset is the committed one {}", watch.lap())),
            other => {
                let found = other.map_or("none".to_owned(), |offset| offset.to_string());
                let sentence = format!("offset 0 was committed in a transaction, and the group has {found}");
                report.fail(format!("the group's offset is {found}, not 0"), sentence);
            }
        }
        Ok(())
    }

    async fn write(&self, producer: &mut KafkaProducer, value: &str, offset: i64) -> Result<(), ClientError> {
        for part in &self.parts {
            producer.send(part, vec![value.to_owned()]).await?;
        }
        let [first, _] = &self.parts;
        producer.send_offsets(&self.name, None, &[(first.clone(), offset)]).await
    }

    /// Checks that both partitions contain exactly the expected values.
    async fn expect(
        &self,
        cluster: &mut ClusterClient,
        isolation: Isolation,
        expected: &[&str],
        report: &mut Report<'_>,
    ) -> Result<(), ClientError> {
        for part in &self.parts {
            let found = read_all(cluster, part, isolation).await?;
            if found != expected {
                let level = match isolation {
                    Isolation::ReadCommitted => "read_committed",
                    Isolation::ReadUncommitted => "read_uncommitted",
                };
                let what = format!("{level} is shown {found:?} of partition {}, not {expected:?}", part.index);
                report.fail(&what, format!("transactions are not isolated: {what}"));
            }
        }
        Ok(())
    }

    /// Deletes the group and the topic. If that fails, their names show where they came from.
    pub(super) async fn clean(&self, report: &mut Report<'_>) {
        let removed = async {
            let mut cluster = self.connect().await?;
            // A trial that has failed may have created only one of them, or neither.
            let results = [cluster.delete_group(&self.name).await, cluster.delete_topic(&self.name).await];
            let is_absent =
                |failure: &ClientError| matches!(failure.code(), Some(GROUP_ID_NOT_FOUND | UNKNOWN_TOPIC_OR_PARTITION));
            results.into_iter().filter_map(Result::err).find(|failure| !is_absent(failure)).map_or(Ok(()), Err)
        };
        match removed.await {
            Ok(()) => report.ok("topic and group are removed"),
            Err(failure) => report.note(format!("{} cannot be removed: {failure}", self.name)),
        }
    }
}

async fn read_all(
    cluster: &mut ClusterClient,
    part: &PartitionName,
    isolation: Isolation,
) -> Result<Values, ClientError> {
    let end = cluster.offset(part, isolation, OffsetSpec::End).await?;
    let start = cluster.offset(part, isolation, OffsetSpec::Start).await?;
    let mut from = SortedMap::from([(part.clone(), start)]);
    let mut values = Values::new();
    while let Some(next) = from.get_mut(part).filter(|next| **next < end) {
        let at = *next;
        for read in cluster.read(&from, isolation, Duration::from_secs(1)).await? {
            values.extend(read.values()?.into_iter().map(|(_, value)| value));
            from.insert(part.clone(), read.next);
        }
        if from.get(part) == Some(&at) {
            return Err(ClientError::Protocol {
                what: "Fetch",
                why: format!("no records were returned from offset {at}"),
            });
        }
    }
    Ok(values)
}

struct Stopwatch(Instant);

impl Stopwatch {
    /// Formats the elapsed time and restarts the stopwatch.
    fn lap(&mut self) -> String {
        let took = self.0.elapsed();
        self.0 = Instant::now();
        format!("({} ms)", took.as_millis())
    }
}
