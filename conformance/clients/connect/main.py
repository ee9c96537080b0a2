"""Two workers copy two growing files into topics. After every fault, each line must be there once and in order."""

from checks import until
from frameworks.broker import Client, servers
from frameworks.connect import INTERNAL_TOPICS, Worker
from frameworks.scenarios import WORK, check, each_once, jar_version, play, same

# Each is the name of a connector, its file and its topic.
SOURCES = ("left", "right")

broker = Client(servers())
workers = [Worker("first", broker), Worker("second", broker)]
lines: list[bytes] = []


def feed() -> None:
    added = [b"line %d" % number for number in range(len(lines), len(lines) + 200)]
    lines.extend(added)
    for source in SOURCES:
        with (WORK / source).open("ab") as file:
            file.write(b"\n".join(added) + b"\n")


def configure(source: str, batch_size: int = 2000) -> None:
    settings = {"connector.class": "FileStreamSource", "file": str(WORK / source), "topic": source}
    workers[0].configure(source, {**settings, "batch.size": str(batch_size)})


def await_shared_work() -> None:
    for worker in workers:
        worker.await_ready()
    everyone = {worker.id for worker in workers}
    until("each worker runs a task", lambda: {workers[0].owner(source) for source in SOURCES} == everyone)


def verify() -> str:
    feed()
    for source in SOURCES:
        each_once(source, lines, (record.value for record in broker.read_at_least(source, len(lines), workers)))
    return f"{len(lines) * len(SOURCES)} records"


def verify_interrupted(aborted_before: int) -> str:
    figures = verify()
    aborted = broker.aborted("left") - aborted_before
    check(aborted > 0, "no transaction was interrupted")
    return f"{figures}, {aborted} aborted"


def pause_owner() -> tuple[Worker, Worker]:
    """Pauses the worker that copies `left` in a transaction. Returns it and the other one."""
    await_shared_work()
    owner, other = workers if workers[0].owner("left") == workers[0].id else reversed(workers)
    broker.pause_in_transaction("left", [owner], feed)
    return owner, other


def source() -> str:
    broker.start()
    feed()
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.await_ready()
    for name in SOURCES:
        broker.create(name, 1)
        configure(name)
    await_shared_work()
    return verify()


def kill() -> str:
    """The other worker takes the task over, and gives a task back when the killed one returns."""
    aborted = broker.aborted("left")
    owner, _ = pause_owner()
    owner.kill()
    verify()
    owner.start()
    await_shared_work()
    return verify_interrupted(aborted)


def zombie() -> str:
    """A worker wakes up in its transaction after the task has moved, and reads on in its file."""
    aborted = broker.aborted("left")
    owner, other = pause_owner()
    until("the task has moved", lambda: other.owner("left") == other.id)
    verify()
    owner.resume()
    await_shared_work()
    return verify_interrupted(aborted)


def kill_all() -> str:
    """The connectors and their positions come back from the internal topics."""
    aborted = broker.aborted("left")
    pause_owner()
    for process in (broker, *workers):
        process.kill()
    for process in (broker, *workers):
        process.start()
    return verify_interrupted(aborted)


def compacted() -> str:
    """The same from compacted internal topics, in which new connector settings have replaced the first ones."""
    await_shared_work()
    for name in SOURCES:
        configure(name, batch_size=100)
    verify()
    await_shared_work()
    for worker in workers:
        worker.kill()
    compaction = broker.compact(INTERNAL_TOPICS.values())
    broker.kill()
    for process in (broker, *workers):
        process.start()
    await_shared_work()
    for name in SOURCES:
        same(f"batch size of {name}", "100", workers[0].settings(name)["batch.size"])
    return f"{verify()}, {compaction}"


play(
    f"connect-runtime {jar_version('connect-runtime')}",
    {
        "source": source,
        **broker.faults_in_transaction("left", workers, feed, verify),
        "kill": kill,
        "zombie": zombie,
        "kill-all": kill_all,
        "compacted": compacted,
    },
)
