"""What `--plan` and `covey service why` say of a service's routes."""

from covey.model.objects import Cluster, Node
from covey.model.routes import route_settings, route_url, unserved_texts
from covey.model.specs import ServiceSpec
from covey.model.states import ServiceModeKind, UpdateOrder
from covey.model.volumes import writes_files
from manager.store.view import View


def route_notes(view: View, spec: ServiceSpec) -> list[str]:
    """Say where the routes of a service lead, which nodes do not serve them, and if updates interrupt them."""
    settings = route_settings(view.all(Cluster))
    notes = [
        f"requests for {route_url(route, settings)} go to port {route.target_port} of its tasks"
        for route in spec.endpoint.routes
    ]
    is_single = spec.mode.kind is ServiceModeKind.REPLICATED and spec.mode.replicas == 1
    if notes and is_single and spec.update.order is UpdateOrder.STOP_FIRST:
        remedy = "" if writes_files(spec) else "; use --update-order start-first, or more replicas"
        notes.append(f"its routes answer 503 while its only task is replaced{remedy}")
    return [*notes, *unserved_texts(view.all(Node))] if notes else []
