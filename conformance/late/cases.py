"""What the programs do, and which of their requests the proxy holds back."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from late.drivers import WITHOUT_API_VERSIONS, Client
from late.proxy import Kind

# The request is held in the first of these transactions, and delivered in the next two. The last one would commit
# whatever the request has left behind, and fails if it has fenced the producer.
FIRST, SECOND, THIRD, LAST = range(4)
# The steps of the first transaction that send a record. The third one's batch is not the first of its partition.
SEND_0, SEND_1, SEND_0_AGAIN = "send 0 a", "send 1 b", "send 0 c"


@dataclass(frozen=True)
class Step:
    transaction: int
    action: str

    def __str__(self) -> str:
        return f"`{self.action}` of transaction {self.transaction}"


@dataclass(frozen=True)
class Point:
    """The request is delivered before the first request of this step, or its first one of this kind."""

    step: Step
    kind: Kind | None = None

    def __str__(self) -> str:
        return str(self.step) if self.kind is None else f"{self.kind.name} in {self.step}"


@dataclass(frozen=True)
class Way:
    """How the request reaches a broker."""

    # The port of another broker than the one that the client has chosen.
    detour: int | None = None
    opens_connection: bool = False

    def __str__(self) -> str:
        return " to a follower" * bool(self.detour) + " over a new connection" * self.opens_connection


def ways_of(client: Client, detours: Sequence[int | None] = (None,)) -> list[Way]:
    openings = (False, True) if client.library in WITHOUT_API_VERSIONS else (False,)
    return [Way(detour, opens) for detour in detours for opens in openings]


@dataclass(frozen=True)
class Case:
    held: Kind
    # It is the first of its kind from this action of the first transaction on.
    since: str
    # How the first three transactions end, unless a call fails.
    ends: tuple[str, str, str]
    # Until the first transaction is over, no request of this kind arrives, so that the client has to give it up.
    lost: Kind | None = None
    # Whether the program stops waiting for the call, and aborts.
    is_hasty: bool = False
    # Whether the library skips the sequence numbers of the batch, so that its later ones fail on any broker.
    leaves_gap: bool = False

    def __str__(self) -> str:
        loss = "" if self.lost is None else f", {self.lost.name} given up{' in haste' * self.is_hasty}"
        return f"{self.held.name} from `{self.since}`{loss} ({', '.join(self.ends)})"

    def actions(self, transaction: int) -> list[str]:
        if transaction == LAST:
            return ["begin", SEND_0, "commit"]
        if transaction != FIRST:
            return ["begin", SEND_0, SEND_1, "offsets", self.ends[transaction]]
        if self.since == "init":
            return []
        return ["begin", SEND_0, SEND_1, SEND_0_AGAIN, "offsets", self.ends[FIRST]]


COMMITS = ("commit", "commit", "abort")
ABORTS = ("abort", "commit", "abort")
PARTITIONS, OFFSETS, OFFSET_COMMIT = Kind.AddPartitionsToTxn, Kind.AddOffsetsToTxn, Kind.TxnOffsetCommit
WITHIN = {PARTITIONS: SEND_1, Kind.Produce: SEND_0_AGAIN, OFFSETS: "offsets", OFFSET_COMMIT: "offsets"}

REPEATED = [
    Case(Kind.InitProducerId, "init", COMMITS),
    *(Case(kind, since, ends) for kind, since in WITHIN.items() for ends in (COMMITS, ABORTS)),
    *(
        Case(Kind.EndTxn, end, (end, *later))
        for end in ("commit", "abort")
        for later in (("commit", "abort"), ("abort", "commit"))
    ),
]


def given_up(kind: Kind, since: str | None = None, is_hasty: bool = False) -> Case:
    """The program wants to commit, and aborts when a call has failed."""
    return Case(kind, since or WITHIN[kind], COMMITS, kind, is_hasty)


BATCHES = [given_up(Kind.Produce, SEND_1), given_up(Kind.Produce)]
AT_COMMIT = [given_up(OFFSETS), given_up(OFFSET_COMMIT), given_up(Kind.EndTxn, "commit")]
# After a batch has failed, the client asks for a new epoch.
NEW_EPOCH = Case(Kind.InitProducerId, SEND_0_AGAIN, COMMITS, Kind.Produce)
# A library repeats the kinds that are missing here for as long as its transaction lasts.
GIVEN_UP = {
    "librdkafka": [
        given_up(Kind.Produce, SEND_1, is_hasty=True),
        *(given_up(kind, is_hasty=True) for kind in WITHIN if kind != PARTITIONS),
    ],
    "java": [*BATCHES, NEW_EPOCH],
    "franz-go": [*AT_COMMIT, Case(Kind.InitProducerId, "commit", COMMITS, Kind.EndTxn)],
    "sarama": [*BATCHES, NEW_EPOCH, given_up(PARTITIONS), *AT_COMMIT],
    # It gives up the other kinds at once, also in the cases in which all others repeat them.
    "kafkajs": [*BATCHES, given_up(PARTITIONS)],
    "aiokafka": [],
    "platformatic": [*BATCHES, given_up(PARTITIONS), *AT_COMMIT],
    "old-franz-go": AT_COMMIT,
    "old-sarama": [*(replace(case, leaves_gap=True) for case in BATCHES), given_up(PARTITIONS), *AT_COMMIT],
    "kafka-python": BATCHES,
}


def cases_of(client: Client) -> list[Case]:
    def applies(case: Case) -> bool:
        if client.version == 2 and (case.held in (PARTITIONS, OFFSETS) or case == NEW_EPOCH):
            return False
        # To abort after a failed commit, franz-go asks for a new epoch. Version 1 then fences it, as Kafka does.
        if client.library.endswith("franz-go") and client.version == 1 and case.lost == Kind.EndTxn:
            return False
        # Its repeat opens a connection and is refused, and it hangs after any error code for its offsets.
        if client.library == "kafka-python" and case.held == OFFSET_COMMIT:
            return False
        sends_offsets_with_commit = client.library.endswith(("franz-go", "sarama"))
        return not (sends_offsets_with_commit and case.since == "offsets" and case.ends[FIRST] == "abort")

    return list(filter(applies, REPEATED + GIVEN_UP[client.library]))


def sample_of(case: Case) -> list[Point]:
    """Returns the two points of the next transaction at which the request would do the most harm."""
    end = Point(Step(SECOND, case.ends[SECOND]), Kind.EndTxn)
    if case.held == Kind.Produce:
        # Its partition has just been added, and the next batch may have the same sequence number.
        before_own = Point(Step(SECOND, SEND_1 if case.since == SEND_1 else SEND_0), Kind.Produce)
        return [before_own] if case.leaves_gap else [before_own, end]
    return [Point(Step(SECOND, SEND_1)), end]
