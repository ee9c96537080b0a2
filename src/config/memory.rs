//! Detects the memory available to the process, from its cgroups or from the machine.

/// Reads a file by path, or returns `None` if it is unreadable.
type Files<'a> = &'a dyn Fn(&str) -> Option<String>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AvailableMemory {
    pub bytes: i64,
    pub source: MemoryLimitSource,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemoryLimitSource {
    /// The cgroup of a container or of a systemd unit.
    Container,
    Machine,
}

impl MemoryLimitSource {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Container => "container",
            Self::Machine => "machine",
        }
    }
}

/// Returns the smallest limit. A cgroup limit at or above the machine's memory is ignored, because cgroup v1 reports
/// about 2^63 for no limit.
pub(super) fn available(files: Files<'_>) -> Option<AvailableMemory> {
    let machine = machine(&files("/proc/meminfo")?)?;
    let container = container(files).filter(|bytes| *bytes < machine);
    Some(match container {
        Some(bytes) => AvailableMemory { bytes, source: MemoryLimitSource::Container },
        None => AvailableMemory { bytes: machine, source: MemoryLimitSource::Machine },
    })
}

fn machine(meminfo: &str) -> Option<i64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.trim().strip_suffix(" kB")?.trim().parse::<i64>().ok()?.checked_mul(1024)
}

/// Returns the smallest limit of the process's cgroup and its visible ancestors.
fn container(files: Files<'_>) -> Option<i64> {
    let groups = files("/proc/self/cgroup")?;
    let mounts = files("/proc/self/mountinfo")?;
    let found = Hierarchy::ALL.iter().filter_map(|hierarchy| {
        let path = groups.lines().find_map(|line| hierarchy.path(line))?;
        let (root, mounted_at) = mounts.lines().find_map(|line| hierarchy.mount(line))?;
        // A container mounts its own cgroup as the root, but `path` may still be the host's path.
        let below = path.strip_prefix(root.trim_end_matches('/')).unwrap_or_default().trim_end_matches('/');
        let mut limits = Vec::new();
        let mut group = if below.starts_with('/') && !below.contains("/..") { below } else { "" };
        loop {
            let texts = hierarchy.limits().iter().filter_map(|name| files(&format!("{mounted_at}{group}/{name}")));
            limits.extend(texts.filter_map(|text| text.trim().parse::<i64>().ok()));
            match group.rsplit_once('/') {
                Some((above, _)) => group = above,
                None => break,
            }
        }
        limits.into_iter().min()
    });
    found.min()
}

/// The cgroup version. A machine can mount both, with the memory controller in either.
#[derive(Debug, Clone, Copy)]
enum Hierarchy {
    One,
    Two,
}

impl Hierarchy {
    const ALL: [Self; 2] = [Self::One, Self::Two];

    /// Returns the names of the limit files. The content `max` means no limit.
    const fn limits(self) -> &'static [&'static str] {
        match self {
            Self::One => &["memory.limit_in_bytes"],
            Self::Two => &["memory.max", "memory.high"],
        }
    }

    /// Extracts the process's cgroup from an `id:controllers:path` line of `/proc/self/cgroup`.
    fn path(self, line: &str) -> Option<&str> {
        let (_, rest) = line.split_once(':')?;
        let (controllers, path) = rest.split_once(':')?;
        let matches = match self {
            Self::One => controllers.split(',').any(|name| name == "memory"),
            Self::Two => controllers.is_empty(),
        };
        matches.then_some(path)
    }

    /// Extracts the mounted cgroup and its mount point from a line of `/proc/self/mountinfo`.
    fn mount(self, line: &str) -> Option<(&str, &str)> {
        let (mount, kind) = line.split_once(" - ")?;
        let mut kind = kind.split(' ');
        let matches = match self {
            Self::One => kind.next() == Some("cgroup") && kind.nth(1)?.split(',').any(|option| option == "memory"),
            Self::Two => kind.next() == Some("cgroup2"),
        };
        let mut mount = mount.split(' ').skip(3);
        matches.then_some((mount.next()?, mount.next()?))
    }
}

#[cfg(test)]
mod tests;
