"""Reads what one pipeline reports, and finds out what an event did to it. README.md describes the lines."""

import itertools
from dataclasses import dataclass

PARTITIONS = 3


@dataclass
class Outcome:
    hangs: bool
    longest_gap_s: float
    # The time from when the broker could serve until a new record had passed each partition. None if none did.
    recovery_s: float | None
    errors: list[str]
    aborts: int
    rebalances: int
    lost: list[int]
    duplicates: list[int]

    def harm(self):
        """Describes each kind of harm that the application has suffered."""
        found = {}
        if self.hangs:
            found["hang"] = "it hangs"
        if self.errors:
            found["error"] = f"{len(self.errors)} errors, such as {list(dict.fromkeys(self.errors))[:3]}"
        if self.rebalances:
            found["rebalance"] = f"{self.rebalances} rebalances"
        if self.lost:
            found["loss"] = f"{len(self.lost)} records are lost, such as {self.lost[:5]}"
        if self.duplicates:
            found["duplicate"] = f"{len(self.duplicates)} records have two results, such as {self.duplicates[:5]}"
        return found


class Report:
    """All times are Unix times. A record is known by its number, and is in the partition `number % PARTITIONS`."""

    def __init__(self, path):
        path.touch()
        self._file = path.open()
        self._unfinished_line = ""
        self.acknowledged_at = {}
        # When the reader first got each record's result, and the offsets at which it got one.
        self.read_at = {}
        self.result_offsets = {}
        # These hold pairs of a time and a text.
        self.remarks = {"assigned": [], "abort": [], "error": []}

    def close(self):
        self._file.close()

    def catch_up(self):
        *lines, self._unfinished_line = (self._unfinished_line + self._file.read()).split("\n")
        for line in lines:
            time, kind, *words = line.split()
            if kind == "acknowledged":
                self.acknowledged_at[int(words[0])] = float(time)
            elif kind == "result":
                number = int(words[0])
                self.read_at.setdefault(number, float(time))
                self.result_offsets.setdefault(number, set()).add(int(words[1]))
            else:
                self.remarks[kind].append((float(time), " ".join(words)))

    def remarks_since(self, kind, since):
        return [text for time, text in self.remarks[kind] if time >= since]

    def flows_at(self, since):
        """Returns when each partition had delivered a record that was acknowledged after `since`, or None."""
        first_read_at = {}
        for number, time in self.read_at.items():
            if self.acknowledged_at.get(number, 0) > since:
                first_read_at.setdefault(number % PARTITIONS, time)
        if len(first_read_at) < PARTITIONS:
            return None
        return max(first_read_at.values())

    def skipped(self):
        """Returns the acknowledged records without a result, although a later one of their partition has one."""
        newest = [0] * PARTITIONS
        for number in self.read_at:
            newest[number % PARTITIONS] = max(newest[number % PARTITIONS], number)
        unread = self.acknowledged_at.keys() - self.read_at.keys()
        return {number for number in unread if number < newest[number % PARTITIONS]}

    def duplicates(self):
        """A reader that goes back to its committed offset gets a result again, but at the same offset."""
        return [number for number, offsets in self.result_offsets.items() if len(offsets) > 1]

    def longest_gap_s(self, began, ended):
        """Returns the longest time without a result in one partition, among those that end after `began`."""
        longest_s = 0
        for partition in range(PARTITIONS):
            times = [time for number, time in self.read_at.items() if number % PARTITIONS == partition]
            for earlier, later in itertools.pairwise([*times, ended]):
                if later > began:
                    longest_s = max(longest_s, later - earlier)
        return longest_s
