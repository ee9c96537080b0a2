"""Runs one pipeline for each client through an event, and checks what they report."""

import contextlib
import subprocess
import time

import pytest
from checks import CheckFailed, until
from launch import ENVIRONMENT, TIMEOUT_S, Process
from pauses.programs import MAIN_CLIENTS, library_of
from pauses.report import PARTITIONS, Outcome, Report

# The programs have begun to keep their pace after this time.
WARM_UP_S = 2
# Each repetition begins its event this much later, and so at another point between two heartbeats.
SHIFT_S = 0.7
# A member learns that it was expelled with its next heartbeat, which may be five seconds away.
AFTERMATH_S = 6
# A pipeline hangs if it is not back after this time, which lets a client outwait a session of 45 s.
PATIENCE_S = 90


class Applications:
    def __init__(self, program, commands, folder, options, repetition):
        self._program = program
        self._commands = commands
        self._folder = folder
        self._options = options
        self._warm_up_s = WARM_UP_S + repetition * SHIFT_S
        self._processes = []
        self._reports = {}
        self._began = None
        self.outcomes = {}

    def start(self, brokers, with_settings=()):
        """Returns when results flow in all pipelines. The libraries in `with_settings` get their listed settings."""
        for client in self._commands:
            self._reports[client] = Report(self._folder / f"{client}.report")
            for topic in (f"{client}-in", f"{client}-out"):
                self._run_command(brokers[0], "topic", "create", topic, "--partitions", str(PARTITIONS))
        self._launch(",".join(broker.address for broker in brokers), with_settings)

        self._await_results(since=0)
        self._await_results(since=time.time() + self._warm_up_s)
        for client, report in self._reports.items():
            # Otherwise it could rebalance unnoticed.
            roles = set(report.remarks_since("assigned", 0))
            assert roles == {"loop", "reader"}, f"{client} has not reported the first assignment of both consumers"
        self._began = time.time()

    def _run_command(self, broker, *words):
        command = [self._program, *words, "--bootstrap", broker.address]
        return subprocess.check_output(command, env=ENVIRONMENT, text=True, timeout=TIMEOUT_S)

    def _launch(self, bootstrap, with_settings):
        """The pipelines in Java share one JVM, because several would take the processor from the brokers."""
        groups = {}
        for client in self._commands:
            name = "jvm" if library_of(client) in ("java", "streams") else client
            groups.setdefault(name, []).append(client)
        for name, clients in groups.items():
            environment = dict(ENVIRONMENT)
            if self._options.client_logs:
                environment["CLIENT_LOGS"] = "on"
            if library_of(clients[0]) in with_settings and not self._options.default_settings:
                environment["LISTED_SETTINGS"] = "on"
            command = [*self._commands[clients[0]], bootstrap, *clients]
            process = Process(command, self._folder / f"{name}.log", environment, self._folder)
            process.start()
            self._processes.append(process)

    def _waiting(self, since):
        """Returns the clients that have not yet delivered the records that were acknowledged up to `since`."""
        for process in self._processes:
            process.check_alive()
        waiting = []
        for client, report in self._reports.items():
            report.catch_up()
            if report.flows_at(since) is None or report.skipped():
                waiting.append(client)
        return waiting

    def _await_results(self, since, timeout_s=TIMEOUT_S):
        """Raises TimeoutError if a pipeline stays behind, and CheckFailed if a program has ended."""
        try:
            until("results flow", lambda: not self._waiting(since), timeout_s)
        except CheckFailed:
            if waiting := self._waiting(since):
                raise TimeoutError(f"no results from {waiting} within {timeout_s:.0f} s") from None

    def observe(self, serving, patience_s=PATIENCE_S):
        """Call this as soon as the broker `serving` can serve again. It waits for the pipelines, and measures them."""
        served = time.time()
        with contextlib.suppress(TimeoutError):
            self._await_results(served + AFTERMATH_S, patience_s)
        ended = time.time()
        self._waiting(served)
        for client, report in self._reports.items():
            flows_at = report.flows_at(served)
            # A pipeline that hangs skips nothing, so only its input topic can show a loss.
            stored = set(map(int, self._run_command(serving, "consume", f"{client}-in").split()))
            self.outcomes[client] = Outcome(
                hangs=report.flows_at(served + AFTERMATH_S) is None,
                longest_gap_s=report.longest_gap_s(self._began, ended),
                recovery_s=None if flows_at is None else flows_at - served,
                errors=report.remarks_since("error", self._began),
                aborts=len(report.remarks_since("abort", self._began)),
                rebalances=len(report.remarks_since("assigned", self._began)),
                lost=sorted(report.skipped() | (report.acknowledged_at.keys() - stored)),
                duplicates=report.duplicates(),
            )

    def check(self, allowed=(), of_any_client=("loss",)):
        """Fails with all that has gone wrong for a main client, except the harm that the event is `allowed` to do."""
        assert self.outcomes, "no pipeline was observed"
        findings = []
        for client, outcome in self.outcomes.items():
            for kind, harm in outcome.harm().items():
                if kind in of_any_client or (client in MAIN_CLIENTS and kind not in allowed):
                    findings.append(f"{client}: {harm}")
        if findings:
            pytest.fail("\n".join([*findings, f"The logs are in {self._folder}"]), pytrace=False)

    def end(self):
        for process in self._processes:
            process.end()
        for report in self._reports.values():
            report.close()
