# Finds and launches the broker, on loopback. Source this file. launch.py does the same for Python.
# shellcheck shell=bash

# shellcheck source=conformance/lib/locks.sh
. "$(dirname "${BASH_SOURCE[0]}")/locks.sh"

repository=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
target=$(cd "$repository" && realpath -m "${CARGO_TARGET_DIR:-target}")
[ -z "${ONCELOG_BINARY:-}" ] || ONCELOG_BINARY=$(realpath -e "$ONCELOG_BINARY")
# A broker refuses variables that start with ONCELOG_ and are not settings.
export -n ONCELOG_BINARY ONCELOG_CONFORMANCE_CACHE ONCELOG_CONFORMANCE_LIMIT_S ONCELOG_OBSERVE_CACHE
# The default of every suite's --seed.
TEST_SEED=${TEST_SEED:-$(cat "$repository/tests/seed")}
export TEST_SEED PYTHONPATH=$repository/conformance/lib PYTHONDONTWRITEBYTECODE=1

# find_broker debug|release: sets `broker` to $ONCELOG_BINARY, or else builds the program with that profile.
find_broker() {
    broker=${ONCELOG_BINARY:-}
    [ -z "$broker" ] || return 0
    # With --workspace, a debug build has the features that the tests have, and shares their artifacts.
    local flags=(--workspace)
    [ "$1" = debug ] || flags=(--release)
    (cd "$repository" && cargo build --quiet --locked --bin oncelog "${flags[@]}" >&2)
    broker=$target/$1/oncelog
}

# find_tool NAME: sets `tool` to one of the workspace's test programs. It takes the one beside $ONCELOG_BINARY if there is
# one, and otherwise builds it.
# shellcheck disable=SC2034 # the caller reads it
find_tool() {
    if [ -n "${ONCELOG_BINARY:-}" ] && [ -x "${ONCELOG_BINARY%/*}/$1" ]; then
        tool=${ONCELOG_BINARY%/*}/$1
    else
        (cd "$repository" && cargo build --quiet --locked --workspace --features oncelog-conformance/librdkafka --bin "$1" >&2)
        tool=$target/debug/$1
    fi
}

# start_back_ends [MINUTES]: starts PostgreSQL and SeaweedFS with `tool`, which `find_tool back-ends` has set. Sets `dir` to a
# new folder, and `servers` to a script in it that exports their variables. This shell's exit stops them and removes the folder.
start_back_ends() {
    dir=$(mktemp -d "${TMPDIR:-/tmp}/back-ends.XXXXXX")
    servers=$dir/servers
    "$tool" serve --minutes "${1:-90}" > "$servers" &
    servers_pid=$!
    trap 'kill "$servers_pid"; wait; rm -rf "$dir"' EXIT
    trap 'exit 130' INT TERM HUP
    until grep -qs '^# The servers stop' "$servers"; do
        kill -0 "$servers_pid"
        sleep 0.2
    done
}

# with_back_ends SCRIPT ARGS...: does nothing if BACK_ENDS names a file with the output of `back-ends serve`. Otherwise it
# starts the servers, runs the script again with that variable, and exits with its code.
with_back_ends() {
    if [ -n "${BACK_ENDS:-}" ]; then
        BACK_ENDS=$(realpath -e "$BACK_ENDS")
        return
    fi
    "$repository/conformance/back-ends/install"
    find_tool back-ends
    start_back_ends 240
    # These are not exported, because of the brokers.
    local name options=()
    for name in ONCELOG_BINARY ONCELOG_CONFORMANCE_CACHE ONCELOG_CONFORMANCE_LIMIT_S; do
        [ -z "${!name:-}" ] || options+=("$name=${!name}")
    done
    env "${options[@]}" BACK_ENDS="$servers" "$@"
    exit
}

# reserve_port VARIABLE [COUNT]: sets VARIABLE to a free port, or to the first of COUNT in a row. No other suite gets them
# until this shell and its children have ended, so do not call it in a subshell.
#
# The ports are below the kernel's ephemeral range, so no client takes one while its broker is down, and below those of
# the Rust tests. launch.py uses the same ports and locks.
reserve_port() {
    local _first _offset _count=${2:-1}
    for _ in {1..100}; do
        _first=$((10000 + RANDOM % (10001 - _count)))
        for ((_offset = 0; _offset < _count; _offset++)); do
            lock_port $((_first + _offset)) || continue 2
        done
        printf -v "$1" %d "$_first"
        return 0
    done
    echo "no port is free" >&2
    return 1
}

# lock_port PORT: fails if another suite has reserved the port or a socket uses it.
lock_port() {
    local lock
    exec {lock}>> "$locks/port-$1"
    if ! flock --nonblock "$lock" || grep -qs "$(printf ':%04X ' "$1")" /proc/net/tcp /proc/net/tcp6; then
        exec {lock}>&-
        return 1
    fi
}

# reserve_addresses: gives the next broker its own ports. It sets `bootstrap`, `admin` and `console`, and exports them as
# settings, so that `oncelog healthcheck` and a restart find them too.
reserve_addresses() {
    local first
    reserve_port first 3
    bootstrap=127.0.0.1:$first admin=127.0.0.1:$((first + 1)) console=127.0.0.1:$((first + 2))
    export ONCELOG_LISTENERS__EXTERNAL__BIND=$bootstrap ONCELOG_LISTENERS__EXTERNAL__ADVERTISED=$bootstrap
    export ONCELOG_ADMIN__BIND=$admin ONCELOG_CONSOLE__BIND=$console
}

# start_broker DATA_DIR LOG [FLAG...]: starts `broker` at the reserved addresses, in the folder of LOG, and waits until it
# is ready. It sets `broker_pid`.
start_broker() {
    local folder=${2%/*} end=$((SECONDS + 180))
    (cd "$folder" && exec "$broker" serve --data-dir "$1" "${@:3}") >> "$2" 2>&1 &
    broker_pid=$!
    until (cd "$folder" && "$broker" healthcheck) > /dev/null 2>&1; do
        if ! kill -0 "$broker_pid" 2>/dev/null || [ "$SECONDS" -gt "$end" ]; then
            echo "the broker did not get ready; $2 ends with" >&2
            tail -n 15 "$2" >&2
            return 1
        fi
        sleep 0.1
    done
}

# stop_broker [SIGNAL]: ends the broker if there is one, and kills it if that takes more than 20 seconds.
stop_broker() {
    [ -n "${broker_pid:-}" ] || return 0
    kill "-${1:-TERM}" "$broker_pid" 2>/dev/null || true
    timeout 20 tail --pid="$broker_pid" --sleep-interval=0.1 -f /dev/null || kill -KILL "$broker_pid" 2>/dev/null || true
    wait "$broker_pid" 2>/dev/null || true
    broker_pid=
}
