"""Uses a console as its page does: loads the page and its script, then creates a topic.

    console.py URL writable     the topic must be created
    console.py URL read-only    it must be refused, with the name of the setting
    console.py URL closed       nothing may listen there
"""

import http.client
import json
import re
import sys
import urllib.parse
import uuid


def ask(url, body=None):
    """Status and body of the answer to a GET, or to a POST of `body`."""
    parts = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(parts.netloc, timeout=10)
    if body is None:
        connection.request("GET", parts.path)
    else:
        headers = {"Origin": f"http://{parts.netloc}", "Content-Type": "application/json", "X-Oncelog-Operator": "check"}
        connection.request("POST", parts.path, json.dumps(body), headers)
    answer = connection.getresponse()
    return answer.status, answer.read().decode(errors="replace")


def state(url):
    """Returns "writable", "read-only", "closed" or a description of the problem."""
    try:
        status, page = ask(f"{url}/")
    except ConnectionRefusedError:
        return "closed"
    script = re.search(r'<script type="module" src="([^"]+)"', page)
    if status != 200 or not script:
        return f"without its page ({status} {page[:200]})"
    status, _ = ask(urllib.parse.urljoin(f"{url}/", script[1]))
    if status != 200:
        return f"without {script[1]} ({status})"
    status, said = ask(f"{url}/v1/topics", {"name": f"console-{uuid.uuid4().hex}", "partitions": 1})
    if status == 403 and "console.read_only" in said:
        return "read-only"
    return "writable" if status in (200, 201) else f"unable to create a topic ({status} {said[:200]})"


def main():
    match sys.argv[1:]:
        case [url, "writable" | "read-only" | "closed" as wanted]:
            found = state(url)
            if found != wanted:
                sys.exit(f"{url} is {found}, but must be {wanted}")
            print(f"{url} is {found}")
        case _:
            sys.exit(__doc__)


main()
