"""`--plan`: shows what a change would do, without making it."""

from collections.abc import Callable
from typing import Any, TypeVar

import click
from click import echo

from covey.client.cluster import ClusterClient
from covey.client.views import Plan, ServiceDetail
from covey.model.specs import ServiceSpec
from covey.wording.plan import plan_text

from ..app import print_warnings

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
