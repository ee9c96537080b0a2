"""Runs the programs of the guide and `oncelog demo` beside a real Prometheus with the shipped alert rules.

The programs and the broker are killed, transactions time out, and the input stops for a while. No critical alert may
fire, and none at all may be left ten minutes of rule time after the programs have ended.

--faster N   divides the durations of the rules. With the default of 6, the test takes about ten minutes.
"""

import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable
from itertools import count

from checks import WAIT_S, until
from database import Database
from databases.stage import Stage, has_ended
from frameworks.process import Process
from frameworks.scenarios import WORK, check, same
from harness.toolchains import shell
from manual.programs import ROOT, block, command, example, save
from observe import scale
from observe.broker import ObservedBroker, Prometheus

SOURCES = {
    "hello.py": block("guide/first-steps.md", "A producer", "python"),
    "consumer.py": block("guide/first-steps.md", "A consumer", "python"),
    "loop.py": block("guide/exactly-once.md", "Read, process, write", "python"),
    **{name: example(name) for name in ("restore.py", "relay.py", "sink.py", "Worker.java")},
}
TRANSACTIONAL_IDS = {"relay": "relay", "loop.py": "receipts-1"}
# The demo fences, aborts, times out and loses an order on purpose.
OF_THE_DEMO = {"OncelogFencingStorm", "OncelogFencingPersistent", "OncelogTimeoutAborts", "OncelogAbortRatioHigh"}
OF_THE_DEMO |= {"OncelogAuditFinding"}
# These are true of a machine whose disk other processes use.
OF_THE_MACHINE = {"OncelogDiskNearlyFull", "OncelogDiskFullSoon", "OncelogSyncSlow"}


def oncelog(address: str, script: str, **login: str) -> None:
    environment = os.environ | {f"ONCELOG_CLIENT_{key}": text for key, text in {"BOOTSTRAP": address, **login}.items()}
    words = ["bash", "-euc", f'oncelog() {{ "$BROKER_BIN" "$@"; }}\n{script}']
    subprocess.run(words, env=environment, check=True, stdout=subprocess.DEVNULL, timeout=WAIT_S)


def run_once(name: str) -> None:
    same(f"the exit code of {name}", 0, Process(name, command(name)).spawn().wait(WAIT_S))


class Guide(Stage):
    """Rows go from the outbox to `events`, which the sink and the loop read."""

    def __init__(self, database: Database) -> None:
        super().__init__(database, {}, 0)
        self.server = self.broker.leader
        self.serials = count()
        for name, text in SOURCES.items():
            save(name, text.replace("orders", "events"), self.server.port, log_in=False)
        oncelog(self.server.address, block("guide/queues.md", "Set up a queue", "sh"))
        oncelog(self.server.address, block("guide/exactly-once.md", "A transaction in the log", "sh"))

    def launch(self, kind: str) -> None:
        if kind in ("relay", "sink"):
            super().launch(kind)
        else:
            self.current[kind] = Process(kind, command(kind))
            self.current[kind].start()

    def insert(self) -> bytes:
        value = str(next(self.serials)).encode()
        self.db.execute("INSERT INTO outbox (key, value) VALUES (%s, %s)", [value, value])
        return value

    def work_until(self, what: str, holds: Callable[[], object], timeout_s: float = WAIT_S) -> None:
        """Writes a row each second, and starts the programs again that have ended."""

        def step() -> object:
            self.insert()
            self.wait("the programs run", lambda: True, restarts=True)
            return holds()

        until(what, step, timeout_s, 1)

    def await_all_programs(self) -> None:
        value = self.insert()
        text = f"mail {value.decode()}"
        oncelog(self.server.address, f"for topic in jobs greetings; do echo {text} | oncelog produce $topic; done")
        self.work_until("the worker's job", lambda: text in self.current["Worker.java"].output())
        self.work_until("the consumer's record", lambda: text in self.current["consumer.py"].output())
        self.work_until("the sink's row", lambda: self.value("SELECT true FROM received WHERE value = %s", value))
        self.work_until("the loop's receipt", lambda: value in [it.value for it in self.broker.read("receipts")])

    def hold_commit(self, transactional_id: str) -> None:
        before = self.broker.faults_met()
        fault = f"api=EndTxn&error=COORDINATOR_LOAD_IN_PROGRESS&count=10000&transactional_id={transactional_id}"
        self.server.ask("POST", f"/v1/faults/error?{fault}")
        self.work_until(f"{transactional_id} tries to commit", lambda: self.broker.faults_met() > before)

    def commit_too_late(self, kind: str) -> None:
        before = metric(self.server, "oncelog_late_commits_total")
        self.hold_commit(TRANSACTIONAL_IDS[kind])
        self.server.ask("POST", f"/v1/faults/timeout?transactional_id={TRANSACTIONAL_IDS[kind]}")
        self.lift()
        until(f"{kind} has ended", lambda: has_ended(self.current[kind]))
        same(f"the late commits after that of {kind}", before + 1, metric(self.server, "oncelog_late_commits_total"))


