//! Checks the rules of the source tree that no lint covers.
//!
//! Each test reports all of its findings at once.

#![expect(clippy::unwrap_used, reason = "a test that cannot read the tree has failed")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};

/// A part of `src/`: the parts that it may name, and words it may not hold at all. A part inside another part has only
/// its own rules, and may be named only where it is listed itself.
struct Layer {
    part: &'static str,
    may_use: &'static [&'static str],
    may_not_hold: &'static [&'static str],
}

const ASYNC: [&str; 3] = ["async ", ".await", "tokio"];

/// Dependencies point one way: net, http → api → runtime → store → engine. Tests beside the code are free.
const LAYERS: &[Layer] = &[
    Layer {
        part: "engine",
        may_use: &["known_bugs", "engine"],
        may_not_hold: &[
            ASYNC[0],
            ASYNC[1],
            ASYNC[2],
            "std::fs",
            "std::net",
            "std::thread",
            "tracing",
            "rand::",
            "::now()",
            "new_v4",
            "kafka_protocol",
            "rusqlite",
        ],
    },
    Layer {
        part: "store",
        may_use: &["known_bugs", "store", "engine"],
        may_not_hold: &[ASYNC[0], ASYNC[1], ASYNC[2], "::now()", "kafka_protocol"],
    },
    Layer {
        part: "wire",
        may_use: &["wire", "engine"],
        may_not_hold: &[ASYNC[0], ASYNC[1], ASYNC[2], "std::fs", "::now()", "rusqlite"],
    },
    Layer { part: "postgres", may_use: &["store", "config", "auth"], may_not_hold: &["kafka_protocol", "rusqlite"] },
    Layer { part: "bucket", may_use: &["store", "config", "auth"], may_not_hold: &["kafka_protocol", "rusqlite"] },
    Layer {
        part: "runtime",
        may_use: &["known_bugs", "runtime", "store", "engine", "clock", "metrics", "config"],
        may_not_hold: &["kafka_protocol", "rusqlite", "std::fs"],
    },
    Layer {
        part: "api",
        may_use: &["api", "auth", "runtime", "wire", "engine", "clock", "metrics", "config"],
        may_not_hold: &["std::fs", "rusqlite"],
    },
    Layer {
        part: "auth",
        may_use: &["auth", "http_client", "engine", "config", "metrics", "clock"],
        may_not_hold: &["kafka_protocol", "rusqlite"],
    },
    Layer {
        part: "net",
        may_use: &["net", "auth", "api", "runtime", "wire", "engine", "config", "metrics", "clock"],
        may_not_hold: &["std::fs", "kafka_protocol", "rusqlite"],
    },
    Layer {
        part: "http",
        may_use: &["http", "http_client", "auth", "api", "runtime", "wire", "engine", "config", "metrics", "clock"],
        may_not_hold: &["std::fs", "kafka_protocol", "rusqlite"],
    },
    Layer {
        part: "http/admin",
        may_use: &["http", "telemetry", "auth", "api", "runtime", "wire", "engine", "config", "metrics"],
        may_not_hold: &["std::fs", "kafka_protocol", "rusqlite"],
    },
    // It sends records as a client, over a connection within the process.
    Layer {
        part: "http/console",
        may_use: &[
            "http",
            "http/admin",
            "http/console/files",
            "net",
            "client",
            "payload",
            "auth",
            "api",
            "runtime",
            "wire",
            "engine",
            "config",
            "clock",
            "duration",
        ],
        may_not_hold: &["std::fs", "kafka_protocol", "rusqlite"],
    },
    // It stands before both ports, and forwards their requests through a tunnel.
    Layer {
        part: "http/member",
        may_use: &["http", "http/admin", "http/console", "net", "auth", "runtime", "config"],
        may_not_hold: &["std::fs", "kafka_protocol", "rusqlite"],
    },
    // A debug build reads the pages from the source tree.
    Layer {
        part: "http/console/files",
        may_use: &["http", "http/console"],
        may_not_hold: &["kafka_protocol", "rusqlite"],
    },
    Layer {
        part: "server",
        may_use: &[
            "http/admin",
            "http/console",
            "http/member",
            "net",
            "api",
            "auth",
            "auth/dev_certs",
            "telemetry",
            "runtime",
            "bucket",
            "postgres",
            "store",
            "wire",
            "engine",
            "config",
            "metrics",
            "clock",
        ],
        may_not_hold: &["kafka_protocol", "rusqlite"],
    },
    Layer {
        part: "payload",
        may_use: &["payload", "panics", "auth", "engine", "config"],
        may_not_hold: &["std::fs", "kafka_protocol", "rusqlite"],
    },
    Layer { part: "panics", may_use: &["panics"], may_not_hold: &["kafka_protocol", "rusqlite"] },
    Layer {
        part: "client",
        may_use: &["client", "auth", "wire", "engine", "config", "clock"],
        may_not_hold: &["std::fs", "rusqlite"],
    },
    Layer {
        part: "cli",
        may_use: &[
            "cli",
            "auth",
            "auth/dev_certs",
            "engine",
            "client",
            "payload",
            "http",
            "http/admin",
            "clock",
            "config",
            "duration",
        ],
        may_not_hold: &["std::fs", "kafka_protocol", "rusqlite"],
    },
    Layer {
        part: "cli/backup",
        may_use: &["cli/backup", "cli", "http", "http/admin", "store", "engine", "clock", "config"],
        may_not_hold: &["kafka_protocol", "rusqlite", "tokio"],
    },
    // It opens the database and the bucket as a broker does, with no broker there.
    Layer {
        part: "cli/cluster",
        may_use: &[
            "cli/cluster",
            "cli/backup",
            "cli/doctor",
            "cli/verify",
            "cli",
            "server",
            "http",
            "http/admin",
            "postgres",
            "store",
            "clock",
            "config",
        ],
        may_not_hold: &[ASYNC[0], ASYNC[1], ASYNC[2], "kafka_protocol", "rusqlite"],
    },
    Layer {
        part: "cli/doctor",
        may_use: &["cli/doctor", "cli/cluster", "cli", "client", "engine", "config"],
        may_not_hold: &["std::fs", "rusqlite"],
    },
    // It may use `std::fs` for its own state file.
    Layer {
        part: "cli/demo",
        may_use: &["cli/demo", "cli", "client", "engine", "config"],
        may_not_hold: &["rusqlite"],
    },
    // Reads what a broker stored by the store's own code, with no broker there.
    Layer {
        part: "cli/verify",
        may_use: &["cli/verify", "cli/backup", "cli", "store", "engine", "clock"],
        may_not_hold: &[ASYNC[0], ASYNC[1], ASYNC[2], "kafka_protocol", "rusqlite"],
    },
    Layer {
        part: "cli/import",
        may_use: &["cli/import", "cli/verify", "cli", "client", "store", "engine", "clock", "config"],
        may_not_hold: &["kafka_protocol", "rusqlite", "std::fs"],
    },
    Layer {
        part: "cli/repair",
        may_use: &["cli/repair", "cli/verify", "cli/backup", "cli", "store", "engine", "clock"],
        may_not_hold: &[ASYNC[0], ASYNC[1], ASYNC[2], "kafka_protocol", "rusqlite", "std::fs"],
    },
    Layer {
        part: "auth/dev_certs",
        may_use: &["auth", "clock", "config"],
        may_not_hold: &["kafka_protocol", "rusqlite", "tokio"],
    },
    Layer { part: "duration", may_use: &[], may_not_hold: &["kafka_protocol", "rusqlite", "std::fs", "tokio"] },
    Layer { part: "http_client", may_use: &[], may_not_hold: &["kafka_protocol", "rusqlite", "std::fs"] },
    Layer { part: "clock", may_use: &["engine"], may_not_hold: &["kafka_protocol", "rusqlite", "std::fs"] },
    Layer { part: "config", may_use: &["config", "engine"], may_not_hold: &["kafka_protocol", "rusqlite", "tokio"] },
    Layer {
        part: "metrics",
        may_use: &["metrics", "config", "engine"],
        may_not_hold: &["kafka_protocol", "rusqlite", "std::fs", "tokio"],
    },
    Layer {
        part: "known_bugs",
        may_use: &["known_bugs"],
        may_not_hold: &["kafka_protocol", "rusqlite", "std::fs", "tokio"],
    },
    Layer {
        part: "telemetry",
        may_use: &["telemetry", "http_client", "api", "runtime", "wire", "engine", "config", "metrics"],
        may_not_hold: &["kafka_protocol", "rusqlite", "std::fs"],
    },
];

