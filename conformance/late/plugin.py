"""The table at the end of a run of the suite."""

import pytest

# For each client and each column, the text of the cell.
CELLS: dict[str, dict[str, str]] = {}


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    if not CELLS:
        return
    columns = list(dict.fromkeys(column for row in CELLS.values() for column in row))
    terminalreporter.section("wrong runs with a late request")
    terminalreporter.line(f"| Client | {' | '.join(columns)} |")
    terminalreporter.line("|---" * (len(columns) + 1) + "|")
    for client, row in CELLS.items():
        terminalreporter.line(f"| {client} | {' | '.join(row.get(column, '') for column in columns)} |")


@pytest.fixture
def late_table() -> dict[str, dict[str, str]]:
    return CELLS
