//! What the broker does only because of one client library. A case may go when no supported version of its client needs it.
//!
//! "Tested" is the version in `conformance/clients/SCOREBOARD.md`: the first and the last affected version are not known. A
//! report is an issue or pull request in the client's repository. The file of each effect, below `src`, says why it is needed.
//!
//! The cases for which the broker must recognize the client:
//!
//! | Client | Versions | Report | Effect | File |
//! |---|---|---|---|---|
//! | librdkafka | From commit f7c42733; tested 2.16.0 | #5511, #5456 | Its connection is closed if no offsets follow an AddOffsetsToTxn | `broker/api/stuck_producer.rs` |
//! | librdkafka | From commit f7c42733; tested 2.16.0 | #5511 | Metadata lists a broker for a while after that broker has left | `broker/api/nodes.rs` |
//! | librdkafka | Tested 2.17.0 | None known | A transactional batch gets UNKNOWN_PRODUCER_ID instead of the fatal OUT_OF_ORDER_SEQUENCE_NUMBER | `broker/api/produce.rs` |
//! | librdkafka | Tested 2.17.0 | None known | A batch that may be late is stored, and fails its transaction if another connection writes next | `broker/api/late.rs` |
//! | franz-go | Tested 1.20.7, 1.22.6 | None known | Its batches are not suspected of being late, because it gives up none | `broker/api/late.rs` |
//! | franz-go | Tested 1.22.3 | None known | An addition or an EndTxn that may be late gets CONCURRENT_TRANSACTIONS, which it repeats at once | `broker/api/late.rs` |
//! | franz-go | Tested 1.22.3 | #358, #1426: intended | The log warns that the client will not read a recreated topic | `broker/api/refusal_log.rs` |
//! | KafkaJS, Sarama, kafka-python | Tested 2.2.4, 1.45.2, 2.3.3 | None known | They name no software and send old versions. They wait for each response, and need not repeat a request that may be late. | `broker/api/late.rs` |
//! | `@platformatic/kafka` | Tested 1.35.0; 2.20.0 does not need it | None known | It names no software and sends Fetch version 17. Under `read_committed` it gets no aborted batches. | `broker/api/fetch/open.rs` |
//! | All but Java, librdkafka and Sarama | Tested franz-go 1.22.3, KafkaJS 2.2.4 | None known | `cluster.reads = "spread"` does not send them to followers | `broker/api/fetch/replicas.rs` |
//!
//! The cases that apply to every client:
//!
//! | Client | Versions | Report | Effect | File |
//! |---|---|---|---|---|
//! | librdkafka | Before 2.6.1 | #4895 | SCRAM accepts a repeated client nonce | `auth/scram.rs` |
//! | librdkafka | Tested 2.16.0 | #5586 | A follower does not answer OffsetFetch with NOT_COORDINATOR | `broker/api/routing.rs` |
//! | librdkafka | Tested 2.16.0 | None known | A Fetch skips the batches that compaction has emptied | `store/log/reader.rs` |
//! | librdkafka | Tested 2.16.0 | None known | The batches after a KAFKA_STORAGE_ERROR get that error too | `engine/partition/retries.rs` |
//! | librdkafka | Tested 2.16.0 | None known | Assignments of `cooperative-sticky` may have user data | `engine/group/consumer/embedded.rs` |
//! | franz-go | Tested 1.22.3 | None known | A member stays in its group while its Heartbeat waits after an EndTxn | `broker/api/waiting_member.rs` |
//! | franz-go | Tested 1.22.3 | None known | A connection that has had no response ends with a reset | `broker/api/presence.rs` |
//! | KafkaJS | Tested 2.2.4 | None known | A marker, not an empty batch, stands in for hidden batches | `engine/batch/marker.rs` |
//! | Sarama | Tested 1.61.1 | None known | A batch may have a base sequence without a producer id | `engine/batch/check.rs` |
//! | Sarama | Tested 1.61.1 | None known | The ports of a broker that stops stay open for one more Heartbeat | `server/shutdown.rs` |
//! | aiokafka | Tested 0.14.0 | None known | Without a leader, FindCoordinator gets an error instead of a closed connection | `broker/api/routing.rs` |
//! | aiokafka | Tested 0.14.0 | None known | The probe has another error code before TxnOffsetCommit 3, and aborts the transaction at version 0 | `wire/codes.rs`, `broker/api/txn_offset_commit.rs` |

use crate::txn::late::ClientRetryStyle;

/// The software name of franz-go in ApiVersions.
pub const FRANZ_GO: &str = "kgo";

/// Unrelated applications share these client ids, because they are the defaults of their libraries.
pub(crate) const DEFAULT_CLIENT_IDS: [&str; 5] = ["", "rdkafka", "sarama", "kgo", "kafkajs"];

/// Whether it is one of those, or the default of a Python library, which ends with the library's version.
pub fn is_default_client_id(id: &str) -> bool {
    let version = id.strip_prefix("aiokafka-").or_else(|| id.strip_prefix("kafka-python-"));
    DEFAULT_CLIENT_IDS.contains(&id)
        || version.is_some_and(|version| version.starts_with(|it: char| it.is_ascii_digit()))
}

/// Whether the client with this software name and version is built on librdkafka.
pub fn is_librdkafka(name: &str, version: &str) -> bool {
    [name, version].iter().any(|text| text.contains("rdkafka") || text.starts_with("confluent-kafka"))
}

/// Returns what that client does with a batch that has had no response.
pub fn batch_style(name: &str, version: &str) -> ClientRetryStyle {
    match name {
        FRANZ_GO => ClientRetryStyle::KeepsBatches,
        _ if is_librdkafka(name, version) => ClientRetryStyle::ReusesSequences,
        _ => ClientRetryStyle::Pipelined,
    }
}

/// Whether that client is known to ask the leader again soon when its follower is gone. Others may wait for minutes, as
/// kafkajs and franz-go do, so they are sent to a follower only in a rack that they have named.
pub fn returns_to_leader(name: &str, version: &str) -> bool {
    ["apache-kafka-java", "sarama"].contains(&name) || is_librdkafka(name, version)
}
