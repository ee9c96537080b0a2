//! Tests of command-line parsing.

use std::ffi::OsString;
use std::fmt::Write;

use clap_complete::Shell;

use oncelog_config::HostPort;

use super::completions::Completions;
use super::group::{Group, GroupCommand};
use super::reset::{ResetPosition, TopicArg};
use super::storage::Repair;
use super::txn::{Txn, TxnCommand};
use super::*;

fn list(addresses: &[HostPort]) -> String {
    addresses.iter().map(|address| format!(" {address}")).collect()
}

fn json(wanted: bool) -> &'static str {
    if wanted { " json" } else { "" }
}

/// Shows a name that was given as the argument like a string.
fn plain(subcommand: &impl std::fmt::Debug) -> String {
    let text = format!("{subcommand:?}");
    ["TopicName { argument: Some(", "GroupName { argument: Some(", "), flag: None }"]
        .iter()
        .fold(text, |text, part| text.replace(part, ""))
}

fn txn_summary(args: Txn) -> String {
    let subcommand = match args.subcommand {
        None | Some(TxnCommand::List) => "list".to_owned(),
        Some(TxnCommand::Blocked) => "blocked".to_owned(),
        Some(TxnCommand::History(_)) => "history".to_owned(),
        Some(TxnCommand::Show(args)) => format!("show {:?}", args.id.unwrap_or_else(|| format!("{:?}", args.record))),
        Some(TxnCommand::Abort(args)) => format!("abort {:?}", args.id),
        Some(TxnCommand::Fence(args)) => format!("fence {:?}", args.id),
        Some(TxnCommand::Lost) => "lost".to_owned(),
        Some(TxnCommand::Replay(args)) => format!("replay yes={}", args.chosen.yes),
        Some(TxnCommand::Dismiss(args)) => format!("dismiss yes={}", args.yes),
    };
    let mut text = format!("txn {subcommand}");
    args.admin.iter().for_each(|admin| write!(text, " admin={admin}").unwrap());
    args.states.iter().for_each(|state| write!(text, " state={state}").unwrap());
    args.prefix.iter().for_each(|prefix| write!(text, " prefix={prefix}").unwrap());
    args.longer_than.iter().for_each(|longer| write!(text, " longer={longer:?}").unwrap());
    text + json(args.json)
}

