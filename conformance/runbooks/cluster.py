"""Alerts of cluster mode, caused on a real PostgreSQL server and a bucket in a folder."""

import collections
import contextlib
import http.server
import json
import os
import pathlib
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Iterable

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewPartitions

# isort: split
import load
import page
from checks import until
from database import Database
from launch import ENVIRONMENT, reserve_port
from reader import Reader, RunbookMismatch, compare
from service import Service
from stage import Stage
from volume import MIB

TOPIC = "payments"
GROUP = "billing"
RECORD_BYTES = MIB // 2
SIZES = [f"cluster.cache_bytes={512 * MIB}"]
# A busy machine must not cause take-overs of its own.
PATIENT = "cluster.lease_ms=5000"
OFTEN = "cluster.checkpoint_interval_ms=1000"


def metric(service: Service, name: str) -> float:
    """A gauge that the broker hides counts as 0."""
    lines = service.metrics().splitlines()
    return next((float(line.split()[1]) for line in lines if line.startswith(f"oncelog_{name} ")), 0)


def change(service: Service, name: str, value: str | None) -> None:
    """Sets or removes a setting for the broker's next start."""
    service.settings = [each for each in service.settings if not each.startswith(f"{name}=")]
    service.settings += [f"{name}={value}"] if value else []


class Cluster:
    """Brokers with their database and their bucket. `service` is the first leader."""

    def __init__(self, stage: Stage, settings: Iterable[str] = (), brokers: int = 1) -> None:
        self.database = stage.enter_context(Database(stage.folder / "postgres.log"))
        self.bucket, self.away = stage.folder / "bucket", stage.folder / "away"
        # Of two settings with one name, the later counts.
        given = dict(each.split("=", 1) for each in [*self.database.settings(self.bucket), *SIZES, *settings])
        common = [f"{name}={value}" for name, value in given.items()]
        self.service = stage.broker(common)
        nodes = range(2, brokers + 1)
        self.followers = [stage.member(f"node-{node}", [*common, f"cluster.node_id={node}"]) for node in nodes]
        for service in (self.service, *self.followers):
            # The runbooks' commands read the settings from this file.
            given["data_dir"] = str(service.data)
            lines = [f"{name} = {value if value.isdigit() else json.dumps(value)}\n" for name, value in given.items()]
            (service.folder / "oncelog.toml").write_text("".join(lines))
        load.make_topic(self.service.address, TOPIC, 1)

    def metric(self, name: str) -> float:
        return metric(self.service, name)

    def leader(self) -> Service:
        """Waits until one of the brokers, which must all run, serves as the leader."""
        brokers = (self.service, *self.followers)
        return until("a leader", lambda: [each for each in brokers if metric(each, "start_time_seconds")], 60)[0]

    def write(self, records: int) -> None:
        writer = load.producer(self.service.address, "writer", timeout_ms=120_000)
        writer.begin_transaction()
        for _ in range(records):
            writer.produce(TOPIC, os.urandom(RECORD_BYTES))
        writer.commit_transaction(120)

    def commit_last(self, record: str, offset: int) -> dict[str, str]:
        """Commits a record with a group's offset, and returns what its application would have logged."""
        since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        writer = load.producer(self.service.address, "writer", timeout_ms=120_000)
        writer.begin_transaction()
        writer.produce(TOPIC, record)
        load.add_offset(writer, load.consumer(self.service.address, GROUP), TOPIC, offset)
        writer.commit_transaction(120)
        return {"RECORD": record, "SINCE": since, "OFFSET": str(offset)}

    def lose_bucket(self) -> None:
        self.bucket.rename(self.away)

    def mend_bucket(self) -> None:
        self.away.rename(self.bucket)


def scraped(stage: Stage, query: str) -> None:
    """Waits until Prometheus has a series for the query, in which `@` stands for this scenario's job."""
    query = query.replace("@", f'job="{stage.job}"')
    until(query, lambda: stage.run.prometheus.ask("query", query=query)["result"], stage.timeout_s)


def no_leader(stage: Stage) -> None:
    """The database crashes, and the broker is replaced meanwhile."""
    cluster = Cluster(stage)
    database = cluster.database
    database.crash()
    cluster.service.restart(kill=True)
    stage.begins()
    stage.fires()
    stage.follow({"Bring the database back": database.start}, ["The database can be brought back"])
    stage.clears()


