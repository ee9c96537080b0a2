"""The chart checks. See `run` for usage."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
from typing import Any

import helm_python as helm
import kubernetes_validate
import yaml

import settings

CHART = pathlib.Path("helm/oncelog")
# The golden files stay the same from one release to the next.
VERSION = re.search(r"(?m)^version: (.*)$", (CHART / "Chart.yaml").read_text())[1]
GOLDEN = pathlib.Path("conformance/chart/golden")
OLDEST, OLDEST_FOR_RELAY, NEWEST = "1.28", "1.34", "1.37"
UPDATE = sys.argv[1:] == ["--update"]
# The fields that the chart may use in custom resources, whose schemas are not available offline.
SELECTOR = {"namespaceSelector": {"matchNames": None}, "selector": {"matchLabels": None}}
ENDPOINT = dict.fromkeys(["port", "path", "scheme", "interval", "scrapeTimeout", "relabelings", "metricRelabelings"])
ENDPOINT["tlsConfig"] = {"serverName": None, "ca": {"secret": {"name": None, "key": None}}}
ENDPOINT["authorization"] = {"credentials": {"name": None, "key": None}}
RULE = dict.fromkeys(["alert", "record", "expr", "for", "keep_firing_for", "labels", "annotations"])
OPERATOR = {
    "Certificate": dict.fromkeys(["secretName", "issuerRef", "subject", "privateKey", "usages", "dnsNames", "ipAddresses"]),
    "ServiceMonitor": SELECTOR | {"endpoints": ENDPOINT},
    "PodMonitor": SELECTOR | {"podMetricsEndpoints": ENDPOINT, "podTargetLabels": None},
    "GrafanaDashboard": {"instanceSelector": {"matchLabels": None}, "allowCrossNamespaceImport": None, "folder": None, "json": None},
    "PrometheusRule": {"groups": {"name": None, "interval": None, "rules": RULE}},
}
IMMUTABLE = ["serviceName", "podManagementPolicy", "selector", "volumeClaimTemplates"]
# Kubernetes allows 256 KiB. The rest is for the user's labels and annotations.
MAX_APPLIED_BYTES = 240 << 10
problems = []
counts = {}


def wrong(text):
    problems.append(text)
    print(f"WRONG {text}")


def shown(what, number):
    counts[what] = number
    print(f"{what}: {number}")


def values(path):
    return yaml.safe_load(path.read_text()) or {}


def render(chart, given, name="orders", namespace="shop"):
    """The objects, by template."""
    rendered = chart.render(given, name=name, namespace=namespace)
    texts = {path.split("/templates/")[1]: text for path, text in sorted(rendered.items())}
    notes = texts.pop("NOTES.txt", "")
    return {path: [d for d in yaml.safe_load_all(text) if d] for path, text in texts.items()}, notes


def flat(objects):
    return [document for documents in objects.values() for document in documents]


def update(path, text, what):
    """Writes a generated file with --update, and otherwise checks that it is current."""
    if UPDATE:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    elif not path.exists() or path.read_text() != text:
        wrong(f"{path} is not current ({what}): conformance/run chart --update")


def generated():
    """Generates the `config` part of the schema from the broker's settings."""
    path = CHART / "values.schema.json"
    whole = json.loads(path.read_text())
    whole["properties"]["config"] = settings.schema()
    update(path, json.dumps(whole, indent=2) + "\n", f"its config is made from {settings.SOURCE}")


def keys_known(where, given, allowed):
    if isinstance(given, list):
        for item in given:
            keys_known(where, item, allowed)
    elif isinstance(given, dict) and allowed is not None:
        for key in given:
            if key not in allowed:
                wrong(f"{where}: {key} is no field of it")
            else:
                keys_known(f"{where}.{key}", given[key], allowed[key])


def oldest_for(given: dict[str, Any]) -> str:
    return OLDEST_FOR_RELAY if given.get("relay", {}).get("enabled") else OLDEST


def valid(where, document, oldest):
    kind = document["kind"]
    if kind in OPERATOR:
        keys_known(f"{where} {kind}.spec", document["spec"], OPERATOR[kind])
        return
    for version in (oldest, NEWEST):
        try:
            kubernetes_validate.validate(document, version, strict=True)
        except kubernetes_validate.ValidationError as error:
            wrong(f"{where} {kind} {document['metadata']['name']}, Kubernetes {version}: {error.message}")
        except kubernetes_validate.SchemaNotFoundError as error:
            wrong(f"{where}: {error.message}")


def matches(selector, labels):
    return all(labels.get(key) == value for key, value in selector.items())


def selected(service: dict[str, Any], workload: dict[str, Any]) -> list[str]:
    """The names of the Pods that a Service leads to."""
    labels = workload["spec"]["template"]["metadata"]["labels"]
    pods = [f"{workload['metadata']['name']}-{ordinal}" for ordinal in range(max(workload["spec"]["replicas"], 1))]
    return [pod for pod in pods if matches(service["spec"]["selector"], labels | {"statefulset.kubernetes.io/pod-name": pod})]


def restricted(where, pod):
    """Checks the Pod and its first container against the "restricted" Pod Security Standard."""
    context, container = pod["securityContext"], pod["containers"][0]["securityContext"]
    asked = [
        context.get("runAsNonRoot") is True,
        {"runAsUser", "runAsGroup", "fsGroup"}.isdisjoint(context) if where == "openshift" else context["runAsUser"] > 0,
        context.get("seccompProfile") == {"type": "RuntimeDefault"},
        container.get("allowPrivilegeEscalation") is False,
        container.get("readOnlyRootFilesystem") is True,
        container.get("capabilities") == {"drop": ["ALL"]},
        pod.get("automountServiceAccountToken") is False,
        pod.get("enableServiceLinks") is False,
    ]
    if not all(asked):
        wrong(f"{where}: not restricted: {asked}")


def startup_budget(where, probe):
    """The startup probe must not kill a long recovery, or the broker would restart forever (C-80)."""
    budget = probe.get("initialDelaySeconds", 0) + probe.get("periodSeconds", 10) * probe.get("failureThreshold", 3)
    if budget < 600:
        wrong(f"{where}: a start that takes more than {budget} s is killed")


def mounted(where: object, workload: dict[str, Any]) -> None:
    """Each mount needs a volume, and each file of a Secret that a variable names needs a mount."""
    pod = workload["spec"]["template"]["spec"]
    claims = [claim["metadata"] for claim in workload["spec"].get("volumeClaimTemplates", [])]
    volumes = [volume["name"] for volume in pod["volumes"] + claims]
    mounts = pod["containers"][0]["volumeMounts"]
    for mount in (mount for mount in mounts if volumes.count(mount["name"]) != 1):
        wrong(f"{where}: the mount {mount['name']} needs exactly one volume")
    for path in (variable.get("value") or "" for variable in pod["containers"][0]["env"]):
        if path.startswith("/run/oncelog/") and not any(f"{path}/".startswith(f"{m['mountPath']}/") for m in mounts):
            wrong(f"{where}: {path} is not mounted")


