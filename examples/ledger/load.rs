//! Loads the payments file into the input topic in a single transaction.

use std::path::Path;

use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::producer::{BaseRecord, Producer as _};

use crate::Failure;
use crate::clients::{AUDIT, AUDIT_PARTITIONS, CHANGES, EXISTS, PARTITIONS, PAYMENTS, producer};
use crate::outcome::{Stop, TIMEOUT, retry_txn};
use crate::payments::{Payment, read_file};
use crate::reading::read_committed;

pub(crate) fn load(bootstrap: &str, file: &Path) -> Result<(), Failure> {
    let payments = read_file(file)?;
    make_topics(bootstrap)?;
    let producer = producer(bootstrap, "ledger-load")?;
    let stopped = |stop: Stop| Failure::Other(format!("nothing was loaded: {}", stop.error()));
    retry_txn(|| producer.init_transactions(TIMEOUT)).map_err(stopped)?;
    let partitions: Vec<i32> = (0..PARTITIONS).collect();
    if !read_committed(bootstrap, PAYMENTS, &partitions)?.is_empty() {
        return Err(Failure::Other(format!("the topic {PAYMENTS} is loaded already")));
    }
    retry_txn(|| producer.begin_transaction()).map_err(stopped)?;
    for payment in &payments {
        send(&producer, payment)?;
    }
    retry_txn(|| producer.commit_transaction(TIMEOUT)).map_err(stopped)?;
    eprintln!("{} payments loaded", payments.len());
    Ok(())
}

/// The account is the key: all payments of an account are in one partition, in order.
fn send(producer: &crate::clients::Producer, payment: &Payment) -> Result<(), Failure> {
    let value = payment.to_string();
    let record = BaseRecord::to(PAYMENTS).key(&payment.account).payload(&value);
    producer.send(record).map_err(|(error, _)| Failure::Kafka(error))
}

fn make_topics(bootstrap: &str) -> Result<(), Failure> {
    let admin: AdminClient<DefaultClientContext> = ClientConfig::new().set("bootstrap.servers", bootstrap).create()?;
    let topics = [(PAYMENTS, PARTITIONS), (CHANGES, PARTITIONS), (AUDIT, AUDIT_PARTITIONS)]
        .map(|(name, partitions)| NewTopic::new(name, partitions, TopicReplication::Fixed(1)))
        // The balances are restored from this topic, so its records must never expire.
        .map(|topic| if topic.name == CHANGES { topic.set("retention.ms", "-1") } else { topic });
    let patient = AdminOptions::new().request_timeout(Some(TIMEOUT)).operation_timeout(Some(TIMEOUT));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    for made in runtime.block_on(admin.create_topics(&topics, &patient))? {
        match made {
            Ok(_) => {}
            Err((_, code)) if code == EXISTS.into() => {}
            Err((name, code)) => return Err(Failure::Other(format!("topic {name}: {code}"))),
        }
    }
    Ok(())
}
