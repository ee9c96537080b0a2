# The reader's machine, and what plan.toml does on it. follow.py sources this file in namespaces of its own, where the
# pages' ports are free, no other host can be reached, and all processes end with the suite.
# shellcheck shell=bash

# Each job gets a process group and can be interrupted, as in a terminal.
set -m -o pipefail

# eventually COMMAND...: repeats the command until it succeeds.
eventually() {
    local deadline=$((SECONDS + 180))
    until "$@"; do
        [ "$SECONDS" -lt "$deadline" ] || return 1
        sleep 0.3
    done
}

# prints PATTERN COMMAND...: the command succeeds, and a line of its output matches.
prints() {
    local output
    output=$("${@:2}" 2>&1) && grep -E -- "$1" <<<"$output" && return
    echo "$output" && return 1
}

# is_refused USER PASSWORD ARGUMENT...: the user can authenticate, but lacks the permission for this command of oncelog.
is_refused() {
    local output
    output=$(ONCELOG_CLIENT_USER=$1 ONCELOG_CLIENT_PASSWORD=$2 oncelog "${@:3}" 2>&1)
    echo "$output"
    [[ $output = *AUTHORIZATION_FAILED* ]]
}

# server COMMAND...: starts a process that outlives its page.
server() {
    "$@" &>>"$WORK/${1##*/}.log" &
    disown
}

has_ended() {
    ! kill -0 -- "-$1" 2>/dev/null
}

is_ready_or_has_ended() {
    oncelog healthcheck || has_ended "$broker_pid"
}

start_broker() {
    server oncelog "$@"
    broker_pid=$!
    eventually is_ready_or_has_ended && ! has_ended "$broker_pid" && return
    tail -n 5 "$WORK/oncelog.log" && return 1
}

stop_broker() {
    kill "$broker_pid" && eventually has_ended "$broker_pid"
}

restart_broker() {
    stop_broker && start_broker "$@"
}

# stop_jobs [SIGNAL]: ends what the page has started in other terminals.
stop_jobs() {
    local job
    for job in $(jobs -pr); do
        kill "-${1:-KILL}" -- "-$job"
        eventually has_ended "$job" || return
    done
}

start_postgres() {
    export PGHOST=127.0.0.1 PGUSER=postgres
    ! pg_isready || return 0
    # PostgreSQL refuses to run as root.
    local as_user=(unshare --map-user=65534 --map-group=65534) certs=$WORK/db-ca/certs
    oncelog dev-certs --config /dev/null --data-dir "$WORK/db-ca" --host db-1 --host db-2 --host db-3 &&
        "${as_user[@]}" initdb -D "$WORK/postgres" -U postgres -A trust -E UTF8 --no-locale --no-sync &&
        server "${as_user[@]}" postgres -D "$WORK/postgres" -h 127.0.0.1 -k '' -l \
            --ssl_cert_file="$certs/server.crt" --ssl_key_file="$certs/server.key" &&
        eventually pg_isready
}

# new_database NAME: creates an empty database, and points oncelog at it.
new_database() {
    createdb --owner oncelog "$1" && export ONCELOG_CLUSTER__DATABASE="postgres://oncelog@db-1/$1?sslmode=require"
}

# whole_time URL: prints the time of the newest whole state in a bucket.
whole_time() {
    oncelog cluster replica "$1" | sed -n 's/^restore *--at //p'
}

# Starts SeaweedFS with the pages' buckets, and points oncelog and the pages' remotes of rclone at it.
start_s3() {
    export AWS_ACCESS_KEY_ID=reader AWS_SECRET_ACCESS_KEY=secret AWS_REGION=eu-west-1
    export ONCELOG_CLUSTER__BUCKET_ENDPOINT=http://127.0.0.1:8333 RCLONE_CONFIG=$WORK/rclone.conf
    printf '[%s]\ntype=s3\nprovider=Other\nenv_auth=true\nendpoint=http://127.0.0.1:8333\n' first second >"$RCLONE_CONFIG"
    mkdir "$WORK/s3"
    server weed server -dir="$WORK/s3" -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.peers=none \
        -master.volumeSizeLimitMB=256 -volume.max=200 -volume.minFreeSpace=1GiB -filer -s3
    eventually rclone touch first:my-bucket/ready && rclone touch second:my-replica/ready
}

# kafka_script NAME CLASS: stands in for a script of Kafka's download, of which Maven has only the jars.
kafka_script() {
    printf '#!/bin/sh\nexec java -XX:TieredStopAtLevel=1 -cp "%s" %s "$@"\n' "$CACHE/mirror-maker/lib/*" "$2" |
        install -D /dev/stdin "bin/$1"
}

prepare_machine() {
    local directory
    ip link set dev lo up || return
    # A new command of a page must not install anything on the host, or reach its Docker and systemd.
    for directory in /etc /usr; do
        mount --rbind "$directory" "$directory" && mount -o remount,bind,ro "$directory" || return
    done
    echo "127.0.0.1 localhost $HOSTNAME kafka broker.example.com" {db,broker}-{1,2,3} >"$WORK/hosts"
    mount --bind "$WORK/hosts" /etc/hosts && mount -t tmpfs tmpfs /run && mkdir "$WORK/reader" && cd "$WORK/reader" || return
    ln -s "$ROOT/examples" .
}

prepare_machine
