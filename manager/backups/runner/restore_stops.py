"""Starts the services that restores have stopped (`Service.stopped_for`), also those of a leader that was lost.

That is safe however the restore has ended: no task starts on half restored volumes, and none gets clients before its
dump is loaded. A restore with a record holds its services until that has ended, since it may have to be undone.
"""

from collections.abc import Collection

from covey.model.objects import Service
from manager.control.services.changes import start_service
from manager.store.draft import Draft
from manager.store.view import View


def stopping_restores(view: View) -> set[str]:
    """Return the ids of the restores for which services are stopped, unless they have a record that has not ended."""
    ids = {each.stopped_for for each in view.all(Service) if each.stopped_for and not each.pending_delete}
    return ids and ids - open_restores(view).keys()


def open_restores(view: View) -> dict[str, Service]:
    """Return the services whose `covey restore` has not ended, by the id of that."""
    return {e.restore.id: e for e in view.all(Service) if e.restore is not None and not e.restore.has_ended}


def start_after(draft: Draft, restore_ids: Collection[str]) -> None:
    """Start the services that were stopped for these restores."""
    ended = stopping_restores(draft).intersection(restore_ids)
    for service in draft.all(Service):
        if service.stopped_for in ended and not service.pending_delete:
            start_service(draft, service.id)
