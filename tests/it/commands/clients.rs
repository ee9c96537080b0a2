//! `oncelog clients`, the console and the metrics say who is connected, and what each client writes and reads.

use kafka_protocol::messages::ApiVersionsRequest;
use oncelog_clock::Clock;
use serde_json::json;

use crate::broker::TestBroker;
use crate::console::{column, fields};
use crate::process::child::until;
use crate::raw::batch::Batch;
use crate::raw::data::{Isolation, fetch_request};
use crate::raw::{Client, text};
use crate::transactions::operators::series;

pub(crate) fn with_software(mut client: Client, name: &str, version: &str) -> Client {
    let named = ApiVersionsRequest::default().with_client_software_name(text(name));
    assert_eq!(client.call(3, &named.with_client_software_version(text(version))).error_code, 0);
    client
}

#[test]
fn a_client_is_listed_with_its_software_and_its_topics_of_the_last_ten_minutes() {
    let clock = Clock::manual(Batch::plain(1).timestamp);
    let broker = TestBroker::on(|_| {}, |parts| parts.clock = clock.clone());
    let connect = |id| with_software(broker.connect().named(Some(id)), "kgo", "1.2");
    let [mut shop, _second, mut billing] = ["shop\u{1b}[2J", "shop\u{1b}[2J", "billing"].map(connect);
    assert_eq!([shop.create_topic("t", 1), shop.create_topic("u", 1)], [0, 0]);
    assert_eq!(shop.produce("t", 0, None, &Batch::plain(1)).code, 0);
    assert_eq!(billing.produce("u", 0, None, &Batch::plain(1)).code, 0);
    billing.call(11, &fetch_request("t", 0, 0, Isolation::ReadCommitted));
    let first =
        |path| fields(&broker.get(path)["items"][0], "client_id user host software_version connections wrote read");
    assert_eq!(first("clients"), json!(["billing", "User:ANONYMOUS", "127.0.0.1", "1.2", 1, ["u"], ["t"]]));
    assert_eq!(column(&broker.get("clients")["items"], "connections"), json!([1, 2]));
    assert_eq!(column(&broker.get("clients?topic=u")["items"], "client_id"), json!(["billing"]));
    assert_eq!(series(&broker, "oncelog_client_connections{software=\"kgo\",version=\"1.2\"}"), 3.0);
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_oncelog"));
    let printed = command.args(["clients", "--admin", &broker.admin().to_string()]).output().unwrap().stdout;
    let printed = String::from_utf8(printed).unwrap();
    assert!(printed.contains("shop\\u{1b}[2J  User:ANONYMOUS  127.0.0.1  kgo"), "{printed}");

    drop(billing);
    until("the close", || first("clients")[4] == 0);
    clock.advance(600_000);
    assert_eq!(first("clients"), json!(["shop\u{1b}[2J", "User:ANONYMOUS", "127.0.0.1", "1.2", 2, [], []]));
}

#[test]
fn rare_software_shares_one_series() {
    let broker = TestBroker::start();
    let _clients: Vec<_> =
        (0..53).map(|version| with_software(broker.connect(), "kgo", &version.to_string())).collect();
    assert_eq!(series(&broker, "oncelog_client_connections{software=\"(other)\",version=\"(other)\"}"), 3.0);
}

#[test]
fn a_consumer_of_a_quiet_topic_is_listed_and_a_list_that_lacks_topics_says_so() {
    let broker = TestBroker::start();
    let mut client = broker.connect().named(Some("patient"));
    assert_eq!(client.create_topic("quiet", 1), 0);
    client.call(11, &fetch_request("quiet", 0, 0, Isolation::ReadCommitted));
    let listed = broker.get("clients?topic=quiet");
    assert_eq!((column(&listed["items"], "client_id"), &listed["is_complete"]), (json!(["patient"]), &json!(true)));
    for topic in (0..128).map(|number| format!("t{number}")) {
        assert_eq!((client.create_topic(&topic, 1), client.produce(&topic, 0, None, &Batch::plain(1)).code), (0, 0));
    }
    assert_eq!(fields(&broker.get("clients?topic=t127"), "total is_complete"), json!([0, false]));
}
