//! What Kafka's error codes mean to somebody who runs a command, and what to do about them.

/// Each code has its cause and its cure. The cause is for responses without a message of their own.
const ADVICE: &[(i16, &str, &str)] = &[
    (-1, "the broker had an internal error", "see its log"),
    (1, "the offset is not in the log", "`oncelog topic show` shows the log's start and end offsets"),
    (2, "a batch is corrupt", "see the broker's log"),
    (3, "the topic or the partition does not exist", "`oncelog topic list` lists the existing topics"),
    (5, "the partition has no leader yet", "try again"),
    (6, "another broker leads the partition now", "try again"),
    (7, "the broker has not finished in time", "check the result before you try again"),
    (10, "a record is too large", "raise the topic's max.message.bytes"),
    (12, "an offset's metadata is too large", "shorten it"),
    (14, "the coordinator is still loading", "try again"),
    (15, "no coordinator is available", "see the broker's /readyz"),
    (16, "the coordinator has moved, or cannot store anything", "see the broker's /readyz"),
    (17, "the topic's name is not allowed", "use up to 249 of A-Z, a-z, 0-9, '.', '_' and '-', and no internal topic"),
    (18, "a record is larger than a segment", "raise the topic's segment.bytes"),
    (19, "too few replicas are in sync", "start the missing brokers, or lower the topic's min.insync.replicas"),
    (20, "too few replicas have confirmed the records", "start the missing brokers"),
    (22, "the group has rebalanced", "try again"),
    (23, "the group's members use another protocol or assignor", "choose another group, or stop them"),
    (24, "the group id is not allowed", "use an id of 1 to 255 bytes"),
    (25, "the group does not know this member", "try again"),
    (27, "the group is rebalancing", "try again"),
    (
        29,
        "the user lacks a permission on the topic",
        "the broker's log names the permission, and `oncelog acl add` grants it",
    ),
    (
        30,
        "the user lacks a permission on the group",
        "the broker's log names the permission, and `oncelog acl add` grants it",
    ),
    (
        31,
        "the user lacks a permission on the cluster",
        "the broker's log names the permission, and `oncelog acl add` grants it",
    ),
    (32, "a record's timestamp is outside of what the topic allows", "see its message.timestamp.… configs"),
    (35, "the broker does not support this", ""),
    (36, "the topic exists already", "`oncelog topic set` changes it"),
    (37, "the number of partitions is not allowed", "a topic can only gain partitions"),
    (38, "the replication factor is not allowed", "leave it out"),
    (40, "a config is not valid", ""),
    (44, "a limit of the broker is reached", "ask for less, or see its log for the setting"),
    (45, "the broker has lost this producer's earlier records", "check the topic before you write again"),
    (47, "the producer is fenced", "`oncelog txn show` shows which client has the transactional id now"),
    (49, "the broker no longer knows this producer", "run the command again"),
    (
        50,
        "the transaction's timeout is above the broker's transactions.max_timeout_ms",
        "choose a shorter one, or set transactions.max_timeout_ms_by_prefix",
    ),
    (51, "an earlier transaction of this id is still ending", "if this lasts, the broker's /readyz says why"),
    (
        53,
        "the user lacks a permission on the transactional id",
        "the broker's log names the permission, and `oncelog acl add` grants it",
    ),
    (54, "the broker runs without security", ""),
    (56, "the broker cannot use its disk or its bucket, or the partition is damaged", "its /readyz says which"),
    (68, "the group has members", "stop them first"),
    (69, "the group does not exist, or is of another type", "`oncelog group list` shows the groups"),
    (73, "topic deletion is disabled", "set topics.allow_delete"),
    (81, "the group is full", "raise groups.max_size"),
    (87, "the topic rejects a record", "a compacted topic needs a key in every record"),
    (88, "an open transaction holds the group's offsets", "`oncelog txn blocked` names it"),
    (90, "the producer is fenced", "`oncelog txn show` shows which client has the transactional id now"),
];

/// Returns the cause and the cure as a sentence. `message` is the broker's own account of the cause.
pub(super) fn of(code: i16, message: Option<&str>) -> Option<String> {
    let Some((_, cause, cure)) = ADVICE.iter().find(|(known, ..)| *known == code) else {
        return message.map(str::to_owned);
    };
    let cause = message.unwrap_or(cause);
    Some(if cure.is_empty() { cause.to_owned() } else { format!("{cause} ({cure})") })
}
