//! Table tests of ACLs, and a comparison of the indexed decision with a plain reading of the rules.

use super::Operation::*;
use super::ResourceType::{Cluster, Group, Topic, TransactionalId};
use super::samples::{acl, credential};
use super::*;
use crate::dice::{Dice, seeds};

const ADDRESS: &str = "10.0.0.7";

fn access(rules: &str) -> Arc<AccessRules> {
    Arc::new(AccessRules::of(rules.split_terminator("; ").map(acl), []))
}

fn alice(access: Arc<AccessRules>, allow_everyone_if_no_acl_found: bool, address: &str) -> Permissions {
    let policy = AclPolicy { allow_everyone_if_no_acl_found, ..AclPolicy::default() };
    Permissions::new(access, &policy, &Principal::user("alice"), address.parse().unwrap())
}

#[test]
fn the_decision_follows_s_862_and_c_102() {
    // May alice read the topic "foobar", without and with allow_everyone_if_no_acl_found?
    for (rules, expected) in [
        ("", [false, true]),
        ("allow alice Read topic foobar", [true, true]),
        ("allow alice Read topic foobar+", [true, true]),
        ("allow alice Read topic *", [true, true]),
        ("allow * Read topic f+", [true, true]),
        ("allow alice Read topic foo", [false, true]),
        ("allow alice Read topic foo*", [false, true]),
        ("allow alice Read topic *+", [false, true]),
        ("allow alice Read topic foobarx+", [false, true]),
        ("allow alice Read group foobar; allow alice Read group f+", [false, true]),
        ("allow alice Write topic foobar", [false, false]),
        ("deny bob Write topic f+", [false, false]),
        ("allow bob Read topic *", [false, false]),
        ("allow Alice Read topic foobar; allow alice\t Read topic foobar", [false, false]),
        ("allow Group:alice Read topic foobar; allow Group:* Read topic foobar", [false, false]),
        ("allow alice Read topic foobar; deny * Read topic *", [false, false]),
        ("allow alice Read topic foobar; deny bob Read topic foobar", [true, true]),
        ("allow alice Read topic foobar; deny alice Read topic foobar 10.0.0.8", [true, true]),
        ("deny alice Read topic f+; allow alice Read topic foo+", [false, false]),
        ("allow alice Read topic f+; deny alice Read topic foo+; allow alice Read topic foobar+", [false, false]),
        ("allow alice Read topic f+; deny alice Read topic fooa+", [true, true]),
        ("deny alice Read topic f+; allow bob Read topic fa+; allow alice Read topic foo+", [false, false]),
    ] {
        let got = [false, true].map(|open| alice(access(rules), open, ADDRESS).allows(Read, Topic, "foobar"));
        assert_eq!(got, expected, "{rules}");
    }
}

#[test]
fn only_an_allow_implies_operations_s_863_s_864() {
    let implied =
        [(Read, Describe), (Write, Describe), (Delete, Describe), (Alter, Describe), (AlterConfigs, DescribeConfigs)];
    for named in Operation::ALL {
        let allow = alice(access(&format!("allow alice {named} topic t")), false, ADDRESS);
        let deny = alice(access(&format!("allow alice All topic t; deny alice {named} topic t")), false, ADDRESS);
        for asked in Operation::ALL {
            let exact = named == asked || *named == All;
            assert_eq!(
                allow.allows(*asked, Topic, "t"),
                exact || implied.contains(&(*named, *asked)),
                "{named}, {asked}"
            );
            assert_eq!(deny.allows(*asked, Topic, "t"), !exact, "deny {named}, {asked}");
        }
    }
}

#[test]
fn a_transactional_id_is_a_resource_c_101() {
    for (name, matches) in [("app-1", true), ("app-+", true), ("*", true), ("app-", false), ("app-10", false)] {
        for granted in [Write, Describe] {
            let caller = alice(access(&format!("allow alice {granted} transactional-id {name}")), false, ADDRESS);
            let got = [Write, Describe].map(|asked| caller.allows(asked, TransactionalId, "app-1"));
            assert_eq!(got, [matches && granted == Write, matches], "{granted} on {name}");
        }
    }
}

