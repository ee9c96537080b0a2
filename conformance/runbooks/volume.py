"""A small loop-mounted ext4 volume that can be filled, throttled or unmounted. Needs root."""

import contextlib
import os
import pathlib
import subprocess
import time

BLKIO = pathlib.Path("/sys/fs/cgroup/blkio")
MIB = 1024 * 1024


class Unsupported(Exception):
    """The condition cannot be created on this machine."""


class Volume:
    """Mounted until it is closed."""

    def __init__(self, folder: pathlib.Path, mib: int) -> None:
        if os.geteuid() != 0:
            raise Unsupported("only root may mount a volume")
        self.image, self.path = folder / "volume.img", folder / "volume"
        self.group = BLKIO / f"oncelog-runbooks-{os.getpid()}-{folder.name}"
        self.path.mkdir(parents=True)
        with self.image.open("wb") as file:
            file.truncate(mib * MIB)
        said = run("mkfs.ext4", "-q", "-F", "-m", "0", str(self.image)) or run(
            "mount", "-o", "loop", str(self.image), str(self.path)
        )
        if said:
            raise Unsupported(f"a volume cannot be mounted: {said}")

    def slow_for(self) -> list[str]:
        """Returns the prefix that subjects a command to the volume's throttling."""
        if not (BLKIO / "blkio.throttle.write_iops_device").exists():
            raise Unsupported("there is no control group that makes a disk slow (blkio of version 1)")
        self.group.mkdir(exist_ok=True)
        return ["sh", "-c", f'echo $$ >"{self.group}/cgroup.procs"; exec "$@"', "sh"]

    def limit(self, what: str, most: int) -> None:
        """Limits `write_iops` or `read_bps`. 0 removes the limit."""
        device = os.stat(self.path).st_dev
        limit = f"{os.major(device)}:{os.minor(device)} {most}"
        (self.group / f"blkio.throttle.{what}_device").write_text(limit)

    def free(self) -> int:
        stat = os.statvfs(self.path)
        return stat.f_bavail * stat.f_frsize

    def close(self) -> None:
        """Unmounts the volume. Its users must have exited, but may still hold files briefly."""
        for _ in range(50):
            if not os.path.ismount(self.path) or not run("umount", str(self.path)):
                break
            time.sleep(0.1)
        else:
            run("umount", "--lazy", str(self.path))
        self.image.unlink(missing_ok=True)
        with contextlib.suppress(OSError):
            self.group.rmdir()


def run(*command: str) -> str:
    """Runs a command and returns its message if it fails."""
    ended = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return (ended.stderr.strip() or "no reason given") if ended.returncode else ""
