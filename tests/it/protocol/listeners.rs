//! With several listeners, each client gets the advertised address of the listener that it connected to.

use kafka_protocol::messages::{ApiVersionsRequest, DescribeClusterRequest, FindCoordinatorRequest};
use oncelog_config::{Config, ConfigFlags, Environment, HostPort, ListenerName};
use oncelog_engine::SortedMap;

use crate::broker::TestBroker;
use crate::raw::{Client, text};

/// The listener settings of a typical compose file, on free ports.
const VARIABLES: &[(&str, &str)] = &[
    ("KAFKA_LISTENERS", "BROKER://127.0.0.1:0,HOST://127.0.0.1:0,LAN://127.0.0.1:0,TC-0://127.0.0.1:0"),
    ("KAFKA_ADVERTISED_LISTENERS", "BROKER://kafka:1,HOST://localhost:2,LAN://192.0.2.7:3,TC-0://[fd00::1]:4"),
    ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER"),
];

const ADVERTISED: &[(&str, &str, i32)] =
    &[("external", "localhost", 2), ("internal", "kafka", 1), ("lan", "192.0.2.7", 3), ("tc-0", "fd00::1", 4)];

#[test]
fn each_client_is_sent_to_the_address_of_its_own_listener() {
    let vars =
        VARIABLES.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect::<SortedMap<_, _>>();
    let around = Environment { vars, ..Environment::default() };
    let listeners = Config::load(&ConfigFlags::default(), &around).unwrap().config.listeners;
    let broker = TestBroker::with(|config| config.listeners = listeners);
    let listening = &broker.running().listening;
    assert_eq!(listening.len(), ADVERTISED.len());
    for ((name, address), (want, host, port)) in listening.iter().zip(ADVERTISED) {
        let mut client = Client::connect(*address);
        let metadata = client.metadata(None, false);
        let nodes = metadata.brokers.iter().map(|node| (node.host.to_string(), node.port)).collect::<Vec<_>>();
        assert_eq!((name.as_str(), nodes), (*want, vec![((*host).to_owned(), *port)]));
        let found = client.call(2, &FindCoordinatorRequest::default().with_key(text("group")));
        assert_eq!((found.host.to_string().as_str(), found.port), (*host, *port));
        let cluster = client.call(0, &DescribeClusterRequest::default());
        assert_eq!(cluster.brokers.iter().map(|node| node.port).collect::<Vec<_>>(), [*port]);
        let metrics = String::from_utf8(broker.running().broker.metrics().render().unwrap()).unwrap();
        assert!(metrics.contains(&format!("oncelog_connections{{listener=\"{want}\"}} 1")), "{want}: {metrics}");
    }
}

#[test]
fn the_port_opens_before_the_data_directory_only_if_that_is_empty() {
    let address = std::net::SocketAddr::from(([127, 0, 0, 1], crate::process::child::free_port()));
    let (attempts, attempted) = std::sync::mpsc::channel();
    let connect_meanwhile = |parts: &mut oncelog_server::BrokerDependencies| {
        let attempts = attempts.clone();
        parts.wrap_disk = Box::new(move |disk| {
            let ask = |mut client: Client| (client.send(0, &ApiVersionsRequest::default()), client);
            attempts.send(Client::try_connect(address).map(ask)).unwrap();
            disk
        });
    };
    let bind = HostPort::new("127.0.0.1", address.port());
    let mut broker =
        TestBroker::on(|config| config.listeners.open(ListenerName::External).bind = bind, connect_meanwhile);
    let (sent, mut client) = attempted.recv().unwrap().unwrap();
    assert_eq!(client.receive::<ApiVersionsRequest>(sent).error_code, 0);
    drop(client);
    broker.stop();
    broker.start_again(connect_meanwhile);
    assert!(attempted.recv().unwrap().is_err());
}