/// A longer file usually has more than one job.
const MAX_LINES: usize = 700;

/// What marks unfinished code or a dropped error, with the reason. They are concatenated so that this file passes its own check.
const WORDS: &[(&str, &str)] = &[
    (concat!("FIX", "ME"), "do it, or write it down where work is planned"),
    (concat!("TO", "DO"), "do it, or write it down where work is planned"),
    (concat!("to", "do!("), "do it"),
    (concat!(".o", "k();"), "an error is dropped: handle it or pass it on"),
];

/// Endings of names that say nothing.
const EMPTY_NAMES: &[&str] = &["Manager", "Helper", "Util", "Utils", "Info", "Inner", "Wrapper"];

/// Kinds of request that share a file because they are one exchange, or have one answer.
const SHARED_FILES: &[(&str, &str)] = &[
    ("ShareGroupHeartbeat", "share_groups"),
    ("ShareGroupDescribe", "share_groups"),
    ("ShareAcknowledge", "share_fetch"),
    ("DescribeShareGroupOffsets", "share_offsets"),
    ("AlterShareGroupOffsets", "share_offsets"),
    ("DeleteShareGroupOffsets", "share_offsets"),
    ("SaslHandshake", "sasl"),
    ("SaslAuthenticate", "sasl"),
    ("DescribeAcls", "acls"),
    ("CreateAcls", "acls"),
    ("DeleteAcls", "acls"),
    ("CreateDelegationToken", "delegation_tokens"),
    ("RenewDelegationToken", "delegation_tokens"),
    ("ExpireDelegationToken", "delegation_tokens"),
    ("DescribeDelegationToken", "delegation_tokens"),
    ("DescribeClientQuotas", "client_quotas"),
    ("AlterClientQuotas", "client_quotas"),
    ("GetTelemetrySubscriptions", "client_metrics"),
    ("PushTelemetry", "client_metrics"),
    ("DescribeUserScramCredentials", "scram_credentials"),
    ("AlterUserScramCredentials", "scram_credentials"),
];

