"""The kinds of restore. Each saves a running broker's data, and later starts a broker on it at the same address."""

import datetime
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from checks import CheckFailed, until
from launch import ENVIRONMENT, TIMEOUT_S
from members import Member, new_cluster

INTERVAL = "ONCELOG_CLUSTER__CHECKPOINT_INTERVAL_MS"
DATABASE = "ONCELOG_CLUSTER__DATABASE"
OFTEN, SELDOM = "500", "3600000"


class Stage:
    """`before` is the program that runs until the restore, and `present` the one that restores and runs afterwards."""

    def __init__(self, before: str, present: str, folder: Path, is_cluster: bool) -> None:
        self.present, self.folder, self.saved = present, folder, folder / "saved"
        environment = new_cluster() | {INTERVAL: OFTEN} if is_cluster else ENVIRONMENT
        self.broker = Member(1, before, folder / "broker", [], environment)
        # The earliest releases know no setting of a cluster.
        self.broker.settings.remove("cluster.node_id=1")
        self.saved_at = ""
        # An earlier release leaves no sign of life, so a restore cannot tell that its leader has died.
        self.force = [] if before == present else ["--skip-leader-check"]
        self.knows_streams_groups = before == present

    def run(self, *words: str | Path) -> str:
        """Runs a command of the broker's present program, with its variables."""
        variables = {**self.broker.environment, "ONCELOG_DATA_DIR": str(self.folder / "scratch")}
        done = subprocess.run([*self.broker.program, *words], env=variables, capture_output=True, text=True)
        if done.returncode:
            raise CheckFailed(f"oncelog {' '.join(map(str, words))}: {done.stdout}{done.stderr}")
        return done.stdout

    def upgrade(self) -> None:
        self.broker.program = [self.present]

    def set(self, name: str, value: str) -> None:
        self.broker.environment = {**self.broker.environment, name: value}

    def destroy(self) -> None:
        self.broker.kill()
        shutil.rmtree(self.broker.data)
        self.upgrade()


def back_up(stage: Stage) -> None:
    stage.run("backup", stage.saved, "--admin", stage.broker.admin_address)


def copy_killed(stage: Stage) -> None:
    stage.broker.kill()
    shutil.copytree(stage.broker.data, stage.saved)
    stage.broker.start()


def copy_stopped(stage: Stage) -> None:
    stage.broker.stop()
    shutil.copytree(stage.broker.data, stage.saved)
    stage.broker.start()


def await_checkpoint(stage: Stage) -> None:
    began = time.time() + 1

    def is_taken() -> bool:
        # An idle leader seldom takes a checkpoint.
        change = f"segment.ms={time.time_ns() // 1_000}"
        stage.run("topic", "set", "orders", change, "--bootstrap", stage.broker.address)
        return stage.broker.metrics().sum("cluster_checkpoint_timestamp_seconds") > began

    until("a checkpoint", is_taken, TIMEOUT_S, 0.2)
    stage.saved_at = datetime.datetime.now(datetime.UTC).isoformat()


def take_last_checkpoint(stage: Stage) -> None:
    await_checkpoint(stage)
    stage.broker.kill()
    stage.set(INTERVAL, SELDOM)
    stage.broker.start()


def keep_running(_: Stage) -> None:
    pass


def restore(stage: Stage, *flags: str) -> str:
    stage.destroy()
    return stage.run("restore", stage.saved, stage.broker.data, *flags)


def replace(stage: Stage) -> str:
    stage.broker.stop()
    stage.upgrade()
    return stage.run("restore", stage.saved, stage.broker.data, "--replace")


def put_copy_back(stage: Stage, *words: str) -> str:
    stage.destroy()
    shutil.copytree(stage.saved, stage.broker.data)
    return stage.run(*words, stage.broker.data)


def adopt_saved(stage: Stage) -> str:
    stage.destroy()
    stage.broker.environment = new_cluster()
    return stage.run("cluster", "adopt", stage.saved)


def adopt_node(stage: Stage) -> str:
    stage.broker.stop()
    stage.upgrade()
    stage.broker.data.rename(stage.saved)
    stage.broker.environment = new_cluster()
    return stage.run("cluster", "adopt", stage.saved)


def lose_database(stage: Stage) -> str:
    stage.destroy()
    stage.set(DATABASE, new_cluster()[DATABASE])
    return stage.run("cluster", "restore", "--skip-leader-check")


def go_back(stage: Stage) -> str:
    stage.destroy()
    return stage.run("cluster", "restore", "--at", stage.saved_at, *stage.force)


def leave_database(stage: Stage) -> str:
    stage.destroy()
    stage.run("cluster", "leave")
    stage.set(DATABASE, new_cluster()[DATABASE])
    return stage.run("cluster", "restore", "--skip-leader-check")


@dataclass(frozen=True)
class Kind:
    save: Callable[[Stage], None]
    # Returns what the command has printed.
    put_back: Callable[[Stage], str]
    is_cluster: bool = False
    is_final: bool = False


KINDS = {
    "backup": Kind(back_up, restore),
    "replaced": Kind(back_up, replace),
    "copy": Kind(copy_killed, lambda stage: put_copy_back(stage, "verify", "--accept-copy")),
    "snapshot": Kind(copy_stopped, lambda stage: put_copy_back(stage, "mark-restored")),
    "adopted-backup": Kind(back_up, adopt_saved),
    "adopted-copy": Kind(copy_stopped, adopt_saved),
    "lost-database": Kind(take_last_checkpoint, lose_database, is_cluster=True),
    "earlier-time": Kind(await_checkpoint, go_back, is_cluster=True),
    "final-backup": Kind(back_up, lambda stage: restore(stage, "--final"), is_final=True),
    "adopted-node": Kind(keep_running, adopt_node, is_final=True),
    "left-database": Kind(keep_running, leave_database, is_cluster=True, is_final=True),
}
