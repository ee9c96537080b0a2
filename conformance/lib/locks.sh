# Locks for what suites share when they run side by side. Source this file.
# shellcheck shell=bash

# This is not under TMPDIR, because suites with different values of it still share ports and caches.
locks=/tmp/oncelog-locks-$UID
mkdir -p "$locks"

# locked NAME COMMAND...: runs the command while no other suite holds the lock of this name, which may be a path.
# The command does not inherit the lock, so a daemon that it starts cannot keep it.
locked() {
    { flock 9 && "${@:2}" 9>&-; } 9>> "$locks/$(md5sum <<< "$1" | cut -c 1-32)"
}
