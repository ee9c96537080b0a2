"""Finds the broker, and installs and builds what clients need, with the shell functions of `lib`."""

import os
import subprocess
from pathlib import Path

import pytest

CONFORMANCE = Path(__file__).resolve().parent.parent
CACHE = Path(os.environ.get("ONCELOG_CONFORMANCE_CACHE") or Path.home() / ".cache/oncelog-conformance").resolve()


def shell(script: str, *arguments: str | Path) -> list[str]:
    """Runs a script that may call the functions of `lib`, and returns the lines that it prints."""
    sources = '. "$0/lib/launch.sh"; . "$0/lib/jvm/build.sh"'
    command = ["bash", "-c", f"{sources}; {script}", str(CONFORMANCE), *map(str, arguments)]
    return subprocess.check_output(command, text=True).splitlines()


class Toolchains:
    """Each method returns the command that starts a program. `name` is the program's place in the cache."""

    def go(self, name: str, module: Path) -> list[str]:
        return shell('go_program "$1" "$2"; echo "$2"', module, CACHE / name)

    def java(self, name: str, sources: Path, client: str) -> list[str]:
        """Shares the jars of that client of the suite `clients`. The caller adds the main class."""
        script = 'jars "$1" "$2"; compile "$3" "$1" "$4"; printf "%s\\n" "${java[@]}" -cp "$3:$1/*"'
        pom = CONFORMANCE / "clients" / client / "pom.xml"
        return shell(script, CACHE / client / "lib", pom, CACHE / name, sources)

    def node(self, script: Path, client: str) -> list[str]:
        """Shares the modules of that client of the suite `clients`."""
        [app] = shell('CACHE=$1; node_environment "$2"; echo "$app"', CACHE / client, CONFORMANCE / "clients" / client)
        return ["env", f"NODE_PATH={app}/node_modules", "node", str(script)]


@pytest.fixture(scope="session")
def toolchains() -> Toolchains:
    return Toolchains()


@pytest.fixture(scope="session")
def program() -> str:
    """The broker that ONCELOG_BINARY names, or else a debug build."""
    [path] = shell('find_broker debug; echo "$broker"')
    return path
