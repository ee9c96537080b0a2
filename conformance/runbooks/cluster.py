"""Alerts of cluster mode, caused on a real PostgreSQL server and a bucket in a folder."""

import json
import os
import time
from collections.abc import Iterable

import load
from broker import until
from database import Database
from stage import Stage
from volume import MIB

TOPIC = "payments"
RECORD_BYTES = MIB // 2
SIZES = [f"cluster.cache_bytes={512 * MIB}"]
OFTEN = "cluster.checkpoint_interval_ms=1000"


class Cluster:
    """One broker with its database and its bucket."""

    def __init__(self, stage: Stage, settings: Iterable[str] = ()) -> None:
        self.database = stage.enter_context(Database(stage.folder / "postgres.log"))
        self.bucket, self.away = stage.folder / "bucket", stage.folder / "away"
        # Of two settings with one name, the later counts.
        given = dict(each.split("=", 1) for each in [*self.database.settings(self.bucket), *SIZES, *settings])
        self.service = stage.broker([f"{name}={value}" for name, value in given.items()])
        # The runbooks' commands read the settings from this file.
        given["data_dir"] = str(self.service.data)
        lines = [f"{name} = {value if value.isdigit() else json.dumps(value)}\n" for name, value in given.items()]
        (stage.folder / "oncelog.toml").write_text("".join(lines))
        load.make_topic(self.service.address, TOPIC, 1)

    def metric(self, name: str) -> float:
        lines = self.service.metrics().splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith(f"oncelog_{name} "))

    def write(self, records: int) -> None:
        writer = load.producer(self.service.address, "writer", timeout_ms=120_000)
        writer.begin_transaction()
        for _ in range(records):
            writer.produce(TOPIC, os.urandom(RECORD_BYTES))
        writer.commit_transaction(120)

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
    stage.follow({"Bring the database back": database.start})
    stage.clears()


def halted(stage: Stage) -> None:
    """The database loses more than the broker has in memory, which is a sixteenth of its limit."""
    cluster = Cluster(stage, [f"memory.limit_bytes={128 * MIB}", "cluster.checkpoint_interval_ms=3600000"])
    cluster.database.back_up(cluster.database, "backup")
    cluster.write(24)
    cluster.database.go_back_to("backup")
    stage.begins()
    stage.fires()
    stage.follow()
    stage.clears()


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
    """The leader is killed again and again."""
    cluster = Cluster(stage)
    for _ in range(4):
        scraped(stage, f"cluster:oncelog_start_time_seconds:leader{{@}} >= {cluster.metric('start_time_seconds')}")
        cluster.service.kill()
        cluster.service.start()
    stage.fires()
    stage.follow()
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
    """The database was set up without a standby."""
    primary = Cluster(stage, ["cluster.database_replication=standby"]).database
    stage.fires()

    def start_standby() -> None:
        stage.enter_context(Database(stage.folder / "standby.log", primary))
        until("a standby", lambda: primary.sql("SELECT state FROM pg_stat_replication") == "streaming", 60)

    def demand_it() -> None:
        primary.sql("ALTER SYSTEM SET synchronous_standby_names = '*'")
        primary.sql("SELECT pg_reload_conf()")
        until("it is synchronous", lambda: primary.sql("SELECT sync_state FROM pg_stat_replication") == "sync", 60)

    stage.follow({"Start a standby": start_standby, "Only then set": demand_it}, ["The database should have a standby"])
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
    stage.follow({"Remove the cause": cluster.mend_bucket}, ["A checkpoint cannot go on", "In every case"])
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


SCENES = {
    "OncelogClusterNoLeader": no_leader,
    "OncelogClusterHalted": halted,
    "OncelogClusterObjectLost": object_lost,
    "OncelogClusterGroupsResent": groups_resent,
    "OncelogClusterLeaderChanges": leader_changes,
    "OncelogClusterConfirmsSlow": confirms_slow,
    "OncelogClusterNoStandby": no_standby,
    "OncelogClusterBucketFailing": bucket_failing,
    "OncelogClusterJournalFilling": journal_filling,
    "OncelogClusterCheckpointOld": checkpoint_old,
}