def together(where, objects):
    """Checks the references between objects and returns the broker's environment."""
    documents = flat(objects)
    ids = [(d["kind"], d["metadata"].get("namespace"), d["metadata"]["name"]) for d in documents]
    if len(set(ids)) != len(ids):
        wrong(f"{where}: a name is used twice: {ids}")
    workload = next(d for d in documents if d["kind"] == "StatefulSet")
    template = workload["spec"]["template"]
    labels, pod = template["metadata"]["labels"], template["spec"]
    restricted(where, pod)
    ports = {port[key] for port in pod["containers"][0]["ports"] for key in ("name", "containerPort")}
    for probe in ("startupProbe", "readinessProbe", "livenessProbe"):
        if pod["containers"][0][probe]["httpGet"]["port"] not in ports:
            wrong(f"{where}: {probe} asks a port that is not there")
    mounted(where, workload)
    startup_budget(where, pod["containers"][0]["startupProbe"])
    services = [d for d in documents if d["kind"] == "Service"]
    for relay in (d["spec"]["template"] for d in documents if d["kind"] == "DaemonSet"):
        restricted(where, relay["spec"])
        services = [s for s in services if not matches(s["spec"]["selector"], relay["metadata"]["labels"])]
        # A Pod needs no name for the port of the tunnel.
        ports.add(9646)
    for service in services:
        lost = [p for p in service["spec"]["ports"] if p["targetPort"] not in ports]
        if lost or not selected(service, workload):
            wrong(f"{where}: Service {service['metadata']['name']} does not lead to the broker")
        for test in (d for d in documents if d["kind"] == "Pod"):
            if matches(service["spec"]["selector"], test["metadata"]["labels"]):
                wrong(f"{where}: Service {service['metadata']['name']} leads to the test's Pod")
    for test in (d for d in documents if d["kind"] == "Pod"):
        restricted(where, test["spec"])
    jobs = [d for d in documents if d["kind"] == "Job"]
    jobs += [d["spec"]["jobTemplate"] for d in documents if d["kind"] == "CronJob"]
    for job in (each["spec"]["template"] for each in jobs):
        restricted(where, job["spec"])
        if matches(workload["spec"]["selector"]["matchLabels"], job["metadata"]["labels"]):
            wrong(f"{where}: the Job's Pod looks like a broker")
        if len(job["spec"]["containers"]) != 1:
            wrong(f"{where}: another container keeps the Job from ending")
    headless = next(s for s in services if s["metadata"]["name"] == workload["spec"]["serviceName"])
    if headless["spec"].get("clusterIP") != "None" or not headless["spec"].get("publishNotReadyAddresses"):
        wrong(f"{where}: the headless Service hides a broker that recovers")
    for service in services if workload["spec"]["replicas"] == 1 else []:
        if not service["spec"].get("publishNotReadyAddresses"):
            wrong(f"{where}: one damaged partition takes the broker out of Service {service['metadata']['name']}")
    for certificate in (d for d in documents if d["kind"] == "Certificate"):
        if not certificate["spec"].get("subject"):
            wrong(f"{where}: the Certificate has no subject")
    for monitor in (d for d in documents if d["kind"] in ("ServiceMonitor", "PodMonitor")):
        (endpoint,) = monitor["spec"].get("endpoints") or monitor["spec"]["podMetricsEndpoints"]
        if not any((it.get("targetLabel"), it.get("replacement")) == ("job", "oncelog") for it in endpoint["relabelings"]):
            wrong(f"{where}: the job of the {monitor['kind']} depends on the chart's name, but the alerts do not")
    for monitor in (d for d in documents if d["kind"] == "ServiceMonitor"):
        chosen = [s for s in services if matches(monitor["spec"]["selector"]["matchLabels"], s["metadata"]["labels"])]
        named = {port["name"] for service in chosen for port in service["spec"]["ports"]}
        reaches_all = len(chosen) == 1 and len(selected(chosen[0], workload)) >= workload["spec"]["replicas"]
        if not reaches_all or monitor["spec"]["endpoints"][0]["port"] not in named:
            wrong(f"{where}: the ServiceMonitor chooses {[s['metadata']['name'] for s in chosen]}")
    for monitor in (d for d in documents if d["kind"] == "PodMonitor"):
        if not matches(monitor["spec"]["selector"]["matchLabels"], labels):
            wrong(f"{where}: the PodMonitor does not choose the broker")
    return {variable["name"]: variable.get("value") for variable in pod["containers"][0]["env"]}


def taken(where, env, binary):
    """Checks that the broker accepts the rendered settings."""
    given = {name: value for name, value in env.items() if value is not None}
    with tempfile.TemporaryDirectory() as secrets:
        for name in ("passwords/admin", "admin/token", "metrics/token", "bucket-keys/id", "bucket-keys/secret", "database-password/password"):
            path = pathlib.Path(secrets, name)
            path.parent.mkdir(exist_ok=True)
            path.write_text(f"a-secret-that-is-long-enough-for-{path.parent.name}")
        pathlib.Path(secrets, "database").mkdir()
        pathlib.Path(secrets, "database/url").write_text("postgres://oncelog@127.0.0.1/oncelog")
        subprocess.run([binary, "dev-certs", "--data-dir", secrets], env={}, check=True, capture_output=True, timeout=30)
        given = {name: value.replace("/run/oncelog", secrets) for name, value in given.items()}
        for path in (pathlib.Path(value) for value in given.values() if value.startswith(secrets)):
            made = {"tls.crt": "server.crt", "tls.key": "server.key", "ca.crt": "ca.crt"}.get(path.name)
            if made:
                path.parent.mkdir(exist_ok=True)
                path.write_bytes(pathlib.Path(secrets, "certs", made).read_bytes())
        given |= {"POD_NAME": "orders-oncelog-0", "ONCELOG_DATA_DIR": f"{secrets}/data"}
        if given.get("ONCELOG_CLUSTER__BUCKET_CREDENTIALS") == "web-identity":
            # The platform adds these to the Pod.
            given |= {"AWS_WEB_IDENTITY_TOKEN_FILE": f"{secrets}/admin/token", "AWS_ROLE_ARN": "arn:aws:iam::1:role/oncelog"}
        for pod, node in (("10.1.2.3", "10.9.8.7"), ("fd00::3", "fd00::7")):
            given |= {"POD_IP": pod, "POD_IPS": pod, "NODE_IP": node}
            said = subprocess.run([binary, "config"], env=given, capture_output=True, text=True, timeout=30, cwd=secrets)
            if said.returncode:
                wrong(f"{where}: in the Pod {pod}, the broker refuses the settings: {said.stderr.strip()}")


def lint():
    runs = 0
    for path in sorted(CHART.glob("ci/*-values.yaml")):
        for version in (oldest_for(values(path)), NEWEST):
            report = helm.lint(CHART, values(path), strict=True, kube_version=f"v{version}.0")
            runs += 1
            for message in report["messages"]:
                if message["severity"] >= 2:
                    wrong(f"lint of {path.name}: {message['path']}: {message['error']}")
            for error in report["errors"]:
                wrong(f"lint of {path.name}: {error}")
    shown("lint, strict", runs)


def rendered(chart):
    objects = asked = 0
    binary = os.environ["BROKER_BIN"]
    for path in sorted(CHART.glob("ci/*-values.yaml")):
        name = path.name.removesuffix("-values.yaml")
        templates, notes = render(chart, values(path))
        for template, documents in templates.items():
            for document in documents:
                valid(f"{name}, {template}:", document, oldest_for(values(path)))
                objects += 1
        env = together(name, templates)
        taken(name, env, binary)
        asked += 1
        text = "".join(f"# {t}\n" + yaml.safe_dump_all(map(digest, d), width=120) for t, d in templates.items() if d)
        update(GOLDEN / f"{name}.yaml", (text + commented(notes)).replace(VERSION, "VERSION"), "golden")
    shown(f"objects valid in Kubernetes {OLDEST} and {NEWEST}", objects)
    shown("environments accepted by the broker", asked)


