"""Scales, stops, starts, restarts, rolls back and promotes services, and drains and activates nodes.

A GET shows the plan and the command, in a form with the digest of that plan. The POST is for that plan only: if the
manager would now do something else, nothing is done, and the new plan is shown. A risky change needs a confirmation,
which sends the code of the plan's risks.
"""

# shell: asks a manager for plans, and for changes

import secrets
import shlex
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from covey.client import actions
from covey.client.cluster import ClusterClient
from covey.client.plan_digests import confirming, plan_digest
from covey.client.risk_codes import accepting
from covey.client.views import NodePlan, Plan, ServiceDetail, StackRollback
from covey.errors import Conflict, InvalidArgument, Refused
from covey.model.difference import FieldChange
from covey.model.names import node_name
from covey.model.objects import Node, Revision
from covey.model.services.jobs import extent
from covey.model.specs import NodeSpec
from covey.model.states import Availability, ServiceModeKind
from covey.model.updates.history import rollback_target
from covey.wording.history import FORCE
from covey.wording.plan import describe_node_plan, node_plan_harms, task_lines
from covey.wording.text import ago, enum_text

from ..page import Html, SeeOther, Visit, url

SERVICE_PATH = "services/{name}/{action:scale|stop|start|restart|rollback|promote}"
NODE_PATH = "nodes/{node}/{action:drain|activate}"


class OfferedAction(NamedTuple):
    """What a button does. `fields` are what the form passes on, and `words` what follows `covey service`."""

    title: str
    button: str
    words: str
    fields: Mapping[str, int]
    plan: Callable[[], Awaitable[Plan]]
    act: Callable[[], Awaitable[object]]


def _service_action(
    visit: Visit, client: ClusterClient, detail: ServiceDetail, revisions: Sequence[Revision] = ()
) -> OfferedAction:
    service, spec = detail.service, detail.stable.spec
    name, id, version = service.name, service.id, service.meta.version
    match visit.match["action"]:
        case "scale":
            count = visit.number(
                "replicas", extent(spec.mode)[0] if spec.mode.kind.job else spec.mode.replicas
            )
            return OfferedAction(
                *(f"Scale {name}", f"Scale to {count}", f"scale {name}={count}", {"replicas": count}),
                partial(actions.plan_scaling, client, detail, count),
                partial(actions.scale_service, client, detail, count),
            )
        case "rollback":
            to = visit.number("to", 0)
            named = next((each for each in revisions if each.number == to), None)
            target = _target_text(named if to else rollback_target(service, revisions), visit.now_ns)
            flag = f"--to {to} " if to else ""
            return OfferedAction(
                *(f"Roll back {name}{target}", f"Roll back{target}", f"rollback {flag}{name}", {"to": to}),
                partial(client.plan_rollback, id, version, to),
                partial(client.roll_back_service, id, version, to),
            )
        case "stop" | "start" as verb:
            return OfferedAction(
                *(f"{verb.capitalize()} {name}", verb.capitalize(), f"{verb} {name}", {}),
                partial(actions.plan_stop_or_start, client, detail, stopped=verb == "stop"),
                partial(client.stop_service if verb == "stop" else client.start_service, id),
            )
        case "promote":
            return OfferedAction(
                *(f"Promote the canaries of {name}", "Promote", f"promote {name}", {}),
                partial(actions.plan_promotion, client, detail),
                partial(actions.promote_service, client, detail),
            )
        case _:
            title, button = (
                (f"Run {name} now", "Run now") if spec.mode.kind.job else (f"Restart {name}", "Restart")
            )
            return OfferedAction(
                *(title, button, f"restart {name}", {}),
                partial(actions.plan_restart, client, detail),
                partial(actions.restart_service, client, detail),
            )


def _target_text(target: Revision | None, now_ns: int) -> str:
    return f" to revision {target.number}, of {ago(target.meta.created_at_ns, now_ns)}" if target else ""