def assert_last_check_fails(stage: Stage, service: Service, logged: dict[str, str], when: str) -> None:
    """Runs the last check of the page for a halted cluster, which must miss both the record and the offset."""
    commands, shown = [step.text for step in page.steps(stage.alert) if step.kind in ("sh", "text")][-2:]
    reader = Reader(stage.alert, service, stage.run.prometheus)
    said = reader.run(reader.filled(commands, logged), shown=True)
    for line in shown.splitlines():
        try:
            compare(line, said)
        except RunbookMismatch:
            continue
        raise AssertionError(f"the last check says {line!r} {when}")
    stage.say(f"has a last check that fails {when}")


def cure(stage: Stage, cluster: Cluster, logged: dict[str, str], before_ms: int) -> None:
    """Follows the page. Its last check must fail before that, and after a restore that loses the commit."""
    service = cluster.service
    stage.fires()
    assert_last_check_fails(stage, service, logged, "without a restore")
    stage.follow(finds=logged)
    stage.clears()
    service.stop()
    before = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(before_ms // 1000)) + f".{before_ms % 1000:03}Z"
    command = [service.variables()["SERVICE_PROGRAM"], "cluster", "restore", "--at", before]
    subprocess.run(command, cwd=service.folder, env=ENVIRONMENT, capture_output=True, timeout=120, check=True)
    service.start()
    assert_last_check_fails(stage, service, logged, "on a ready cluster that lacks the last commit")


def halted(stage: Stage) -> None:
    """The database loses more than the broker has in memory, a sixteenth of its limit. Later it is lost for good."""
    cluster = Cluster(stage, [f"memory.limit_bytes={128 * MIB}", "cluster.checkpoint_interval_ms=3600000"])
    service = cluster.service
    database = cluster.database
    before_ms = time.time_ns() // 1_000_000
    database.back_up(database, "backup")
    # Otherwise a slow database has the records go to the bucket, and loses too little for a halt.
    cluster.lose_bucket()
    cluster.write(24)
    cluster.mend_bucket()
    logged = cluster.commit_last("before the halt", 1200)
    # After the next start, a restore into an empty database need not watch for an hour.
    change(service, "cluster.checkpoint_interval_ms", "30000")
    database.go_back_to("backup")
    stage.begins()
    cure(stage, cluster, logged, before_ms)

    load.make_topic(service.address, TOPIC, 1)
    before_ms = time.time_ns() // 1_000_000
    logged = cluster.commit_last("before the loss", 1300)
    database.crash()
    stage.begins()
    until("a rescue", lambda: cluster.metric("cluster_rescue_timestamp_seconds"), 60)

    def create_database() -> None:
        database.run("initdb", "-D", "empty", "-U", "oncelog", "-A", "trust", "--no-locale", "--no-sync")
        database.go_back_to("empty")

    hands = {"Create an [empty database]": create_database, "Start the brokers again": service.restart}
    stage.follow(hands, ["The database is lost for good"], alert="OncelogClusterNoLeader")
    cure(stage, cluster, logged, before_ms)


def database_behind(stage: Stage) -> None:
    """The leader saves a rescue and is killed, and the database comes back from a backup."""
    cluster = Cluster(stage, ["cluster.checkpoint_interval_ms=10000"])
    cluster.database.back_up(cluster.database, "backup")
    cluster.write(1)
    cluster.database.crash()
    until("a rescue", lambda: cluster.metric("cluster_rescue_timestamp_seconds"), 60)
    cluster.service.restart(kill=True)
    cluster.database.go_back_to("backup")
    stage.begins()
    stage.fires()
    stage.follow()
    stage.clears()


def commits_in_doubt(stage: Stage) -> None:
    """The leader dies with its database, and a replica that lacks the last commit is promoted.

    The broker reports that for a day by its own clock, so the rule's test shows that the alert clears.
    """
    cluster = Cluster(stage)
    database = cluster.database
    # A later sign of life would prove the loss, and the next leader would wait for a restore.
    cluster.lose_bucket()
    database.back_up(database, "replica", "--write-recovery-conf")
    cluster.commit_last("lost", 1)
    cluster.service.kill()
    cluster.mend_bucket()
    database.go_back_to("replica")
    database.sql("SELECT pg_promote()")
    cluster.service.start()
    stage.begins()
    stage.fires()
    stage.restart(kill=False)
    stage.follow()


def object_lost(stage: Stage) -> None:
    """Somebody deletes the object with a topic's records, and a consumer asks a new broker for them."""
    cluster = Cluster(stage, [OFTEN])
    cluster.write(1)
    written = time.time()
    until("a checkpoint", lambda: cluster.metric("cluster_checkpoint_timestamp_seconds") > written, 60)
    cluster.service.stop()
    lost = max(cluster.bucket.glob("*/data/*"), key=lambda path: path.stat().st_size)
    lost.rename(cluster.away)
    cluster.service.restart()
    reader = load.consumer(cluster.service.address, "readers")
    stage.callback(reader.close)
    reader.subscribe([TOPIC])
    sizes: set[int] = set()
    stage.work(lambda: sizes.update(len(record) for record in reader.consume(1, 0.5)), 0)
    stage.begins()
    stage.fires()

    def put_back() -> None:
        cluster.away.rename(lost)

    stage.follow({"Put the objects back": put_back}, ["The bucket has versions or a replica", "In every case"])
    stage.clears()
    until("the record is read", lambda: RECORD_BYTES in sizes, 60)


def checkpoint_missing(stage: Stage) -> None:
    """The bucket's volume is unmounted, which leaves its empty mount point."""
    cluster = Cluster(stage, [OFTEN])
    cluster.write(1)
    written = time.time()
    until("a checkpoint", lambda: cluster.metric("cluster_checkpoint_timestamp_seconds") > written, 60)
    cluster.lose_bucket()
    cluster.bucket.mkdir()
    cluster.write(1)
    stage.begins()
    stage.fires()

    def mount() -> None:
        cluster.bucket.rename(stage.folder / "covered")
        cluster.mend_bucket()

    case = ["The real bucket exists"]
    stage.fails_at("oncelog healthcheck | awk", lambda: stage.follow(cases=case))
    stage.follow({"Bring the real bucket back": mount}, case)
    stage.clears()
    cluster.service.kill()
    cluster.service.start()
    reader = load.consumer(cluster.service.address, "readers")
    stage.callback(reader.close)
    reader.subscribe([TOPIC])
    sizes: list[int] = []
    stage.work(lambda: sizes.extend(len(record) for record in reader.consume(1, 0.5)), 0)
    until("both records are read", lambda: sizes == [RECORD_BYTES] * 2, 60)


def groups_resent(stage: Stage) -> None:
    """The database loses its last commits."""
    cluster = Cluster(stage, ["cluster.checkpoint_interval_ms=3600000"])
    scraped(stage, "oncelog_cluster_resent_groups_total{@}")
    cluster.database.back_up(cluster.database, "backup")
    cluster.write(1)
    cluster.database.go_back_to("backup")
    stage.timeout_s += stage.faster(3600)
    stage.begins()
    stage.fires()
    stage.follow()
    stage.clears()


def leader_changes(stage: Stage) -> None:
    """Of three brokers, the one that leads is killed again and again."""
    cluster = Cluster(stage, brokers=3)
    for _ in range(4):
        leader = cluster.leader()
        scraped(stage, f"cluster:oncelog_start_time_seconds:leader{{@}} >= {metric(leader, 'start_time_seconds')}")
        leader.kill()
        leader.start()
    stage.service = cluster.leader()
    stage.fires()
    stage.follow()
    stage.clears()


def no_warm_follower(stage: Stage) -> None:
    """Both followers of three brokers are killed."""
    cluster = Cluster(stage, [PATIENT], brokers=3)
    scraped(stage, "cluster:oncelog_cluster_brokers:count{@} == 3")
    for follower in cluster.followers:
        follower.kill()
    stage.service = cluster.followers[0]
    stage.begins()
    stage.fires()
    stage.follow()
    stage.clears()


def follower_not_warm(stage: Stage) -> None:
    """One of three brokers is restarted with a wrong port in the database's URL."""
    cluster = Cluster(stage, [PATIENT], brokers=3)
    follower = stage.service = cluster.followers[0]
    wrong = cluster.database.url.replace(f":{cluster.database.port}", f":{reserve_port()}")
    change(follower, "cluster.database", wrong)
    follower.restart()
    stage.begins()
    stage.fires()
    stage.follow({"Remove the cause": lambda: change(follower, "cluster.database", cluster.database.url)})
    stage.clears()


def leader_unreachable(stage: Stage) -> None:
    """The leader of three brokers advertises a port on which it does not listen."""
    cluster = Cluster(stage, [PATIENT])
    leader, common = cluster.service, [each for each in cluster.service.settings if each.startswith("cluster.")]
    change(leader, "cluster.advertised", f"127.0.0.1:{reserve_port()}")
    leader.restart()
    cluster.leader()
    followers = [stage.member(f"node-{node}", [*common, f"cluster.node_id={node}"], ready=False) for node in (2, 3)]
    stage.service = followers[0]
    stage.begins()
    stage.fires()

    def correct() -> None:
        change(leader, "cluster.advertised", None)
        leader.restart()

    stage.follow({"Correct the leader's `cluster.advertised`": correct})
    stage.clears()


def settings_differ(stage: Stage) -> None:
    """One of three brokers is restarted with a shorter default retention."""
    follower = stage.service = Cluster(stage, [PATIENT], brokers=3).followers[0]
    change(follower, "topics.retention_ms", "3600000")
    follower.restart()
    stage.timeout_s += stage.faster(1800)
    stage.begins()
    stage.fires()
    stage.follow({"Correct the settings": lambda: change(follower, "topics.retention_ms", None)})
    stage.clears()


def confirms_slow(stage: Stage) -> None:
    """Another session keeps locking the journal's tables."""
    database = Cluster(stage).database
    tables = database.sql("SELECT string_agg('oncelog.' || tablename, ',') FROM pg_tables WHERE tablename ~ '^journal'")
    locking = stage.work(lambda: database.sql(f"BEGIN; LOCK {tables} IN SHARE MODE; SELECT pg_sleep(0.8); END"), 0.2)
    stage.begins()
    stage.fires()
    stage.follow({"Stop other work on the database": locking.stop})
    stage.clears()


def no_standby(stage: Stage) -> None:
    """A trial has become production, and its database still has no standby."""
    cluster = Cluster(stage)
    primary, service = cluster.database, cluster.service
    change(service, "cluster.database_replication", "standby")
    settings = service.folder / "oncelog.toml"
    settings.write_text(settings.read_text().replace('replication = "none"', 'replication = "standby"'))
    service.stop()
    service.start()
    stage.fires()

    def start_standby() -> None:
        stage.enter_context(Database(stage.folder / "standby.log", primary))
        until("a standby", lambda: primary.sql("SELECT state FROM pg_stat_replication") == "streaming", 60)

    def demand_it() -> None:
        primary.sql("ALTER SYSTEM SET synchronous_standby_names = '*'")
        primary.sql("SELECT pg_reload_conf()")
        until("it is synchronous", lambda: primary.sql("SELECT sync_state FROM pg_stat_replication") == "sync", 60)

    stage.follow({"Start a standby": start_standby, "Only then set": demand_it})
    stage.clears()


def database_at_risk(stage: Stage) -> None:
    """Somebody turns fsync off. Later a standby stays away, and its slot keeps the WAL."""
    database = Cluster(stage).database

    def configure(setting: str) -> None:
        database.sql(f"ALTER SYSTEM SET {setting}")
        database.sql("SELECT pg_reload_conf()")

    def drop_slot() -> None:
        database.sql("SELECT pg_drop_replication_slot('away')")

    configure("fsync = off")
    stage.begins()
    stage.fires()
    stage.follow({"Set `fsync = on`": lambda: configure("fsync = on")})
    stage.clears()

    configure("max_wal_size = '32MB'")
    database.sql("SELECT pg_create_physical_replication_slot('away', true)")
    for _ in range(4):
        database.sql("SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()")
    stage.begins()
    stage.fires()
    stage.follow({"Otherwise drop the slot": drop_slot})
    stage.clears()


def secret_refused(stage: Stage) -> None:
    """The password changes in the database, and not in the broker's file."""
    file = stage.folder / "password"
    file.write_text("first")
    cluster = Cluster(stage, [f"cluster.database_password_file={file}"])
    database = cluster.database
    database.sql("ALTER ROLE oncelog PASSWORD 'second'")
    (database.folder / "data" / "pg_hba.conf").write_text("host all all 127.0.0.1/32 scram-sha-256\n")
    database.run("pg_ctl", "-D", "data", "reload")
    stage.begins()
    stage.fires()
    cluster.write(1)

    def renew() -> None:
        file.write_text("second")

    stage.follow({"Put the secret that the server expects": renew})
    stage.clears()


def bucket_failing(stage: Stage) -> None:
    """The bucket goes away while a checkpoint is due."""
    cluster = Cluster(stage, [OFTEN])
    cluster.lose_bucket()
    cluster.write(1)
    stage.begins()
    stage.fires()
    stage.follow({"Make the bucket usable again": cluster.mend_bucket})
    stage.clears()


def journal_filling(stage: Stage) -> None:
    """Producers go on while the bucket is away."""
    cluster = Cluster(stage, [f"cluster.journal_bytes={32 * MIB}"])
    cluster.lose_bucket()
    cluster.write(50)
    stage.begins()
    stage.fires()
    stage.follow({"Remove the cause": cluster.mend_bucket})
    stage.clears()


def checkpoint_old(stage: Stage) -> None:
    """The bucket stays away for more than an hour."""
    cluster = Cluster(stage, [OFTEN])
    cluster.lose_bucket()
    cluster.write(1)
    stage.timeout_s += stage.faster(3600)
    stage.begins()
    stage.fires()
    stage.follow({"Remove the cause": cluster.mend_bucket})
    stage.clears()


def erasure_late(stage: Stage) -> None:
    """The bucket stays away for more than twice the history."""
    cluster = Cluster(stage, [OFTEN, "cluster.history_ms=60000"])
    cluster.lose_bucket()
    cluster.write(1)
    stage.timeout_s += 125
    stage.begins()
    stage.fires()
    stage.follow({"Remove the cause": cluster.mend_bucket})
    stage.clears()


class CronJob(http.server.BaseHTTPRequestHandler):
    """Stands in for kube-state-metrics."""

    times: dict[str, float]

    def do_GET(self) -> None:
        labels = '{namespace="shop",cronjob="orders-oncelog-replica"}'
        lines = [f"kube_cronjob_status_last_{name}_time{labels} {at}\n" for name, at in dict(self.times).items()]
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.end_headers()
        self.wfile.write("".join(lines).encode())

    def log_message(self, *_: object) -> None:
        pass


def replica_old(stage: Stage) -> None:
    """The replication stops, while the chart's check goes on."""
    cluster = Cluster(stage, [OFTEN])
    replica, max_age = stage.folder / "replica", "20s"
    check = [stage.run.program, "cluster", "replica", f"file://{replica}", "--max-age", max_age]
    times = CronJob.times = {}

    def replicate() -> None:
        # The leader deletes signs and checkpoints during the copy.
        with contextlib.suppress(shutil.Error):
            shutil.copytree(cluster.bucket, replica, dirs_exist_ok=True)

    def passes() -> bool:
        began = time.time()
        has_passed = not subprocess.run(check, env=ENVIRONMENT, capture_output=True, timeout=60, check=False).returncode
        times.update({"schedule": began, "successful": time.time()} if has_passed else {"schedule": began})
        return has_passed

    def resume() -> None:
        stage.work(replicate, 2)
        until("the replica has caught up", passes, 60)

    replicate()
    server = stage.enter_context(http.server.HTTPServer(("127.0.0.1", reserve_port()), CronJob))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stage.callback(server.shutdown)
    stage.run.scrape(f"127.0.0.1:{server.server_port}", stage.job)
    stage.work(passes, 2)
    stage.begins()
    stage.fires()
    finds = {"REPLICA": f"file://{replica}", "MAX_AGE": max_age}
    stage.follow({"Get the replication going again": resume}, finds=finds)
    stage.clears()


def secure(service: Service) -> None:
    """Restarts the broker with ACLs, a JSON log, and a SASL_SSL listener for the runbook's commands."""
    address = f"127.0.0.1:{reserve_port()}"
    service.settings += [
        "log.format=json",
        f"listeners.internal.bind={address}",
        f"listeners.internal.advertised={address}",
        "listeners.internal.protocol=SASL_SSL",
        "tls.dev_certs=true",
        "users=operator:operator-pw",
        "acl.enabled=true",
        "admin.open_metrics=true",
        # The scenario's own clients stay on the plaintext listener.
        "acl.super_users=User:ANONYMOUS",
        f"acls=allow operator Create,Write,Read topic {TOPIC}",
    ]
    service.client_variables = {
        "SERVICE_BOOTSTRAP": address,
        "ONCELOG_CLIENT_CA_FILE": str(service.data / "certs" / "ca.crt"),
        "ONCELOG_CLIENT_USER": "operator",
        "ONCELOG_CLIENT_PASSWORD": "operator-pw",
    }
    service.stop()
    service.start()


def topic_deleted(stage: Stage) -> None:
    """Two topics are deleted long before the next checkpoint, while a third is being written."""
    service = Cluster(stage, ["cluster.checkpoint_interval_ms=3600000"]).service
    admin = AdminClient({"bootstrap.servers": service.address, **load.QUIET})
    admin.create_partitions([NewPartitions(TOPIC, 3)])[TOPIC].result(20)
    uncured, busy = "not-copied", "busy"
    for topic in (uncured, busy):
        load.make_topic(service.address, topic, 3)
    other = Producer({"bootstrap.servers": service.address, **load.QUIET})
    stage.work(lambda: load.write(other, busy, 1), 0.1)
    writer = load.producer(service.address, "writer", timeout_ms=120_000)

    def delete_and_follow(topic: str, without: str | None) -> None:
        for end in (writer.commit_transaction, writer.abort_transaction, writer.commit_transaction):
            writer.begin_transaction()
            load.write(writer, topic, 30)
            end(60)
        admin.delete_topics([topic])[topic].result(20)
        work = stage.folder / f"undelete-{topic}"
        stage.callback(stop_node, work / "pid")
        finds = {"TOPIC": topic, "WORK": str(work), "OLD": f"127.0.0.1:{reserve_port()}"}
        stage.follow(finds={**finds, "PARTITIONS": r", partitions (\d+), configs"}, without=without)

    stage.fails_at("partitions are back", lambda: delete_and_follow(uncured, without="| oncelog produce"))
    secure(service)
    delete_and_follow(TOPIC, without=None)
    reader = load.consumer(service.address, "readers")
    stage.callback(reader.close)
    reader.subscribe([TOPIC])
    keys: list[bytes | None] = []
    stage.work(lambda: keys.extend(record.key() for record in reader.consume(100, 0.5)), 0)
    committed = {str(number).encode(): 2 for number in range(30)}
    until("the committed records are read", lambda: collections.Counter(keys) == committed, 60)


def stop_node(pid_file: pathlib.Path) -> None:
    """Ends the single node of a runbook that was not followed to its end."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        os.kill(int(pid_file.read_text()), signal.SIGKILL)


SCENES = {
    "OncelogClusterNoLeader": no_leader,
    "OncelogClusterHalted": halted,
    "OncelogClusterDatabaseBehind": database_behind,
    "OncelogClusterCommitsInDoubt": commits_in_doubt,
    "OncelogClusterObjectLost": object_lost,
    "OncelogClusterCheckpointMissing": checkpoint_missing,
    "OncelogClusterGroupsResent": groups_resent,
    "OncelogClusterLeaderChanges": leader_changes,
    "OncelogClusterNoWarmFollower": no_warm_follower,
    "OncelogClusterFollowerNotWarm": follower_not_warm,
    "OncelogClusterLeaderUnreachable": leader_unreachable,
    "OncelogClusterSettingsDiffer": settings_differ,
    "OncelogClusterConfirmsSlow": confirms_slow,
    "OncelogClusterNoStandby": no_standby,
    "OncelogClusterDatabaseAtRisk": database_at_risk,
    "OncelogClusterSecretRefused": secret_refused,
    "OncelogClusterBucketFailing": bucket_failing,
    "OncelogClusterJournalFilling": journal_filling,
    "OncelogClusterCheckpointOld": checkpoint_old,
    "OncelogClusterErasureLate": erasure_late,
    "OncelogClusterReplicaOld": replica_old,
    "TopicDeleted": topic_deleted,
}