def commented(notes):
    return "# NOTES.txt\n" + "".join(f"# {line}".rstrip() + "\n" for line in notes.strip().splitlines())


def digest(document):
    """Reduces dashboards, alerts and random tokens to their names. Other checks read their content."""
    if document["kind"] == "PrometheusRule":
        groups = [group if group["name"] == "own" else group["name"] for group in document["spec"]["groups"]]
        return document | {"spec": {"groups": groups}}
    if document["kind"] == "GrafanaDashboard":
        return document | {"spec": document["spec"] | {"json": json.loads(document["spec"]["json"])["uid"]}}
    if document["kind"] == "Secret" or "grafana_dashboard" in document["metadata"].get("labels", {}):
        return document | {"data": sorted(document["data"])}
    return document


TLS = {"tls": {"existingSecret": "tls"}}
USERS = {"users": {"existingSecret": "users"}}
CLIENT_CA = {"tls": TLS["tls"] | {"clientCaSecret": "ca"}}
ISSUER = {"certManager": {"issuerRef": {"name": "ca"}}}
MUTUAL = {"listeners": {"internal": {"clientAuth": "required"}}}
NODE_PORT = {"listeners": {"external": {"enabled": True, "openToAll": True, "service": {"type": "NodePort", "nodePort": 30094}}}}
KEYS = {"url": "s3://oncelog/orders", "existingSecret": "keys"}
WEB_IDENTITY = {"url": KEYS["url"], "credentials": "web-identity"}


def clustered(**more: object) -> dict[str, object]:
    return {"cluster": {"enabled": True, "database": {"existingSecret": "db"}, "bucket": KEYS} | more}


def three(**more: object) -> dict[str, object]:
    return clustered(**more) | {"replicas": 3}


def outside(service: dict[str, object] | None = None, **per_pod: object) -> dict[str, object]:
    return {"listeners": {"external": {"enabled": True, "openToAll": True, "service": service or {}, "perPod": per_pod}}}


ON_NODES = {"type": "NodePort", "nodePort": 30094}
OWN_FOLDER = {
    "extraVolumes": [{"name": "own", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "own", "mountPath": "/own"}],
}
RELAY = {"relay": {"enabled": True}}
REFUSED = [
    ({"security": USERS | {"acl": {"superUsers": ["User:admin"]}}}, "set security.acl.enabled, to false if"),
    ({"security": USERS | TLS, "listeners": {"internal": {"protocol": "SSL"}}}, "no port asks for the passwords"),
    ({"config": {"sasl": {"mechanisms": "PLAIN"}}}, "no listener uses config.sasl"),
    ({"security": USERS | TLS, "listeners": {"internal": {"protocol": "SASL_PLAINTEXT"}}}, "uses the certificate"),
    ({"security": CLIENT_CA}, "clientCaSecret has no effect"),
    ({"security": {"metricsToken": {"existingSecret": "own"}}}, "metricsToken has no effect"),
    ({"config": {"sasl": {"oauth": {"jwks": "/keys", "audience": "kafka"}}}}, "set config.sasl.oauth.issuer"),
    ({"config": {"sasl": {"oauth": {"jwks": "/keys", "issuer": "idp"}}}}, "set config.sasl.oauth.audience"),
    (RELAY, "relay.enabled needs cluster.enabled"),
    (three() | RELAY | {"listeners": {"internal": {"advertised": "{pod_ip}"}}}, "pass the relay by"),
    (three() | {"relay": {"enabled": True, "sources": ["10.0.0.0/8"]}, "security": {"acl": {"enabled": True}}}, "pose as the relay"),
    (three() | {"relay": {"enabled": True, "port": 9646}}, "cluster.port has port 9646 already: set relay.port"),
    (three() | {"relay": {"enabled": True, "sources": ["pods"]}}, "sources"),
    ({"replicaCount": 3}, "replicaCount"),
    ({"job": {"args": ["leave"]}}, "job.args needs cluster.enabled"),
    (clustered() | {"job": {"args": ["export", "/claim/a"]}}, "export needs job.claim"),
    ({"cluster": {"replica": {"url": "s3://replica/orders"}}}, "cluster.replica needs cluster.enabled"),
    (clustered(replica={"url": KEYS["url"]}), "the cluster's own bucket"),
    (clustered(replica={"url": "s3://replica/orders", "maxAge": "soon"}), "maxAge"),
    ({"replicas": 2}, "replicas above 1 needs cluster.enabled"),
    ({"persistance": {"size": "1Gi"}}, "persistance"),
    ({"config": {"durabilty": "strict"}}, "durabilty"),
    ({"config": {"durability": "lax"}}, "durability"),
    ({"config": {"topics": {"retention_ms": "3M"}}}, "retention_ms"),
    ({"config": {"topics": {"segment_bytes": "1G"}}}, "segment_bytes"),
    ({"config": {"listeners": {"internal": {"bind": "0.0.0.0:1"}}}}, "bind"),
    ({"config": {"create_topics": [{"name": "a,b"}]}}, "name"),
    ({"config": {"create_topics": [{"name": "a", "partition": 3}]}}, "partition"),
    ({"config": {"create_topics": [{"name": "a", "configs": {"retention.ms": "1,000"}}]}}, "a comma or a colon"),
    ({"config": {"create_topics": [{"name": "a", "configs": {"cleanup.policy": "compact,b"}}]}}, "delete or both"),
    (clustered(cacheSize="1Gi") | {"config": {"cluster": {"journal_bytes": "1.5GiB"}}}, "must be larger"),
    ({"config": {"data_dir": "/elsewhere"}}, "data_dir"),
    ({"config": {"topics": {"default_partitions": 0}}}, "default_partitions"),
    ({"listeners": {"internal": {"advertised": "0.0.0.0:9092"}}}, "advertised"),
    ({"listeners": {"external": {"enabled": True, "openToAll": True}}}, "set listeners.external.advertised"),
    ({"listeners": {"external": {"enabled": True, "openToAll": True, "service": {"type": "NodePort"}}}}, "service.nodePort"),
    ({"listeners": {"external": {"enabled": True, "advertised": "a.example"}}}, "loadBalancerSourceRanges or networkPolicy"),
    ({"listeners": {"external": {"enabled": True, "service": ON_NODES}}}, "set listeners.external.openToAll"),
    ({"metrics": {"serviceMonitor": {"scheme": "HTTP"}}}, "scheme"),
    ({"persistence": {"size": "ten gigabytes"}}, "size"),
    ({"terminationGracePeriodSeconds": 0}, "terminationGracePeriodSeconds"),
    ({"networkPolicy": {"enabled": "yes"}}, "enabled"),
    ({"config": {"tracing": {"endpoint": "https://collector:4318"}}}, "config.tracing.endpoint must be"),
    ({"config": {"tracing": {"endpoint": "collector:4318"}}}, "config.tracing.endpoint must be"),
    ({"config": {"tracing": {"endpoint": "http://user:secret@collector"}}}, "config.tracing.endpoint must be"),
    ({"config": {"tracing": {"endpoint": "http://collector:70000"}}}, "config.tracing.endpoint must be"),
    ({"config": {"tracing": {"endpoint": "http://collector:4318"}}, "networkPolicy": {"enabled": True}}, "allow port 4318"),
    (
        {
            "config": {"tracing": {"endpoint": "http://collector"}},
            "networkPolicy": {"enabled": True, "egress": [{"ports": [{"port": 443}, {"port": 80, "protocol": "UDP"}]}]},
        },
        "allow port 80",
    ),
    ({"config": {"console": {"bind": "0.0.0.0:9645"}}}, "console"),
    ({"console": {"readOnly": "no"}}, "readOnly"),
    ({"console": {"hosts": ["https://oncelog.example.com"]}}, "hosts"),
    ({"console": {"port": 9644}}, "admin.port has port 9644 already"),
    ({"console": {"service": {"enabled": True}}, "admin": {"port": 9645}}, "set console.port"),
    ({"listeners": {"internal": {"protocol": "SSL"}}}, "TLS needs a certificate"),
    ({"security": {"tls": {"admin": True}}}, "TLS needs a certificate"),
    ({"listeners": {"internal": {"protocol": "SASL_PLAINTEXT"}}}, "needs security.users"),
    ({"security": {"tls": TLS["tls"] | ISSUER}}, "not both"),
    ({"security": {"tls": ISSUER}} | NODE_PORT, "extraHosts"),
    ({"security": TLS} | MUTUAL, "clientCaSecret"),
    ({"security": CLIENT_CA} | MUTUAL, "test.clientCertSecret"),
    ({"security": USERS}, "test.user"),
    ({"security": {"acl": {"rules": ["deny * All cluster"]}}}, "security.acl.enabled"),
    ({"config": {"users": "admin:secret"}}, "users"),
    (clustered(enabled=False), "set cluster.enabled"),
    (clustered(database={}), "needs cluster.database.existingSecret"),
    (clustered(database={"url": "postgres://oncelog:secret@db"}), "url"),
    (clustered(bucket={}), "needs cluster.bucket.url"),
    (clustered(bucket=KEYS | {"url": "oncelog/orders"}), "url"),
    (clustered(bucket={"url": KEYS["url"]}), "the bucket needs keys"),
    (clustered(bucket={"url": "file:///var/lib/oncelog/bucket"}), "would be deleted with the Pod"),
    (clustered(bucket=KEYS | WEB_IDENTITY), "would not be used"),
    (clustered(bucket=KEYS | {"roleArn": "arn"}), "roleArn needs"),
    (clustered(bucket=WEB_IDENTITY), "needs a role"),
    (clustered(cacheSize="4G"), "cacheSize"),
    (clustered(cacheSize="16Mi"), "at least 32Mi"),
    (clustered(cacheSize="1Gi") | {"config": {"cluster": {"journal_bytes": 1 << 30}}}, "must be larger"),
    (clustered() | {"config": {"cluster": {"cache_bytes": 1 << 30}}}, "cache_bytes"),
    (clustered() | {"config": {"durability": "relaxed"}}, "relaxed is not available"),
    (clustered() | {"persistence": {"existingClaim": "old"}}, "remove persistence.existingClaim"),
    (clustered() | {"networkPolicy": {"enabled": True}}, "cluster.egress"),
    (three() | {"config": {"cluster": {"node_id": "2"}}}, "node_id"),
    (three() | {"listeners": {"internal": {"advertised": "kafka.example.com"}}}, "all brokers the same address"),
    (three() | {"listeners": {"internal": {"advertised": "{node_ip}:9092"}}}, "all brokers the same address"),
    (three() | {"listeners": {"external": {"enabled": True, "openToAll": True, "advertised": "a.example"}}}, "perPod.advertised"),
    (three() | NODE_PORT, "perPod.nodePort"),
    (three() | outside(advertised="kafka.example.com:9094"), "all brokers the same address"),
    (three() | outside(advertised="kafka.example.com:9094{ordinal}"), "above 65535"),
    (three() | outside(ON_NODES, advertised="kafka-{ordinal}.example.com"), "would pick node ports"),
    (three() | outside(ON_NODES, nodePort="30100"), "nodePort"),
    (three() | outside(ON_NODES | {"nodePort": 30092}, nodePort="3009{ordinal}"), "gives Pod 2 the port 30092"),
    (three() | outside({"type": "ClusterIP"}, advertised="{pod_name}", nodePort="3010{ordinal}"), "needs service.type"),
    (three() | outside(ON_NODES, nodePort="3010{ordinal}") | {"security": {"tls": ISSUER}}, "extraHosts"),
    (three() | {"console": {"port": 9646}}, "console.port has port 9646 already: set cluster.port"),
    (three(port=9094), "listeners.external.port has port 9094 already"),
    (three() | {"extraContainers": [{"name": "beside", "ports": [{"containerPort": 9646}]}]}, "the container beside"),
    (three(bucket={"url": "file:///own/orders"}) | OWN_FOLDER, "a bucket of its own"),
]


