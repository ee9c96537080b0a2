//! Checks each step of connecting (DNS, TCP, TLS, SASL, Metadata), for the bootstrap and the advertised addresses.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use kafka_protocol::messages::MetadataRequest;
use tokio::time::Instant;

use oncelog_client::connection::BrokerConnection;
use oncelog_client::{BootstrapOptions, ClientError, ClientSecurity, dial};
use oncelog_config::HostPort;
use oncelog_engine::SortedMap;

use super::report::Report;

/// The timeout for each step.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// The advice for a wrong advertised address.
const ADVICE: &str = "set ONCELOG_LISTENERS__EXTERNAL__ADVERTISED (for another listener, use its name in place of \
                       EXTERNAL, such as ONCELOG_LISTENERS__INTERNAL__ADVERTISED) to an address that reaches the broker \
                       from here";

/// The cluster id and nodes from a Metadata response.
struct ClusterMetadata {
    cluster: String,
    nodes: Vec<(i32, HostPort)>,
}

/// The step at which connecting to an address failed.
enum HopError {
    /// The name does not resolve.
    Name,
    /// The TCP connection failed or timed out.
    Socket(String),
    NotKafka(String),
    /// TLS or SASL fails.
    Refused(String),
}

/// The bootstrap address that advertised a node, and its cluster id.
struct Advertiser {
    via: HostPort,
    cluster: String,
}

/// Checks each bootstrap address, and then each advertised address.
pub(super) async fn check(bootstrap: &BootstrapOptions, report: &mut Report<'_>) {
    let mut advertised: SortedMap<(i32, HostPort), Advertiser> = SortedMap::new();
    for at in &bootstrap.addresses {
        report.heading(format!("bootstrap {at}"));
        match check_address(at, &bootstrap.security, report).await {
            Ok(metadata) => record_nodes(at, metadata, &mut advertised, report),
            Err(failure) => report.fail(short(&failure), bootstrap_advice(at, &failure)),
        }
    }
    for ((node, at), advertised) in &advertised {
        report.heading(format!("node {node}, advertised as {at}"));
        match check_address(at, &bootstrap.security, report).await {
            Ok(metadata) => compare(*node, at, &metadata, advertised, report),
            Err(failure) => report.fail(short(&failure), advertised_advice(at, advertised, &failure)),
        }
    }
}

fn record_nodes(
    at: &HostPort,
    metadata: ClusterMetadata,
    advertised: &mut SortedMap<(i32, HostPort), Advertiser>,
    report: &mut Report<'_>,
) {
    if let Some(other) = advertised.values().find(|other| other.cluster != metadata.cluster) {
        let sentence = format!("{at} and {} belong to different clusters: list brokers of a single cluster", other.via);
        report.fail(format!("it belongs to another cluster than {}", other.via), sentence);
    }
    report.ok(format!("cluster {}; the broker advertises:", metadata.cluster));
    if metadata.nodes.is_empty() {
        let sentence = format!("{at} responds, but knows of no broker: is it still starting?");
        report.fail("no broker at all", sentence);
    }
    for (node, address) in metadata.nodes {
        report.ok(format!("node {node} is at {address}"));
        advertised.entry((node, address)).or_insert(Advertiser { via: at.clone(), cluster: metadata.cluster.clone() });
    }
}

fn compare(node: i32, at: &HostPort, metadata: &ClusterMetadata, advertised: &Advertiser, report: &mut Report<'_>) {
    let Advertiser { via, cluster } = advertised;
    let lead = format!("{via} responds, but tells clients to connect to {at}");
    if metadata.cluster != *cluster {
        let remark = if at.is_loopback() { ", which is each client's own machine," } else { "" };
        let sentence =
            format!("{lead}{remark} where a broker of another cluster ({}) responds: {ADVICE}", metadata.cluster);
        report.fail(format!("it belongs to cluster {}, not {cluster}", metadata.cluster), sentence);
    } else if !metadata.nodes.iter().any(|(other, _)| *other == node) {
        let sentence = format!("{lead} for node {node}, and the broker there knows no such node: {ADVICE}");
        report.fail(format!("it knows no node {node}"), sentence);
    } else {
        report.ok("the same cluster responds");
        if at.is_loopback() && !via.is_loopback() {
            report.note(format!(
                "{at} is each client's own machine: clients on other machines get this address too and cannot connect"
            ));
        }
    }
}

