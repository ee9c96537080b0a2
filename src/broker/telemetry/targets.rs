//! Keeps `log.level` directives working that name a module of an earlier release.

/// The modules that log and were renamed or moved while the program was one crate, sorted by the old path.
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

/// The last path of each module in that crate, and its target now. A module that was split has several.
const IN_CRATES: &[(&str, &str)] = &[
    ("api", "oncelog_broker::api"),
    ("auth", "oncelog_auth"),
    ("bucket", "oncelog_backends::bucket"),
    ("client", "oncelog_client"),
    ("clock", "oncelog_clock"),
    ("config", "oncelog_config"),
    ("engine", "oncelog_engine"),
    ("http", "oncelog_http"),
    ("metrics", "oncelog_metrics"),
    ("net", "oncelog_broker::net"),
    ("panics", "oncelog_payload::panics"),
    ("payload", "oncelog_payload"),
    ("postgres", "oncelog_backends::postgres"),
    ("runtime", "oncelog_runtime"),
    ("runtime::backup", "oncelog_runtime::owners::backup"),
    ("runtime::cluster::uploads", "oncelog_runtime::scheduler::uploads"),
    ("runtime::codec_pool", "oncelog_runtime::reading::codec_pool"),
    ("runtime::compaction", "oncelog_runtime::background::compaction"),
    ("runtime::courier", "oncelog_runtime::dead_letters"),
    ("runtime::damage", "oncelog_runtime::owners::damage"),
    ("runtime::denials", "oncelog_runtime::reading::denials"),
    ("runtime::disk_space", "oncelog_runtime::background::disk_space"),
    ("runtime::disk_use", "oncelog_runtime::broker::disk_use"),
    ("runtime::faults", "oncelog_runtime::owners::faults"),
    ("runtime::fencing", "oncelog_runtime::events::fencing"),
    ("runtime::log_ends", "oncelog_runtime::broker::log_ends"),
    ("runtime::log_reads", "oncelog_runtime::reading::log_reads"),
    ("runtime::partition", "oncelog_runtime::owners::partition"),
    ("runtime::partitions", "oncelog_runtime::scheduler::partitions"),
    ("runtime::quotas", "oncelog_runtime::reading::throttling"),
    ("runtime::restored", "oncelog_runtime::recovery::restored"),
    ("runtime::retention", "oncelog_runtime::background::retention"),
    ("runtime::rounds", "oncelog_runtime::scheduler::rounds"),
    ("runtime::scrubber", "oncelog_runtime::background::scrubber"),
    ("runtime::sleeper", "oncelog_runtime::waiting::sleeper"),
    ("runtime::warnings", "oncelog_runtime::events::warnings"),
    ("server", "oncelog_server"),
    ("server::following", "oncelog_server::following"),
    ("server::following", "oncelog_server::take_over"),
    ("server::startup", "oncelog_server::recovery"),
    ("server::startup", "oncelog_server::startup"),
    ("store", "oncelog_store"),
    ("store::cluster", "oncelog_cluster"),
    ("telemetry", "oncelog_broker::telemetry"),
    ("wire", "oncelog_wire"),
];

/// The modules of `oncelog_cluster` that logged before it had folders, each with its folder.
const IN_CLUSTER_FOLDERS: &[(&str, &str)] = &[
    ("bucket", "services"),
    ("checkpoint", "checkpoints"),
    ("follower", "journal"),
    ("garbage", "checkpoints"),
    ("history", "checkpoints"),
    ("tails", "checkpoints"),
    ("witness", "services"),
];

/// The modules of 0.5.0 that log and have moved since, wholly or in part.
const MOVED_BETWEEN_MODULES: &[(&str, &str)] = &[
    ("runtime::cluster::rescuer", "oncelog_runtime::cluster::emergency_snapshotter"),
    ("runtime::cluster::scrutiny", "oncelog_runtime::cluster::election_check"),
    ("server", "oncelog_runtime::recovery::startup"),
    ("server::recovery", "oncelog_runtime::recovery::startup"),
];

/// Adds a directive for each module that one of `directives` covered under its old path.
pub(super) fn with_current_names(directives: &str) -> String {
    let in_one_crate = |target: &str| renamed(target).iter().map(|name| format!("oncelog::{name}")).collect();
    let directives = with_added(directives, "oncelog::", &in_one_crate);
    let directives = with_added(&directives, "oncelog::", &in_crates);
    let directives = with_added(&directives, "oncelog_cluster::", &in_cluster_folders);
    with_added(&directives, "oncelog_", &moved_between_modules)
}

/// `targets_of` gets what follows `prefix` in a directive.
fn with_added(directives: &str, prefix: &str, targets_of: &dyn Fn(&str) -> Vec<String>) -> String {
    let mut added = Vec::new();
    for directive in directives.split(',') {
        let target = directive.split(['=', '[']).next().and_then(|target| target.trim().strip_prefix(prefix));
        let Some(target) = target else { continue };
        for current in targets_of(target) {
            added.push((target.len(), directive.replacen(&format!("{prefix}{target}"), &current, 1)));
        }
    }
    // Of two directives for one target the later counts. That must be the one that was more specific, or a written one.
    added.sort_by_key(|(specificity, _)| *specificity);
    added.into_iter().map(|(_, directive)| directive + ",").collect::<String>() + directives
}

