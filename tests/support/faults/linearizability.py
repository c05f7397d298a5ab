"""A linearizability checker for the history of one register.

    check([Operation("write", "a", 0, 5), Operation("read", "a", 3, 9)])    # raises NotLinearizable

An operation takes effect at one instant between its start and its end. The search looks for an order of these instants
in which every read returns the last write (Wing and Gong, 1993), and memoizes visited states: the same set of
operations with the same register value is explored once (Lowe, 2017). Reads and writes of unique values need no search.

An operation with an unknown outcome has `ended` NEVER: it may take effect at any time after its start, or never. It is
dropped if no one saw its value. Operations that certainly failed do not belong in a history. The check is weaker if
values are not unique. Registers are checked separately, because linearizability is local (Herlihy and Wing, 1990).
"""

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Literal

NEVER = math.inf
_STATES_MAX = 2_000_000


class NotLinearizable(AssertionError):
    """No sequential order of the operations explains their results."""


@dataclass(frozen=True, slots=True)
class Operation:
    """One operation with its result. A swap is a compare-and-swap that replaces `found` by `value`."""

    kind: Literal["read", "write", "swap"]
    value: str
    began: float
    ended: float
    found: str = ""
    who: str = ""

    def __str__(self) -> str:
        what = f"{self.found!r} -> {self.value!r}" if self.kind == "swap" else repr(self.value)
        return f"{self.began:g}..{self.ended:g} {self.who} {self.kind} {what}".replace("  ", " ")


def check(history: Sequence[Operation], initial: str = "") -> None:
    """Raise `NotLinearizable`, with the offending part of the history, if it is not linearizable."""
    ops = sorted(_known(history), key=lambda op: op.began)
    written = [op.value for op in ops if op.kind == "write"]
    if all(op.kind != "swap" for op in ops) and len({initial, *written}) == 1 + len(written):
        check_zones(ops, initial)
    else:
        check_orders(ops, initial)


def check_zones(ops: Sequence[Operation], initial: str) -> None:
    """Check reads and writes of unique values, in quadratic time (Gibbons and Korach, 1997).

    A write and the reads of its value form a zone, which is contiguous in every valid order. A zone precedes another if
    one of its operations ended before one of the other's began. No two zones may each precede the other.
    """
    together: dict[str, list[Operation]] = {initial: [Operation("write", initial, -NEVER, -NEVER)]}
    for op in sorted(ops, key=lambda op: op.kind != "write"):
        if op.kind == "write":
            together[op.value] = [op]
        elif op.value not in together or op.ended < together[op.value][0].began:
            raise NotLinearizable(f"no order explains it, nobody had written that: {op}")
        else:
            together[op.value].append(op)
    zones = [(min(op.ended for op in ops), max(op.began for op in ops), ops) for ops in together.values()]
    for ended, began, some in zones:
        if ended >= began:
            continue  # its operations overlap, so a conflict shows at the other zone
        for other_ended, other_began, others in zones:
            if others is not some and ended < other_began and other_ended < began:
                around = "\n  ".join(map(str, sorted(some + others, key=lambda op: op.began)))
                raise NotLinearizable(
                    f"no order explains it, {some[0].value!r} and {others[0].value!r} both come first:\n  {around}"
                )


def check_orders(ops: Sequence[Operation], initial: str) -> None:
    """Search for an order (Wing and Gong)."""
    furthest = _search(ops, initial)
    if furthest < len(ops):
        stuck = sorted((op for op in ops if op.ended != NEVER), key=lambda op: op.ended)
        around = "\n  ".join(map(str, stuck[max(0, furthest - 12) : furthest + 4]))
        raise NotLinearizable(
            f"of {len(ops)} operations no order explains more than {furthest}; about there:\n  {around}"
        )


def _known(history: Sequence[Operation]) -> Iterator[Operation]:
    """Drop unknown operations that no one observed.

    An observed one ends, at the latest, when its value was first seen.
    """
    seen: dict[str, float] = {}
    for op in history:
        if (value := op.value if op.kind == "read" else op.found if op.kind == "swap" else None) is not None:
            seen[value] = min(seen.get(value, NEVER), op.ended)
    times_written = Counter(op.value for op in history if op.kind != "read")
    for op in history:
        if op.ended != NEVER:
            yield op
        elif op.kind != "read" and op.value in seen:
            yield replace(op, ended=seen[op.value]) if times_written[op.value] == 1 else op


def _search(ops: Sequence[Operation], initial: str) -> int:
    """Return how many operations can be linearized: all of them if the history is linearizable."""
    whole = (1 << len(ops)) - 1
    furthest = 0
    beginning: tuple[int, int, str] = (0, 0, initial)  # (bit set of done, first not done, value)
    stack: list[tuple[int, int, str]] = [beginning]
    known: set[tuple[int, int, str]] = {beginning}
    while stack:
        done, first, value = stack.pop()
        furthest = max(furthest, done.bit_count())
        if done == whole:
            break
        for number in _next(ops, done, first):
            after = _effect(ops[number], value)
            if after is None:
                continue
            now_done, now_first = done | 1 << number, first
            while now_done >> now_first & 1:
                now_first += 1
            state = (now_done, now_first, after)
            if state not in known:
                known.add(state)
                stack.append(state)
        if len(known) > _STATES_MAX:
            raise RuntimeError(
                f"cannot tell within {_STATES_MAX} states: use more registers, or fewer clients"
            )
    return furthest


def _next(ops: Sequence[Operation], done: int, first: int) -> list[int]:
    """Return the candidates for the next operation: those that began before any remaining one ended."""
    found, soonest_end = [], NEVER
    for number in range(first, len(ops)):
        if ops[number].began > soonest_end:
            break
        if not done >> number & 1:
            found.append(number)
            soonest_end = min(soonest_end, ops[number].ended)
    # The one that ended first is tried first: it is the last to go on the stack.
    return sorted(found, key=lambda number: -ops[number].ended)


def _effect(op: Operation, value: str) -> str | None:
    """Return the register's value after an operation, or None if the operation saw another value."""
    if op.kind == "read":
        return value if op.value == value else None
    if op.kind == "swap" and op.found != value:
        return None
    return op.value
