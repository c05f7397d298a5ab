"""Safety invariants across all managers, checked during a run whatever the faults.

* Election safety: at most one leader per term.
* State-machine safety: all members apply the same entry at an index, and have the same tables after it.
* Durability: every acknowledged write is applied.
* The leader's own invariants: no address is assigned twice, and no reference dangles.
* Linearizability of the clients' reads and writes.

The invariants of running containers are in `containers.py`.
"""

import hashlib
from dataclasses import dataclass, field

import msgspec

from covey.model.objects import Object
from manager.leader.invariants import validate
from manager.raft.entry import RaftEntry
from manager.store.kinds import ObjectKind
from manager.store.tables import Tables
from tests.support.faults.linearizability import NEVER, Operation
from tests.support.faults.linearizability import check as check_history

_encoder = msgspec.msgpack.Encoder()


class InvariantViolation(AssertionError):
    """An invariant of the simulated cluster does not hold."""


@dataclass
class SafetyChecker:
    """Records what all managers did, and checks each step against that."""

    leaders: dict[int, int] = field(default_factory=dict)  # by term
    applied: dict[int, RaftEntry] = field(default_factory=dict)  # by index, from the first member to apply it
    digests: dict[int, str] = field(default_factory=dict)  # of the tables, at every 16th index
    acknowledged: set[int] = field(default_factory=set)
    validated: int = 0

    def on_leader(self, term: int, id: int) -> bool:
        """Check election safety (Raft paper, figure 3). Return whether this leader is new."""
        is_new = term not in self.leaders
        if self.leaders.setdefault(term, id) != id:
            raise InvariantViolation(f"members {self.leaders[term]} and {id} both lead in term {term}")
        return is_new

    def on_apply(self, id: int, entry: RaftEntry) -> None:
        """Check state-machine safety (figure 3) for an entry that a member applies."""
        known = self.applied.setdefault(entry.index, entry)
        if known is not entry and known != entry:
            raise InvariantViolation(
                f"member {id} applies an entry of term {entry.term} at {entry.index}, and another one of term "
                f"{known.term} was applied there"
            )

    def check_tables(self, id: int, tables: Tables) -> None:
        """At every 16th index, check that a member's tables are valid and equal those of the other members."""
        if tables.index % 16:
            return
        digest = digest_of(tables.objects())
        if self.digests.setdefault(tables.index, digest) != digest:
            raise InvariantViolation(
                f"member {id} has different tables than another member at index {tables.index}"
            )
        if tables.index > self.validated:
            self.validated = tables.index
            check_valid(tables, at_rest=False)

    def acknowledge(self, index: int) -> None:
        """Record that the write at an index was acknowledged to its client."""
        self.acknowledged.add(index)

    def check_final(self, applied_by_leader: int) -> None:
        """Check that every acknowledged write was applied, also by the last leader."""
        if self.acknowledged and max(self.acknowledged) > applied_by_leader:
            raise InvariantViolation(
                f"the write at {max(self.acknowledged)} was acknowledged, and the log ends at {applied_by_leader}"
            )
        if lost := self.acknowledged - self.applied.keys():
            raise InvariantViolation(f"the writes at {sorted(lost)[:5]} were acknowledged, but never applied")


def check_valid(tables: Tables, at_rest: bool) -> None:
    """Check the leader's invariants: no address is assigned twice, and no reference dangles."""
    if problems := validate(tables, at_rest=at_rest):
        raise InvariantViolation(f"at {tables.index}: " + "; ".join(problems[:5]))


def digest_of(objects: dict[ObjectKind, dict[str, Object]]) -> str:
    """Hash the contents of the tables."""
    digest = hashlib.sha256()
    for rows in objects.values():
        for id in sorted(rows):
            digest.update(_encoder.encode(rows[id]))
    return digest.hexdigest()


@dataclass
class Register:
    """Checks that the operations on one register are linearizable. A version is the log index of a write.

    Checked immediately: an operation sees no older version than any operation that ended before it began, and a write
    creates a newer one. `check_final` finds the rest, such as a value that was never written or a write that took
    effect twice.
    """

    ended: list[tuple[float, int, str]] = field(default_factory=list)
    values: dict[int, str] = field(default_factory=dict)
    history: list[Operation] = field(default_factory=list)

    def record(self, began_ms: float, ended_ms: float, version: int, value: str, wrote: bool) -> None:
        """Record and check a successful operation. Version 0 means that the register was never written."""
        for other_ended_ms, other_version, other in self.ended:
            if other_ended_ms >= began_ms:
                continue
            if version < other_version or (wrote and version == other_version):
                raise InvariantViolation(
                    f"{'a write' if wrote else 'a read'} of {value!r} (version {version}) began at {began_ms:.0f} ms, "
                    f"after {other!r} (version {other_version}) was acknowledged at {other_ended_ms:.0f} ms"
                )
        if version and self.values.setdefault(version, value) != value:
            raise InvariantViolation(
                f"version {version} was {self.values[version]!r} for one client, and {value!r} for another"
            )
        self.ended.append((ended_ms, version, value))
        self.history.append(Operation("write" if wrote else "read", value, began_ms, ended_ms))

    def record_unknown(self, began_ms: float, value: str) -> None:
        """Record a write whose outcome is unknown."""
        self.history.append(Operation("write", value, began_ms, NEVER))

    def check_final(self) -> None:
        """Check the whole history for linearizability, using only what clients see (no versions)."""
        check_history(self.history)