def refused(chart):
    for given, because in REFUSED:
        try:
            chart.validate_schema(given)
            chart.render(given, name="orders", namespace="shop")
            wrong(f"accepted, but must be refused: {given}")
        except helm.HelmError as error:
            if because not in str(error):
                wrong(f"{given} is refused without naming {because}: {error}")
    shown("values refused", len(REFUSED))


def upgrade(chart):
    """Checks that an upgrade keeps the StatefulSet's immutable fields."""
    with tempfile.TemporaryDirectory() as temporary:
        newer = pathlib.Path(temporary) / "oncelog"
        shutil.copytree(CHART, newer)
        meta = newer / "Chart.yaml"
        meta.write_text(re.sub(r"(?m)^(version|appVersion): .*$", r"\1: 9.8.7", meta.read_text()))
        with helm.Chart.load(newer) as later:
            changed = {"config": {"durability": "relaxed"}, "resources": {}, "podLabels": {"a": "b"}, "commonLabels": {"c": "d"}}
            before, after = (
                next(d for d in flat(render(c, v)[0]) if d["kind"] == "StatefulSet")
                for c, v in [(chart, {}), (later, changed)]
            )
            selectors = [
                {s["metadata"]["name"]: s["spec"]["selector"] for s in flat(render(c, {})[0]) if s["kind"] == "Service"}
                for c in (chart, later)
            ]
    for field in IMMUTABLE:
        if before["spec"][field] != after["spec"][field]:
            wrong(f"an upgrade changes {field}, which is immutable")
    if selectors[0] != selectors[1]:
        wrong("an upgrade changes a Service's selector")
    image = after["spec"]["template"]["spec"]["containers"][0]["image"]
    if before == after or not image.endswith(":9.8.7"):
        wrong("the upgrade has changed nothing, so this has shown nothing")
    shown("immutable fields kept", len(IMMUTABLE))


# The values under `image`, and what a chart that was published to example.com/team then pulls.
IMAGES = [
    ({}, "example.com/team/oncelog"),
    ({"registry": "mirror.example.com"}, "mirror.example.com/oncelog"),
    ({"repository": "mirror.example.com/own"}, "mirror.example.com/own"),
]


