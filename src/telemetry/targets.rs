//! Keeps `log.level` directives working that name a module of an earlier release.

/// The old and the current path of each renamed module that logs.
const RENAMED: &[(&str, &str)] = &[
    ("net::end", "net::close"),
    ("net::outlet", "net::responses"),
    ("runtime::complaints", "runtime::warnings"),
    ("runtime::ends", "runtime::log_ends"),
    ("runtime::partition::debt", "runtime::warnings"),
    ("runtime::partition::place", "runtime::partition::lifecycle"),
    ("runtime::room", "runtime::disk_space"),
    ("runtime::sizes", "runtime::disk_use"),
    ("runtime::start", "runtime::recovery"),
    ("runtime::unpacking", "runtime::codec_pool"),
    ("server::absent", "server::missing_data"),
    ("server::assemble", "server::startup"),
    ("server::console_port", "server::http_ports"),
    ("server::ops::held", "server::ops::watchdog"),
    ("server::ops::late", "server::ops::watchdog"),
    ("server::wrong_door", "server::wrong_listener"),
];

pub(super) fn with_current_names(directives: &str) -> String {
    let translate = |directive: &str| {
        let target = directive.split(['=', '[']).next().and_then(|target| target.trim().strip_prefix("oncelog::"));
        match RENAMED.iter().find(|(old, _)| Some(*old) == target) {
            Some((old, new)) => directive.replacen(old, new, 1),
            None => directive.to_owned(),
        }
    };
    directives.split(',').map(translate).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_whole_old_names_are_translated() {
        for (written, used) in [
            ("warn,oncelog::net::end=debug", "warn,oncelog::net::close=debug"),
            ("oncelog::runtime::start", "oncelog::runtime::recovery"),
            ("oncelog::net=off,oncelog::net::endless,net::end", "oncelog::net=off,oncelog::net::endless,net::end"),
        ] {
            assert_eq!(super::with_current_names(written), used);
        }
    }
}