def metric(server: ObservedBroker, name: str) -> float:
    return float(re.search(rf"^{name} (.*)$", server.ask("GET", "/metrics"), re.M)[1])


def use_secured(server: ObservedBroker) -> None:
    (WORK / "data").symlink_to(server.data)
    login = {"CA_FILE": f"{server.data}/certs/ca.crt", "USER": "admin", "PASSWORD": "admin-secret"}
    oncelog(server.address, "oncelog topic create orders", **login)
    save("shop.py", block("guide/securing.md", "Connect a client", "python"), server.port, log_in=False)
    run_once("shop.py")


def play(program: str, guide: Guide, demo_server: ObservedBroker, minute_s: float) -> None:
    demo = Process("demo", [program, "demo", "--bootstrap", demo_server.address])
    demo.start()
    run_once("hello.py")
    for kind in ("relay", "sink", "loop.py", "consumer.py", "Worker.java"):
        guide.launch(kind)
    guide.await_all_programs()
    # OncelogGroupFallingBehind needs half an hour of growing lag.
    busy_until = time.monotonic() + 35 * minute_s

    print("the brokers are killed", flush=True)
    for server in (guide.server, demo_server):
        server.kill()
        server.start()
    guide.await_all_programs()

    print("the programs are killed", flush=True)
    guide.hold_commit("relay")
    for process in (*guide.current.values(), demo):
        process.kill()
    guide.lift()
    demo.start()
    guide.await_all_programs()

    print("transactions time out", flush=True)
    demo.pause()
    for kind in TRANSACTIONAL_IDS:
        guide.commit_too_late(kind)
        guide.await_all_programs()
    guide.work_until("the demo's timeouts", lambda: not metric(demo_server, "oncelog_transaction_open_age_seconds_max"))
    demo.resume()
    guide.work_until("the demo notices a timeout", lambda: re.search(r"[1-9]\d* timed out", demo.output()))
    guide.work_until("the busy time is over", lambda: time.monotonic() > busy_until, 40 * minute_s)

    print("the input stops", flush=True)
    time.sleep(10 * minute_s)
    guide.wait("the programs still run", lambda: True)

    print("the programs end", flush=True)
    for process in guide.current.values():
        process.end(signal.SIGTERM)
    same("the demo's exit code", 0, demo.stop())
    time.sleep(10 * minute_s)


def judge(prometheus: Prometheus, server: ObservedBroker, expected: set[str]) -> list[str]:
    """Returns what is wrong with one broker's alerts."""

    def alerts(query: str) -> set[str]:
        return {series["metric"]["alertname"] for series in prometheus.ask("query", query=query)["result"]}

    own = f'instance="{server.admin_address}"'
    check(prometheus.ask("query", query=f"deployment:oncelog_lost_commits:current{{{own}}}")["result"], "no rule ran")
    firing = f'ALERTS{{alertstate="firing", {own}}}'
    fired = alerts(f"count_over_time({firing}[1d])")
    left = alerts(firing)
    print(f"{server.data.relative_to(WORK)}: fired {sorted(fired)}, left {sorted(left)}", flush=True)
    wrong = [f"{name} has fired" for name in sorted(fired - expected - OF_THE_MACHINE)]
    wrong += [f"{name} still fires" for name in sorted(left - OF_THE_MACHINE)]
    if "OncelogFencingStorm" in expected - fired:
        wrong.append("the demo shows no fencing storm")
    for lost in json.loads(server.ask("GET", "/v1/lost-commits"))["items"]:
        wrong.append(f"a commit of {lost['transactional_id']} is listed as lost")
    return wrong


def test_a_bad_day_raises_no_alert_that_needs_nobody(frameworks, program, database, toolchains, pytestconfig):
    shell("program_from prometheus prometheus")
    toolchains.jars("security")
    factor = pytestconfig.option.faster
    rules = WORK / "rules.yml"
    rules.write_text(scale.scaled((ROOT / "helm/oncelog/files/alerts/oncelog.rules.yml").read_text(), factor))
    (WORK / "secured.toml").write_text(block("guide/securing.md", "Set it up in five minutes", "toml"))
    guide = Guide(database)
    # The demo has a broker of its own, so that its alerts excuse none of the guide's programs.
    demo = ObservedBroker([program], WORK / "demo")
    open_metrics = ["admin.open_metrics=true"]
    secured = ObservedBroker([program, "--config", WORK / "secured.toml"], WORK / "secured", open_metrics)
    # The two timeouts that the suite causes may be minutes of rule time apart.
    expected = {guide.server: {"OncelogTimeoutAborts"}, demo: OF_THE_DEMO, secured: set()}
    targets = [server.admin_address for server in expected]
    with demo, secured, Prometheus(WORK / "prometheus", targets, rules, every_s=2) as prometheus:
        use_secured(secured)
        play(program, guide, demo, 60 / factor)
        assert [line for server, names in expected.items() for line in judge(prometheus, server, names)] == []
