//! No route of the two HTTP ports makes a small broker exceed its memory limit.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use oncelog_broker::net::tunnel::HttpPort;
use oncelog_http::routes::{self, HttpRoute};
use oncelog_test_support::error_codes::POLICY_VIOLATION;

use crate::console::OWN;
use crate::process::child::{Server, free_port, until};
use crate::process::serve;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::{Isolation, fetch_request};
use crate::raw::http::request;
use crate::raw::txn::Member;

const LIMIT_MIB: u64 = 128;
const CODE_MIB: u64 = 24;
const CALLERS: usize = 32;
/// With their topics, they fill the list of clients.
const CONSUMERS: usize = 200;

fn at_once<T: Send>(work: impl Fn(usize) -> T + Sync) -> Vec<T> {
    std::thread::scope(|scope| {
        let work = &work;
        let callers: Vec<_> = (0..CALLERS).map(|number| scope.spawn(move || work(number))).collect();
        callers.into_iter().map(|caller| caller.join().unwrap()).collect()
    })
}

/// Adds groups and transactional ids until the broker has no room for more.
///
/// A topic, a group and a transactional id are named `0`, which stands for every name in a path. Returns the clients.
fn fill(server: &Server) -> Vec<Client> {
    let topics: Vec<String> = (0..100).map(|number| format!("{number:0200}")).chain(["0".to_owned()]).collect();
    let mut client = server.connect();
    let mut fetch = fetch_request("0", 0, 0, Isolation::ReadUncommitted);
    fetch.topics.clear();
    for topic in &topics {
        assert_eq!((client.create_topic(topic, 1), client.produce(topic, 0, None, &Batch::plain(1)).code), (0, 0));
        fetch.topics.extend(fetch_request(topic, 0, 0, Isolation::ReadUncommitted).topics);
    }
    // This group is the last by name, and lags most.
    for topic in &topics[..2] {
        assert_eq!(client.offset_commit("zzz", &Member::default(), topic, 0, 0), 0);
    }
    let address = server.address();
    let filled = at_once(|first| {
        let mut client = Client::connect(address);
        let add = |number: &usize| {
            let name = if *number == 0 { "0".to_owned() } else { format!("team.domain.service.instance-{number}") };
            let codes = [
                client.offset_commit(&name, &Member::default(), "0", 0, 0),
                client.init_producer(Some(&name), 60_000).0,
            ];
            assert!(codes.iter().all(|code| [0, POLICY_VIOLATION].contains(code)), "{codes:?}");
            codes == [0, 0]
        };
        (first..).step_by(CALLERS).take_while(add).count()
    });
    assert!(filled.iter().sum::<usize>() > 10_000, "{filled:?}");
    let consumer = |number| {
        let mut consumer = server.connect().named(Some(&format!("consumer-{number}")));
        assert_eq!(consumer.call(12, &fetch).responses.len(), topics.len());
        consumer
    };
    (0..CONSUMERS).map(consumer).collect()
}

/// The code of an unoptimized program takes half of the limit by itself, so only [`CODE_MIB`] of it count.
fn peak_mib(server: &Server) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
    let mib =
        |name| status.split_once(name).unwrap().1.split_whitespace().next().unwrap().parse::<u64>().unwrap() >> 10;
    mib("VmHWM:") - mib("RssFile:").saturating_sub(CODE_MIB)
}

/// Sends the first query that the route accepts: for its longest page, for a record, or none.
fn call(port: HttpPort, at: SocketAddr, route: &HttpRoute) -> u16 {
    let path: Vec<&str> = route.path.split('/').map(|it| if it.starts_with('{') { "0" } else { it }).collect();
    let status = |query: &str| {
        // The admin port takes no change that has an `Origin`.
        let headers = if port == HttpPort::Admin { &OWN[2..] } else { &OWN };
        let answer = request(at, &format!("{} {}{query}", route.method, path.join("/")), headers, "");
        let status = answer.status;
        if !answer.head.contains("text/event-stream") {
            answer.bytes();
        }
        status
    };
    let queries = ["?limit=10000", "?topic=0&partition=0&offset=0", "?record=0:0:0", ""];
    queries.into_iter().map(status).find(|status| *status != 400).unwrap_or(400)
}

#[test]
fn every_route_at_once_stays_within_the_limit_of_a_full_broker() {
    let console = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let limit = format!("memory.limit_bytes={}", LIMIT_MIB << 20);
    let server =
        serve(&[&limit, &format!("console.bind={console}"), "durability=relaxed", "log.level=info,oncelog::audit=off"]);
    let admin: SocketAddr = server.admin().parse().unwrap();
    let _consumers = fill(&server);
    // On a busy machine the first sample of so many groups takes longer than a scrape waits.
    let has_lag =
        || server.page("/metrics").is_some_and(|page| page.contains(r#"oncelog_group_lag_seconds{group="zzz""#));
    until("the lag of the last group is sampled", has_lag);
    let mut all: Vec<&HttpRoute> = routes::all().collect();
    // The changes delete what the reads are to find.
    all.sort_by_key(|route| route.method != "GET");
    let mut answered = BTreeSet::new();
    for route in all {
        for port in route.ports {
            let statuses = at_once(|_| call(*port, if *port == HttpPort::Admin { admin } else { console }, route));
            let (line, peak) = (format!("{} {} on {port:?}", route.method, route.path), peak_mib(&server));
            println!("{line}: {:?}, peak {peak} MiB", BTreeSet::from_iter(&statuses));
            assert!(peak <= LIMIT_MIB, "{line}: the peak is {peak} MiB");
            answered.extend(statuses.contains(&200).then_some(route.path));
        }
    }
    for path in ["/metrics", "/v1/clients", "/v1/groups", "/v1/transactions", "/v1/topics/{topic}/readers"] {
        assert!(answered.contains(path), "every call of {path} was refused");
    }
}
