"""A run is one producer that plays one case. Its name is also its client id, transactional id and group."""

import asyncio
import random
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field

from checks import WAIT_S, CheckFailed
from late.cases import FIRST, LAST, SECOND, THIRD, Case, Point, Step, Way
from late.drivers import Driver
from late.proxy import Held, Kind

IN_PARTITIONS = 32
INIT_ATTEMPTS = 20


@dataclass
class Transaction:
    records: list[str] = field(default_factory=list)
    offsets: dict[int, int] = field(default_factory=dict)
    # What the program was told. A commit that has failed may have succeeded, which makes this `None`.
    is_committed: bool | None = False


class Program:
    """Plays transactions as an application would, and keeps what it was told."""

    def __init__(self, name: str, driver: Driver, is_impatient: bool = False) -> None:
        self.name, self.driver = name, driver
        self.init = f"init {'impatient' if is_impatient else 'patient'}"
        self.step = Step(FIRST, "init")
        self.transactions: list[Transaction] = []
        self.errors: dict[Step, str] = {}

    def __str__(self) -> str:
        return self.name

    async def act(self, step: Step, order: str) -> bool:
        self.step = step
        try:
            error = await self.driver.order(self.name, order)
        except CheckFailed as stall:
            raise CheckFailed(f"{self}: {step}: {stall}; {self.errors}") from None
        if error is not None:
            self.errors[step] = error
        return error is None

    async def start(self, number: int = FIRST) -> None:
        """Some libraries fail while the transaction of the last producer is being aborted."""
        for _ in range(INIT_ATTEMPTS):
            if await self.act(Step(number, "init"), self.init):
                return
            await self.close()
        raise CheckFailed(f"{self} does not start: {self.errors}")

    async def close(self) -> None:
        await self.driver.order(self.name, "close")

    async def transact(self, actions: list[str]) -> None:
        """After an error it aborts. If that fails too, a new producer ends the transaction."""
        number = len(self.transactions)
        transaction = Transaction()
        self.transactions.append(transaction)
        for action in actions:
            order = action
            if action.startswith("send"):
                _, partition, letter, *haste = action.split()
                transaction.records.append(f"{self.name}:{number}{letter}")
                order = " ".join(["send", partition, transaction.records[-1], *haste])
            elif action == "offsets":
                # All transactions share the first partition, where an old offset could replace a newer one.
                own = 1 + number % (IN_PARTITIONS - 1)
                transaction.offsets = dict.fromkeys((0, own), number + 1)
                order = f"offsets {own} {number + 1}"
            succeeded = await self.act(Step(number, action), order)
            if action == "commit":
                transaction.is_committed = succeeded or None
            if not succeeded:
                if action == "abort" or not await self.act(Step(number, "abort"), "abort"):
                    await self.close()
                    await self.start(number)
                break

    def damage(self, records: Counter[str], offsets: Mapping[int, int]) -> list[str]:
        """Compares what a `read_committed` consumer gets, and the group's offsets, with what the program was told."""
        found = []
        expected: dict[int, int] = {}
        for number, transaction in enumerate(self.transactions):
            counts = [records[record] for record in transaction.records]
            if any(counts) and not all(counts):
                found.append(f"transaction {number} is torn")
            if any(counts) and transaction.is_committed is False:
                found.append(f"transaction {number} was aborted and is read")
            if not all(counts) and transaction.is_committed:
                found.append(f"transaction {number} has lost a record")
            if any(count > 1 for count in counts):
                found.append(f"transaction {number} has a duplicate")
            if transaction.is_committed or (transaction.is_committed is None and any(counts)):
                expected |= transaction.offsets
        if offsets != expected:
            found.append(f"the group's offsets are {offsets} instead of {expected}")
        return found