#[test]
fn hosts_are_compared_as_addresses_s_865() {
    for (host, client, expected) in [
        ("10.0.0.7", "10.0.0.7", true),
        ("10.0.0.7", "10.0.0.6", false),
        ("10.0.0.7", "::ffff:10.0.0.7", true),
        ("::ffff:10.0.0.7", "10.0.0.7", true),
        ("0:0:0:0:0:0:0:1", "::1", true),
        ("0.0.0.1", "::1", false),
        ("10.0.0.0/29", "10.0.0.7", true),
        ("10.0.0.0/29", "10.0.0.8", false),
        ("::ffff:10.0.0.0/120", "10.0.0.8", true),
        ("0.0.0.0/0", "255.0.0.1", true),
        ("::/0", "fd00::1", true),
        ("fd00::/8", "fe00::1", false),
        ("localhost", "127.0.0.1", false),
    ] {
        let caller = alice(access(&format!("allow alice Read topic t {host}")), false, client);
        assert_eq!(caller.allows(Read, Topic, "t"), expected, "{host}, {client}");
    }
}

#[test]
fn only_super_users_and_the_operator_pass_a_deny_s_867() {
    let policy =
        AclPolicy { super_users: [Principal::user("admin"), Principal::user("*")].into(), ..AclPolicy::default() };
    for (principal, expected) in [
        (Principal::user("admin"), true),
        (Principal::operator(), true),
        (Principal::user("Admin"), false),
        (Principal::user(Principal::operator().as_str()), false),
        (Principal::anonymous(), false),
    ] {
        let caller = Permissions::new(access("deny * All topic *"), &policy, &principal, ADDRESS.parse().unwrap());
        assert_eq!(caller.allows(Read, Topic, "t"), expected, "{principal}");
    }
    assert_eq!(Principal::parse(Principal::operator().as_str()), None);
}

#[test]
fn write_on_any_topic_needs_an_allow_that_no_deny_covers_c_100() {
    for (rules, expected) in [
        ("", [false, true]),
        ("allow alice Write topic t", [true, true]),
        ("allow * All topic t+", [true, true]),
        ("allow alice Write topic t 10.0.0.8", [false, true]),
        ("allow alice Write group t; allow alice Read topic t", [false, true]),
        ("allow bob Write topic *", [false, false]),
        ("allow alice Write topic t; deny alice Write topic t", [false, true]),
        ("allow alice Write topic t+; deny alice Write topic t", [true, true]),
        ("allow alice Write topic t+; deny alice Write topic to+", [true, true]),
        ("allow alice Write topic to+; deny alice Write topic t+", [false, true]),
        ("allow alice Write topic *; deny alice Write topic *+", [true, true]),
        ("allow alice Write topic t; deny * All topic *", [false, false]),
    ] {
        let got = [false, true].map(|open| alice(access(rules), open, ADDRESS).allows_any(Write, Topic));
        assert_eq!(got, expected, "{rules}");
    }
}

#[test]
fn authorized_operations_have_kafkas_bits() {
    let all = [Topic, Group, Cluster].map(|kind| Permissions::unrestricted().operations(kind, "x"));
    assert_eq!(all, [0xdf8, 0xd48, 0x1fa0]);
    assert_eq!(alice(access("allow alice Read topic t"), false, ADDRESS).operations(Topic, "t"), 0x108);
}

#[test]
fn invalid_acls_are_refused_s_871() {
    let good = || acl("allow alice Read topic t");
    for (acl, valid) in [
        (acl("allow alice Read cluster kafka-cluster"), true),
        (acl("allow alice Alter cluster *"), false),
        (acl("allow alice Read topic +"), false),
        (acl("allow alice Read topic t "), false),
        (acl("allow alice Read topic t 10.0.0.0/32"), true),
        (acl("allow alice Read topic t 10.0.0.0/33"), false),
        (acl("allow alice Read topic t host/8"), false),
        (Acl { principal: "alice".into(), ..good() }, false),
        (Acl { name: "x".repeat(4_096), ..good() }, true),
        (Acl { name: "x".repeat(4_097), ..good() }, false),
    ] {
        assert_eq!(acl.check().err().map(|(refusal, _)| refusal), (!valid).then_some(Refusal::InvalidRequest), "{acl}");
    }
}

