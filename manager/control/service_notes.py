"""What `--plan` and `covey service why` say of the things that a service does by itself, a sentence each."""

from covey.model.objects import Revision, Service
from manager.store.view import View

from .autoscale_notes import autoscale_note
from .canary_notes import canary_note
from .placement_notes import placement_note
from .rebalance_notes import rebalance_notes
from .route_notes import route_notes
from .schedule_notes import schedule_notes


def service_notes(view: View, service: Service, revision: Revision) -> list[str]:
    """Return the notes of a service with this current revision."""
    return list(
        filter(
            None,
            (
                autoscale_note(revision.spec),
                canary_note(revision.spec),
                placement_note(view, revision.spec),
                *route_notes(view, revision.spec),
                *schedule_notes(service, revision.spec),
                *rebalance_notes(view, service, revision.spec),
            ),
        )
    )