/// Checks every IP address of a name. One working address is enough.
async fn check_address(
    at: &HostPort,
    security: &ClientSecurity,
    report: &mut Report<'_>,
) -> Result<ClusterMetadata, HopError> {
    let addresses = dial::resolve(at, STEP_TIMEOUT).await.map_err(|_| HopError::Name)?;
    if at.host.parse::<IpAddr>().is_err() {
        let list: Vec<String> = addresses.iter().map(|address| address.ip().to_string()).collect();
        report.ok(format!("{} is {}", at.host, list.join(", ")));
    }
    let mut first = None;
    let mut failure = Vec::new();
    for address in addresses {
        let began = Instant::now();
        match fetch_metadata(&at.host, address, security, report).await {
            Ok(metadata) => {
                report.ok(format!("{address} responds ({} ms)", began.elapsed().as_millis()));
                first.get_or_insert(metadata);
            }
            Err(why) => failure.push((address, why)),
        }
    }
    let Some(metadata) = first else {
        // A TLS or SASL error is more useful to report than a refused connection.
        failure.sort_by_key(|(_, why)| matches!(why, HopError::Refused(_)));
        return Err(failure.pop().map_or(HopError::Name, |(_, why)| why));
    };
    for (address, why) in failure {
        report.note(format!("{address}: {}; clients try the other address", short(&why)));
    }
    Ok(metadata)
}

async fn fetch_metadata(
    host: &str,
    address: SocketAddr,
    security: &ClientSecurity,
    report: &mut Report<'_>,
) -> Result<ClusterMetadata, HopError> {
    let stream = dial::connect(address, STEP_TIMEOUT).await.map_err(|error| HopError::Socket(unconnected(&error)))?;
    let stream = security.encrypt(host, stream, STEP_TIMEOUT).await.map_err(failed)?;
    if security.tls.is_some() {
        report.ok(format!("TLS: the certificate is trusted and valid for {host}"));
    }
    let mut connection = BrokerConnection::open(stream, "oncelog-doctor", STEP_TIMEOUT).await.map_err(failed)?;
    if let Some(login) = &security.login {
        connection.log_in(login.clone()).await.map_err(failed)?;
        report.ok(format!("SASL: authenticated with {}", login.mechanism.as_str()));
    }
    let request = MetadataRequest::default().with_topics(Some(Vec::new())).with_allow_auto_topic_creation(false);
    let response = connection.call(4..=9, &request).await.map_err(failed)?;
    let node = |host: &str, port: i32| HostPort::new(host, u16::try_from(port).unwrap_or(0));
    Ok(ClusterMetadata {
        cluster: response.cluster_id.map_or_else(|| "without an id".to_owned(), |id| id.to_string()),
        nodes: response.brokers.iter().map(|broker| (broker.node_id.0, node(&broker.host, broker.port))).collect(),
    })
}

fn failed(failure: ClientError) -> HopError {
    let why = failure.to_string();
    if failure.is_about_security() { HopError::Refused(why) } else { HopError::NotKafka(why) }
}

fn unconnected(error: &io::Error) -> String {
    let why = dial::explain_connect_error(error);
    if error.kind() == io::ErrorKind::TimedOut { format!("{why} within {} s", STEP_TIMEOUT.as_secs()) } else { why }
}

fn short(failure: &HopError) -> String {
    match failure {
        HopError::Name => "the name cannot be resolved here".to_owned(),
        HopError::Socket(why) | HopError::Refused(why) | HopError::NotKafka(why) => why.clone(),
    }
}

fn bootstrap_advice(at: &HostPort, failure: &HopError) -> String {
    match failure {
        HopError::Name => {
            format!("{at}: the name cannot be resolved here: is it spelled correctly, and known in this network?")
        }
        HopError::Socket(why) => format!(
            "{at}: {why}: is the broker started, and does it listen there (ONCELOG_LISTENERS__EXTERNAL__BIND, or \
             another listener's name in place of EXTERNAL)? 127.0.0.1 can be reached from the same machine or container only"
        ),
        HopError::Refused(why) => format!("{at} is reached, but fails at {why}"),
        HopError::NotKafka(why) => format!("{at} is not a Kafka listener: {why}"),
    }
}

fn advertised_advice(at: &HostPort, advertised: &Advertiser, failure: &HopError) -> String {
    let lead = format!("{} responds, but tells clients to connect to {at}", advertised.via);
    let is_local = at.is_loopback() && !advertised.via.is_loopback();
    let remark = if is_local { "which is each client's own machine, and " } else { "" };
    match failure {
        HopError::Name => format!("{lead}, whose name cannot be resolved here: {ADVICE}"),
        HopError::Socket(why) => format!("{lead}, {remark}where {}: {ADVICE}", why.trim_end_matches(" there")),
        HopError::Refused(why) => format!("{lead}, which fails at {why}"),
        HopError::NotKafka(why) => format!("{lead}, {remark}where no broker responds ({why}): {ADVICE}"),
    }
}
