"""Calls to a framework's HTTP interface on loopback."""

import json
import urllib.error
import urllib.request
from typing import Any, NamedTuple

from checks import WAIT_S

_DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Response(NamedTuple):
    status: int
    body: Any


def call(method: str, url: str, body: object = None, headers: dict[str, str] | None = None) -> Response:
    """The status is 0 if no server answers. A body that is not JSON is returned as text."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json", **(headers or {})}, method=method)
    try:
        with _DIRECT.open(request, timeout=WAIT_S) as response:
            status, text = response.status, response.read().decode()
    except urllib.error.HTTPError as refusal:
        status, text = refusal.code, refusal.read().decode()
    except OSError as failure:
        return Response(0, str(failure))
    try:
        return Response(status, json.loads(text))
    except json.JSONDecodeError:
        return Response(status, text)