def from_a_registry():
    with tempfile.TemporaryDirectory() as temporary:
        copy = shutil.copytree(CHART, pathlib.Path(temporary) / "oncelog")
        subprocess.run(["packaging/set-registry", copy, "example.com/team"], check=True)
        with helm.Chart.load(copy) as chart:
            for given, expected in IMAGES:
                brokers = next(d for d in flat(render(chart, {"image": given})[0]) if d["kind"] == "StatefulSet")
                image = brokers["spec"]["template"]["spec"]["containers"][0]["image"]
                if image != f"{expected}:{VERSION}":
                    wrong(f"a published chart with the image {given} pulls {image}")
    shown("images of a published chart", len(IMAGES))


PUBLISHED = {"service": {"enabled": True}}
SERVICE_NAMES = ",".join(f"orders-oncelog-console{rest}" for rest in ("", ".shop", ".shop.svc", ".shop.svc.cluster.local"))
OPEN = {"BIND": "0.0.0.0:9645", "READ_ONLY": "true", "HOSTS": SERVICE_NAMES}
BESIDE = {"name": "beside", "image": "beside:1", "ports": [{"containerPort": 9645}]}
# Values, the expected ONCELOG_CONSOLE__ variables, and expected text in the notes. An empty bind means loopback.
CONSOLES = [
    ({}, {"BIND": ""}, "port-forward pod/orders-oncelog-0 9645"),
    ({"console": {"readOnly": True}}, {"BIND": "", "READ_ONLY": "true"}, "(read only)"),
    ({"console": PUBLISHED}, OPEN, "http://orders-oncelog-console.shop.svc.cluster.local:9645"),
    ({"console": PUBLISHED | {"readOnly": False}}, OPEN | {"READ_ONLY": "false"}, "can change and delete"),
    ({"console": PUBLISHED | {"hosts": ["a.example"]}}, OPEN | {"HOSTS": f"{SERVICE_NAMES},a.example"}, "(read only)"),
    ({"console": PUBLISHED | {"enabled": False}}, {"BIND": "off"}, ""),
    ({"admin": {"port": 9645}}, {"BIND": ""}, "no console, because admin.port"),
    ({"listeners": {"external": {"port": 9645}}}, {"BIND": ""}, "no console, because listeners.external.port"),
    ({"extraContainers": [BESIDE]}, {"BIND": "off"}, "no console, because the container beside"),
    ({"admin": {"port": 9645}, "console": {"port": 9646}}, {"BIND": "127.0.0.1:9646"}, "http://localhost:9646"),
]


def console_case(chart, given, wanted, words):
    objects, notes = render(chart, given | {"networkPolicy": {"enabled": True}})
    prefix = "ONCELOG_CONSOLE__"
    env = {name.removeprefix(prefix): value for name, value in together(given, objects).items() if name.startswith(prefix)}
    if env != wanted:
        wrong(f"{given} sets the console to {env}, not {wanted}")
    if words not in notes:
        wrong(f"the notes of {given} do not say {words}")
    published = wanted["BIND"].startswith("0.0.0.0")
    if any(s["metadata"]["name"] == "orders-oncelog-console" for s in objects["services.yaml"]) != published:
        wrong(f"{given}: the console must have a Service exactly if it listens for other Pods")
    rules = objects["networkpolicy.yaml"][0]["spec"]["ingress"]
    peers = [rule.get("from") for rule in rules if rule["ports"][0]["port"] == "console"]
    clients = [{"podSelector": {"matchLabels": {"orders-oncelog-client": "true"}}}]
    if peers != ([clients] if published else []):
        wrong(f"{given}: the NetworkPolicy opens the console to {peers}")
    return objects, notes


OAUTH = {"sasl": {"oauth": {"jwks": "https://login.example.com/keys", "issuer": "idp", "audience": "kafka"}}}
# Values, the protocol of both listeners, and words of the notes.
SECURED = [
    ({}, None, "there is no authentication"),
    ({"security": TLS}, "SSL", "there is no authentication"),
    ({"security": USERS}, "SASL_PLAINTEXT", "ACLs are off"),
    ({"security": TLS | USERS}, "SASL_SSL", "sasl.mechanism=SCRAM-SHA-512"),
    ({"security": TLS | USERS, "config": {"sasl": {"mechanisms": "PLAIN"}}}, "SASL_SSL", "PlainLoginModule"),
    ({"security": TLS | USERS, "config": {"sasl": {"mechanisms": ["PLAIN"]}}}, "SASL_SSL", "PlainLoginModule"),
    (
        {"security": TLS | USERS, "config": {"listeners": {"internal": {"sasl": {"mechanisms": ["SCRAM-SHA-256"]}}}}},
        "SASL_SSL",
        "sasl.mechanism=SCRAM-SHA-256",
    ),
    ({"security": TLS, "config": OAUTH, "test": {"enabled": False}}, "SASL_SSL", "sasl.mechanism=OAUTHBEARER"),
    ({"security": {"tls": ISSUER | {"admin": True}}}, "SSL", "get secret orders-oncelog-tls"),
    ({"security": CLIENT_CA} | MUTUAL, "SSL", "ssl.keystore.location"),
    ({"security": {"adminToken": {"existingSecret": "token"}}}, "PLAINTEXT", "as User:ANONYMOUS"),
    ({"security": TLS | USERS, "console": PUBLISHED}, "SASL_SSL", "config.admin.tls_proxy"),
]


def security_case(chart: helm.Chart, given: dict[str, object], protocol: str | None, words: str) -> object:
    objects, notes = render(chart, {"test": {"user": "shop", "clientCertSecret": "client"}} | given)
    env = together(given, objects)
    for name in ("INTERNAL", "EXTERNAL"):
        if env.get(f"ONCELOG_LISTENERS__{name}__PROTOCOL") != protocol:
            wrong(f"{given}: the listener {name} is not {protocol}")
    if words not in notes:
        wrong(f"the notes of {given} do not say {words}")
    return [digest(document) for document in flat(objects)], notes


OWN_TOKEN = {"metricsToken": {"existingSecret": "own", "key": "bearer"}}
GENERATED = {"name": "orders-oncelog-metrics", "key": "token"}
# Values, the Secret with which Prometheus scrapes, and the namespaces in which the chart makes it.
SCRAPES: list[tuple[dict[str, Any], dict[str, str] | None, list[str]]] = [
    ({}, None, []),
    ({"security": TLS}, None, []),
    ({"security": USERS}, GENERATED, ["shop", "monitoring"]),
    ({"config": {"admin": {"auth": "always"}}}, GENERATED, ["shop", "monitoring"]),
    (
        {"security": {"tls": {"existingSecret": "tls", "admin": True, "clientCaSecret": "ca"}}, "config": {"admin": {"client_auth": "requested"}}},
        GENERATED,
        ["shop", "monitoring"],
    ),
    ({"security": USERS, "config": {"admin": {"open_metrics": True}}}, None, []),
    ({"security": USERS | OWN_TOKEN}, {"name": "own", "key": "bearer"}, []),
    ({"security": OWN_TOKEN, "config": {"admin": {"open_metrics": True}}}, {"name": "own", "key": "bearer"}, []),
]


