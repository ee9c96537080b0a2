"""The options of the suite, its applications as a fixture, and the tables at the end of a run."""

import pytest
from pauses import tables
from pauses.applications import Applications
from pauses.programs import CLIENTS, SHORT_CLIENTS, build, library_of

# For each event and each client, the outcomes of all runs.
OUTCOMES = {}


def pytest_addoption(parser):
    group = parser.getgroup("pauses")
    group.addoption("--clients", help="the libraries or pipelines to run, with commas between them")
    group.addoption("--short", action="store_true", help="play the short form, also of the suite late")
    group.addoption("--relay", action="store_true", help="put HAProxy before the brokers, also in the suite late")
    group.addoption("--repeat", type=int, default=1, help="how often each event is played")
    group.addoption("--default-settings", action="store_true", help="give no client a listed setting")
    group.addoption("--client-logs", action="store_true", help="turn the clients' debug logs on")


def pytest_generate_tests(metafunc):
    repeat = metafunc.config.option.repeat
    if repeat > 1 and "repetition" in metafunc.fixturenames:
        metafunc.parametrize("repetition", range(repeat))


def pytest_collection_modifyitems(config, items):
    if config.option.short:
        items[:] = [item for item in items if item.get_closest_marker("short")]


def pytest_terminal_summary(terminalreporter):
    if OUTCOMES:
        terminalreporter.section("what the applications experienced")
        terminalreporter.line(tables.details(OUTCOMES))
        terminalreporter.line(tables.overview(OUTCOMES))


@pytest.fixture
def repetition():
    """The number of earlier runs of this test, for which `--repeat` gives other values."""
    return 0


@pytest.fixture(scope="session")
def commands(pytestconfig, toolchains):
    """The command of each chosen client. They are built before any server starts."""
    clients = SHORT_CLIENTS if pytestconfig.option.short else CLIENTS
    if pytestconfig.option.clients:
        clients = []
        for name in pytestconfig.option.clients.split(","):
            matching = [client for client in CLIENTS if name in (client, library_of(client))]
            assert matching, f"{name} is none of {CLIENTS}"
            clients += matching
    return {client: build(library_of(client), toolchains) for client in clients}


@pytest.fixture
def applications(request, program, commands, tmp_path, repetition, route):
    running = Applications(program, commands, tmp_path, request.config.option, repetition)
    yield running
    running.end()
    event = request.node.originalname.removeprefix("test_").replace("_", " ") + ", with the relay" * (route == "relay")
    for client, outcome in running.outcomes.items():
        OUTCOMES.setdefault(event, {}).setdefault(client, []).append(outcome)
