"""Removes marked records by retention, DeleteRecords, compaction and the deletion of their topic.

The marks must be found before the deadline, and in no object, table row or broker's file after it. A marked record that
was kept stays. The tests mostly wait, so they run side by side, for about five minutes. The buckets are folders.

--before PROGRAM   upgrades from this program instead of 0.3.0
"""

import contextlib
import datetime
import time

import pytest
from checks import until
from erasure.deployment import CHECKPOINT_S, HISTORY_S, Contents, Deployment
from erasure.records import KEPT, REMOVED, TOPICS, create_topics, is_readable, remove, search, traffic, write
from harness.toolchains import shell

CLUSTER_DEADLINE_S = 2 * HISTORY_S + 5 * CHECKPOINT_S
# A node erases at most every five seconds, and a busy meta.db takes two such checks. The rest is for a slow machine.
NODE_DEADLINE_S = 30


def expect_all_marks(where: str, *places: Contents) -> None:
    assert set(search(TOPICS, *places)) == set(TOPICS), f"marks are not {where}"


def await_checkpoint(deployment: Deployment) -> None:
    # Metrics are rounded to seconds.
    began = time.time() + 1

    def is_taken() -> bool:
        if deployment.metric("cluster_checkpoint_timestamp_seconds") > began:
            return True
        # An idle leader seldom takes a checkpoint.
        deployment.client("produce", KEPT, text="tick")
        return False

    until("a checkpoint", is_taken, poll_s=1)


def begin(deployment: Deployment) -> None:
    """Writes the records, and shows that the search finds them in each kind of place."""

    def write_to_database() -> bool:
        write(deployment)
        return len(search(TOPICS, deployment.rows())) == len(TOPICS)

    deployment.start()
    create_topics(deployment)
    if deployment.is_cluster:
        # A checkpoint may trim the rows before the search has read them.
        until("all marks are in the database", write_to_database)
        await_checkpoint(deployment)
        expect_all_marks("in the bucket", deployment.objects())
    else:
        write(deployment)
    expect_all_marks("in the brokers' files", deployment.files())


def await_erasure(deployment: Deployment) -> None:
    """The deadline runs from now. The broker's metric must report the erasure, and not before it is true."""
    began = time.time()
    deadline_s = CLUSTER_DEADLINE_S if deployment.is_cluster else NODE_DEADLINE_S
    metric = f"{'cluster' if deployment.is_cluster else 'journal'}_erased_until_timestamp_seconds"

    def is_reported() -> bool:
        # A segment that DeleteRecords has emptied leaves its log with the next check.
        return deployment.metric(metric) > began + 3

    while True:
        waited_s = time.time() - began
        was_reported = is_reported()
        left = search(REMOVED, deployment.objects(), deployment.rows(), deployment.files())
        if not left:
            break
        assert waited_s <= deadline_s, f"marks are left: {left}"
        covered = deployment.objects(), deployment.rows(), deployment.journal_files()
        assert not (was_reported and search(REMOVED, *covered)), f"oncelog_{metric} reports the erasure too early"
        time.sleep(5 if deployment.is_cluster else 1)
    until(f"oncelog_{metric} reports the erasure", is_reported, deadline_s, poll_s=1)
    stored = deployment.objects() if deployment.is_cluster else deployment.files()
    assert search([KEPT], stored) and is_readable(deployment, KEPT), "the record that was kept is gone"


def remove_within_history(deployment: Deployment) -> None:
    remove(deployment)
    if deployment.is_cluster:
        expect_all_marks("in the bucket during the history", deployment.objects())


def remove_again(deployment: Deployment) -> None:
    deployment.start()
    assert [topic for topic in TOPICS if not is_readable(deployment, topic)] == []
    remove_within_history(deployment)
    await_erasure(deployment)


@pytest.fixture
def deploy(program, tmp_path, new_database):
    return lambda members: Deployment(program, tmp_path, members, new_database)


@pytest.mark.parametrize("load", ["idle", "busy"])
@pytest.mark.parametrize("members", [0, 3], ids=["node", "cluster"])
def test_removal(deploy, members, load):
    deployment = deploy(members)
    begin(deployment)
    with traffic(deployment) if load == "busy" else contextlib.nullcontext():
        remove_within_history(deployment)
        await_erasure(deployment)


def test_node_killed_with_the_records_in_its_journal(deploy):
    deployment = deploy(members=0)
    broker = deployment.leader()
    broker.settings.append("topics.retention_check_interval_ms=3600000")
    begin(deployment)
    broker.kill()
    expect_all_marks("in the journal", deployment.journal_files())
    broker.settings.pop()
    remove_again(deployment)


def test_node_restored_from_a_backup_with_the_records(deploy):
    deployment = deploy(members=0)
    broker = deployment.leader()
    begin(deployment)
    deployment.run("backup", deployment.folder / "backup", "--admin", broker.admin_address)
    remove(deployment)
    broker.stop()
    deployment.run("restore", deployment.folder / "backup", broker.data, "--replace")
    remove_again(deployment)


def test_take_over_before_the_deadline(deploy):
    deployment = deploy(members=3)
    begin(deployment)
    remove_within_history(deployment)
    old = deployment.leader()
    old.kill()
    deployment.leader()
    # The cache of a stopped broker stays until it starts again.
    old.start()
    await_erasure(deployment)


def test_lost_database_before_the_deadline(deploy, new_database):
    deployment = deploy(members=1)
    begin(deployment)
    remove_within_history(deployment)
    await_checkpoint(deployment)
    deployment.end()
    deployment.use(new_database())
    deployment.run("cluster", "restore", "--skip-leader-check", "--accept-loss")
    deployment.start()
    await_erasure(deployment)


def test_earlier_time_with_the_records(deploy):
    deployment = deploy(members=1)
    begin(deployment)
    before = datetime.datetime.now(datetime.UTC).isoformat()
    remove_within_history(deployment)
    deployment.end()
    deployment.run("cluster", "restore", "--at", before)
    remove_again(deployment)


def test_upgrade_after_the_removal(deploy, program, pytestconfig):
    # 0.3.0 is the last release that leaves deleted records in its bucket.
    before = pytestconfig.option.before or shell('. "$0/lib/releases.sh"; earlier_release "${releases[3]}"')[0]
    deployment = deploy(members=1)
    broker = deployment.brokers[0]
    broker.program = [before]
    begin(deployment)
    remove(deployment)
    await_checkpoint(deployment)
    broker.stop()
    expect_all_marks("in the earlier release's bucket", deployment.objects())
    broker.program = [program]
    broker.start()
    await_erasure(deployment)
