"""Invariants of the Raft logs of all members (figure 3 of the Raft paper).

* Log matching: if two logs have an entry with the same index and term, they are identical up to it. This holds for all
  logs that ever existed if each (index, term) has one content and one predecessor.
* Leader completeness: a new leader has every entry that any member has applied.
* Leader append-only: a leader's log never shrinks during its term.
"""

from dataclasses import dataclass, field

from manager.raft.core import Raft
from manager.raft.entry import RaftEntry
from tests.sim.checkers import InvariantViolation


@dataclass
class LogChecker:
    """Records every entry written to any disk, and the length of each leader's log."""

    known: dict[tuple[int, int], tuple[RaftEntry, int]] = field(default_factory=dict)
    newest_term: int = 0
    _last_index: dict[tuple[int, int], int] = field(default_factory=dict)

    def on_write(self, core: Raft, entries: tuple[RaftEntry, ...]) -> None:
        """Check log matching for entries that a member is about to write."""
        before = core.log.term_at(entries[0].index - 1) if entries else None
        for entry in entries:
            key = (entry.index, entry.term)
            known, known_before = self.known.setdefault(key, (entry, before or 0))
            if known != entry:
                raise InvariantViolation(
                    f"entry {entry.index} of term {entry.term} differs between two members"
                )
            if before is not None and known_before and known_before != before:
                raise InvariantViolation(
                    f"entry {entry.index} of term {entry.term} follows one of term {before} on member {core.id}, "
                    f"and one of term {known_before} on another"
                )
            before = entry.term

    def on_leader(self, core: Raft, applied: dict[int, RaftEntry]) -> None:
        """Check append-only for a leader, and completeness when it is new."""
        log, term = core.log, core.soft_state.term
        last = self._last_index.get((term, core.id))
        if last is not None and log.last_index < last:
            raise InvariantViolation(
                f"the log of leader {core.id} in term {term} shrank from {last} to {log.last_index}"
            )
        self._last_index[term, core.id] = log.last_index
        if last is None and term > self.newest_term:
            self.newest_term = term
            self._check_complete(core, applied)

    def _check_complete(self, core: Raft, applied: dict[int, RaftEntry]) -> None:
        log = core.log
        for index in range(log.base_index + 1, max(applied, default=0) + 1):
            if index not in applied:
                continue
            if log.term_at(index) != applied[index].term:
                raise InvariantViolation(
                    f"member {core.id} was elected in term {core.soft_state.term} without entry {index} of term "
                    f"{applied[index].term}, which was applied"
                )