/// Every file under `dir`, in order. Build output and hidden folders are passed over.
fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = read_dir(dir).unwrap();
    let mut found = Vec::new();
    for path in entries.map(|entry| entry.unwrap().path()).filter(|path| !path.is_symlink()) {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() {
            if name != "target" && name != "node_modules" && (!name.starts_with('.') || name == ".ci") {
                found.extend(files(&path));
            }
        } else if name != ".git" {
            // In a further worktree this one is a file, which names a path of the machine.
            found.push(path);
        }
    }
    found.sort();
    found
}

fn rust(dir: &str) -> Vec<(PathBuf, String)> {
    let sources = files(Path::new(dir)).into_iter().filter(|path| path.extension().is_some_and(|end| end == "rs"));
    sources.map(|path| (path.clone(), read_to_string(&path).unwrap())).collect()
}

fn is_test(path: &Path) -> bool {
    let stem = path.file_stem().unwrap().to_string_lossy();
    stem == "tests" || stem.ends_with("_tests") || path.parent().unwrap().iter().any(|folder| folder == "tests")
}

/// The lines of a file up to the tests it holds, numbered.
fn own(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.lines().collect::<Vec<_>>();
    let tests = |pair: &[&str]| matches!(pair, ["#[cfg(test)]", next] if next.ends_with('{'));
    let end = lines.windows(2).position(tests).unwrap_or(lines.len());
    lines.into_iter().take(end).enumerate().map(|(n, line)| (n + 1, line))
}

/// Returns the same lines without comments.
fn code(text: &str) -> impl Iterator<Item = (usize, &str)> {
    own(text).filter(|(_, line)| !line.trim_start().starts_with("//"))
}