#[test]
fn filters_select_by_s_872() {
    let all = [
        "allow * All topic *",
        "allow alice Read topic foo",
        "deny bob Read topic foo 10.0.0.7",
        "allow alice Write topic f+",
        "allow alice Write topic foo+",
        "allow alice Read group foo",
    ]
    .map(acl);
    let (access, any) = (AccessRules::of(all.clone(), []), AclFilter::default);
    let foo = |pattern| AclFilter { resource_type: Some(Topic), pattern, name: Some("foo".into()), ..any() };
    for (filter, expected) in [
        (any(), vec![0, 1, 2, 3, 4, 5]),
        (foo(PatternFilter::Any), vec![1, 2, 4]),
        (foo(PatternFilter::Match), vec![0, 1, 2, 3, 4]),
        (foo(PatternFilter::Is(PatternType::Literal)), vec![1, 2]),
        (AclFilter { pattern: PatternFilter::Is(PatternType::Prefixed), ..any() }, vec![3, 4]),
        (AclFilter { principal: Some("User:*".into()), ..any() }, vec![0]),
        (AclFilter { name: Some(String::new()), ..any() }, vec![]),
        (AclFilter { host: Some(ADDRESS.into()), ..any() }, vec![2]),
        (AclFilter { operation: Some(All), ..any() }, vec![0]),
        (AclFilter { permission: Some(Permission::Deny), ..any() }, vec![2]),
        (AclFilter::exactly(&all[2]), vec![2]),
    ] {
        assert!(access.matching(&filter).eq(expected.iter().map(|n| &all[*n])), "{filter:?}");
    }
}

#[test]
fn debug_output_holds_no_secret() {
    let mut access =
        AccessRules::of([], [("alice".into(), ScramMechanism::Sha256, credential(ScramMechanism::Sha256, 4_096))]);
    access.set_secret(Some(SaltSecret([204; 32])));
    let shown = format!("{access:?}");
    assert!(shown.contains("alice") && !shown.contains("20"), "{shown}");
}

/// Two of the characters share their first byte, so common prefixes can end inside a character.
fn random_name(dice: &mut Dice) -> String {
    (0..dice.pick(&[1, 2, 3, 3, 4, 4, 4, 5, 5, 5])).map(|_| dice.pick(&['a', 'b', 'ä', 'ö', '*'])).collect()
}

fn random_acl(dice: &mut Dice) -> Acl {
    let (permission, user) = (dice.pick(&["allow", "allow", "deny"]), dice.pick(&["alice", "alic", "bob", "*"]));
    let (operation, kind) = (dice.pick(&[Read, Write]), dice.pick(&[Topic, Group, TransactionalId]));
    acl(&format!("{permission} {user} {operation} {kind} {}{}", random_name(dice), dice.pick(&["", "+"])))
}

#[test]
fn the_index_agrees_with_a_scan_of_all_acls() {
    let mut outcomes = [0; 2];
    for seed in seeds(60) {
        let (mut dice, open) = (Dice::new(seed), seed % 2 == 1);
        let mut acls: Vec<Acl> = (0..dice.pick(&[15, 150, 900])).map(|_| random_acl(&mut dice)).collect();
        let mut access = AccessRules::of(acls.clone(), []);
        for gone in acls.split_off(acls.len() * 2 / 3) {
            acls.retain(|acl| *acl != gone);
            access.remove_acl(&Arc::new(gone));
        }
        let scan = |name: &str| {
            let filter = AclFilter {
                resource_type: Some(Group),
                pattern: PatternFilter::Match,
                name: Some(name.into()),
                ..AclFilter::default()
            };
            let found: Vec<&Acl> = acls.iter().filter(|acl| filter.matches(acl)).collect();
            let own = |acl: &Acl| acl.operation == Read && ["User:alice", "User:*"].contains(&acl.principal.as_str());
            let has = |permission| found.iter().any(|acl| own(acl) && acl.permission == permission);
            !has(Permission::Deny) && (has(Permission::Allow) || (open && found.is_empty()))
        };
        let caller = alice(Arc::new(access), open, ADDRESS);
        for name in (0..100).map(|_| random_name(&mut dice)).chain([String::new()]) {
            let expected = scan(&name);
            assert_eq!(caller.allows(Read, Group, &name), expected, "seed {seed}, {name:?}");
            outcomes[usize::from(expected)] += 1;
        }
        let any = scan("z") || acls.iter().any(|acl| scan(&acl.name) || scan(&format!("{}z", acl.name)));
        assert_eq!(caller.allows_any(Read, Group), any, "seed {seed}");
    }
    assert!(outcomes.iter().all(|count| *count > 1_000), "{outcomes:?}");
}

#[test]
fn the_stored_digests_of_a_declaration_never_change() {
    let rule = acl("deny a Read topic t");
    let declared = super::DeclaredAccess::of(["a"], [&rule]);
    let stored: String = declared.as_bytes().iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(stored, "357e5ae88be2f1992d7796076357df725ce0c36729575ed8f79033158ff52da7");
    assert_eq!([declared.has_user("a"), declared.has_user("b")], [true, false]);
    assert_eq!([declared.has_acl(&rule), declared.has_acl(&acl("allow a Read topic t"))], [true, false]);
}
