"""Corrupts log files as a failing disk would."""

import pathlib

# After the header of the first batch, which is 61 bytes long.
FIRST_RECORD = 65


def log(data: pathlib.Path, topic: str) -> pathlib.Path:
    """The first segment of a topic's first partition."""
    return data / f"{topic}-0" / f"{0:020}.log"


def damage(file: pathlib.Path, at: int = FIRST_RECORD) -> bytes:
    """Changes one byte and returns the original content."""
    sound = file.read_bytes()
    file.write_bytes(sound[:at] + bytes([sound[at] ^ 0xFF]) + sound[at + 1 :])
    return sound