fn none(wrong: &[String]) {
    assert!(wrong.is_empty(), "\n{}\n", wrong.join("\n"));
}

fn in_part(path: &Path, part: &str) -> bool {
    path.starts_with(Path::new("src").join(part)) || path == Path::new("src").join(format!("{part}.rs"))
}

/// Returns the innermost layer that covers a file or a module.
fn layer_of(path: &Path) -> Option<&'static Layer> {
    LAYERS.iter().filter(|layer| in_part(path, layer.part)).max_by_key(|layer| layer.part.len())
}

/// Returns what the `crate::` and `super::` paths in a line of `file` name, as paths below `src`.
fn named(file: &Path, line: &str) -> Vec<PathBuf> {
    let module = if file.ends_with("mod.rs") { file.parent().unwrap().to_owned() } else { file.with_extension("") };
    let is_in_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    let mut found = Vec::new();
    for (at, _) in line.match_indices("crate::").chain(line.match_indices("super::")) {
        let rest = &line[at..];
        let (path, rest) = rest.split_at(rest.find(|c| !is_in_path(c)).unwrap_or(rest.len()));
        let mut target = module.clone();
        for name in path.split("::") {
            match name {
                "crate" => target = PathBuf::from("src"),
                "super" => target = target.parent().unwrap().to_owned(),
                _ => target.push(name),
            }
        }
        match rest.strip_prefix('{').filter(|_| path.ends_with("::")) {
            Some(list) => found.extend(
                list.split(',').map(|item| target.join(item.trim().replace("::", "/").trim_end_matches(['}', ';']))),
            ),
            None => found.push(target),
        }
    }
    found
}

fn misuse(file: &Path, line: &str) -> Vec<String> {
    let Some(layer) = layer_of(file) else { return Vec::new() };
    let part = layer.part;
    if line.contains("crate::{") {
        return vec![format!("`{part}`: one `use crate::…` a module, so that what it uses can be seen")];
    }
    let mut wrong = Vec::new();
    for target in named(file, line) {
        let top = target.iter().nth(1).unwrap_or_default().to_string_lossy();
        let used = layer_of(&target).map_or(&*top, |layer| layer.part);
        if used != part && !layer.may_use.contains(&used) && used.starts_with(char::is_lowercase) {
            wrong.push(format!("`{part}` may not use `{used}`"));
        }
    }
    let held = layer.may_not_hold.iter().filter(|word| line.contains(**word));
    wrong.extend(held.map(|word| format!("`{part}` may not hold `{}`", word.trim())));
    wrong
}

#[test]
fn layers_point_one_way() {
    let mut wrong = Vec::new();
    for (path, text) in rust("src").iter().filter(|(path, _)| !is_test(path)) {
        for (n, line) in code(text) {
            wrong.extend(misuse(path, line).iter().map(|what| format!("{}:{n}: {what}", path.display())));
        }
    }
    none(&wrong);
}

#[test]
fn every_part_has_its_layer() {
    let free = ["lib", "main"];
    let parts = rust("src").into_iter().map(|(path, _)| path).filter(|path| {
        let unknown = !LAYERS.iter().any(|layer| in_part(path, layer.part));
        unknown && !free.iter().any(|part| in_part(path, part))
    });
    none(&parts.map(|path| format!("{}: no line of LAYERS covers it", path.display())).collect::<Vec<_>>());
}

#[test]
fn the_layer_check_sees_what_it_should() {
    let engine = Path::new("src/engine/mod.rs");
    for (line, seen) in [
        ("use crate::engine::batch;", 0),
        ("use crate::clock::Clock;", 1),
        ("pub(crate) async fn f() {}", 1),
        ("let at = std::time::Instant::now();", 1),
        ("use crate::{engine, store};", 1),
        ("use crate::Config;", 0),
        ("tokio::spawn(crate::net::accept()).await;", 3),
    ] {
        assert_eq!(misuse(engine, line).len(), seen, "{line}");
    }
    for (file, line, seen) in [
        ("src/cli/topic.rs", "use crate::store::disk;", 1),
        ("src/cli/topic.rs", "use super::{table, verify};", 1),
        ("src/cli/backup/mod.rs", "use crate::store::disk;", 0),
        ("src/cli/backup/mod.rs", "use super::verify::run;", 1),
        ("src/cli/verify/report.rs", "use crate::cli::backup::differences;", 0),
        ("src/cli/verify/report.rs", "use super::super::repair::run;", 1),
        ("src/cli/doctor/mod.rs", "use crate::server::start;", 1),
    ] {
        assert_eq!(misuse(Path::new(file), line).len(), seen, "{file}: {line}");
    }
}

