"""The paths of all pages."""

from ..page import FileRoute, PageRoute, StreamRoute
from . import (
    actions,
    cluster_map,
    events,
    http_routes,
    images,
    logs,
    networks,
    nodes,
    overview,
    releases,
    schedules,
    service,
    services,
    stored_files,
    timeline,
    usage,
    usage_history,
    volumes,
)

ROUTES: tuple[PageRoute | StreamRoute | FileRoute, ...] = (
    # the cluster
    PageRoute("", overview.overview),
    PageRoute("map", cluster_map.cluster_map),
    PageRoute("usage", usage_history.cluster_usage, rest_s=1.0),
    PageRoute("stacks", services.stacks),
    PageRoute("stacks/{name}", services.stack),
    PageRoute("stacks/{name}/releases/{number}", releases.release, rest_s=1.0),
    PageRoute("services", services.services),
    PageRoute("routes", http_routes.http_routes, rest_s=1.0),
    PageRoute("schedules", schedules.schedules),
    PageRoute("nodes", nodes.nodes),
    PageRoute("nodes/{id}", nodes.node),
    PageRoute("nodes/{id}/usage", usage_history.node_usage, rest_s=1.0),
    PageRoute("networks", networks.networks),
    PageRoute("networks/{name}", networks.network, rest_s=1.0),
    PageRoute("volumes", volumes.volumes, rest_s=1.0),
    PageRoute("volumes/{name}", volumes.volume, rest_s=1.0),
    PageRoute("images", images.images, rest_s=2.0),
    PageRoute("secrets", stored_files.stored_files),
    PageRoute("events", events.events, rest_s=1.0),
    # one service, one task, and actions
    PageRoute("services/{name}", service.service),
    PageRoute("services/{name}/history", service.service_history),
    PageRoute("tasks/{task}", service.task),
    *(
        route
        for subject in ("services/{name}", "tasks/{task}")
        for route in (
            PageRoute(f"{subject}/timeline", timeline.timeline, rest_s=1.0),
            PageRoute(f"{subject}/usage", usage.usage, rest_s=1.0),
            PageRoute(f"{subject}/logs", logs.logs),
            StreamRoute(f"{subject}/logs/lines", logs.lines),
            FileRoute(f"{subject}/logs/download", logs.download),
        )
    ),
    PageRoute(actions.SERVICE_PATH, actions.plan_for_service, rest_s=None, acts=True),
    PageRoute(actions.SERVICE_PATH, actions.act_on_service, method="POST"),
    PageRoute(releases.ROLLBACK_PATH, releases.plan_rollback, rest_s=None, acts=True),
    PageRoute(releases.ROLLBACK_PATH, releases.roll_back, method="POST"),
    PageRoute(actions.NODE_PATH, actions.plan_for_node, rest_s=None, acts=True),
    PageRoute(actions.NODE_PATH, actions.act_on_node, method="POST"),
)