async def plan_for_service(visit: Visit) -> Html:
    """Show what an action would do to a service, or why it would be refused."""
    client = visit.client()
    detail = await client.get_service(visit.match["name"])
    is_rollback = visit.match["action"] == "rollback"
    revisions = await client.revisions(detail.service.id) if is_rollback else []
    service, action = detail.service, _service_action(visit, client, detail, revisions)
    plan, refusal, lines = Plan(), "", list[str]()
    if "replicas" in visit.query or "replicas" not in action.fields:  # else the number is asked for first
        try:
            plan = await action.plan()
            lines = list(task_lines(plan, service.name, detail.revision.spec.mode.kind))
            if is_rollback and detail.stable.spec.mode.kind is ServiceModeKind.REPLICATED:
                lines.append("A rollback keeps the number of replicas.")
        except Refused as error:
            refusal = str(error)
    return Html(
        "service/action.html",
        title=action.title,
        button=action.button,
        command=f"covey service {action.words}",
        fields={**action.fields, "revision": detail.revision.number, **plan_fields(plan)},
        subject=("services", service.name, service.name),
        changes=[each for each in plan.changes if each.path != FORCE],
        lines=lines,
        warnings=plan.warnings,
        harms=plan.harms,
        refusal=refusal,
        risk_code=plan.risk_code,
    )


async def act_on_service(visit: Visit) -> SeeOther:
    """Do what the plan showed."""
    detail = await visit.client().get_service(visit.match["name"])
    fields = _service_action(visit, visit.client(), detail).fields
    action = _service_action(visit, confirmed_client(visit, *fields, "revision"), detail)
    if visit.number("revision", 0) == detail.revision.number and await is_done(action.act):
        return SeeOther(url("services", detail.service.name, done=1))
    return SeeOther(visit.here(**fields, changed=1))


def _wanted(visit: Visit, node: Node) -> NodeSpec:
    drains = visit.match["action"] == "drain"
    return replace(node.spec, availability=Availability.DRAIN if drains else Availability.ACTIVE)


async def plan_for_node(visit: Visit) -> Html:
    """Show what draining a node, or making it active, would do."""
    client = visit.client()
    node = await client.get_node(visit.match["node"])
    spec, name = _wanted(visit, node), node_name(node)
    plan = await actions.plan_node_update(client, node, spec)
    before, after = enum_text(node.spec.availability), enum_text(spec.availability)
    is_unique = sum(node_name(each) == name for each in visit.tables.node.values()) == 1
    verb = visit.match["action"].capitalize()
    warnings, lines = describe_node_plan(plan)
    return Html(
        "service/action.html",
        title=f"{verb} {name}",
        button=verb,
        command=f"covey node update --availability {after} {shlex.quote(name) if is_unique else node.id}",
        fields=plan_fields(plan),
        subject=("nodes", node.id, name),
        changes=[FieldChange("availability", before, after)] if before != after else [],
        lines=lines,
        warnings=warnings,
        harms=warnings[: len(set(node_plan_harms(plan)))],  # they come first
        refusal="",
        risk_code=plan.risk_code,
    )


async def act_on_node(visit: Visit) -> SeeOther:
    """Do what the plan showed."""
    client = confirmed_client(visit)
    node = await client.get_node(visit.match["node"])
    done = await is_done(partial(client.update_node, node.id, node.meta.version, _wanted(visit, node)))
    return SeeOther(url("nodes", node.id, done=1) if done else visit.here(changed=1))


def plan_fields(plan: Plan | NodePlan | StackRollback) -> dict[str, str]:
    """Return the fields by which a form confirms this plan, once."""
    return {"plan": plan_digest(plan), "ticket": secrets.token_hex(8)}


def confirmed_client(visit: Visit, *fields: str) -> ClusterClient:
    """Return a client that carries out only the plan and the risks which a form with these fields has confirmed."""
    if missing := [name for name in (*fields, "plan") if not visit.form.get(name)]:
        raise InvalidArgument(f"the form has no {missing[0]}; open the plan, and use its button")
    return accepting(confirming(visit.client(), visit.form["plan"]), visit.form.get("risk", ""))


async def is_done(act: Callable[[], Awaitable[object]]) -> bool:
    """Act through a `confirmed_client`. Tells whether the plan was still the same."""
    try:
        await act()
    except Conflict:
        return False
    return True