class HonestProgram(Program):
    """Commits and aborts at random. It is also the proxy's fault for its client, which only delays requests."""

    detour = None

    def __init__(self, name: str, driver: Driver, seed: int, delay_s: float) -> None:
        super().__init__(name, driver)
        self.choices, self.delays = random.Random(seed), random.Random(seed)
        self.delay_s = delay_s

    async def passes(self, kind: Kind) -> bool:
        await asyncio.sleep(self.delays.uniform(0, self.delay_s))
        return True

    def keeps(self, kind: Kind, held: Held) -> bool:
        return False

    async def act(self, step: Step, order: str) -> bool:
        if order == "abort":
            # The abort meets its batches in the library's queue, on their way, or acknowledged.
            await asyncio.sleep(self.choices.uniform(0, 0.01 + 2 * self.delay_s))
        return await super().act(step, order)

    async def play(self, transactions: int) -> None:
        await self.start()
        choose = self.choices
        while len(self.transactions) < transactions and not self.errors:
            haste = choose.choice(["", " hastily"])
            sends = [f"send {choose.randrange(2)} {letter}{haste}" for letter in "abcd"[: choose.randint(1, 4)]]
            offsets = choose.choice([[], ["offsets"]])
            await self.transact(["begin", *sends, *offsets, "abort" if choose.random() < 0.7 else "commit"])
        await self.close()


class Run(Program):
    """It is also the proxy's fault for its client. A run without a point is a *baseline*, and delivers nothing."""

    def __init__(self, name: str, driver: Driver, case: Case, point: Point | None, way: Way) -> None:
        super().__init__(name, driver, is_impatient=case.lost is not None)
        self.case, self.point, self.way = case, point, way
        self.detour = way.detour
        self.held: Held | None = None
        self.is_armed = False
        self.has_held = asyncio.Event()
        self.delivery: asyncio.Task[bool] | None = None
        # Each request of the next two transactions, and the step after them.
        self.points: list[Point] = []

    def __str__(self) -> str:
        when = f"delivered before {self.point}" if self.point else "never delivered"
        return f"{self.name}: {self.case}, {when}{self.way}"

    async def passes(self, kind: Kind) -> bool:
        if self.step.transaction == FIRST:
            return not (self.is_armed and (kind == self.case.lost or (kind == self.case.held and not self.held)))
        point = Point(self.step, kind)
        if self.step.transaction != LAST and point not in self.points:
            self.points.append(point)
        await self._reach(point)
        return True

    def keeps(self, kind: Kind, held: Held) -> bool:
        if self.held or kind != self.case.held:
            return False
        self.held = held
        self.has_held.set()
        return True

    async def _reach(self, point: Point) -> None:
        if point == self.point and self.held and not self.delivery:
            self.delivery = asyncio.create_task(self.held.deliver(self.way.opens_connection))
        if self.delivery:
            await self.delivery

    async def act(self, step: Step, order: str) -> bool:
        await self._reach(Point(step))
        if step == Step(FIRST, self.case.since):
            self.is_armed = True
            if self.case.is_hasty:
                await super().act(step, f"{order} hastily")
                await asyncio.wait_for(self.has_held.wait(), WAIT_S)
                return False
        return await super().act(step, order)

    async def play_first(self) -> None:
        await self.start()
        await self.transact(self.case.actions(FIRST))
        if not self.held:
            raise CheckFailed(f"no request was held in {self}: {self.errors}")

    async def play_rest(self) -> None:
        for number in (SECOND, THIRD, LAST):
            await self.transact(self.case.actions(number))
        self.points.append(Point(Step(LAST, "begin")))
        await self.close()
        assert self.held
        self.held.upstream.writer.close()

    def is_undone(self) -> bool:
        """Whether a batch that was given up has failed the transaction that it arrived in. The broker may store such a
        batch, and then refuses the program's own."""
        if self.case.held != Kind.Produce or self.case.lost is None:
            return False
        return any(self._is_send_at_delivery(step) for step in self.errors)

    def _is_send_at_delivery(self, step: Step) -> bool:
        return self.point is not None and step == self.point.step and step.action.startswith("send")

    def faults(self, baseline: "Run") -> list[str]:
        """The dropped connection explains the errors of the first transaction, which ends before the delivery."""
        excused = [step for step in self.errors if step.transaction == FIRST]
        excused += baseline.errors if self.case.leaves_gap else []
        excused += filter(self._is_send_at_delivery, self.errors if self.is_undone() else [])
        found = [f"{step} has failed: {error}" for step, error in self.errors.items() if step not in excused]
        if self.point and not self.delivery:
            found.append("the request was not delivered")
        return found
