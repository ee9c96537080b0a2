//! Values with a schema id, against a registry that this test plays. `conformance/queues` uses a real one.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use oncelog_config::{SchemaRegistry, Secret};
use serde_json::{Value, json};

use super::{column, fields, list};
use crate::broker::TestBroker;
use crate::commands::produce_consume::json_lines;
use crate::process::child::{eventually, free_port, run};
use crate::process::oncelog;
use crate::raw::batch::Batch;
use crate::raw::txn::Member;

const ORDER: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "state", "type": "State"}]}"#;
const STATE: &str = r#"{"type": "enum", "name": "State", "symbols": ["OPEN", "SHIPPED"]}"#;

/// Answers one request. The user is `me`, with the password `secret`.
fn answer(mut socket: TcpStream) {
    let head: Vec<_> =
        BufReader::new(&socket).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    let state = |version| json!({"name": "State", "subject": "a/b", "version": version});
    let holder = |version| json!({"name": "Holder", "subject": "holder", "version": version});
    let (status, body) = match head[0].split(' ').nth(1).unwrap().trim_end_matches("?deleted=true") {
        _ if !head.iter().any(|line| line.ends_with("Basic bWU6c2VjcmV0")) => (401, json!({})),
        "/api/schemas/ids/1?subject=staged-value" => {
            (200, json!({"subject": ":.staging:staged-value", "schema": ORDER, "references": [state(3)]}))
        }
        "/api/subjects/:.staging:a%2Fb/versions/3" if head[0].contains("?deleted=true") => {
            (200, json!({"schema": STATE.replace("SHIPPED", "STAGED")}))
        }
        "/api/subjects/secret/versions/latest" => {
            let rule = json!({"name": "hide", "type": "ENCRYPT", "mode": "WRITEREAD"});
            (200, json!({"id": 9, "schema": r#""string""#, "ruleSet": {"domainRules": [rule]}}))
        }
        "/api/schemas/ids/1" => (200, json!({"schema": ORDER, "references": [state(3)]})),
        "/api/subjects/a%2Fb/versions/3" => (200, json!({"schema": STATE})),
        "/api/subjects/t-value/versions/latest" => (200, json!({"id": 1, "schema": ORDER, "references": [state(3)]})),
        "/api/schemas/ids/2" => (200, json!({"schema": "{"})),
        "/api/schemas/ids/3" => (200, json!({"schema": "x".repeat(600_000)})),
        "/api/schemas/ids/5" => (200, json!({"schema": r#""Holder""#, "references": [state(3), holder(1)]})),
        "/api/schemas/ids/6" => (200, json!({"schema": r#""Holder""#, "references": [state(3), holder(2)]})),
        "/api/subjects/a%2Fb/versions/4" => (200, json!({"schema": STATE.replace("OPEN", "NEW")})),
        "/api/subjects/holder/versions/1" => (200, json!({"schema": ORDER.replace("Order", "Holder")})),
        "/api/subjects/holder/versions/2" => {
            (200, json!({"schema": ORDER.replace("Order", "Holder"), "references": [state(4)]}))
        }
        path if path.starts_with("/api/proxy/") => (200, json!("<html>Please sign in</html>")),
        path if path.starts_with("/api/wrong/") => (404, json!({"error_code": 404})),
        _ => (404, json!({"error_code": 40403})),
    };
    let body = body.to_string();
    // The client does not read a body that is too long.
    drop(write!(socket, "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len()));
}

/// Returns its address, and the number of requests so far.
fn registry() -> (String, Arc<AtomicUsize>) {
    let (listener, requests) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(AtomicUsize::new(0)));
    let (url, counted) = (format!("http://{}/api", listener.local_addr().unwrap()), Arc::clone(&requests));
    thread::spawn(move || {
        for socket in listener.incoming() {
            counted.fetch_add(1, Ordering::SeqCst);
            answer(socket.unwrap());
        }
    });
    (url, requests)
}

fn with_values(url: Option<&str>, password: &str) -> TestBroker {
    let (user, password) = (Some("me".to_owned()), Some(Secret::new(password.to_owned())));
    let registry = url.map(|url| SchemaRegistry { url: url.to_owned(), user, password, ca_file: None });
    let broker = TestBroker::with(|config| config.console.registry = registry);
    let mut client = broker.connect();
    client.create_topic_with("t", 1, &[("retention.ms", "-1")]);
    let values =
        [&b"\0\0\0\0\x01\x02"[..], b"\0\0\0\0\x01", b"\0\0\0\0\x02x", b"\0\0\0\0\x03x", b"\0\0\0\0\x04x", b"plain"];
    client.produce(
        "t",
        0,
        None,
        &Batch { records: values.map(|value| (None, Some(value.to_vec()))).into(), ..Batch::plain(1) },
    );
    broker
}

/// What the console says about each value, once no lookup is pending.
fn schemas(broker: &TestBroker) -> Vec<Value> {
    let page = || broker.get("topics/t/records?from=oldest");
    let page =
        eventually("the lookups", || Some(page()).filter(|page| !page.to_string().contains("not responded yet")));
    list(&page["items"]).iter().map(|item| item["value"]["schema"].clone()).collect()
}

#[test]
fn values_are_shown_and_searched_decoded_and_a_bad_schema_costs_only_its_own() {
    let (url, requests) = registry();
    let broker = with_values(Some(&url), "secret");
    let shown = schemas(&broker);
    assert_eq!(
        json!([shown[0]["format"], shown[0]["decoded"]["text"], shown[5]]),
        json!(["Avro", r#"{"state":"SHIPPED"}"#, null])
    );
    for (schema, why) in shown[1..].iter().zip(["cut off", "cannot be read", "too long", "does not have"]) {
        assert!(schema["error"].as_str().unwrap().contains(why), "{schema}");
    }
    let asked = requests.load(Ordering::SeqCst);
    assert_eq!(column(&broker.get("topics/t/records?search=shipped&until=2")["items"], "offset"), json!([0]));
    assert_eq!(requests.load(Ordering::SeqCst), asked, "the schema is cached");

    let consume = |flags: &str| {
        let mut command = oncelog(broker.dir().path());
        command.args(format!("consume t --bootstrap {} {flags}", broker.address()).split(' '));
        command.env("ONCELOG_CONSOLE__SCHEMA_REGISTRY", &url).env("ONCELOG_CONSOLE__SCHEMA_REGISTRY_USER", "me");
        run(command.env("ONCELOG_CONSOLE__SCHEMA_REGISTRY_PASSWORD", "secret")).stdout
    };
    assert_eq!(consume("--max-records 2"), "{\"state\":\"SHIPPED\"}\n\0\0\0\0\x01\n");
    assert_eq!(consume("--raw --max-records 1"), "\0\0\0\0\x01\x02\n");
    assert!(!consume("--raw --json").contains("value_schema"));
    let found = json_lines(&consume("--json --search shipped"));
    assert_eq!(
        json!([found.len(), found[0]["value"], found[0]["value_schema"]["decoded"]]),
        json!([1, "\0\0\0\0\x01\x02", {"state": "SHIPPED"}])
    );
}

#[test]
fn an_audit_and_a_trace_read_decoded_keys_and_fields() {
    let (url, _) = registry();
    let broker = with_values(Some(&url), "secret");
    let mut client = broker.connect();
    let [open, shipped] = [b"\0\0\0\0\x01\0", b"\0\0\0\0\x01\x02"].map(|bytes| Some(bytes.to_vec()));
    let inputs = vec![(open.clone(), open), (shipped.clone(), shipped)];
    for (topic, records) in [("in", inputs), ("out", vec![(Some(b"OPEN".to_vec()), None)])] {
        assert_eq!(client.create_topic_with(topic, 1, &[("retention.ms", "-1")]), 0);
        assert_eq!(client.produce(topic, 0, None, &Batch { records, ..Batch::plain(0) }).code, 0);
    }
    assert_eq!(client.offset_commit("g", &Member::default(), "in", 0, 2), 0);
    let audit = "group audit g --match state=key --results out --within 0";
    for (line, registry, code, words) in [
        (audit, &*url, 1, "missing  SHIPPED  in:0:1"),
        (&format!("{audit} --where state=OPEN"), &url, 0, "1 passed input"),
        (audit, "", 3, "needs a schema registry"),
        (r#"trace in --key {"state":"SHIPPED"}"#, &url, 0, "in:0:1"),
        (r#"trace in --key {"state":"SHIPPED"}"#, "", 1, "could not be decoded"),
    ] {
        let mut command = oncelog(broker.dir().path());
        command.args(format!("{line} --bootstrap {}", broker.address()).split(' '));
        if !registry.is_empty() {
            command
                .env("ONCELOG_CONSOLE__SCHEMA_REGISTRY", registry)
                .env("ONCELOG_CONSOLE__SCHEMA_REGISTRY_USER", "me");
            command.env("ONCELOG_CONSOLE__SCHEMA_REGISTRY_PASSWORD", "secret");
        }
        let said = run(&mut command);
        assert!(said.code == Some(code) && (said.stdout.clone() + &said.stderr).contains(words), "{line}: {said:?}");
    }
}

#[test]
fn json_is_encoded_and_an_edit_is_used_or_refused() {
    let (url, _) = registry();
    let broker = with_values(Some(&url), "secret");
    let command = |line: &str, registry: &str, input: &str| {
        let (stdin, mut writer) = std::io::pipe().unwrap();
        writer.write_all(input.as_bytes()).unwrap();
        drop(writer);
        let mut command = oncelog(broker.dir().path());
        command.args(format!("{line} --bootstrap {}", broker.address()).split(' '));
        if !registry.is_empty() {
            command
                .env("ONCELOG_CONSOLE__SCHEMA_REGISTRY", registry)
                .env("ONCELOG_CONSOLE__SCHEMA_REGISTRY_USER", "me");
            command.env("ONCELOG_CONSOLE__SCHEMA_REGISTRY_PASSWORD", "secret");
        }
        let done = command.stdin(stdin).output().unwrap();
        [done.stdout, done.stderr].map(|bytes| String::from_utf8(bytes).unwrap()).concat()
    };
    let newest = || broker.get("topics/t/records?limit=1")["items"][0]["value"].clone();
    let export = command("consume t --json -n 1", &url, "");
    let edited = export.replace("SHIPPED", "OPEN");
    let unsigned = edited.replace("checksum", "other");
    for (line, registry, input, said, last_byte) in [
        ("produce t --value-subject t-value", &*url, r#"{"state":"OPEN"}"#, "wrote 1", 0),
        ("produce t --value-subject t-value", &url, r#"{"state":"LOST"}"#, "line 1: the value cannot be encoded", 0),
        ("produce t --value-subject other", &url, "{}", "does not have the subject other", 0),
        ("produce t --value-subject secret", &url, "x", "has the rule hide (ENCRYPT)", 0),
        ("produce t --value-subject t-value -H __value_schema_id=1", &url, r#"{"state":"SHIPPED"}"#, "misread", 0),
        ("produce t --json --value-subject t-value", &url, r#"{"value":{"state":"SHIPPED"}}"#, "wrote 1", 2),
        ("produce t --json", "", &edited, "no schema registry is set", 2),
        ("produce t --json", &url, &edited, "has an edited `decoded`", 0),
        ("produce t --json", "", &export, "wrote 1", 2),
        ("produce t --json", &url, &unsigned, "no checksum tells which is edited", 2),
        (
            "produce t --json --value-subject t-value",
            &url,
            &export.replace(r#""value":"#, r#""value":{"state":"OPEN"},"key":"#).replace(r#""key":null,"#, ""),
            "wrote 1",
            0,
        ),
        ("produce t --json --value-subject t-value", &url, &command("consume t --json -n 1", "", ""), "wrote 1", 2),
        ("produce t --json", "", &unsigned, "without a checksum", 2),
    ] {
        let text = command(line, registry, input);
        assert!(
            text.contains(said) && newest()["text"] == format!("\0\0\0\0\x01{}", char::from(last_byte)),
            "{line}: {text}"
        );
    }
    assert!(command("consume t --where state=OPEN", "", "").contains("records could not be decoded"));
    assert_eq!(command("consume t --from 6 --where state=OPEN", &url, "").lines().count(), 3);

    let send =
        |value: Value, status| broker.call("POST /v1/topics/t/records", &json!({"value": value}).to_string(), status);
    send(serde_json::from_str(&newest().to_string().replace("SHIPPED", "OPEN")).unwrap(), 200);
    assert_eq!(newest()["schema"]["decoded"]["text"], r#"{"state":"OPEN"}"#);
    send(json!({"text": r#"{"state":"SHIPPED"}"#, "subject": "t-value"}), 200);
    assert_eq!(newest()["text"], "\0\0\0\0\x01\x02");
    assert!(send(json!({"text": "{}", "subject": "t-value"}), 400).to_string().contains("the field state is missing"));
}

#[test]
fn a_registry_that_is_absent_away_silent_or_locked_leaves_the_schema_id() {
    let (silent, (url, _)) = (TcpListener::bind("127.0.0.1:0").unwrap(), registry());
    for (url, why) in [
        (None, None),
        (Some(format!("http://127.0.0.1:{}", free_port())), Some("cannot be reached")),
        (Some(format!("http://{}", silent.local_addr().unwrap())), Some("has not responded within")),
        (Some(url), Some("refuses the credentials")),
    ] {
        let shown = schemas(&with_values(url.as_deref(), "wrong"));
        let error = shown[0]["error"].as_str();
        assert_eq!((shown.len(), fields(&shown[0], "id decoded")), (6, json!([1, null])));
        assert!(
            error.is_some() == why.is_some() && error.unwrap_or_default().contains(why.unwrap_or_default()),
            "{error:?}"
        );
    }
}

#[test]
fn a_search_does_not_pass_over_values_while_the_registry_is_away() {
    let url = format!("http://127.0.0.1:{}", free_port());
    let broker = with_values(Some(&url), "secret");
    assert_eq!(broker.get("topics/t/records?search=shipped")["scan"]["undecoded"], 5);
    let line = format!("consume t --search shipped --schema-registry {url}");
    crate::commands::topic_and_group::refused(&broker, &line, &["offset 0 cannot be searched", "cannot be reached"]);
    // A label this long fails in the resolver, which asks no server.
    let line = format!("consume t --search shipped --schema-registry http://{}.invalid", "x".repeat(70));
    crate::commands::topic_and_group::refused(&broker, &line, &["offset 0 cannot be searched", "cannot be reached"]);
}

#[test]
fn a_search_does_not_take_an_answer_that_is_not_a_registrys() {
    let (url, _) = registry();
    let broker = with_values(None, "");
    for (path, why) in [("proxy", "is not a schema"), ("wrong", "check its address")] {
        let mut command = oncelog(broker.dir().path());
        command.args(format!("consume t --bootstrap {} --search shipped", broker.address()).split(' '));
        command.env("ONCELOG_CONSOLE__SCHEMA_REGISTRY", format!("{url}/{path}"));
        command.env("ONCELOG_CONSOLE__SCHEMA_REGISTRY_USER", "me");
        let said = run(command.env("ONCELOG_CONSOLE__SCHEMA_REGISTRY_PASSWORD", "secret"));
        assert!(said.code == Some(1) && said.stderr.contains(why), "{said:?}");
    }
}

#[test]
fn references_are_read_in_their_order_and_two_versions_of_one_are_not_mixed_up() {
    let broker = with_values(Some(&registry().0), "secret");
    let records = [5, 6].map(|id| (None, Some(vec![0, 0, 0, 0, id, 0]))).into();
    broker.connect().produce("t", 0, None, &Batch { records, ..Batch::plain(1) });
    let shown = schemas(&broker);
    assert_eq!(shown[6]["decoded"]["text"], r#"{"state":"OPEN"}"#, "{}", shown[6]);
    assert!(shown[7]["error"].to_string().contains("two different definitions of State"), "{}", shown[7]);
}

#[test]
fn an_id_and_its_references_are_those_of_the_topics_context() {
    let broker = with_values(Some(&registry().0), "secret");
    let mut client = broker.connect();
    client.create_topic("staged", 1);
    client.produce(
        "staged",
        0,
        None,
        &Batch { records: vec![(None, Some(vec![0, 0, 0, 0, 1, 2]))], ..Batch::plain(1) },
    );
    assert_eq!(schemas(&broker)[0]["decoded"]["text"], r#"{"state":"SHIPPED"}"#);
    let decoded = || broker.get("topics/staged/records")["items"][0]["value"]["schema"]["decoded"]["text"].clone();
    assert_eq!(eventually("the lookup", || Some(decoded()).filter(Value::is_string)), r#"{"state":"STAGED"}"#);
}

#[test]
fn a_registrys_url_is_refused_with_advice_and_without_its_password() {
    let broker = TestBroker::start();
    for (url, advice) in [("http://me:secret@127.0.0.1:1", "schema_registry_user"), ("http://a,http://b", "only one")] {
        let said =
            crate::commands::topic_and_group::ask(broker.address(), &format!("consume t --schema-registry {url}"));
        assert!(said.stderr.contains(advice) && !said.stderr.contains("secret"), "{said:?}");
    }
}