/// Returns where `target` is now, and the modules that have left it for another layer. One that moved within its layer
/// was merged with other modules, which `target` never covered.
fn renamed(target: &str) -> Vec<String> {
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

/// Returns the targets of `path` and of the modules that were inside it.
fn in_crates(path: &str) -> Vec<String> {
    let around = || IN_CRATES.iter().filter(|(old, _)| is_within(path, old));
    let nearest = around().map(|(old, _)| old.len()).max();
    let moved = around().filter(|(old, _)| Some(old.len()) == nearest);
    let mut targets: Vec<String> = moved.map(|(old, new)| path.replacen(old, new, 1)).collect();
    for (_, new) in IN_CRATES.iter().filter(|(old, _)| is_within(old, path)) {
        if !targets.iter().any(|outer| is_within(new, outer)) {
            targets.push((*new).to_owned());
        }
    }
    targets
}

fn in_cluster_folders(path: &str) -> Vec<String> {
    let moved = IN_CLUSTER_FOLDERS.iter().filter(|(module, _)| is_within(path, module));
    moved.map(|(_, folder)| format!("oncelog_cluster::{folder}::{path}")).collect()
}

fn moved_between_modules(path: &str) -> Vec<String> {
    MOVED_BETWEEN_MODULES.iter().filter(|(old, _)| *old == path).map(|(_, new)| (*new).to_owned()).collect()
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
        let written = "warn,oncelog::network=off,oncelog::audit,net::end";
        assert_eq!(with_current_names(written), written);
        assert!(!with_current_names("oncelog::net::endless").contains("close"));
    }

    #[test]
    fn a_directive_covers_what_it_covered_before() {
        for (written, module, is_logged) in [
            ("warn,oncelog::net::end=debug", "oncelog_broker::net::close", true),
            ("oncelog::runtime::start", "oncelog_runtime::recovery", true),
            ("warn,oncelog::runtime::reading=debug", "oncelog_runtime::reading::log_reads", true),
            ("debug,oncelog::runtime::partition=off", "oncelog_runtime::events::warnings", true),
            ("warn,oncelog_runtime::cluster::rescuer=debug", "oncelog_runtime::cluster::emergency_snapshotter", true),
            ("debug,oncelog::runtime::cluster::scrutiny=off", "oncelog_runtime::cluster::election_check", false),
            ("warn,oncelog_server=debug", "oncelog_runtime::recovery::startup", true),
            ("warn,oncelog=debug", "oncelog_store::log", true),
            ("warn,oncelog::store=debug", "oncelog_cluster::journal::follower", true),
            ("warn,oncelog_cluster::follower=debug", "oncelog_cluster::journal::follower", true),
            ("debug,oncelog::store::cluster::bucket=off", "oncelog_cluster::services::bucket::data", false),
            ("debug,oncelog::store::cluster=off", "oncelog_store::log", true),
            ("debug,oncelog::postgres=off", "oncelog_backends::postgres::connect", false),
            ("debug,oncelog::postgres=off", "oncelog_backends::bucket", true),
            ("warn,oncelog::server::assemble=debug", "oncelog_server::recovery", true),
            ("warn,oncelog::runtime::cluster=debug", "oncelog_runtime::scheduler::uploads", true),
            ("warn,oncelog::runtime::partition=debug", "oncelog_runtime::owners::partition::turn", true),
            ("warn,oncelog::runtime::partition=debug", "oncelog_runtime::owners::damage", false),
            ("warn,oncelog::backup=debug", "oncelog::cli::backup::lease", true),
            ("warn,oncelog::server::ops=debug", "oncelog_http::admin::gauges", true),
            ("warn,oncelog::server::ops=debug", "oncelog_http::console::live", true),
            ("warn,oncelog::server::ops=debug", "oncelog_http::connections", false),
            ("debug,oncelog::server::ops::lags=off", "oncelog_http::admin::lags", false),
            ("debug,oncelog::server::ops::lags=off", "oncelog_http::admin::gauges", true),
            ("warn,oncelog::server::ops::console::live=debug", "oncelog_http::console::live", true),
            ("debug,oncelog::server::ops::late=off", "oncelog_http::admin::watchdog", false),
            ("warn,oncelog::server=debug", "oncelog_http::admin::backup", true),
            ("warn,oncelog::server=debug", "oncelog_server::startup", true),
            ("oncelog::server::ops=off,oncelog::server=debug", "oncelog_http::admin::watchdog", false),
            ("oncelog::server::ops::watchdog=debug,oncelog::server=off", "oncelog_http::admin::watchdog", true),
            ("oncelog::http::admin=debug,oncelog::server=off", "oncelog_http::admin::watchdog", true),
        ] {
            let filter: Targets = with_current_names(written).parse().unwrap();
            assert_eq!(filter.would_enable(module, &Level::DEBUG), is_logged, "{written}");
        }
    }

    #[test]
    fn every_current_path_is_a_module() {
        let renamed = RENAMED.iter().filter(|(_, new)| !new.starts_with("cli")).flat_map(|(_, new)| in_crates(new));
        let in_folders = IN_CLUSTER_FOLDERS.iter().flat_map(|(module, _)| in_cluster_folders(module));
        for target in renamed
            .chain(in_folders)
            .chain(IN_CRATES.iter().chain(MOVED_BETWEEN_MODULES).map(|(_, new)| (*new).to_owned()))
        {
            let below_src = target.trim_start_matches("oncelog_").replace("::", "/");
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(below_src);
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{target}");
        }
    }
}
