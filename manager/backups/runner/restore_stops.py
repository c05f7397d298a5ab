"""Starts the services that restores have stopped (`Service.stopped_for`), also those of a leader that was lost.

That is safe however the restore has ended: no task starts on half restored volumes, and none gets clients before its
dump is loaded.
"""

from collections.abc import Collection

from covey.model.objects import Service
from manager.control.services.changes import start_service
from manager.store.draft import Draft
from manager.store.view import View


def stopping_restores(view: View) -> set[str]:
    """Return the ids of the restores for which services are stopped."""
    return {each.stopped_for for each in view.all(Service) if each.stopped_for and not each.pending_delete}


def start_after(draft: Draft, restore_ids: Collection[str]) -> None:
    """Start the services that were stopped for these restores."""
    for service in draft.all(Service):
        if service.stopped_for in restore_ids and not service.pending_delete:
            start_service(draft, service.id)
