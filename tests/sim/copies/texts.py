"""Reads Covey's texts as a person would, and checks what they must not say."""

import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from tests.sim.checkers import InvariantViolation
from tests.sim.copies.storage import Copy

_ONE = (
    r"covey (?:trash restore(?: [a-f0-9]{12})+|volume use [a-z]+ --node w\d+|service recover [a-z]\w*"
    r"|backup restore(?: --force| --node w\d+)* [a-z][\w.:]*\w|node recover (?:--replace \w+ )?w\d+"
    r"|volume backup --node w\d+ [a-z]+ \| covey volume restore --node w\d+ [a-z]+"
    r"|(?<=together, which loses nothing \(covey )volume move [a-z]+ --to w\d+(?: --from w\d+)?"
    r"|service start --empty [a-z][\w.]*\w)"
)
_COMMAND = re.compile(f"{_ONE}(?: && {_ONE})*")
_MOMENT = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?= UTC)")
_ALSO_TAKES = re.compile(r"\), which also takes volume (\w+) from")
_NO_BACKUP = re.compile(r"\bno (known |scheduled )?backup")
EMPTY, MOVE = "covey service start --empty", "covey volume move"


class Hint(NamedTuple):
    """A command in a text. `at_ns` is the moment that stands before it, or 0."""

    command: str
    at_ns: int
    is_for_later: bool = False
    also_takes: str = ""


def hints_in(text: str) -> Iterator[Hint]:
    start = 0
    for match in _COMMAND.finditer(text):
        moments = _MOMENT.findall(text, start, match.start())
        at_s = datetime.fromisoformat(moments[-1]).replace(tzinfo=UTC).timestamp() if moments else 0
        start = match.end()
        at_ns = 0 if match.group().startswith(EMPTY) else int(at_s) * 10**9
        also = _ALSO_TAKES.match(text, start)
        is_for_later = text.startswith(") once it can be reached", start)
        yield Hint(match.group(), at_ns, is_for_later, also[1] if also else "")


def names_a_copy(text: str) -> bool:
    return any(not each.command.startswith(EMPTY) for each in hints_in(text))


def mentions(text: str, words: Sequence[str]) -> bool:
    return any(re.search(rf"\b{each}\b", text) for each in words)


def check_no_false_loss(text: str) -> None:
    """Check a problem of a volume that the operator has just recovered."""
    if "lacks the data that it had" in text and "--replace" in text:
        raise InvariantViolation(f"(d) a false alarm after a recovery: {text}")


def check_text(text: str, copies: Sequence[Copy]) -> None:
    """Check a text about a volume that a service waits for. `copies` can be reached, and have writes that it lacks."""
    if copies and not names_a_copy(text) and (EMPTY in text or _NO_BACKUP.search(text)):
        raise InvariantViolation(f"(b) a text does not name {copies[0]}: {text}")