def scrapes(chart: helm.Chart) -> None:
    """The broker and the monitors have the same token. It is random, and a command needs none."""
    monitors = {"serviceMonitor": {"enabled": True, "namespace": "monitoring"}, "podMonitor": {"enabled": True}}
    common = {"metrics": monitors, "test": {"user": "shop"}, "job": {"args": ["leave"]}} | clustered()
    for given, secret, namespaces in SCRAPES:
        objects, again = (render(chart, common | given)[0] for _ in range(2))
        endpoints = objects["servicemonitor.yaml"][0]["spec"]["endpoints"] + objects["podmonitor.yaml"][0]["spec"]["podMetricsEndpoints"]
        if [it.get("authorization") for it in endpoints] != [secret and {"credentials": secret}] * 2:
            wrong(f"{given}: the monitors must scrape with {secret}")
        volumes = objects["statefulset.yaml"][0]["spec"]["template"]["spec"]["volumes"]
        mounted = [{"name": it["secret"]["secretName"], "key": it["secret"]["items"][0]["key"]} for it in volumes if it["name"] == "oncelog-metrics"]
        is_read = "ONCELOG_ADMIN__METRICS_TOKEN_FILE" in together(given, objects)
        if mounted != ([secret] if secret else []) or is_read != bool(secret):
            wrong(f"{given}: the broker must read {secret}")
        made = objects["metrics-token.yaml"]
        tokens, others = ({it["data"]["token"] for it in each["metrics-token.yaml"]} for each in (objects, again))
        if [it["metadata"]["namespace"] for it in made] != namespaces or len(tokens) > 1 or tokens & others:
            wrong(f"{given}: the chart must make one random token in {namespaces}")
        if "metrics" in json.dumps(objects["job.yaml"]):
            wrong(f"{given}: the Job would wait for a Secret that no release has made yet")
    shown("tokens for Prometheus", len(SCRAPES))


def admin_port(chart: helm.Chart) -> None:
    clients = {"podSelector": {"matchLabels": {"orders-oncelog-client": "true"}}}
    for listed in ([], [{"namespaceSelector": {"matchLabels": {"name": "monitoring"}}}]):
        objects, notes = render(chart, {"networkPolicy": {"enabled": True, "admin": listed}, "metrics": {"podMonitor": {"enabled": True}}})
        peers = [rule["from"] for rule in objects["networkpolicy.yaml"][0]["spec"]["ingress"] if rule["ports"][0]["port"] == "admin"]
        if peers != [[clients, *listed]] or ("Prometheus cannot scrape" in notes) == bool(listed):
            wrong(f"with networkPolicy.admin {listed}, the admin port is open to {peers}")
    shown("policies for the admin port", 2)


ROLE = {"serviceAccount": {"annotations": {"eks.amazonaws.com/role-arn": "arn"}}}
SHARED = {
    "extraVolumes": [{"name": "shared", "persistentVolumeClaim": {"claimName": "shared"}}],
    "extraVolumeMounts": [{"name": "shared", "mountPath": "/shared"}],
}
KEY_NAMES = {"AWS_ACCESS_KEY_ID_FILE", "AWS_SECRET_ACCESS_KEY_FILE"}
# Values, the cache and its volume in MiB, the AWS_ variables, and words of the notes.
CLUSTERS = [
    (clustered(), 4096, 9216, KEY_NAMES, "cluster doctor"),
    (clustered(cacheSize="512Mi") | {"persistence": {"enabled": False}}, 512, 2048, KEY_NAMES, "only a cache"),
    (clustered(cacheSize="2048Gi") | {"security": TLS}, 2 << 20, (4 << 20) + 1024, KEY_NAMES, "security.protocol=SSL"),
    (clustered(database={"existingSecret": "db", "replication": "none"}), 4096, 9216, KEY_NAMES, "WARNING"),
    (clustered(bucket=WEB_IDENTITY | {"roleArn": "arn"}), 4096, 9216, {"AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"}, "s3://"),
    (clustered(bucket=WEB_IDENTITY) | ROLE, 4096, 9216, set(), "s3://"),
    (clustered(bucket={"url": "file:///shared/orders"}) | SHARED, 4096, 9216, set(), "file:///shared/orders"),
]


def cluster_case(chart: helm.Chart, given: dict[str, object], cache: int, volume: int, aws: set[str], words: str) -> object:
    objects, notes = render(chart, given)
    env, workload = together(given, objects), objects["statefulset.yaml"][0]["spec"]
    taken(given, env, os.environ["BROKER_BIN"])
    pod = workload["template"]["spec"]
    if "volumeClaimTemplates" in workload or {"name": "data", "emptyDir": {"sizeLimit": f"{volume}Mi"}} not in pod["volumes"]:
        wrong(f"{given}: the data directory must be an emptyDir of {volume}Mi")
    if env["ONCELOG_CLUSTER__CACHE_BYTES"] != str(cache << 20):
        wrong(f"{given}: the cache must have {cache} MiB")
    if {name for name in env if name.startswith("AWS_")} != aws:
        wrong(f"{given}: the variables for the bucket must be {aws}")
    if {pod["containers"][0][probe]["httpGet"]["path"] for probe in ("startupProbe", "livenessProbe")} != {"/livez"}:
        wrong(f"{given}: a broker that waits for its database would be killed")
    if words not in notes or "claim" in notes.lower() or "deleted with the Pod" in notes:
        wrong(f"the notes of {given} must say {words}, and nothing about a single node's volume")
    return objects, notes


GUARDED = {"networkPolicy": {"enabled": True, "egress": [{"ports": [{"port": 5432}]}]}}
CERTIFIED = {"security": {"tls": ISSUER}}
INSIDE = "orders-oncelog-{}.shop.svc.cluster.local:9092"
BY_POD_NAME = {"advertised": "{pod_name}.orders-oncelog-headless.shop.svc.cluster.local:9092"}
# Values, and the internal and the external address of a Pod, with {} for its ordinal.
REPLICAS = [
    (three(), INSIDE, None),
    (three(port=7000) | CERTIFIED | {"console": {"port": 9646}, "replicas": 12}, INSIDE, None),
    (three() | CERTIFIED | {"listeners": {"internal": {"advertise": "service"}}}, INSIDE, None),
    (three() | CERTIFIED | {"listeners": {"internal": BY_POD_NAME}}, BY_POD_NAME["advertised"].replace("{pod_name}", "orders-oncelog-{}"), None),
    (three() | CERTIFIED | outside(advertised="k{ordinal}.example.com:9094"), INSIDE, "k{}.example.com:9094"),
    (three() | CERTIFIED | outside({"type": "ClusterIP"}, advertised="k.example.com:1909{ordinal}"), INSIDE, "k.example.com:1909{}"),
    (three() | outside(ON_NODES, nodePort="3010{ordinal}"), INSIDE, "{{node_ip}}:3010{}"),
    (three(bucket={"url": "file:///shared/orders"}) | SHARED, INSIDE, None),
]


def pod_addresses(where: object, objects: dict[str, Any], listener: str, wanted: str) -> None:
    """Each Pod advertises its own address, which the certificate names, and has a Service that leads only to it."""
    workload, services = objects["statefulset.yaml"][0], {s["metadata"]["name"]: s for s in objects["services.yaml"]}
    template = together(where, objects)[f"ONCELOG_LISTENERS__{listener}__ADVERTISED"]
    for ordinal in range(workload["spec"]["replicas"]):
        pod, address = f"orders-oncelog-{ordinal}", wanted.format(ordinal)
        if template.replace("{pod_name}", pod).replace("{ordinal}", str(ordinal)) != address:
            wrong(f"{where}: {template} does not make {pod} advertise {address}")
        service = services[pod if listener == "INTERNAL" else f"orders-oncelog-external-{ordinal}"]
        if selected(service, workload) != [pod] or not service["spec"].get("publishNotReadyAddresses"):
            wrong(f"{where}: {service['metadata']['name']} must lead to {pod} alone, ready or not")
        host, port = address.split(":")
        if service["spec"].get("type") == "NodePort" and service["spec"]["ports"][0]["nodePort"] != int(port):
            wrong(f"{where}: {pod} does not advertise its node port")
        if any(host not in certificate["spec"]["dnsNames"] for certificate in objects["certificate.yaml"]):
            wrong(f"{where}: the certificate lacks {host}")


