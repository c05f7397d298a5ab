"""One release of a stack, and the rollback of a stack, which is an action like those of `actions`."""

# shell: asks a manager for releases and plans, and for the rollback

import shlex
from collections.abc import Iterable, Sequence
from functools import partial
from typing import NamedTuple

from covey.client.views import ServiceDetail, StackAction, StackRollback
from covey.errors import NotFound, Refused
from covey.model.difference import FieldChange, changes
from covey.model.objects import ReleasedService
from covey.model.stacks import IMAGE_LABEL, stack_of
from covey.model.updates.releases import find_release, is_unfit, numbered
from covey.wording.history import FORCE
from covey.wording.plan import task_lines
from covey.wording.releases import image_text, shown_services, target_text

from ..page import Html, SeeOther, Visit, stack_url
from .actions import confirmed_client, is_done, plan_fields
from .service import network_names
from .services import shown_release, undoing

ROLLBACK_PATH = "stacks/{name}/rollback"


class ChangedService(NamedTuple):
    """What a release has changed of a service. `changes` is None if its revisions are no longer kept."""

    entry: ReleasedService
    image: str
    changes: Sequence[FieldChange] | None


async def release(visit: Visit) -> Html:
    """Show how a release has ended, and what it has changed of each service."""
    name, number = visit.match["name"], visit.match["number"]
    if not (number.isascii() and number.isdigit() and len(number) < 10):
        raise NotFound(f"{number!r} is not the number of a release")
    releases = numbered(await visit.client().stack_history(name))
    found = find_release(releases, int(number), name)
    specs = {(each.service_id, each.number): each.spec for each in visit.tables.revision.values()}
    changed, shown, networks = list[ChangedService](), shown_services(found), network_names(visit)
    for each in shown:
        before, after = (specs.get((each.service_id, n)) for n in (each.revision_before, each.revision))
        differences = _without_repeats(changes(before, after, networks)) if before and after else None
        changed.append(ChangedService(each, image_text(each), differences))
    return Html(
        "release.html",
        shown=shown_release(found),
        undo=undoing(releases, found),
        may_return=not (found.unrestorable or is_unfit(found)),
        changed=changed,
        unchanged=[(each.name, image_text(each)) for each in found.services if each not in shown],
    )


def _without_repeats(found: Iterable[FieldChange]) -> list[FieldChange]:
    """The change of an image says the same as that of its label."""
    return [each for each in found if each.path not in (FORCE, f"label {IMAGE_LABEL}")]


async def _members(visit: Visit) -> dict[str, ServiceDetail]:
    found = await visit.client().services()
    return {e.service.id: e for e in found if stack_of(e.revision.spec.labels) == visit.match["name"]}


async def plan_rollback(visit: Visit) -> Html:
    """Show what a rollback of a stack would do, or why it would be refused. With `to`, it returns to that release."""
    client, name, to = visit.client(), visit.match["name"], visit.number("to", 0)
    members, releases = await _members(visit), numbered(await client.stack_history(name))
    last, plan, refusal = releases[-1].number if releases else 0, StackRollback(), ""
    target = target_text(releases, to, visit.now_ns) if releases else ""
    try:
        plan = await client.roll_back_stack(name, plan=True, to=to, last_release=last)
    except Refused as error:
        refusal = str(error)
    steps = [each for each in plan.steps if each.action is StackAction.UPDATE and each.id in members]
    harms = [text for each in steps for text in each.tasks.harms]
    of_tasks = (text for each in steps for text in each.tasks.warnings)
    return Html(
        "stack_rollback.html",
        name=name,
        target=target,
        refusal=refusal,
        harms=harms,
        risk_code=plan.risk_code,
        warnings=list(dict.fromkeys([*harms, *plan.warnings, *of_tasks])),
        notes=plan.notes,
        steps=[
            (
                e.name,
                _without_repeats(e.changes),
                list(task_lines(e.tasks, e.name, members[e.id].revision.spec.mode.kind)),
            )
            for e in steps
        ],
        command=f"covey stack rollback {f'--to {to} ' if to else ''}{shlex.quote(name)}",
        fields={"to": to, "last": last, **plan_fields(plan)},
    )


async def roll_back(visit: Visit) -> SeeOther:
    """Do what the plan showed."""
    name, to, last = visit.match["name"], visit.number("to", 0), visit.number("last", 0)
    client = confirmed_client(visit, "to", "last")
    done = await is_done(partial(client.roll_back_stack, name, to=to, last_release=last))
    return SeeOther(stack_url(name, done=1) if done else visit.here(to=to, changed=1))
