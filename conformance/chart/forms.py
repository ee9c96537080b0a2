"""Checks with the `helm` on the path that the chart's `config` gives a broker what the same oncelog.toml would."""

import json
import re
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

import yaml
from launch import Broker

PROGRAM = sys.argv[1]
MANUAL = Path("docs/reference/settings.md").read_text()
SETTINGS = [
    'topics.retention_ms = "30d"',
    'topics.retention_ms = "forever"',
    'topics.segment_ms = "1d 12h"',
    'topics.segment_bytes = "1.5GiB"',
    'sasl.oauth.clock_skew_seconds = "PT2M"',
    "topics.message_timestamp_after_max_ms = 9223372036854775807",
    "tracing.sample_ratio = 0.25",
    'tls.cipher_suites = ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384"]',
    'net.max_connections_by_ip = ["10.0.0.7:500", "[::1]:50"]',
    'groups.dead_letter_prefix = ""',
    "admin.read_only = true",
    'console.schema_registry = "http://127.0.0.1:8081"',
    "listeners.external.max_connections = 50",
]
TOPICS = [
    re.findall(r"(?s)```toml\n(\[\[create_topics]].*?)```", MANUAL)[0],
    """create_topics = [
        { name = "prices", configs = { cleanup.policy = ["compact", "delete"], "segment.bytes" = 1073741824 } },
        { name = "delete" },
        { name = "a.b", partitions = 2, configs = { min.cleanable.dirty.ratio = 0.25, retention.ms = 2592000000 } },
    ]""",
]


def output(*command: str | Path, env: dict[str, str] | None = None, given: str = "") -> str:
    return subprocess.check_output(command, env=env, input=given, text=True, timeout=60)


def container(config: str) -> tuple[list[str], dict[str, str]]:
    """Returns the broker's flags and variables."""
    command = ["helm", "template", "helm/oncelog", "--values=-", "--show-only=templates/statefulset.yaml"]
    brokers = yaml.safe_load(output(*command, given=json.dumps({"config": tomllib.loads(config)})))
    found = brokers["spec"]["template"]["spec"]["containers"][0]
    return found.get("args", [])[1:], {variable["name"]: variable.get("value") for variable in found["env"]}


def setting(config: str, flags: list[str], env: dict[str, str]) -> str:
    """Returns the value that `oncelog config` prints. None of the values has a blank."""
    key = config.split()[0]
    return re.findall(rf"(?m)^{key} +(\S+)", output(PROGRAM, "config", *flags, env=env))[0]


def topics(config: str, flags: list[str], env: dict[str, str]) -> str:
    with (
        tempfile.TemporaryDirectory() as work,
        Broker([PROGRAM, *flags], Path(work, "data"), Path(work, "log"), environment=env) as broker,
    ):
        commands = [["list"], *(["describe", topic["name"]] for topic in tomllib.loads(config)["create_topics"])]
        return "".join(output(PROGRAM, "topic", *words, "--bootstrap", broker.address, env={}) for words in commands)


def main(file: Path) -> int:
    _, always = container("")
    failed = 0
    for configs, look in ((SETTINGS, setting), (TOPICS, topics)):
        for config in configs:
            file.write_text(config)
            expected = look(config, [f"--config={file}"], {})
            try:
                flags, env = container(config)
                found = look(config, flags, dict(env.items() - always.items()))
            except subprocess.CalledProcessError as error:
                found = f"a refusal by {error.cmd[0]}"
            if found != expected:
                print(f"WRONG {config} gives {found}, not {expected}")
                failed += 1
    print(f"Helm {output('helm', 'version', '--short').strip()}: {len(SETTINGS + TOPICS)} forms, {failed} failed")
    return 1 if failed else 0


with tempfile.TemporaryDirectory() as folder:
    sys.exit(main(Path(folder, "oncelog.toml")))
