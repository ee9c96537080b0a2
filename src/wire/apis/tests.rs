use super::{Api, RequestOrder};
use kafka_protocol::messages::ApiKey;

/// Header versions and names match an independent codec for every API and version (V-102, V-103).
#[test]
fn the_table_agrees_with_the_codec() {
    for &api in Api::ALL {
        let key = ApiKey::try_from(api.key()).expect("a key the codec knows");
        assert_eq!(format!("{key:?}"), api.name());
        assert_eq!(Api::from_key(api.key()), Some(api));
        let (range, ours) = (key.valid_versions(), api.versions());
        // `wire::transactions` reads the last version of this request.
        let own = i16::from(api == Api::InitProducerId);
        assert!(range.min <= ours.lowest && ours.highest - own <= range.max, "{api}: the codec decodes {range}");
        for version in ours.lowest..=ours.highest {
            let (request, response) = (key.request_header_version(version), key.response_header_version(version));
            assert_eq!(request == 2, api.is_flexible(version), "{api} {version}: request header");
            assert_eq!(response == 1, api.has_response_tags(version), "{api} {version}: response header");
        }
    }
}

#[test]
fn only_produce_lists_what_it_does_not_serve_and_runs_ahead() {
    for &api in Api::ALL {
        let row = api.versions();
        assert_eq!(row.listed < row.lowest, api == Api::Produce, "{api}: T-001");
        assert_eq!(row.order == RequestOrder::Pipelined, api == Api::Produce, "{api}: V-131");
        assert!(!api.serves(row.lowest - 1) && !api.serves(row.highest + 1), "{api}: V-104");
        assert!(api.serves(row.lowest) && api.serves(row.highest), "{api}: V-104");
    }
    assert_eq!(Api::from_key(9999), None);
    assert_eq!(Api::from_key(-1), None);
    assert_eq!(Api::from_key(4), None, "LeaderAndIsr is between brokers");
}

/// `docs/reference/protocol.md` lists every API with the versions that are served, and nothing else.
#[test]
fn the_documentation_has_this_list() {
    let page =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/protocol.md")).unwrap();
    let item = |api: &Api| {
        let row = api.versions();
        let range = if row.lowest == row.highest { String::new() } else { format!("–{}", row.highest) };
        format!("{api} {}{range}", row.lowest)
    };
    let list = Api::ALL.iter().map(item).collect::<Vec<_>>().join(", ");
    let documented = page.lines().find(|line| line.starts_with("Produce "));
    assert_eq!(documented, Some(list.as_str()));
}
