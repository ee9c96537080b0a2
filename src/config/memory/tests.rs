use super::MemoryLimitSource::{Container, Machine};
use super::{AvailableMemory, available};

const MIB: i64 = 1 << 20;

const MEMINFO: (&str, &str) = ("/proc/meminfo", "MemTotal:        8388608 kB\nMemFree:  12 kB\n");
const V1: &str = "36 35 0:30 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu
37 35 0:33 / /sys/fs/cgroup/memory rw,nosuid master:9 - cgroup cgroup rw,memory\n";
const V2: &str = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";

/// Files by path.
type FileSet = &'static [(&'static str, &'static str)];

/// Each case has a name, files, and the expected limit with its source.
const TABLE: &[(&str, FileSet, i64, super::MemoryLimitSource)] = &[
    ("no control groups", &[], 8192 * MIB, Machine),
    (
        "v2 in a container with a namespace",
        &[
            ("/proc/self/cgroup", "0::/\n"),
            ("/proc/self/mountinfo", V2),
            ("/sys/fs/cgroup/memory.max", "134217728\n"),
            ("/sys/fs/cgroup/memory.high", "max\n"),
        ],
        128 * MIB,
        Container,
    ),
    (
        "v2, memory.high below memory.max",
        &[
            ("/proc/self/cgroup", "0::/\n"),
            ("/proc/self/mountinfo", V2),
            ("/sys/fs/cgroup/memory.max", "134217728\n"),
            ("/sys/fs/cgroup/memory.high", "67108864\n"),
        ],
        64 * MIB,
        Container,
    ),
    (
        "v2, a unit of systemd below a slice with less",
        &[
            ("/proc/self/cgroup", "0::/system.slice/oncelog.service\n"),
            ("/proc/self/mountinfo", V2),
            ("/sys/fs/cgroup/system.slice/oncelog.service/memory.max", "1073741824\n"),
            ("/sys/fs/cgroup/system.slice/memory.max", "536870912\n"),
        ],
        512 * MIB,
        Container,
    ),
    (
        "v2 without a limit",
        &[
            ("/proc/self/cgroup", "0::/user.slice\n"),
            ("/proc/self/mountinfo", V2),
            ("/sys/fs/cgroup/user.slice/memory.max", "max\n"),
        ],
        8192 * MIB,
        Machine,
    ),
    (
        "v1 on the machine",
        &[
            ("/proc/self/cgroup", "5:devices:/a\n4:cpu,memory:/a/b\n0::/\n"),
            ("/proc/self/mountinfo", V1),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("/sys/fs/cgroup/memory/a/memory.limit_in_bytes", "268435456\n"),
            ("/sys/fs/cgroup/memory/a/b/memory.limit_in_bytes", "9223372036854771712\n"),
        ],
        256 * MIB,
        Container,
    ),
    (
        "v1 in a container, which sees the host's path",
        &[
            ("/proc/self/cgroup", "4:memory:/docker/3b31\n0::/\n"),
            ("/proc/self/mountinfo", "87 82 0:33 /docker/3b31 /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "67108864\n"),
        ],
        64 * MIB,
        Container,
    ),
    (
        "a group that is not below what is mounted",
        &[
            ("/proc/self/cgroup", "0::/../../kubepods/x\n"),
            ("/proc/self/mountinfo", V2),
            ("/sys/fs/cgroup/memory.max", "67108864\n"),
        ],
        64 * MIB,
        Container,
    ),
    (
        "a limit above what the machine has",
        &[
            ("/proc/self/cgroup", "0::/\n"),
            ("/proc/self/mountinfo", V2),
            ("/sys/fs/cgroup/memory.max", "99999999999999\n"),
        ],
        8192 * MIB,
        Machine,
    ),
    (
        "no text that can be read",
        &[("/proc/self/cgroup", "::\nx"), ("/proc/self/mountinfo", " - \n - cgroup2\n")],
        8192 * MIB,
        Machine,
    ),
];

#[test]
fn the_smallest_limit_counts() {
    for (what, files, bytes, source) in TABLE {
        let read = |path: &str| {
            let all = files.iter().chain([&MEMINFO]);
            all.clone().find(|(name, _)| *name == path).map(|(_, text)| (*text).to_owned())
        };
        assert_eq!(available(&read), Some(AvailableMemory { bytes: *bytes, source: *source }), "{what}");
    }
    assert_eq!(available(&|_| None), None, "nothing can be read");
}
