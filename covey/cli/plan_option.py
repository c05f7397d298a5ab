"""`--plan`: shows what a change would do, without making it."""

from collections.abc import Callable
from typing import Any, TypeVar

import click
from click import echo

from covey.client.actions import plan_node_update
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.client.views import NodePlan, Plan, ServiceDetail
from covey.model.specs import NodeSpec, ServiceSpec
from covey.wording.plan import describe_node_plan, only_a_plan, plan_text

from .app import print_warnings, run
from .nodes import find_node

F = TypeVar("F", bound=Callable[..., Any])

plan_option = click.option(
    "--plan",
    "planned",
    is_flag=True,
    help="Show what would happen, and on which nodes, without changing anything.",
)


async def request_and_print_plan(
    cluster: ClusterClient,
    spec: ServiceSpec,
    before: ServiceDetail | None = None,
    *,
    resolve: bool = False,
    force: bool = False,
) -> None:
    """Print what creating or updating a service would do."""
    service_id = before.service.id if before is not None else ""
    version = before.service.meta.version if before is not None else 0
    print_plan(await cluster.plan_service(spec, service_id, version, resolve, force=force), spec)


def print_plan(plan: Plan, spec: ServiceSpec) -> None:
    """Print the plan for a service."""
    print_warnings(plan.warnings)
    echo(plan_text(plan, spec.name, spec.mode.kind))


def print_node_plan(host: Host, name: str, changed: Callable[[NodeSpec], NodeSpec]) -> None:
    """Print what a change of a node would do."""

    async def work() -> None:
        async with connect(host) as cluster:

            async def ask() -> NodePlan:
                found = await find_node(cluster, host, name)
                return await plan_node_update(cluster, found, changed(found.spec))

            plan = await retry_on_conflict(ask)
        warnings, lines = describe_node_plan(plan)
        print_warnings(warnings)
        echo("\n".join([*lines, only_a_plan(name)]))

    run(work)