#[test]
fn no_file_is_too_long() {
    let mut wrong = Vec::new();
    for (path, text) in rust("src").iter().filter(|(path, _)| !is_test(path)) {
        let lines = own(text).count();
        if lines > MAX_LINES {
            wrong.push(format!("{}: {lines} lines, {MAX_LINES} at most", path.display()));
        }
    }
    none(&wrong);
}

/// Each use of a standard tree compiles all of its rebalancing again.
#[test]
fn the_program_has_one_kind_of_ordered_map() {
    let mut wrong = Vec::new();
    for (path, text) in rust("src").iter().filter(|(path, _)| !is_test(path) && !in_part(path, "engine/sorted")) {
        for (n, _) in code(text).filter(|(_, line)| line.contains("BTree")) {
            wrong.push(format!("{}:{n}: use SortedMap or SortedSet, which compile faster", path.display()));
        }
    }
    none(&wrong);
}

/// A file that no `mod` names is not compiled, and nobody notices.
#[test]
fn every_file_is_named_by_a_mod() {
    let mut wrong = Vec::new();
    for root in ["src", "bench/src", "tests/it", "tests/sim/src", "tests/support/src"] {
        let sources = rust(root).into_iter().collect::<BTreeMap<_, _>>();
        let entry = |path: &Path| {
            let name = path.file_name().unwrap();
            path.parent() == Some(Path::new(root)) && (name == "lib.rs" || name == "main.rs")
        };
        for path in sources.keys().filter(|path| !entry(path)) {
            let own = path.file_name().is_some_and(|name| name == "mod.rs");
            let named = if own { path.parent().unwrap() } else { path };
            let module = named.file_stem().unwrap().to_string_lossy().into_owned();
            let folder = named.parent().unwrap();
            let above = folder.with_extension("rs");
            let mut parents = vec![folder.join("mod.rs"), folder.join("lib.rs"), folder.join("main.rs"), above];
            parents.retain(|parent| parent != path);
            let says = |text: &String| text.lines().any(|line| line.trim().ends_with(&format!("mod {module};")));
            if !parents.iter().filter_map(|parent| sources.get(parent)).any(says) {
                wrong.push(format!("{}: no `mod {module};` names it", path.display()));
            }
        }
    }
    none(&wrong);
}

#[test]
fn no_file_has_a_forbidden_word() {
    let mut wrong = Vec::new();
    for path in files(Path::new(".")) {
        // Binary files are skipped.
        let Ok(text) = read_to_string(&path) else { continue };
        for (n, line) in text.lines().enumerate() {
            for (word, why) in WORDS.iter().filter(|(word, _)| holds(line, word)) {
                wrong.push(format!("{}:{}: `{word}`: {why}", path.display(), n + 1));
            }
        }
    }
    none(&wrong);
}

/// Whether the line contains the word. An alphanumeric word must match whole, and case matters only if it is in capitals.
fn holds(line: &str, word: &str) -> bool {
    let loud = word == word.to_uppercase();
    let line = if loud { line.to_owned() } else { line.to_lowercase() };
    let word = if loud { word.to_owned() } else { word.to_lowercase() };
    let letters = word.chars().all(char::is_alphanumeric);
    let edge = |c: Option<char>| !letters || !c.is_some_and(char::is_alphanumeric);
    line.match_indices(&word)
        .any(|(at, found)| edge(line[..at].chars().next_back()) && edge(line[at + found.len()..].chars().next()))
}

