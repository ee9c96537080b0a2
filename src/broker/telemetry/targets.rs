//! Keeps `log.level` directives working that name a module of an earlier release.

use oncelog_engine::sort_by_key;

/// The old and the current path of each module that logs and was renamed or moved, sorted by the old one.
const RENAMED: &[(&str, &str)] = &[
    ("backup", "cli::backup"),
    ("demo", "cli::demo"),
    ("dev_certs", "auth::dev_certs"),
    ("doctor", "cli::doctor"),
    ("net::end", "net::close"),
    ("net::outlet", "net::responses"),
    ("repair", "cli::repair"),
    ("runtime::complaints", "runtime::warnings"),
    ("runtime::ends", "runtime::log_ends"),
    ("runtime::partition::debt", "runtime::warnings"),
    ("runtime::partition::place", "runtime::partition::lifecycle"),
    ("runtime::reading", "runtime::log_reads"),
    ("runtime::room", "runtime::disk_space"),
    ("runtime::sizes", "runtime::disk_use"),
    ("runtime::start", "runtime::recovery"),
    ("runtime::unpacking", "runtime::codec_pool"),
    ("server::absent", "server::missing_data"),
    ("server::assemble", "server::startup"),
    ("server::console_port", "server::http_ports"),
    ("server::ops", "http::admin"),
    ("server::ops::console", "http::console"),
    ("server::ops::held", "http::admin::watchdog"),
    ("server::ops::late", "http::admin::watchdog"),
    ("server::wrong_door", "server::wrong_listener"),
    ("verify", "cli::verify"),
];

/// Adds a directive for each module that one of `directives` covered under its old path.
pub(super) fn with_current_names(directives: &str) -> String {
    let mut added = Vec::new();
    for directive in directives.split(',') {
        let target = directive.split(['=', '[']).next().and_then(|target| target.trim().strip_prefix("oncelog::"));
        let Some(target) = target else { continue };
        for current in current_names(target) {
            added.push((target.len(), directive.replacen(&format!("::{target}"), &format!("::{current}"), 1)));
        }
    }
    // Of two directives for one target the later counts. That must be the one that was more specific, or a written one.
    sort_by_key(&mut added, |(specificity, _)| *specificity);
    added.into_iter().map(|(_, directive)| directive + ",").collect::<String>() + directives
}

/// Returns where `target` is now, and the modules that have left it for another layer. One that moved within its layer
/// was merged with other modules, which `target` never covered.
fn current_names(target: &str) -> Vec<String> {
    let moved = RENAMED.iter().filter(|(old, _)| is_within(target, old)).max_by_key(|(old, _)| old.len());
    let layer = target.split_once("::").map_or(target, |(layer, _)| layer);
    let inside = RENAMED.iter().filter(|(old, new)| is_within(old, target) && !is_within(new, layer));
    let mut names: Vec<String> = moved.iter().map(|(old, new)| target.replacen(old, new, 1)).collect();
    for (_, new) in inside {
        // A needless directive for an inner module would override a written one for the outer module.
        if !names.iter().any(|outer| is_within(new, outer)) {
            names.push((*new).to_owned());
        }
    }
    names
}

fn is_within(path: &str, module: &str) -> bool {
    path.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    #[test]
    fn only_whole_old_names_are_translated() {
        let written = "warn,oncelog::net=off,oncelog::net::endless,net::end";
        assert_eq!(with_current_names(written), written);
    }

    #[test]
    fn a_directive_covers_what_it_covered_before() {
        for (written, module, is_logged) in [
            ("warn,oncelog::net::end=debug", "net::close", true),
            ("oncelog::runtime::start", "runtime::recovery", true),
            ("warn,oncelog::runtime::reading=debug", "runtime::log_reads", true),
            ("debug,oncelog::runtime::partition=off", "runtime::warnings", true),
            ("warn,oncelog::backup=debug", "cli::backup::lease", true),
            ("warn,oncelog::server::ops=debug", "http::admin::gauges", true),
            ("warn,oncelog::server::ops=debug", "http::console::live", true),
            ("warn,oncelog::server::ops=debug", "http::connections", false),
            ("debug,oncelog::server::ops::lags=off", "http::admin::lags", false),
            ("debug,oncelog::server::ops::lags=off", "http::admin::gauges", true),
            ("warn,oncelog::server::ops::console::live=debug", "http::console::live", true),
            ("debug,oncelog::server::ops::late=off", "http::admin::watchdog", false),
            ("warn,oncelog::server=debug", "http::admin::backup", true),
            ("warn,oncelog::server=debug", "server::startup", true),
            ("oncelog::server::ops=off,oncelog::server=debug", "http::admin::watchdog", false),
            ("oncelog::server::ops::watchdog=debug,oncelog::server=off", "http::admin::watchdog", true),
            ("oncelog::http::admin=debug,oncelog::server=off", "http::admin::watchdog", true),
        ] {
            let filter: Targets = with_current_names(written).parse().unwrap();
            assert_eq!(filter.would_enable(&format!("oncelog::{module}"), &Level::DEBUG), is_logged, "{written}");
        }
    }

    #[test]
    fn every_current_path_is_a_module() {
        for (_, new) in RENAMED {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join(new.replace("::", "/"));
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{new}");
        }
    }
}
