"""Obeys each order on a thread of its own, for the libraries whose calls block."""

import os
import sys
import threading
from collections.abc import Callable


def serve(obey: Callable[[str, list[str]], None]) -> None:
    def answer(name: str, *order: str) -> None:
        result = "ok"
        try:
            obey(name, list(order))
        except Exception as failure:
            result = f"error {failure!r}"
        os.write(sys.stdout.fileno(), f"{name} {result}\n".encode())

    for line in sys.stdin:
        threading.Thread(target=answer, args=line.split(), daemon=True).start()
    os._exit(0)