/// Parses the arguments and summarizes the result.
fn read(words: &[&str]) -> Result<String, String> {
    let (command, flags) = parse(words.iter().map(OsString::from)).map_err(|error| error.to_string())?;
    let mut text = match command {
        Command::Serve => "serve".to_owned(),
        Command::Config => "config".to_owned(),
        Command::User(args) => format!("user {:?}", args.subcommand),
        Command::Acl(args) => format!("acl {:?}", args.subcommand),
        Command::Quota(args) => format!("quota {:?}", args.subcommand),
        Command::DevCerts(args) => format!("dev-certs {:?}", args.hosts),
        Command::Cluster(args) => format!("cluster {:?}", args.subcommand),
        Command::Clients(_) => "clients".to_owned(),
        Command::Trace(_) => "trace".to_owned(),
        Command::Import(_) => "import".to_owned(),
        Command::Healthcheck { .. } => "healthcheck".to_owned(),
        Command::Version => "version".to_owned(),
        Command::Run(_) | Command::RunCleanup => "run".to_owned(),
        Command::Completions(args) => format!("completions {}", args.shell),
        Command::Help(text) => {
            assert!(text.contains("Usage: oncelog"), "{text}");
            "help".to_owned()
        }
        Command::Backup(args) => format!("backup {}{}", args.target.display(), list(args.admin.as_slice())),
        Command::Restore(args) => format!("restore {} {:?}", args.backup.display(), args.data_dir),
        Command::MarkRestored(args) => format!("mark-restored {:?}", args.dir),
        Command::Topic(args) => {
            format!(
                "topic{}{} {}",
                list(&args.broker.servers.addresses().unwrap()),
                json(args.json),
                plain(&args.subcommand)
            )
        }
        Command::Group(args) => {
            format!(
                "group{}{} {}",
                list(&args.broker.servers.addresses().unwrap()),
                json(args.json),
                plain(&args.subcommand)
            )
        }
        Command::Doctor(args) => {
            let trial = if args.transaction { " transaction" } else { "" };
            format!("doctor{} {:?}{trial}", list(&args.servers.addresses().unwrap()), args.timeout)
        }
        Command::Demo(args) => {
            let length = args.length.map(|length| format!(" {length:?}"));
            let state = args.state.map(|state| format!(" state={}", state.display()));
            let verify = if args.verify { " verify" } else { "" };
            format!(
                "demo{}{}{verify}{}",
                list(&args.servers.addresses().unwrap()),
                length.unwrap_or_default(),
                state.unwrap_or_default()
            )
        }
        Command::Verify(args) => {
            let accepts = if args.accept_copy { " accept" } else { "" };
            let damaged = if args.even_damaged { " damaged" } else { "" };
            format!("verify {:?}{accepts}{damaged}{}", args.dir, json(args.json))
        }
        Command::Repair(Repair { dir, from, give_up, commit, abort, dry_run, .. }) => {
            format!("repair {dir:?} {from:?} {give_up} {commit:?} {abort:?} {dry_run}")
        }
        Command::ClientMetrics(args) => format!("client-metrics {}", args.instance.unwrap_or_default()),
        Command::LogLevel(args) => format!("log-level {:?} {:?}", args.level, args.duration),
        Command::Fault(args) => {
            let admin = args.admin.iter().map(|admin| format!(" admin={admin}")).collect::<String>();
            format!(
                "fault {}{admin}{}",
                args.subcommand.and_then(|subcommand| subcommand.path()).unwrap_or_default(),
                if args.json { " json" } else { "" }
            )
        }
        Command::Produce(args) => {
            format!("produce {}{}", &*args.topic, list(&args.broker.servers.addresses().unwrap()))
        }
        Command::Consume(args) => {
            format!("consume {}{}", &*args.topic, list(&args.broker.servers.addresses().unwrap()))
        }
        Command::Txn(args) => txn_summary(args),
    };
    flags.config.iter().for_each(|file| write!(text, " | file {}", file.display()).unwrap());
    flags.set.iter().for_each(|(key, value, written)| write!(text, " | {key}={value} by {written}").unwrap());
    Ok(text)
}

