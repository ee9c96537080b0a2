use oncelog_config::{Config, OfferIds};
use oncelog_wire::Api;

use super::{is_software_name, offer, offered};

/// V-121, C-109.
#[test]
fn software_names() {
    let long = "a".repeat(30_000);
    let right = ["a", "7", "librdkafka", "ok-1.0", "1.2.3-SNAPSHOT", "a--b..c", long.as_str()];
    let wrong = ["", "a b", "-a", "a-", ".", "a.", "a\n", "\na", "a_b", "é", "a\u{1b}[2J", "unknown;"];
    for name in right {
        assert!(is_software_name(name), "V-121 allows {name:?}");
    }
    for name in wrong {
        assert!(!is_software_name(name), "V-121 refuses {name:?}");
    }
}

/// V-124, T-001: librdkafka disables compression if the broker does not list Produce version 0 (C-110).
#[test]
fn produce_is_listed_from_0() {
    let rows = offered(offer(&Config::builtin()));
    let produce = rows.iter().find(|row| row.api_key == 0).unwrap();
    assert_eq!((produce.min_version, produce.max_version), (0, 9));
    assert!(rows.is_sorted_by_key(|row| row.api_key));
}

/// V-123.
#[test]
fn topic_ids_depend_on_the_setting() {
    for (offer_ids, transactions, expected) in [
        (OfferIds::Auto, 1, [9, 18]),
        (OfferIds::Auto, 2, [13, 18]),
        (OfferIds::Always, 2, [13, 18]),
        (OfferIds::Never, 2, [12, 12]),
    ] {
        let mut config = Config::builtin();
        (config.topics.offer_ids, config.transactions.version) = (offer_ids, transactions);
        let listed = [Api::Produce, Api::Fetch].map(|api| api.highest_listed(offer(&config)));
        assert_eq!(listed, expected, "{offer_ids:?}, transaction version {transactions}");
    }
}
