"""Decides what a waiting command says of tasks that wait for their data, and when it gives up. Pure."""

from collections.abc import Collection

from covey import limits
from covey.client.views import Progress
from covey.errors import FailedPrecondition
from covey.model.dependencies import held_for
from covey.model.missing_data import waits_for_ever

NOTE_AFTER_S = 2.0  # shorter waits are not worth a warning


class DataAwaitedError(FailedPrecondition):
    """A service will not run until somebody acts, because it, or one that it depends on, waits for its data."""


class DataWaitWatch:
    """Follows one service. `stuck` are the names of the services that the command has given up for their data."""

    def __init__(self, stuck: Collection[str] = ()) -> None:
        self._stuck = stuck
        self._since_s: float | None = None
        self._told = set[str]()

    def check(self, progress: Progress, now_s: float) -> list[str]:
        """Return the warnings that are due, each only once. Raises `DataAwaitedError` if waiting does not help."""
        service, notes = progress.detail.service, progress.detail.awaited_data
        for each in (*service.awaited, *held_for(service)) if not service.stopped else ():
            if each.service in self._stuck:
                raise DataAwaitedError(f"it waits for {each.service}, which cannot run without its data")
        if not notes:
            self._since_s = None
            return []
        if self._since_s is None:
            self._since_s = now_s
        waited_s = now_s - self._since_s
        if any(map(waits_for_ever, progress.tasks)):
            if waited_s >= limits.converge_data_wait_s:
                raise DataAwaitedError("\n".join(notes))
            return []
        due = [note for note in notes if note not in self._told and waited_s >= NOTE_AFTER_S]
        self._told.update(due)
        return due