/// Arguments and the expected summary.
const VALID: &[(&[&str], &str)] = &[
    // The broker and its settings.
    (&[], "serve"),
    (&["serve"], "serve"),
    (&["--data-dir", "/x"], "serve | data_dir=/x by --data-dir"),
    (&["--data-dir=/x", "serve"], "serve | data_dir=/x by --data-dir"),
    (&["serve", "--data-dir", "/x"], "serve | data_dir=/x by --data-dir"),
    (&["--data-dir", "-x"], "serve | data_dir=-x by --data-dir"),
    (&["--data-dir="], "serve | data_dir= by --data-dir"),
    (&["--config", "a.toml"], "serve | file a.toml"),
    (&["--config=a.toml", "serve", "--config", "b.toml"], "serve | file b.toml"),
    (&["--set", "topics.retention_ms=5"], "serve | topics.retention_ms=5 by --set topics.retention_ms"),
    (&["--set=a = b=c "], "serve | a= b=c  by --set a "),
    (&["--set", "a="], "serve | a= by --set a"),
    (&["--set", "-a=-b"], "serve | -a=-b by --set -a"),
    (
        &["--set", "a=1", "serve", "--set", "a=2", "--set", "b=3"],
        "serve | a=1 by --set a | a=2 by --set a | b=3 by --set b",
    ),
    (&["--set", "data_dir=x", "--data-dir", "y"], "serve | data_dir=x by --set data_dir | data_dir=y by --data-dir"),
    (&["--data-dir", "y", "--set", "data_dir=x"], "serve | data_dir=y by --data-dir | data_dir=x by --set data_dir"),
    (&["config"], "config"),
    (&["config", "--data-dir", "/x"], "config | data_dir=/x by --data-dir"),
    (&["--config", "a", "config", "--set", "b=c"], "config | file a | b=c by --set b"),
    (&["healthcheck"], "healthcheck"),
    (&["--set", "a=b", "healthcheck"], "healthcheck | a=b by --set a"),
    (&["healthcheck", "--set", "admin.bind=:1"], "healthcheck | admin.bind=:1 by --set admin.bind"),
    (&["healthcheck", "--admin", "a:1"], "healthcheck"),
    (&["clients", "--topic", "t", "-J"], "clients"),
    (&["consume", "t", "--since", "1700000000000", "--limit", "1"], "consume t localhost:9092"),
    // Version, help and completions.
    (&["version"], "version"),
    (&["--version"], "version"),
    (&["-V"], "version"),
    (&["serve", "-V"], "version"),
    (&["txn", "list", "--version"], "version"),
    (&["help"], "help"),
    (&["--help"], "help"),
    (&["-h"], "help"),
    (&["config", "-h"], "help"),
    (&["doctor", "--help"], "help"),
    (&["txn", "show", "--help"], "help"),
    (&["completions", "bash"], "completions bash"),
    (&["completions", "fish"], "completions fish"),
    // Doctor, verify and demo.
    (&["doctor"], "doctor localhost:9092 30s"),
    (&["doctor", "--bootstrap", "a:1"], "doctor a:1 30s"),
    (&["doctor", "--bootstrap=a:1,[::1]:2", "--transaction"], "doctor a:1 [::1]:2 30s transaction"),
    (&["doctor", "--transaction", "--bootstrap", "a:1, b:2", "--timeout-s=5"], "doctor a:1 b:2 5s transaction"),
    (&["doctor", "--bootstrap", "a:1", "--bootstrap", "b:2"], "doctor b:2 30s"),
    (&["doctor", "--bootstrap", "PLAINTEXT://a:1,plaintext://[::1]:2"], "doctor a:1 [::1]:2 30s"),
    (&["doctor", "--bootstrap", "a:1", "--transaction", "--transaction"], "doctor a:1 30s transaction"),
    (&["repair", "d", "--from", "b", "--dry-run"], "repair Some(\"d\") Some(\"b\") false [] [] true"),
    (&["repair", "--give-up", "--commit", "t-0:7"], "repair None None true [(\"t-0\", 7)] [] false"),
    (&["mark-restored", "/data"], "mark-restored Some(\"/data\")"),
    (&["verify"], "verify None"),
    (&["verify", "/backup", "--json"], "verify Some(\"/backup\") json"),
    (&["verify", "--accept-copy", "--even-damaged", "copy"], "verify Some(\"copy\") accept damaged"),
    (&["demo", "--bootstrap", "a:1"], "demo a:1"),
    (&["demo", "--seconds", "7", "--bootstrap=a:1,b:2"], "demo a:1 b:2 7s"),
    (&["demo", "--verify", "--bootstrap", "a:1", "--state", "x.json"], "demo a:1 verify state=x.json"),
    (&["demo", "--seconds", "7", "--seconds", "8", "--bootstrap=a:1"], "demo a:1 8s"),
    // Topics and groups.
    (&["topic"], "topic localhost:9092 None"),
    (&["topic", "list", "--json", "--bootstrap", "a:1,b:2"], "topic a:1 b:2 json Some(List)"),
    (&["topic", "--bootstrap=a:1", "show", "t"], "topic a:1 Some(Show { name: \"t\" })"),
    (
        &["topic", "create", "t", "--partitions", "3", "--config", "a=b", "--config", "c=d=e"],
        "topic localhost:9092 Some(Create { name: \"t\", partitions: Some(3), replication_factor: None, settings: [(\"a\", \"b\"), (\"c\", \"d=e\")] })",
    ),
    (
        &["topic", "set", "t", "a=b", "c=", "--remove", "d"],
        "topic localhost:9092 Some(Set { name: \"t\", changes: Changes { settings: [(\"a\", \"b\"), (\"c\", \"\")], remove: [\"d\"] }, execute: false })",
    ),
    (
        &["topic", "set", "t", "--remove", "d"],
        "topic localhost:9092 Some(Set { name: \"t\", changes: Changes { settings: [], remove: [\"d\"] }, execute: false })",
    ),
    (&["topic", "delete", "t"], "topic localhost:9092 Some(Delete { name: \"t\" })"),
    (&["topic", "--bootstrap", "PLAINTEXT://a:1"], "topic a:1 None"),
    (&["topics", "describe", "t", "-b", "a:1"], "topic a:1 Some(Show { name: \"t\" })"),
    (
        &["topic", "alter", "t", "--partitions", "6", "--bootstrap-server", "a:1"],
        "topic a:1 Some(AddPartitions { name: \"t\", total: 6 })",
    ),
    (
        &["topic", "set", "t", "retention.ms=30d", "retention.bytes=1GiB"],
        "topic localhost:9092 Some(Set { name: \"t\", changes: Changes { settings: [(\"retention.ms\", \"2592000000\"), (\"retention.bytes\", \"1073741824\")], remove: [] }, execute: false })",
    ),
    (&["consume", "-b", "a:1", "-t", "t", "-e", "-o", "-5", "-c", "1"], "consume t a:1"),
    (&["produce", "--topic", "t", "-K", "\\t"], "produce t localhost:9092"),
    (&["doctor", "--timeout", "2m"], "doctor localhost:9092 120s"),
    (&["fault", "disk-full", "--for", "5s"], "fault /v1/faults/disk-full?for_ms=5000"),
    (&["group"], "group localhost:9092 None"),
    (&["group", "--json", "list"], "group localhost:9092 json Some(List)"),
    (&["group", "show", "g"], "group localhost:9092 Some(Show { name: \"g\" })"),
    (&["group", "delete", "g"], "group localhost:9092 Some(Delete { name: \"g\" })"),
    (&["client-metrics", "a_b"], "client-metrics a_b"),
    (&["log-level", "debug", "--for", "2m"], "log-level Some(\"debug\") Some(120s)"),
    // Faults.
    (&["fault"], "fault "),
    (&["fault", "list", "--json"], "fault  json"),
    (&["fault", "timeout", "a/b", "--admin", "a:1"], "fault /v1/faults/timeout?transactional_id=a%2Fb admin=a:1"),
    (&["fault", "hold-markers", "--for-ms", "5"], "fault /v1/faults/hold-markers?for_ms=5"),
    (&["fault", "lose-answer", "EndTxn", "--count=2"], "fault /v1/faults/lose-answer?api=EndTxn&count=2"),
    (
        &["fault", "error", "Produce", "-1", "--client-id", "c"],
        "fault /v1/faults/error?api=Produce&error=%2D1&client_id=c",
    ),
    (&["fault", "reset"], "fault /v1/faults/reset"),
    (&["fault", "lift", "3"], "fault /v1/faults/lift?number=3"),
    // Transactions.
    (&["txn"], "txn list"),
    (&["txn", "list"], "txn list"),
    (&["txn", "--admin", "http://h:1/"], "txn list admin=h:1"),
    (&["txn", "blocked", "--json"], "txn blocked json"),
    (&["txn", "--json", "blocked"], "txn blocked json"),
    (&["txn", "show", "an id"], "txn show \"an id\""),
    (&["txn", "show", "list"], "txn show \"list\""),
    (&["txn", "show", "--", "-x"], "txn show \"-x\""),
    (&["txn", "--admin", "h:1", "abort", "an id"], "txn abort \"an id\" admin=h:1"),
    (&["txn", "abort", "--admin", "h:1", "an id"], "txn abort \"an id\" admin=h:1"),
    (&["txn", "lost"], "txn lost"),
    (&["txn", "replay", "id", "--number=3", "--force"], "txn replay yes=false"),
    (&["txn", "dismiss", "id", "--yes"], "txn dismiss yes=true"),
    (&["txn", "fence", "an id", "--admin=h:1"], "txn fence \"an id\" admin=h:1"),
    (&["txn", "--admin", "h:1", "list", "--admin", "h:2"], "txn list admin=h:2"),
    (&["txn", "--state", "Ongoing", "--state=Empty"], "txn list state=Ongoing state=Empty"),
    (&["txn", "--state", "Ongoing", "list", "--state=Empty"], "txn list state=Ongoing state=Empty"),
    (&["txn", "list", "--prefix", "-a", "--longer-than-s", "5"], "txn list prefix=-a longer=5s"),
    (&["txn", "--longer-than-s=5", "list", "--prefix="], "txn list prefix= longer=5s"),
    (&["txn", "show", "x", "--prefix", "y"], "txn show \"x\" prefix=y"),
    (&["txn", "list", "--set", "admin.bind=h:1"], "txn list | admin.bind=h:1 by --set admin.bind"),
    (
        &["--set", "a=1", "txn", "--set", "b=2", "show", "x", "--set", "c=3", "--config", "f"],
        "txn show \"x\" | file f | a=1 by --set a | b=2 by --set b | c=3 by --set c",
    ),
];

