"""The base of the checkers of the profile "operator"."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from covey.model.specs import Retention
from manager.store.transaction import Commit
from tests.sim.containers import RunningContainer
from tests.sim.operations.told import Told, Typed

if TYPE_CHECKING:
    from tests.sim.operations.destination import Snapshot
    from tests.sim.operations.world import OperatorWorld


class Promise:
    """Something that the docs promise. The `on_` methods raise `InvariantViolation`; the others yield what is wrong."""

    def __init__(self, world: "OperatorWorld") -> None:
        self.world = world

    def on_command(self, typed: Typed, commit: Commit) -> None:
        """A command has taken effect. `world.told` is not yet updated."""

    def on_change(self, before: Told, now: Told, typed: Typed) -> None:
        """A command, or the leader, has changed a service."""

    def on_commit(self, commit: Commit) -> None:
        """Anything was committed."""

    def on_start(self, container: RunningContainer) -> None:
        """A container starts."""

    def on_stop_signal(self, task_id: str) -> None:
        """A container gets its stop signal."""

    def on_backup(self, name: str, snapshot: "Snapshot") -> None:
        """A node begins to write a backup to a series."""

    def on_retention(self, name: str, keep: Retention, removed: Sequence["Snapshot"]) -> None:
        """The last backup that was made of a series has become whole, and these whole ones were removed for it."""

    def on_backup_run(self, name: str, id: str, rows: frozenset[str]) -> None:
        """`backup run` prints a backup of a series, and succeeds. `rows` were committed when it was typed."""

    def on_restore(self) -> None:
        """The cluster was restored from a backup, and `world.told` with it."""

    def soon(self, told: Told) -> Iterator[str]:
        """Yield what must not stay wrong for more than a moment, unless there are faults."""
        return iter(())

    def eventually(self, told: Told) -> Iterator[str]:
        """Yield what must come right by itself once commands and faults have stopped."""
        return iter(())