#[test]
fn names_say_something() {
    let mut wrong = Vec::new();
    for (path, text) in rust("src") {
        for (n, line) in code(&text) {
            let mut words =
                line.split_whitespace().skip_while(|word| !["struct", "enum", "trait", "type"].contains(word));
            let name = words.nth(1).unwrap_or_default().split(|c: char| !c.is_alphanumeric()).next().unwrap();
            if let Some(end) = EMPTY_NAMES.iter().find(|end| name.ends_with(**end)) {
                wrong.push(format!("{}:{n}: `{name}`: `{end}` says nothing", path.display()));
            }
        }
    }
    none(&wrong);
}

/// The names before a comma, a brace or a `=` in the block that begins with `opening`.
fn block<'a>(text: &'a str, opening: &str) -> Vec<&'a str> {
    let (_, rest) = text.split_once(opening).unwrap();
    let (inside, _) = rest.split_once("\n}").unwrap();
    let lines = inside.lines().map(str::trim).filter(|line| line.starts_with(char::is_uppercase));
    lines.map(|line| line.split(|c: char| !c.is_alphanumeric()).next().unwrap()).collect()
}

#[test]
fn every_refusal_has_a_code() {
    let refusals = read_to_string("src/engine/refusal.rs").unwrap();
    let codes = read_to_string("src/wire/codes.rs").unwrap();
    let has = |name: &str| codes.lines().any(|line| line.trim().starts_with(&format!("Refusal::{name} => ")));
    let names = block(&refusals, "pub enum Refusal {");
    assert!(names.len() > 50, "the list of refusals could not be read: {names:?}");
    let missing = names.into_iter().filter(|name| !has(name));
    none(&missing.map(|name| format!("src/wire/codes.rs: no code for {name}")).collect::<Vec<_>>());
}

/// `EndTxn` is answered in `end_txn.rs`.
#[test]
fn every_api_has_its_file() {
    let table = read_to_string("src/wire/apis.rs").unwrap();
    let row = |line: &'_ str| {
        let (name, rest) = line.trim().split_once(" = ")?;
        let (key, _) = rest.split_once(": listed ")?;
        key.parse::<i16>().is_ok().then(|| name.to_owned())
    };
    let apis = table.lines().filter_map(row).collect::<Vec<_>>();
    assert!(apis.iter().any(|name| name == "EndTxn"), "the version table could not be read: {apis:?}");
    let there = rust("src/api").into_iter().map(|(path, _)| path.file_stem().unwrap().to_string_lossy().into_owned());
    let there = there.collect::<Vec<_>>();
    let missing = apis.iter().filter(|name| !there.contains(&file_of(name)));
    none(&missing.map(|name| format!("src/api/{}.rs is missing", file_of(name))).collect::<Vec<_>>());
}

fn file_of(api: &str) -> String {
    if let Some((_, file)) = SHARED_FILES.iter().find(|(name, _)| *name == api) {
        return (*file).to_owned();
    }
    let mut file = String::new();
    for letter in api.chars() {
        if letter.is_uppercase() && !file.is_empty() {
            file.push('_');
        }
        file.push(letter.to_ascii_lowercase());
    }
    file
}

#[test]
fn the_word_check_sees_what_it_should() {
    for (line, word, seen) in [
        (concat!("// FIX", "ME later"), concat!("FIX", "ME"), true),
        ("an aftertaste", "after", false),
        ("let x = take().now();", ".now();", true),
        ("todo = 1", concat!("TO", "DO"), false),
        ("see a/b", "/b", true),
    ] {
        assert_eq!(holds(line, word), seen, "{line}");
    }
}

#[test]
fn the_chart_and_the_image_have_the_programs_version() {
    let mut wrong = Vec::new();
    for (path, starts) in [
        ("helm/oncelog/Chart.yaml", &["version: ", "appVersion: ", "      image: oncelog:"][..]),
        ("Dockerfile", &["ARG VERSION="]),
    ] {
        let text = read_to_string(path).unwrap();
        let lines = starts.iter().map(|start| format!("{start}{}", env!("CARGO_PKG_VERSION")));
        let missing = lines.filter(|wanted| !text.lines().any(|line| line == wanted));
        wrong.extend(missing.map(|line| format!("{path} lacks `{line}`: run packaging/copy-version")));
    }
    none(&wrong);
}