#[test]
fn valid_arguments_are_parsed() {
    for (words, want) in VALID {
        assert_eq!(read(words).as_deref(), Ok(*want), "{words:?}");
    }
}

/// Invalid arguments and a fragment of the expected error.
const INVALID: &[(&[&str], &str)] = &[
    (&["serve", "config"], "config"),
    (&["sevre"], "sevre"),
    (&["--nonsense"], "--nonsense"),
    (&["-x"], "-x"),
    (&["--data-dir"], "--data-dir"),
    (&["--set", "a"], "write a=VALUE"),
    (&["--set"], "--set"),
    (&["serve", "--bootstrap", "a:1"], "--bootstrap"),
    (&["--bootstrap", "a:1", "doctor"], "--bootstrap"),
    (&["verify", "--even-damaged"], "--accept-copy"),
    (&["verify", "--final"], "--accept-copy"),
    (&["restore", "backup", "--final", "--even-damaged"], "--final"),
    (&["repair", "--abort", "t-0:7"], "--give-up"),
    (&["repair", "--give-up", "--abort", "t-0"], "payments-0:120"),
    (&["demo", "--seconds", "1"], "--bootstrap"),
    (&["doctor", "--bootstrap"], "--bootstrap"),
    (&["doctor", "--bootstrap", "a"], "names no port; write HOST:PORT"),
    (&["doctor", "--bootstrap", "a:0"], "port 0"),
    (&["doctor", "--bootstrap", "a:1,"], "write HOST:PORT"),
    (&["doctor", "--bootstrap", "SSL://a:1"], "SSL:// means TLS; write HOST:PORT with --"),
    (&["topic", "--bootstrap", "a:1,SASL_SSL://a:1"], "SASL_SSL:// means TLS and SASL; write HOST:PORT with --"),
    (&["demo", "--bootstrap", "http://a:1"], "write HOST:PORT or PLAINTEXT://HOST:PORT"),
    (&["doctor", "--bootstrap", "a:1", "--timeout-s", "0"], "a number of seconds, 1 or more"),
    (&["doctor", "--bootstrap", "a:1", "--timeout-s", "-1"], "a number of seconds"),
    (&["doctor", "--bootstrap", "a:1", "--seconds", "1"], "--seconds"),
    (&["doctor", "--bootstrap", "a:1", "b:1"], "b:1"),
    (&["doctor", "--bootstrap", "a:1", "--data-dir", "x"], "--data-dir"),
    (&["--set", "a=b", "demo", "--bootstrap", "a:1"], "reads no settings"),
    (&["demo", "--bootstrap", "a:1", "--seconds", "x"], "a number of seconds"),
    (&["demo", "--bootstrap", "a:1", "--transaction"], "--transaction"),
    (&["demo", "--bootstrap", "a:1", "--state", "x.json"], "--verify"),
    (&["txn", "abort", "x", "--prefix", "y"], "--prefix"),
    (&["completions", "tcsh"], "bash"),
    (&["topic", "creat", "t"], "'create'"),
    (&["topic", "create"], "<TOPIC>"),
    (&["topic", "create", "t", "--partitions", "0"], "--partitions"),
    (&["topic", "create", "t", "--config", "a"], "write a=VALUE"),
    (&["topic", "set", "t"], "<KEY=VALUE>"),
    (&["topic", "set", "t", "retention.ms=1 month"], "such as 7d"),
    (&["consume", "t", "-t", "u"], "cannot be used with"),
    (&["topic", "delete"], "<TOPIC>"),
    (&["--data-dir", "x", "topic"], "reads no settings"),
    (&["group", "reset", "g"], "--to-earliest"),
    (&["group", "reset", "g", "--to-earliest", "--to-latest"], "--to-latest"),
    (&["group", "reset", "--to-earliest"], "<GROUP>"),
    (&["group", "reset", "g", "--to-offset", "-1"], "-1"),
    (&["group", "reset", "g", "--to-datetime", "yesterday"], "write a time such as"),
    (&["group", "reset", "g", "--by-duration", "1 month"], "write a duration such as"),
    (&["group", "reset", "g", "--by-duration", "-2h"], "-2"),
    (&["group", "reset", "g", "--to-latest", "--topic", "t:"], "write TOPIC"),
    (&["txn", "commit", "x"], "commit"),
    (&["txn", "abort"], "<TRANSACTIONAL_ID>"),
    (&["txn", "abort", ""], "<TRANSACTIONAL_ID>"),
    (&["txn", "list", "x"], "x"),
    (&["txn", "show", "x", "y"], "y"),
    (&["txn", "--bootstrap", "h:1"], "--bootstrap"),
    (&["txn", "--admin", "h"], "names no port"),
    (&["txn", "--admin", "https://h:1"], "https:// means TLS; write HOST:PORT with --"),
    (&["fault", "--admin", "PLAINTEXT://h:1"], "write HOST:PORT or http://HOST:PORT"),
    (&["txn", "--json=x"], "--json"),
];

