"""The application: concurrent writers to the outbox, which lock their key first as the page demands."""

import random
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

import psycopg

KEYS = [f"key-{number}".encode() for number in range(24)]
COUNT = """INSERT INTO counters VALUES (%s, 1) ON CONFLICT (key)
           DO UPDATE SET events = counters.events + 1 RETURNING events"""
OVERTAKEN = "SELECT FROM written WHERE id > %s AND id NOT IN (SELECT id FROM outbox) LIMIT 1"


def write(db: psycopg.Connection, key: bytes, note: str = "") -> int:
    """Adds the key's next event to the open transaction, and returns its id."""
    [(number,)] = db.execute(COUNT, [key])
    event = [key, f"{number}{note}".encode()]
    [(row,)] = db.execute("INSERT INTO outbox (key, value) VALUES (%s, %s) RETURNING id", event)
    db.execute("INSERT INTO written VALUES (%s, %s, %s)", [row, *event])
    return row


class Writers:
    """`overtaken` has the ids that committed after a higher one had been published."""

    def __init__(self, url: str) -> None:
        self.overtaken: list[int] = []
        self.rolled_back: list[int] = []
        self._url, self._stop = url, Event()

    @contextmanager
    def running(self, seed: int) -> Iterator[None]:
        with ThreadPoolExecutor(4) as pool:
            # The first writer is slow to commit.
            jobs = [pool.submit(self._work, random.Random(f"{seed} {number}"), number == 0) for number in range(4)]
            try:
                yield
            finally:
                self._stop.set()
                for job in jobs:
                    job.result()

    def _work(self, chance: random.Random, is_slow: bool) -> None:
        while not self._stop.wait(0.1):
            try:
                with psycopg.connect(self._url) as db:
                    while not self._stop.wait(chance.uniform(0, 0.05)):
                        self._transact(db, chance, is_slow)
            except psycopg.OperationalError:
                continue  # PostgreSQL restarts, and `written` tells whether the last commit has counted.

    def _transact(self, db: psycopg.Connection, chance: random.Random, is_slow: bool) -> None:
        rolls_back = chance.random() < 0.15
        # The slow writer has few keys, or all others would soon wait for it. Sorted keys cannot deadlock.
        keys = [chance.choice(KEYS[:2])] if is_slow else sorted(chance.choices(KEYS, k=chance.randint(1, 3)))
        rows = [write(db, key, " rolled back" if rolls_back else "") for key in keys]
        time.sleep(chance.uniform(0.1, 0.5) if is_slow else chance.uniform(0, 0.01))
        if rolls_back:
            db.rollback()
            self.rolled_back += rows
            return
        is_overtaken = is_slow and db.execute(OVERTAKEN, rows).rowcount
        db.commit()
        if is_overtaken:
            self.overtaken += rows
