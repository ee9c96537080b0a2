use super::*;

#[test]
fn codes_have_the_names_of_kafkas_documentation() {
    for (code, want) in [
        (90, "PRODUCER_FENCED (90)"),
        (47, "INVALID_PRODUCER_EPOCH (47)"),
        (-1, "UNKNOWN_SERVER_ERROR (-1)"),
        (9999, "UNKNOWN (9999)"),
    ] {
        assert_eq!(name(code), want);
    }
    let failure = ClientError::Refused { what: "EndTxn", code: 90 };
    assert_eq!(failure.code(), Some(90));
}

#[test]
fn a_refusal_has_its_cause_and_its_cure() {
    let bare = |code| ClientError::Refused { what: "EndTxn", code };
    let told = |code| ClientError::RefusedWithMessage { code, why: "No".to_owned() };
    for (failure, want) in [
        (bare(68), "the group has members (stop them first): EndTxn is refused with NON_EMPTY_GROUP (68)"),
        (bare(9999), "EndTxn is refused with UNKNOWN (9999)"),
        (told(68), "No (stop them first): NON_EMPTY_GROUP (68)"),
        (told(40), "No: INVALID_CONFIG (40)"),
    ] {
        assert_eq!(failure.to_string(), want);
    }
}