#[test]
fn invalid_arguments_give_a_one_line_error() {
    for (words, fragment) in INVALID {
        let error = read(words).expect_err(&format!("{words:?}"));
        assert!(error.contains(fragment) && error.lines().count() == 1, "{words:?}: {error}");
    }
}

#[test]
fn reset_positions_are_parsed() {
    let nowhere = ResetPosition {
        to_earliest: false,
        to_latest: false,
        to_offset: None,
        to_datetime: None,
        by_duration: None,
        shift_by: None,
    };
    let hour = 3_600_000;
    for (words, target) in [
        (&["--to-earliest"][..], ResetPosition { to_earliest: true, ..nowhere.clone() }),
        (&["--to-latest"], ResetPosition { to_latest: true, ..nowhere.clone() }),
        (&["--to-offset", "7"], ResetPosition { to_offset: Some(7), ..nowhere.clone() }),
        (&["--to-datetime", "1970-01-01T01:00:00Z"], ResetPosition { to_datetime: Some(hour), ..nowhere.clone() }),
        (
            &["--to-datetime", "1970-01-01T01:00:00.5+01:00"],
            ResetPosition { to_datetime: Some(500), ..nowhere.clone() },
        ),
        (&["--to-datetime", "1970-01-02 01:00"], ResetPosition { to_datetime: Some(25 * hour), ..nowhere.clone() }),
        (&["--to-datetime", "1970-01-02"], ResetPosition { to_datetime: Some(24 * hour), ..nowhere.clone() }),
        (&["--by-duration", "PT1H"], ResetPosition { by_duration: Some(hour), ..nowhere.clone() }),
        (&["--by-duration", "P1DT1H"], ResetPosition { by_duration: Some(25 * hour), ..nowhere.clone() }),
        (&["--by-duration", "1d 1h"], ResetPosition { by_duration: Some(25 * hour), ..nowhere.clone() }),
        (&["--by-duration", "90s"], ResetPosition { by_duration: Some(90_000), ..nowhere.clone() }),
    ] {
        let line = [&["group", "reset", "g", "--topic", "t", "--topic", "u:0,2", "--dry-run"], words].concat();
        let (command, _) = parse(line.iter().map(OsString::from)).unwrap();
        let Command::Group(Group { subcommand: Some(GroupCommand::Reset(reset)), .. }) = command else {
            panic!("{line:?}")
        };
        let choice =
            |topic: &str, partitions: &[i32]| TopicArg { topic: topic.to_owned(), partitions: partitions.to_vec() };
        assert_eq!(reset.topics, [choice("t", &[]), choice("u", &[0, 2])]);
        assert_eq!((reset.dry_run, reset.target), (true, target), "{words:?}");
    }
}

#[test]
fn completions_include_commands_and_flags() {
    grammar().debug_assert();
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        let script = String::from_utf8(Completions { shell }.script()).unwrap();
        for word in ["healthcheck", "blocked", "to-earliest", "data-dir"] {
            assert!(script.contains(word), "{shell}: {word}");
        }
    }
}
