//! Checks the rules of the source tree that no lint covers.
//!
//! Each test reports all of its findings at once.

#![expect(clippy::unwrap_used, reason = "a test that cannot read the tree has failed")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

const ASYNC: [&str; 2] = ["async ", ".await"];
const FILES: [&str; 1] = ["std::fs"];

/// What a crate or a folder may not take from the language and its standard library. Manifests limit everything else.
const FORBIDDEN: &[(&[&str], &[&str])] = &[
    (&["engine"], &["std::net", "std::thread"]),
    (
        &[
            "engine",
            "wire",
            "store",
            "cluster",
            "lineage/audit/balance",
            "lineage/audit/ledger",
            "cli/cluster",
            "tools/verify",
            "tools/repair",
        ],
        &ASYNC,
    ),
    (
        &[
            "engine",
            "wire",
            "clock",
            "metrics",
            "runtime",
            "client",
            "payload",
            "lineage",
            "broker",
            "monitoring",
            "http/admin",
            "tools/import",
            "tools/repair",
        ],
        &FILES,
    ),
    (&["store", "cluster", "runtime", "broker", "monitoring", "http", "server", "tools", "cli", "main"], &["put_in"]),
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

/// All paths here are relative to the repository, but Cargo starts a test in its package.
fn enter_repository() {
    std::env::set_current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).unwrap();
}

fn read_to_string(path: impl AsRef<Path>) -> std::io::Result<String> {
    enter_repository();
    std::fs::read_to_string(path)
}

/// Every file under `dir` that git tracks, in order. A clone may also hold its user's notes, data and tools.
fn files(dir: &Path) -> Vec<PathBuf> {
    enter_repository();
    let listed = match Command::new("git").args(["ls-files", "-z"]).current_dir(dir).output() {
        Ok(output) if !output.stdout.is_empty() => String::from_utf8(output.stdout).unwrap(),
        Ok(_) | Err(_) => return files_on_disk(dir),
    };
    let paths = listed.split_terminator('\0').map(|name| dir.join(name));
    paths.filter(|path| path.is_file() && !path.is_symlink()).collect()
}

/// A source archive has no list of its files. Build output, the broker's data and hidden folders are passed over.
fn files_on_disk(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).unwrap();
    let mut found = Vec::new();
    for path in entries.map(|entry| entry.unwrap().path()).filter(|path| !path.is_symlink()) {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() {
            if name != "target"
                && name != "node_modules"
                && path != Path::new("./data")
                && (!name.starts_with('.') || [".ci", ".github"].contains(&name.as_str()))
            {
                found.extend(files_on_disk(&path));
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

#[test]
fn each_crate_keeps_to_its_part_of_the_standard_library() {
    let sources = rust("src");
    let mut wrong = Vec::new();
    for (parts, words) in FORBIDDEN {
        for part in *parts {
            let own: Vec<_> = sources.iter().filter(|(path, _)| in_part(path, part) && !is_test(path)).collect();
            assert!(!own.is_empty(), "src/{part} does not exist");
            for (path, text) in own {
                let found = code(text).filter(|(_, line)| words.iter().any(|word| line.contains(word)));
                wrong
                    .extend(found.map(|(n, _)| format!("{}:{n}: `{part}` may hold none of {words:?}", path.display())));
            }
        }
    }
    none(&wrong);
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

#[test]
fn only_the_allocator_and_the_name_lookup_have_unsafe_code() {
    let has_unsafe = |(_, text): &(PathBuf, String)| text.contains("unsafe_code");
    let found: Vec<PathBuf> = rust("src").into_iter().filter(has_unsafe).map(|(path, _)| path).collect();
    assert_eq!(found, ["src/allocator.rs", "src/name_lookup.rs"].map(Path::new));
}

/// A file that no `mod` names is not compiled, and nobody notices.
#[test]
fn every_file_is_named_by_a_mod() {
    let mut wrong = Vec::new();
    for root in ["src", "bench/src", "tests/it", "tests/sim/src", "tests/support/src"] {
        let sources = rust(root).into_iter().collect::<BTreeMap<_, _>>();
        let entry = |path: &Path| {
            let folder = path.parent().unwrap();
            let is_root = folder == Path::new(root) || folder.join("Cargo.toml").exists();
            is_root && ["lib.rs", "main.rs", "build.rs"].iter().any(|name| path.ends_with(name))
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

/// Otherwise two different programs could call themselves the same release.
#[test]
fn only_the_commit_of_a_release_has_its_version() {
    let version = env!("CARGO_PKG_VERSION");
    let changelog = read_to_string("CHANGELOG.md").unwrap();
    let entries: Vec<&str> = changelog.lines().filter_map(|line| line.strip_prefix("## ")).collect();
    if let Some(next) = version.strip_suffix("-dev") {
        assert_eq!(
            entries.first(),
            Some(&"Unreleased"),
            "CHANGELOG.md must begin with the changes since the last release"
        );
        assert!(!entries.contains(&next), "{next} is released: raise the version in Cargo.toml");
        return;
    }
    assert_eq!(entries.first(), Some(&version), "between releases, the version in Cargo.toml must end in -dev");
    // A source archive has no history. The tag cannot tell, because it comes after the checks and a clone may lack it.
    if let Ok(parent) = Command::new("git").args(["show", "HEAD~1:./Cargo.toml"]).output() {
        let had_version = String::from_utf8_lossy(&parent.stdout).contains(&format!("\nversion = \"{version}\""));
        assert!(!had_version, "an earlier commit is {version}: amend it, or set the next version, with -dev");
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

/// `cargo run` passes these variables on to the broker, which refuses to start with an unknown `ONCELOG_` variable.
#[test]
fn the_build_sets_no_variable_that_looks_like_a_setting() {
    let script = read_to_string("build.rs").unwrap();
    assert!(script.contains("rustc-env=") && !script.contains("rustc-env=ONCELOG_"));
    assert!(!read_to_string(".cargo/config.toml").unwrap().contains("ONCELOG_"));
}

/// Tests of other people's suites that do not pass: a list that may only get shorter.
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
    let rules = "tests/kafka-behavior.md";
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

/// The folders of `oncelog-runtime`. Each may use only those before it.
const RUNTIME: [&str; 16] = [
    "waiting",
    "audit",
    "policy",
    "clients",
    "messages",
    "events",
    "owners",
    "scheduler",
    "recovery",
    "background",
    "cluster",
    "reading",
    "broker",
    "dead_letters",
    "history",
    "replay",
];

#[test]
fn the_folders_of_the_runtime_depend_one_way() {
    let mut wrong = Vec::new();
    for (path, text) in rust("src/runtime").iter().filter(|(path, _)| !is_test(path)) {
        let Some(own) = RUNTIME.iter().position(|folder| in_part(path, &format!("runtime/{folder}"))) else {
            assert!(in_part(path, "runtime/harness") || in_part(path, "runtime/lib"), "{}", path.display());
            continue;
        };
        for (n, line) in code(text) {
            let later = RUNTIME.iter().skip(own + 1).filter(|folder| line.contains(&format!("crate::{folder}")));
            wrong.extend(later.map(|folder| format!("{}:{n}: it may not use `{folder}`", path.display())));
        }
    }
    none(&wrong);
}