def replicas_case(chart: helm.Chart, given: dict[str, Any], internal: str, external: str | None) -> object:
    objects, notes = render(chart, given | GUARDED)
    env, workload = together(given, objects), objects["statefulset.yaml"][0]["spec"]
    taken(given, env, os.environ["BROKER_BIN"])
    pod_addresses(given, objects, "INTERNAL", internal)
    if external:
        pod_addresses(given, objects, "EXTERNAL", external)
    if any(address.format(2) not in notes for address in (internal, external) if address):
        wrong(f"the notes of {given} do not list each Pod's address")
    port = given["cluster"].get("port", 9646)
    tunnel = [env[f"ONCELOG_CLUSTER__{name}"] for name in ("NODE_ID", "BIND", "ADVERTISED")]
    if tunnel != ["ordinal", f"0.0.0.0:{port}", f"{{pod_ip}}:{port}"]:
        wrong(f"{given}: the node id and the tunnel are {tunnel}")
    policy = objects["networkpolicy.yaml"][0]["spec"]
    for direction, peers in (("ingress", "from"), ("egress", "to")):
        allowed = [rule.get(peers) for rule in policy[direction] if any(it["port"] == port for it in rule["ports"])]
        if allowed != [[{"podSelector": workload["selector"]}]]:
            wrong(f"{given}: the {direction} of the tunnel must be open to the brokers alone, not to {allowed}")
    if objects["poddisruptionbudget.yaml"][0]["spec"]["maxUnavailable"] != 1 or workload["podManagementPolicy"] != "Parallel":
        wrong(f"{given}: the Pods must start together, and be evicted one by one")
    kept = [it["metadata"]["name"] for it in flat(objects) if "helm.sh/resource-policy" in it["metadata"].get("annotations", {})]
    if kept != ["orders-oncelog-0"]:
        wrong(f"{given}: only the first Pod's Service must outlive the way back to one replica, not {kept}")
    for replicas in (0, 1):
        fewer = render(chart, given | {"replicas": replicas})[0]
        together(given, fewer)
        for field in IMMUTABLE:
            if fewer["statefulset.yaml"][0]["spec"].get(field) != workload.get(field):
                wrong(f"{given}: scaling from {replicas} changes {field}, which is immutable")
    if render(chart, given | {"replicas": 5})[0]["statefulset.yaml"][0]["spec"]["template"] != workload["template"]:
        wrong(f"{given}: adding a broker would restart the others")
    return objects, notes


def relay_case(chart: helm.Chart, replicas: int) -> object:
    """Clients reach the relay at their usual addresses, and only the relay reaches the port for PROXY headers."""
    objects, _ = render(chart, clustered() | RELAY | GUARDED | {"replicas": replicas})
    where = f"the relay of {replicas} replicas"
    env = together(where, objects)
    taken(where, env, os.environ["BROKER_BIN"])
    config, relay = objects["relay.yaml"][1]["data"]["haproxy.cfg"], objects["relay.yaml"][2]["spec"]
    if relay["template"]["spec"]["serviceAccountName"] != "orders-oncelog-relay":
        wrong(f"{where} has the brokers' service account")
    ports = {port["name"]: port["containerPort"] for port in relay["template"]["spec"]["containers"][0]["ports"]}
    services = {it["metadata"]["name"]: it["spec"] for it in flat(objects) if it["kind"] == "Service"}
    sections = {"orders-oncelog": "frontend bootstrap"} | {f"orders-oncelog-{n}": f"listen broker-{n}" for n in range(replicas)}
    for name, section in sections.items():
        port = ports[services[name]["ports"][0]["targetPort"]]
        if services[name]["selector"] != relay["selector"]["matchLabels"] or f'{section}\n    bind "${{POD_IP}}:{port}"' not in config:
            wrong(f"{where}: the Service {name} does not lead to its section")
    for name, port in re.findall(r"(?m)^ +server \S+ ([^.]+)\S+:(\d+)", config):
        if int(port) not in [it["port"] for it in services[name]["ports"]] or not selected({"spec": services[name]}, objects["statefulset.yaml"][0]):
            wrong(f"{where}: {name}:{port} leads to no broker")
    rules = [rule for it in flat(objects) if it["kind"] == "NetworkPolicy" for rule in it["spec"]["ingress"]]
    senders = [rule["from"] for rule in rules if any(it["port"] in (9647, "kafka-proxy") for it in rule["ports"])]
    if senders != [[{"podSelector": relay["selector"]}]] or env["ONCELOG_LISTENERS__INTERNAL__PROXY_BIND"] != "0.0.0.0:9647":
        wrong(f"{where}: PROXY headers may come from {senders}")
    return objects


def racks(chart: helm.Chart) -> None:
    """A broker's rack is a value, or else a label of its Pod, unless the configuration has one."""

    def label(name: str) -> list[object]:
        return [{"fieldRef": {"fieldPath": f"metadata.labels['{name}']"}}]

    cases: list[tuple[dict[str, str], dict[str, str], list[object]]] = [
        ({}, {}, label("topology.kubernetes.io/zone")),
        ({"rackLabel": "row"}, {}, label("row")),
        ({"rack": "east"}, {}, ["east"]),
        ({"rackLabel": ""}, {}, []),
        ({}, {"rack": "west"}, ["west"]),
    ]
    for values, settings, expected in cases:
        given: dict[str, Any] = three()
        given |= {"cluster": given["cluster"] | values, "config": {"cluster": settings}}
        broker = render(chart, given)[0]["statefulset.yaml"][0]["spec"]["template"]["spec"]["containers"][0]
        found = [it.get("valueFrom", it.get("value")) for it in broker["env"] if it["name"] == "ONCELOG_CLUSTER__RACK"]
        if found != expected:
            wrong(f"{values} and {settings} give the rack {found}")
    # These variables may have a rack, which only a label that was asked for replaces.
    for values, count in (({}, 0), ({"rackLabel": "row"}, 1)):
        given = three()
        given |= {"cluster": given["cluster"] | values, "extraEnvFrom": [{"secretRef": {"name": "more"}}]}
        broker = render(chart, given)[0]["statefulset.yaml"][0]["spec"]["template"]["spec"]["containers"][0]
        if [it["name"] for it in broker["env"]].count("ONCELOG_CLUSTER__RACK") != count:
            wrong(f"{values} with extraEnvFrom do not give {count} racks")


