"""What applications and their operators get from the topic `__transactions`.

The test of the upgrade builds 0.5.0 from the git history.
"""

import random
import shutil
import subprocess

import pytest
from checks import WAIT_S, until
from confluent_kafka import Consumer
from harness.toolchains import shell
from history.transfers import (
    HISTORY,
    TOPICS,
    Teller,
    create_topics,
    json_lines,
    oncelog,
    output,
    producer_for,
    read_committed,
    transfer,
)
from launch import ENVIRONMENT

FAULTS = 6
COMMITS_BETWEEN_FAULTS = 20
WHOLE = ("consume", "--whole-transactions", *TOPICS)


def transfer_through(fault, program, address, tmp_path):
    """One reader follows the history while four producers make transfers, and `fault` strikes again and again."""
    seed = random.randrange(1 << 32)
    print("seed", seed)
    create_topics(program, address)
    tellers = [Teller(address, f"teller-{number}", seed) for number in range(4)]
    printed = tmp_path / "whole.ndjson"

    def await_commits():
        wanted = [len(teller.acknowledged) + COMMITS_BETWEEN_FAULTS for teller in tellers]
        for teller, count in zip(tellers, wanted, strict=True):
            until(f"{teller.name} commits", lambda teller=teller, count=count: len(teller.acknowledged) >= count)

    with printed.open("w") as file:
        command = [program, *WHOLE, "--follow", "--timeout", f"{WAIT_S}s", "--bootstrap", address]
        reader = subprocess.Popen(command, env=ENVIRONMENT, stdout=file)
    try:
        for teller in tellers:
            teller.start()
        for number in range(FAULTS):
            await_commits()
            fault(number)
        await_commits()
        for teller in tellers:
            teller.stopping.set()
        for teller in tellers:
            teller.join(WAIT_S)
        again = json_lines(output(program, *WHOLE, "--from", "0", "--bootstrap", address))
        until("the reader has caught up", lambda: reader.poll() or len(json_lines(printed.read_text())) >= len(again))
        assert reader.poll() is None
    finally:
        reader.kill()
        reader.wait()
        for teller in tellers:
            teller.stopping.set()

    lines = json_lines(printed.read_text())
    assert lines == again
    records = []
    for line in lines:
        assert sum(int(record["value"]) for record in line["records"]) == 0, line
        assert len({record["key"] for record in line["records"]}) == 1, line
        for record in line["records"]:
            records.append(tuple(record[field] for field in ("topic", "partition", "offset", "key", "value")))
    assert sorted(records) == sorted(read_committed(address))
    for teller in tellers:
        acknowledged = set(teller.acknowledged)
        names = [line["records"][0]["key"] for line in lines if line["id"] == teller.name]
        assert [name for name in names if name in acknowledged] == teller.acknowledged
    print(len(lines), "transfers")


def test_transfers_add_up_after_every_line_through_kills(broker, program, tmp_path):
    def kill(_):
        broker.kill()
        broker.start()

    transfer_through(kill, program, broker.address, tmp_path)


def test_transfers_add_up_after_every_line_through_failovers(cluster, program, tmp_path):
    def change_leader(number):
        change = cluster.hand_over() if number % 3 == 2 else cluster.kill_leader()
        change.finish()
        change.revive()
        cluster.await_whole()

    transfer_through(change_leader, program, ",".join(member.address for member in cluster.members), tmp_path)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_subscription_to_all_topics_leaves_the_history_alone(broker, program, protocol):
    create_topics(program, broker.address)
    transfer(producer_for(broker.address, "teller"), "first", random.Random(1))
    until("the history has an entry", lambda: oncelog(program, "consume", HISTORY, "-b", broker.address).stdout)
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": "all", "group.protocol": protocol})
    consumer.subscribe(["^.*"])

    def assigned():
        consumer.poll(0.1)
        return {partition.topic for partition in consumer.assignment()}

    until("the consumer has both topics", lambda: assigned() >= set(TOPICS))
    assert assigned() == {*TOPICS, "__consumer_offsets"}
    consumer.close()


def test_the_first_start_after_a_release_without_history_begins_one(broker, program):
    [release] = shell('. "$0/lib/releases.sh"; earlier_release f6c8fa7d')
    draw = random.Random(1)
    broker.kill()
    shutil.rmtree(broker.data)
    for name, next_program in (("before", release), ("after", program)):
        broker.program = [next_program]
        broker.start()
        if name == "before":
            create_topics(program, broker.address)
        transfer(producer_for(broker.address, name), name, draw)
        broker.kill()
    broker.start()
    assert {key for *_, key, _ in read_committed(broker.address)} == {"before", "after"}
    listed = oncelog(program, "txn", "history", "--json", "--admin", broker.admin_address)
    assert [line["id"] for line in json_lines(listed.stdout)] == ["after"]
