"""A broker's commands, console and metrics, as an operator uses them."""

import os
import subprocess
import urllib.request

import launch
from checks import WAIT_S
from frameworks.rest import call
from frameworks.scenarios import WORK, check


def oncelog(broker, *words):
    command = [os.environ["BROKER_BIN"], *words, "--bootstrap", broker.address]
    done = subprocess.run(command, capture_output=True, env=launch.ENVIRONMENT, cwd=WORK, timeout=WAIT_S, check=False)
    check(done.returncode == 0, f"{words} has failed: {done.stderr}")
    return done.stdout.decode(errors="replace")


def console(broker, path, change=None):
    address = [it for it in broker.leader.settings if it.startswith("console.bind=")][-1].partition("=")[2]
    headers = {"Origin": f"http://{address}", "X-Oncelog-Operator": "conformance"}
    response = call("POST" if change else "GET", f"http://{address}/v1/{path}", change, headers)
    check(response.status == 200, f"{path}: {response}")
    return response.body


def metric(broker, series):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(f"http://{broker.leader.admin_address}/metrics", timeout=WAIT_S) as page:
        lines = page.read().decode().splitlines()
    return next((float(line.split()[-1]) for line in lines if line.startswith(f"{series} ")), None)
