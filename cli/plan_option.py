"""`--plan`: shows what a change would do, without making it."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypeVar

import click
from click import echo
from msgspec.structs import replace

from covey.client.actions import plan_node_update
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.retry import retry_on_conflict
from covey.client.views import NodePlan, Plan, ServiceDetail, StackStep
from covey.model.specs import NodeSpec, ServiceSpec
from covey.model.volume_moves import PlannedMove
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

_SHOWS_VALUES = "covey.show-values"


def _show_values(ctx: click.Context, _param: click.Parameter, is_given: bool) -> None:
    ctx.meta[_SHOWS_VALUES] = is_given


show_values_option = click.option(
    "--show-values",
    is_flag=True,
    expose_value=False,
    callback=_show_values,
    help="Show the values of variables in the plan or history. They may be passwords.",
)


def shows_values() -> bool:
    """Return whether the running command was given `--show-values`."""
    ctx = click.get_current_context(silent=True)
    return ctx is not None and bool(ctx.meta.get(_SHOWS_VALUES))


def shown_steps(
    steps: Sequence[StackStep],
    specs: Iterable[ServiceSpec] = (),
    variables: Iterable[tuple[str, str]] | None = None,
) -> tuple[StackStep, ...]:
    """Return the steps of a stack's plan without values, unless asked. `specs` and `variables` are the files'."""
    from covey.wording.hidden_values import HiddenValues, without_values  # here, because only plans need it

    if shows_values():
        return tuple(steps)
    changes = (change for step in steps for change in step.changes)
    hide = without_values if variables is None else HiddenValues(specs, changes, variables).in_changes
    return tuple(replace(step, changes=hide(step.changes)) for step in steps)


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
    from covey.wording.hidden_values import without_values  # here, because only plans need it

    print_warnings(plan.warnings)
    if not shows_values():
        plan = replace(plan, changes=without_values(plan.changes))
    echo(plan_text(plan, spec.name, spec.mode.kind))


def print_node_plan(
    host: Host, name: str, changed: Callable[[NodeSpec], NodeSpec], moves: Sequence[PlannedMove] = ()
) -> None:
    """Print what a change of a node would do, after these `moves` of volumes."""

    async def work() -> None:
        async with connect(host) as cluster:

            async def ask() -> NodePlan:
                found = await find_node(cluster, host, name)
                return await plan_node_update(cluster, found, changed(found.spec), moves)

            plan = await retry_on_conflict(ask)
        warnings, lines = describe_node_plan(plan)
        print_warnings(warnings)
        echo("\n".join([*lines, only_a_plan(name)]))

    run(work)
