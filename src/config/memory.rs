//! How much memory the process may take: what its control groups allow, or what the machine has.

/// The text of a file, by its path; `None` where it cannot be read.
type Files<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Memory that the process may take, and who says so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AvailableMemory {
    /// Bytes.
    pub bytes: i64,
    /// Who says so.
    pub source: MemorySource,
}

/// Who says how much memory there is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemorySource {
    /// A control group: a container, or a unit of systemd.
    Container,
    /// The machine.
    Machine,
}

impl MemorySource {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Container => "container",
            Self::Machine => "machine",
        }
    }
}

/// The smallest of all limits. A limit of the machine's size or more says nothing; version 1 of control groups writes
/// one of 2^63 for none.
pub(super) fn available(files: Files<'_>) -> Option<AvailableMemory> {
    let machine = machine(&files("/proc/meminfo")?)?;
    let container = container(files).filter(|bytes| *bytes < machine);
    Some(match container {
        Some(bytes) => AvailableMemory { bytes, source: MemorySource::Container },
        None => AvailableMemory { bytes: machine, source: MemorySource::Machine },
    })
}

fn machine(meminfo: &str) -> Option<i64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.trim().strip_suffix(" kB")?.trim().parse::<i64>().ok()?.checked_mul(1024)
}

/// The smallest limit of the process's own group and those above it, as far up as they can be seen.
fn container(files: Files<'_>) -> Option<i64> {
    let (groups, mounts) = (files("/proc/self/cgroup")?, files("/proc/self/mountinfo")?);
    let found = Hierarchy::ALL.iter().filter_map(|hierarchy| {
        let path = groups.lines().find_map(|line| hierarchy.path(line))?;
        let (root, mounted_at) = mounts.lines().find_map(|line| hierarchy.mount(line))?;
        // A container sees its own group as the root, and may still be told its path from outside.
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

/// The two versions of control groups; a machine may have both, with the memory in either.
#[derive(Debug, Clone, Copy)]
enum Hierarchy {
    One,
    Two,
}

impl Hierarchy {
    const ALL: [Self; 2] = [Self::One, Self::Two];

    /// The files with a group's limits. "max" is none.
    const fn limits(self) -> &'static [&'static str] {
        match self {
            Self::One => &["memory.limit_in_bytes"],
            Self::Two => &["memory.max", "memory.high"],
        }
    }

    /// The process's group, from a line of `/proc/self/cgroup`: number, controllers, path.
    fn path(self, line: &str) -> Option<&str> {
        let (_, rest) = line.split_once(':')?;
        let (controllers, path) = rest.split_once(':')?;
        let is_it = match self {
            Self::One => controllers.split(',').any(|name| name == "memory"),
            Self::Two => controllers.is_empty(),
        };
        is_it.then_some(path)
    }

    /// Which group is mounted where, from a line of `/proc/self/mountinfo`.
    fn mount(self, line: &str) -> Option<(&str, &str)> {
        let (place, kind) = line.split_once(" - ")?;
        let mut kind = kind.split(' ');
        let is_it = match self {
            Self::One => kind.next() == Some("cgroup") && kind.nth(1)?.split(',').any(|option| option == "memory"),
            Self::Two => kind.next() == Some("cgroup2"),
        };
        let mut place = place.split(' ').skip(3);
        is_it.then_some((place.next()?, place.next()?))
    }
}

#[cfg(test)]
mod tests;
