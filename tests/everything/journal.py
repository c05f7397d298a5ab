"""The journal of a run: its seed, the results of test files, and the causes of failures. One JSON object a line."""

import hashlib
import os
from collections.abc import Iterable
from pathlib import Path

import msgspec
from msgspec import Struct


class Seed(Struct, tag="seed"):
    seed: int


class Result(Struct, tag="result", omit_defaults=True):
    """One run of a file. `code` identifies the commit's code, and `tests` the set of tests that ran."""

    part: str
    file: str
    commit: str
    code: str
    log: str = ""
    failure: str = ""
    tests: str = ""
    passed: int = 0
    skipped: int = 0
    seconds: float = 0
    cpu_seconds: float = 0


class Cause(Struct, tag="cause"):
    """Explains the earlier failures of a file."""

    file: str
    text: str


Entry = Seed | Result | Cause


def digest(lines: Iterable[str]) -> str:
    return hashlib.sha256("\n".join(sorted(lines)).encode()).hexdigest()[:12]


def append(journal: Path, *entries: Entry) -> None:
    """Add entries in one write, as several processes share the journal."""
    with journal.open("ab") as file:
        file.write(msgspec.json.Encoder().encode_lines(entries))
        file.flush()
        os.fsync(file.fileno())


def read(journal: Path) -> list[Entry]:
    """Exits if a line is damaged: it may have been a failure."""
    entries = list[Entry]()
    for number, line in enumerate(journal.read_bytes().splitlines() if journal.exists() else (), 1):
        try:
            entries.append(msgspec.json.decode(line, type=Entry))
        except msgspec.DecodeError as error:
            raise SystemExit(f"{journal}:{number}: {error}; fix or delete that line") from None
    return entries
