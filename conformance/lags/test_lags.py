"""The lag of consumers that commit the offset after their last record, which markers follow."""

import re
import subprocess
import sys

import pytest
from checks import WAIT_S
from harness.toolchains import CONFORMANCE, shell
from launch import ENVIRONMENT

PROGRAMS = CONFORMANCE / "lags"


def lines_of(*command, text=""):
    done = subprocess.run(
        command, input=text, text=True, stdout=subprocess.PIPE, env=ENVIRONMENT, timeout=WAIT_S, check=True
    )
    return done.stdout.splitlines()


@pytest.fixture(params=["java", "librdkafka", "franz-go"])
def reader(request, toolchains):
    match request.param:
        case "java":
            return [*toolchains.java("lags/classes", PROGRAMS / "java", "streams"), "conformance.Reader"]
        case "librdkafka":
            return [sys.executable, PROGRAMS / "reader.py"]
        case "franz-go":
            return toolchains.go("lags/go", PROGRAMS / "go")


@pytest.mark.parametrize("skips_markers", ["false", "true"])
def test_the_lag_is_0_and_only_new_records_follow(broker, program, reader, skips_markers):
    tool = shell('kafka_jars; printf "%s\\n" "${java[@]}" -cp "$kafka/*"')
    tool += ["org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", "--bootstrap-server", broker.address]

    def restart():
        broker.end()
        broker.start()

    def write(values, *flags):
        words = ["produce", "orders", "--transactional-id", "shop", "--bootstrap", broker.address, *flags]
        lines_of(program, *words, text="\n".join(values))

    def read(values, start="later"):
        assert lines_of(*reader, broker.address, str(len(values)), start) == values

    def metric():
        return re.findall(r'^oncelog_group_lag_records{group="readers".* (\S+)$', broker.ask("GET", "/metrics"), re.M)

    def lag_in_tool():
        [row] = [line for line in lines_of(*tool, "--describe", "--group", "readers") if " orders " in line]
        return row.split()[5]

    broker.settings.append(f"groups.offsets_skip_markers={skips_markers}")
    restart()
    write(["1", "2"])
    read(["1", "2"], "first")
    assert metric() == ["0", "0"]
    restart()
    assert metric() == ["0", "0"]
    assert lag_in_tool() == ("0" if skips_markers == "true" else "1")

    write(["3"])
    write(["aborted"], "--abort")
    assert "0" not in metric()
    read(["3"])
    assert metric() == ["0", "0"]
    restart()
    assert metric() == ["0", "0"]

    write(["4", "5"])
    read(["4", "5"])
    assert lag_in_tool() == ("0" if skips_markers == "true" else "1")
