"""Finds the broker, and installs and builds what clients need, with the shell functions of `lib`."""

import os
import subprocess
from pathlib import Path

import pytest

CONFORMANCE = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("ONCELOG_CONFORMANCE_CACHE") or Path.home() / ".cache/oncelog-conformance").resolve()
# A test may remove the suites' own variables from its environment.
_CALLERS_ENVIRONMENT = dict(os.environ)


def shell(script: str, *arguments: str | Path) -> list[str]:
    """Runs a script that may call the functions of `lib`, and returns the lines that it prints."""
    sources = 'set -e; . "$0/lib/launch.sh"; . "$0/lib/jvm/build.sh"'
    command = ["bash", "-c", f"{sources}; {script}", str(CONFORMANCE), *map(str, arguments)]
    return subprocess.check_output(command, env=_CALLERS_ENVIRONMENT, text=True).splitlines()


class Toolchains:
    """A language's method returns the command that starts a program. `name` is the program's place in the cache."""

    def go(self, name: str, module: Path, versions: str = "go.mod") -> list[str]:
        return shell('GOFLAGS+=" -modfile=$3" go_program "$1" "$2"; echo "$2"', module, CACHE / name, versions)

    def java(self, name: str, sources: Path, client: str, pom: Path | None = None) -> list[str]:
        """The caller adds the main class."""
        script = 'compile "$1" "$2" "$3"; printf "%s\\n" "${java[@]}" -cp "$1:$2/*"'
        return shell(script, CACHE / name, self.jars(client, pom), sources)

    def jars(self, client: str, pom: Path | None = None) -> Path:
        """Returns a folder of jars. Without a `pom` of its own, it shares that client's of the suite `clients`."""
        shell('jars "$1" "$2"', CACHE / client / "lib", pom or CONFORMANCE / "clients" / client / "pom.xml")
        return CACHE / client / "lib"

    def node(self, script: Path, client: str, package: Path | None = None) -> list[str]:
        """Without a `package` of its own, it shares the modules of that client of the suite `clients`."""
        package = package or CONFORMANCE / "clients" / client
        [app] = shell('CACHE=$1; node_environment "$2"; echo "$app"', CACHE / client, package)
        return ["env", f"NODE_PATH={app}/node_modules", "node", str(script)]


@pytest.fixture(scope="session")
def toolchains() -> Toolchains:
    return Toolchains()


@pytest.fixture(scope="session")
def program() -> str:
    """The broker that ONCELOG_BINARY names, or else a debug build."""
    [path] = shell('find_broker debug; echo "$broker"')
    return path


@pytest.fixture
def seed(pytestconfig: pytest.Config) -> int:
    """The seed of a random test. A failure shows it."""
    chosen: int | None = pytestconfig.option.seed
    if chosen is None:
        chosen = int(shell('echo "$TEST_SEED"')[0])
    print("seed", chosen)
    return chosen