/// Tests of other people's suites that do not pass: a list that may only get shorter.
/// `cargo run` passes these variables on to the broker, which refuses to start with an unknown `ONCELOG_` variable.
#[test]
fn the_build_sets_no_variable_that_looks_like_a_setting() {
    let script = read_to_string("build.rs").unwrap();
    assert!(script.contains("rustc-env=") && !script.contains("rustc-env=ONCELOG_"));
    assert!(!read_to_string(".cargo/config.toml").unwrap().contains("ONCELOG_"));
}

#[test]
fn the_list_of_failing_client_tests_does_not_grow() {
    const LISTED: usize = 4;
    let text = read_to_string("conformance/clients/kgo-suite/not-passed.txt").unwrap();
    let listed = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).count();
    assert_eq!(listed, LISTED, "one that passes by now is taken off here as well; none is added");
}

/// Returns every text file of the tree except this one.
fn texts() -> impl Iterator<Item = (PathBuf, String)> {
    let paths = files(Path::new(".")).into_iter().filter(|path| !path.ends_with(file!()));
    paths.filter_map(|path| Some((path.strip_prefix(".").unwrap().to_owned(), read_to_string(&path).ok()?)))
}

#[test]
fn sources_and_docs_use_the_fields_words() {
    let retired = [
        ("letter", "message, or character, unless the file is about dead letters"),
        ("mailroom", "pending replies"),
        ("whoever", "the name of the thing"),
        ("anew", "again"),
    ];
    let is_the_fields = |word: &str, text: &str| {
        word == "letter" && text.to_lowercase().replace(['-', '_'], " ").contains("dead letter")
    };
    let is_checked =
        |path: &Path| ["src", "docs", "README.md", "ARCHITECTURE.md"].iter().any(|top| path.starts_with(top));
    let mut wrong = Vec::new();
    for (path, text) in texts().filter(|(path, _)| is_checked(path)) {
        for (word, better) in retired.iter().filter(|(word, _)| holds(&text, word) && !is_the_fields(word, &text)) {
            wrong.push(format!("{}: `{word}`: write {better}", path.display()));
        }
    }
    none(&wrong);
}

/// Returns the ids of rules and cases in a text.
fn rule_ids(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_');
    // A second hyphen begins a case within the rule, as in T-253-Empty.
    let words = words.map(|word| word.match_indices('-').nth(1).map_or(word, |(at, _)| word.split_at(at).0));
    words.filter(|word| matches!(word.as_bytes(), [kind, b'-', b'0'..=b'9', ..] if b"ACFGMOSTVX".contains(kind)))
}

#[test]
fn every_cited_rule_is_defined() {
    assert_eq!(rule_ids("(T-503, G-407a), T-212#4, KIP-890, P-256").collect::<Vec<_>>(), ["T-503", "G-407a", "T-212"]);
    let rules = "docs/contributing/kafka-behavior.md";
    let page = read_to_string(rules).unwrap();
    let defined: BTreeSet<_> = page.lines().filter_map(|row| row.split('|').nth(1)).map(str::trim).collect();
    let mut wrong = Vec::new();
    for (path, text) in texts() {
        let missing = rule_ids(&text).filter(|id| !defined.contains(id));
        wrong.extend(missing.map(|id| format!("{}: {rules} does not define {id}", path.display())));
    }
    none(&wrong);
}

#[test]
fn links_in_docs_lead_to_a_file_and_a_heading() {
    let anchor = |heading: &str| {
        let heading = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        heading.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
    };
    let mut wrong = Vec::new();
    for (path, text) in texts().filter(|(path, _)| path.extension().is_some_and(|end| end == "md")) {
        let prose: String = text.split("```").step_by(2).collect();
        let links = prose.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { path.clone() } else { path.parent().unwrap().join(file) };
            let has_heading = |text: String| text.lines().any(|line| line.starts_with('#') && anchor(line) == heading);
            if !target.exists() || !(heading.is_empty() || read_to_string(&target).is_ok_and(has_heading)) {
                wrong.push(format!("{}: the link to {link} is broken", path.display()));
            }
        }
    }
    none(&wrong);
}
