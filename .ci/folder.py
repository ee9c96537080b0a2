"""The folder in which the gate builds and checks. It outlives the clone, so that Cargo finds its earlier work there."""

from __future__ import annotations

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

CLONE = Path(__file__).resolve().parent.parent
FOLDER = Path(os.environ.get("GATE_FOLDER") or Path.home() / ".cache/oncelog-gate").resolve()
TREE = FOLDER / "tree"
LOGS = FOLDER / "logs"
MARK = FOLDER / "tree-is-a-copy"
# What the steps build and install in the tree. Anything else that the clone lacks is removed.
BUILT = (TREE / "target", TREE / "tests/console/node_modules")


@contextmanager
def locked() -> Iterator[None]:
    LOGS.mkdir(parents=True, exist_ok=True)
    with (FOLDER / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print(f"waiting for another run in {FOLDER}; GATE_FOLDER names another folder", flush=True)
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def git(*words: str) -> str:
    return subprocess.run(["git", *words], cwd=CLONE, check=True, stdout=subprocess.PIPE, text=True).stdout


def digest(path: Path) -> str | None:
    """Returns a text that changes with a file's bytes, its permission to run, or the target of a link."""
    if path.is_symlink():
        return f"link to {os.readlink(path)}"
    if not path.is_file():
        return None
    with path.open("rb") as file:
        return f"{hashlib.file_digest(file, 'sha256').hexdigest()} {os.access(path, os.X_OK)}"


def remove_others(folder: Path, wanted: set[Path]) -> None:
    for path in folder.iterdir():
        if path in BUILT:
            continue
        if path.is_dir() and not path.is_symlink():
            remove_others(path, wanted)
            if not any(path.iterdir()):
                path.rmdir()
        elif path not in wanted:
            path.unlink()


def copy_clone() -> dict[str, str]:
    """Makes the tree equal to the clone, without the files that git ignores. Returns the digest of each file."""
    listed = git("ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
    names = [name for name in listed if (CLONE / name).is_file() or (CLONE / name).is_symlink()]
    TREE.mkdir(exist_ok=True)
    if any(TREE.iterdir()) and not MARK.exists():
        sys.exit(f"{TREE} has files that the gate did not put there: set GATE_FOLDER to a new folder")
    MARK.touch()
    remove_others(TREE, {TREE / name for name in names})
    digests: dict[str, str] = {}
    for name in names:
        source, copy = CLONE / name, TREE / name
        if digest(source) != digest(copy):
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.unlink(missing_ok=True)
            # Cargo takes a file that is older than its last build for unchanged, so the copy must get a new time.
            shutil.copy(source, copy, follow_symlinks=False)
        digests[name] = str(digest(copy))
    # Some steps list the files with git, or build earlier releases from the history.
    (TREE / ".git").write_text(f"gitdir: {git('rev-parse', '--absolute-git-dir')}")
    return digests
