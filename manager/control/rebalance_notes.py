"""What people are told of the rebalancing of a service."""

from covey.model.objects import Cluster, Service, Task
from covey.model.quantity import duration_text
from covey.model.rebalancing import is_rebalanced, move_text, why_never_moved
from covey.model.specs import ServiceSpec
from manager.store.view import BY_SERVICE, View


def rebalance_notes(view: View, service: Service, spec: ServiceSpec) -> list[str]:
    """Say which task of a service is being moved, and what the cluster's setting means for the service."""
    notes = [
        f"rebalancing is moving {move_text(service.name, task.slot, task.move)}"
        for task in view.find(Task, BY_SERVICE, service.id)
        if task.move is not None and not task.move.ended
    ]
    after_ns = next((cluster.spec.rebalance_after_ns for cluster in view.all(Cluster)), None)
    if after_ns and is_rebalanced(spec):
        moves = f"rebalancing moves its tasks to better nodes once those have been well for {duration_text(after_ns)}"
        notes.append(f"rebalancing leaves it alone: {why}" if (why := why_never_moved(spec)) else moves)
    return notes