def overrides(chart: helm.Chart) -> None:
    """The user's placement replaces the chart's, and a Pod's Service is as closed as the bootstrap Service."""
    spread = [{"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"}]
    nodes = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}}
    apart = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "rack"}]}}
    own, mixed = (
        render(chart, three() | given)[0]["statefulset.yaml"][0]["spec"]["template"]["spec"]
        for given in ({"affinity": apart, "topologySpreadConstraints": spread}, {"affinity": nodes})
    )
    if (own["affinity"], own["topologySpreadConstraints"]) != (apart, spread):
        wrong("the chart changes the user's anti-affinity or spread")
    if set(mixed["affinity"]) != {"nodeAffinity", "podAntiAffinity"} or not mixed["topologySpreadConstraints"]:
        wrong("a node affinity must not end the spread")
    annotations = {"private": "true", "ip": "10.0.0.1", "external-dns.alpha.kubernetes.io/hostname": "k.example.com"}
    service = {"annotations": annotations, "loadBalancerSourceRanges": ["10.0.0.0/8"]}
    given = outside(service, advertised="k{ordinal}.example.com", annotations={"ip": "", "name": "k{ordinal}"})
    last = render(chart, three() | given)[0]["services.yaml"][-1]
    if (last["metadata"]["annotations"], last["spec"]["loadBalancerSourceRanges"]) != ({"private": "true", "name": "k2"}, ["10.0.0.0/8"]):
        wrong(f"a Pod's external Service inherits the wrong things: {last}")
    shown("overrides for several replicas", 3)


# The values under `resources`, the cache's size, and the ephemeral-storage that a broker then requests.
DISKS = [
    ({}, "4Gi", "9216Mi"),
    ({"requests": None}, "512Mi", "2048Mi"),
    ({"requests": {"ephemeral-storage": 0}}, "4Gi", 0),
    ({"limits": {"ephemeral-storage": "5Gi"}}, "4Gi", None),
]


def disks(chart):
    for resources, cache, expected in DISKS:
        (brokers,) = render(chart, clustered(cacheSize=cache) | {"resources": resources})[0]["statefulset.yaml"]
        requests = brokers["spec"]["template"]["spec"]["containers"][0]["resources"].get("requests", {})
        if requests.get("ephemeral-storage") != expected:
            wrong(f"with {resources} and a cache of {cache}, a broker requests {requests}")
    shown("requests for the cache", len(DISKS))


def reuse_values(chart):
    """Console, security and cluster mode, also as `helm upgrade --reuse-values` renders them for a chart without them."""
    with tempfile.TemporaryDirectory() as temporary:
        copy = pathlib.Path(temporary) / "oncelog"
        shutil.copytree(CHART, copy)
        older = values(copy / "values.yaml")
        del older["console"], older["networkPolicy"]["console"], older["cluster"], older["relay"]
        del older["security"], older["test"]["user"], older["test"]["clientCertSecret"]
        del older["listeners"]["external"]["perPod"]
        for listener in older["listeners"].values():
            del listener["protocol"], listener["clientAuth"]
        (copy / "values.yaml").write_text(yaml.safe_dump(older))
        with helm.Chart.load(copy) as reused:
            for case in CONSOLES:
                if console_case(chart, *case) != console_case(reused, *case):
                    wrong(f"{case[0]} gives something else with --reuse-values")
            for case in SECURED:
                if security_case(chart, *case) != security_case(reused, *case):
                    wrong(f"{case[0]} gives something else with --reuse-values")
            for case in CLUSTERS:
                if cluster_case(chart, *case) != cluster_case(reused, *case):
                    wrong(f"{case[0]} gives something else with --reuse-values")
            for case in REPLICAS:
                if replicas_case(chart, *case) != replicas_case(reused, *case):
                    wrong(f"{case[0]} gives something else with --reuse-values")
            for replicas in (1, 3, 5):
                if relay_case(chart, replicas) != relay_case(reused, replicas):
                    wrong(f"the relay of {replicas} replicas is another with --reuse-values")
    shown("sets of several replicas, also with reused values", len(REPLICAS))
    shown("clusters, also with reused values", len(CLUSTERS))
    shown("kinds of security, also with reused values", len(SECURED))
    shown("consoles, also with reused values", len(CONSOLES))


def vanished(chart: helm.Chart) -> None:
    """OncelogDown has a namespace without any target, and asks only for labels that the scrape is known to set."""
    own = 'absent(up{job="oncelog", namespace="shop", pod=~"(orders-oncelog-[0-9]+)?"})'
    cases = [
        ({"serviceMonitor": {"enabled": True}}, own),
        ({"podMonitor": {"enabled": True}}, own),
        ({}, 'label_replace(absent(up{job="oncelog"}), "namespace", "shop", "", "")'),
    ]
    for monitor, wanted in cases:
        objects, _ = render(chart, {"metrics": monitor | {"prometheusRule": {"enabled": True}}})
        rules = [rule for group in objects["prometheusrule.yaml"][0]["spec"]["groups"] for rule in group["rules"]]
        expr = next(rule["expr"] for rule in rules if rule.get("alert") == "OncelogDown")
        if not expr.endswith(wanted):
            wrong(f"OncelogDown with {monitor} is {expr}")
    shown("forms of OncelogDown", len(cases))


def dashboards(chart: helm.Chart) -> None:
    """Each dashboard arrives whole, and fits the annotation in which a client-side apply keeps its object."""
    given = {"enabled": True, "grafanaDashboard": {"enabled": True}, "consoleUrl": "https://console.example/"}
    objects, _ = render(chart, {"metrics": {"dashboards": given}})
    paths = sorted(CHART.glob("files/dashboards/*.json"))
    for path, plain, operated in zip(paths, objects["dashboards.yaml"], objects["grafanadashboards.yaml"], strict=True):
        wanted = json.loads(path.read_text().replace("http://localhost:9645", "https://console.example"))
        for document, text in ((plain, plain["data"][f"oncelog-{path.name}"]), (operated, operated["spec"]["json"])):
            if json.loads(text) != wanted:
                wrong(f"the {document['kind']} of {path.name} differs from the file")
            if len(json.dumps(document)) > MAX_APPLIED_BYTES:
                wrong(f"the {document['kind']} of {path.name} has {len(json.dumps(document))} bytes")
    shown("dashboards", len(paths))


def example_jobs() -> None:
    for name in ("audit", "backup"):
        *_, job = yaml.safe_load_all(pathlib.Path(f"examples/{name}-cronjob.yaml").read_text())
        valid(f"the example {name}", job, OLDEST)
        restricted(f"the example {name}", job["spec"]["jobTemplate"]["spec"]["template"]["spec"])


def main():
    if sys.argv[1:] not in ([], ["--update"]):
        sys.exit("usage: conformance/run chart [--update]")
    generated()
    example_jobs()
    with helm.Chart.load(CHART) as chart:
        lint()
        rendered(chart)
        refused(chart)
        upgrade(chart)
        from_a_registry()
        reuse_values(chart)
        scrapes(chart)
        admin_port(chart)
        overrides(chart)
        racks(chart)
        disks(chart)
        vanished(chart)
        dashboards(chart)
        # Renders as a subchart, with the longest release name that Helm accepts.
        longest = {"global": {"a": 1}, "enabled": True, "console": PUBLISHED} | three() | outside(advertised="{pod_name}")
        for document in flat(render(chart, longest, name="a" * 53)[0]):
            if len(document["metadata"]["name"]) > 61:
                wrong(f"{document['metadata']['name']} is too long for a Service or the Pod of a StatefulSet")
    print(f"chart {'FAILED' if problems else 'passed'}: {sum(counts.values())} checked, {len(problems)} failed")
    sys.exit(1 if problems else 0)


main()
