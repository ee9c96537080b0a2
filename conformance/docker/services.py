"""Checks that the services of the compose file fit together, with the defaults of its variables."""

import pathlib
import re
import sys
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

from ruamel.yaml import YAML

Services = dict[str, dict[str, Any]]
INNERMOST_VARIABLE = re.compile(r"\$\{\w+:?([-+])([^${}]*)\}")
BROKERS = ["cluster", "cluster-2", "cluster-3"]


def load(path: str) -> Any:
    text = pathlib.Path(path).read_text()
    while INNERMOST_VARIABLE.search(text):
        text = INNERMOST_VARIABLE.sub(lambda found: found[2] if found[1] == "-" else "", text)
    return YAML(typ="safe").load(text)


def common(services: Services) -> Iterator[tuple[bool, str]]:
    ports = [port for service in services.values() for port in service.get("ports", [])]
    for port in ports:
        yield port.startswith("127.0.0.1:"), f"{port} is published on loopback only"
    yield len({port.split(":")[1] for port in ports}) == len(ports), "no two services publish the same port"
    for name, service in services.items():
        is_pinned = re.fullmatch(r"oncelog:.*|.*:v?\d+\.\d+.*", service["image"])
        yield bool(is_pinned), f"the image of {name} has a version"
        yield "disable" not in service.get("healthcheck", {}), f"Compose 2 can wait for {name}"
        for mount in service.get("volumes", []):
            yield not mount.startswith(".") or mount.endswith(":ro,z"), f"{mount} can be read under SELinux"


def member(services: Services, broker: dict[str, Any]) -> Iterator[tuple[bool, str]]:
    postgres, seaweed = services["postgres"], services["seaweedfs"]
    settings = {name.removeprefix("ONCELOG_CLUSTER__"): value for name, value in broker["environment"].items()}
    yield all(each["profiles"] == ["cluster"] for each in (broker, postgres, seaweed)), "all three are in the profile"
    yield "volumes" not in broker, "the broker has no volume"
    for name in ("postgres", "seaweedfs"):
        waits = broker["depends_on"][name] == {"condition": "service_healthy"} and "healthcheck" in services[name]
        yield waits, f"the broker waits until {name} is healthy"
        yield "volumes" in services[name], f"{name} has a volume"
    url = "postgres://{POSTGRES_USER}:{POSTGRES_PASSWORD}@postgres/{POSTGRES_DB}".format(**postgres["environment"])
    yield settings["DATABASE"] == url, "the broker has the database's user and password"
    yield settings["DATABASE_REPLICATION"] == "none", "the broker knows that the database has no standby"
    yield urlsplit(settings["BUCKET_ENDPOINT"]).hostname == "seaweedfs", "the bucket is in SeaweedFS"
    creation = f"s3.bucket.create -name {urlsplit(settings['BUCKET']).hostname} "
    yield creation in seaweed["healthcheck"]["test"][1], "the broker's bucket is created"
    for key in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        yield settings[key] == seaweed["environment"][key], f"the broker and SeaweedFS have the same {key}"
    published = broker["ports"][0].split(":")[1]
    external, internal = (settings[f"ONCELOG_LISTENERS__{name}__ADVERTISED"] for name in ("EXTERNAL", "INTERNAL"))
    yield external == f"localhost:{published}", "the broker advertises its own port"
    yield internal == f"{broker['hostname']}:29092", "the broker advertises its own name"


def cluster(services: Services, scraped: dict[str, Any]) -> Iterator[tuple[bool, str]]:
    for name in BROKERS:
        yield services[name]["hostname"] == name, f"the other brokers can resolve the host name of {name}"
        yield from ((holds, f"{claim} ({name})") for holds, claim in member(services, services[name]))
    ids = [services[name]["environment"].get("ONCELOG_CLUSTER__NODE_ID", "1") for name in BROKERS]
    yield ids == ["1", "2", "3"], "each broker has its own node id"
    yield "-master.telemetry=false" in services["seaweedfs"]["command"], "the telemetry of SeaweedFS is off"
    yield scraped["dns_sd_configs"][0]["names"] == BROKERS, "Prometheus looks for every broker"
    for target in (target for each in scraped["static_configs"] for target in each["targets"]):
        yield "profiles" not in services[target.split(":")[0]], f"the fixed target {target} runs without a profile"


def main() -> int:
    services = load("docker-compose.yml")["services"]
    scraped = next(job for job in load("compose/prometheus.yml")["scrape_configs"] if job["job_name"] == "oncelog")
    results = [*common(services), *cluster(services, scraped)]
    wrong = [claim for holds, claim in results if not holds]
    for claim in wrong:
        print(f"docker-compose.yml: it is not true that {claim}")
    print(f"services: {len(results)} checked, {len(wrong)} failed")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
