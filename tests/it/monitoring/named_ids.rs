//! The series that name a transactional id.

use oncelog_clock::Clock;
use oncelog_test_support::error_codes::PRODUCER_FENCED;

use crate::broker::TestBroker;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::storage::recovery::admin;

fn start(ids_in_metrics: Option<bool>) -> (TestBroker, Clock) {
    let clock = Clock::manual(Batch::plain(1).timestamp);
    let broker =
        TestBroker::on(|config| config.admin.ids_in_metrics = ids_in_metrics, |parts| parts.clock = clock.clone());
    (broker, clock)
}

/// Returns the id and the value of each series that has these words, as `ID VALUE`.
fn named(broker: &TestBroker, words: &str) -> Vec<String> {
    let page = admin(broker, "/metrics");
    assert!(page.contains("\noncelog_transactional_ids "), "the state is hidden");
    let mut found = Vec::new();
    for line in page.lines().filter(|line| line.contains(words)) {
        if let Some((_, rest)) = line.split_once("transactional_id=\"") {
            found.push(rest.replace("\"} ", " "));
        }
    }
    found
}

fn hang(client: &mut Client, id: &str, topic: &str) {
    let owner = client.patient_owner(id);
    assert_eq!(client.add_partitions(id, owner, &[(topic, 0)]), [0]);
    assert_eq!(client.produce(topic, 0, Some(id), &Batch::transactional(owner, 0, 2)).code, 0);
}

/// Takes the id from a producer in a transaction, which then tries three times to commit.
fn fence(client: &mut Client, id: &str, times: usize) {
    for _ in 0..times {
        let zombie = client.owner(id);
        assert_eq!(client.add_offsets(id, zombie, "g"), 0);
        client.owner(id);
        for _ in 0..3 {
            assert_eq!(client.end_txn(id, zombie, true), PRODUCER_FENCED);
        }
    }
}

#[test]
fn the_ten_oldest_transactions_are_named_from_ten_seconds_until_they_end() {
    let (broker, clock) = start(None);
    let mut client = broker.connect();
    assert_eq!([client.create_topic("t", 1), client.create_topic("u", 1)], [0, 0]);
    hang(&mut client, "oldest", "t");
    clock.advance(5_000);
    hang(&mut client, "elsewhere", "u");
    for number in 0..12 {
        hang(&mut client, &format!("later-{number:02}"), "t");
    }
    assert_eq!(named(&broker, ""), [""; 0]);
    clock.advance(6_000);
    for (words, expected) in [("age_seconds", "oldest 11"), ("time_left", "oldest 889"), ("held_records", "oldest 26")]
    {
        assert_eq!(named(&broker, words), [expected]);
    }
    clock.advance(5_000);
    assert_eq!(named(&broker, "age_seconds").len(), 10);
    assert_eq!(named(&broker, "held_records")[..2], ["elsewhere 2", "later-00 0"]);
    assert_eq!(named(&broker, "topic=\"t\""), ["oldest 1"]);
    assert_eq!(named(&broker, "topic=\"u\""), ["elsewhere 1"]);
    client.owner("oldest");
    assert_eq!(named(&broker, "\"oldest\""), [""; 0]);
    assert_eq!(named(&broker, "topic=\"t\""), ["later-00 1"]);
}

#[test]
fn an_id_is_named_while_it_is_fenced_again_and_again() {
    let (broker, clock) = start(None);
    let mut client = broker.connect();
    for _ in 0..5 {
        client.owner("reused");
    }
    fence(&mut client, "shared", 2);
    assert_eq!(named(&broker, ""), [""; 0]);
    for count in [3, 4, 5, 6, 5, 5] {
        clock.advance(60_000);
        fence(&mut client, "shared", 1);
        assert_eq!(named(&broker, ""), [format!("shared {count}")]);
    }
    for number in 0..11 {
        fence(&mut client, &format!("other-{number}"), 3);
    }
    assert_eq!((named(&broker, "").len(), named(&broker, "shared").len()), (10, 1));
    clock.advance(120_000);
    assert_eq!(named(&broker, ""), [""; 0]);
}

#[test]
fn ids_are_cut_and_stay_text_unless_they_are_switched_off() {
    let long = "ä".repeat(200);
    let all = ["a\\\"\\\\\u{fffd}\u{fffd}<b> #".to_owned(), format!("{long}… #"), format!("{long}… #")];
    for (is_on, expected) in [(true, &all[..]), (false, &[])] {
        let (broker, clock) = start(Some(is_on));
        let mut client = broker.connect();
        assert_eq!(client.create_topic("t", 1), 0);
        fence(&mut client, "shared", 3);
        for id in ["a\"\\\n\0<b>", &format!("{long}1"), &format!("{long}2")] {
            hang(&mut client, id, "t");
            clock.advance(11_000);
        }
        let before_hash = |line: &String| line.split_inclusive('#').next().unwrap().to_owned();
        assert_eq!(named(&broker, "age_seconds").iter().map(before_hash).collect::<Vec<_>>(), expected);
        assert_eq!(named(&broker, "").is_empty(), !is_on);
    }
}

#[test]
fn names_that_spell_alike_have_series_of_their_own() {
    let (broker, clock) = start(None);
    let long = "x".repeat(300);
    let (first, second) = (format!("{long}1"), format!("{long}2"));
    let names = [
        ("job-1", "12", "1t"),
        ("job-11", "2", "t"),
        (&first, "", "u"),
        (&second, "", "v"),
        ("a\n", "", "w"),
        ("a\t", "", "x"),
    ];
    for (id, client_id, topic) in names {
        let mut client = broker.connect().named(Some(client_id));
        assert_eq!(client.create_topic(topic, 1), 0);
        hang(&mut client, id, topic);
    }
    clock.advance(11_000);
    for metric in ["age_seconds", "time_left", "held_records", "blocks_topic"] {
        let found: std::collections::BTreeSet<String> = named(&broker, metric).into_iter().collect();
        assert_eq!(found.len(), names.len(), "{metric}: {found:?}");
    }
}
