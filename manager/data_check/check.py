"""Applies the rules to a draft, and refuses it unless its risks are accepted."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition
from covey.model.objects import Binding, Cluster, Revision, Service
from covey.model.risks import ACCEPT_RISK_HEADER, ACCEPT_RISK_LABEL, Risk, risk_code
from covey.model.updates.stable_revision import current_revision
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE
from manager.volumes import records
from manager.volumes.binding_upkeep import note_dropped_mounts
from manager.volumes.homes import Indexed
from manager.volumes.upgrade import is_migrated, require_migrated

from . import databases, nodes, paths, placement
from .comparison import comparisons


class RiskReport(NamedTuple):
    """The `warnings` for a change. If it is a plan that would be refused, `code` accepts its risks."""

    warnings: list[str]
    code: str = ""


def check_change(
    draft: Draft,
    *,
    accepted: bool,
    code: str = "",
    plan: bool = False,
    named: Collection[str] = (),
    others: Sequence[str] = (),
    removed_later: Collection[str] = (),
) -> list[str]:
    """Return the warnings for all that a draft does to data, or refuse it. Call it last in a request's transaction.

    With `accepted`, the services that the request has `named` also give up what their empty starts have left. See
    `judge` for the rest.
    """
    warnings = judge(
        draft, accepted=accepted, code=code, plan=plan, others=others, removed_later=removed_later
    ).warnings
    for name in named if accepted and is_migrated(draft) else ():
        for binding in draft.find(Binding, BY_SERVICE, name):
            draft.put(replace(binding, replaced_id=""))
    return warnings


def judge(
    draft: Draft,
    *,
    accepted: bool,
    code: str = "",
    plan: bool = False,
    others: Sequence[str] = (),
    removed_later: Collection[str] = (),
) -> RiskReport:
    """Raise `FailedPrecondition` for a draft with risks, unless it is a `plan` or the cluster only warns of them.

    All are `accepted`, or else exactly those with the `code`, which a label of a changed service may have too. `others`
    are the texts of further risks, so that one refusal names all. The services `removed_later` go once the change has
    succeeded.
    """
    risks = find_risks(draft, removed_later)
    if not (texts := list(dict.fromkeys([*others, *(each.text for each in risks)]))):
        return RiskReport([])
    changed = _changed(draft)
    needed = risk_code([*others, *(each.key for each in risks)])
    labels = (current_revision(draft, each).spec.labels.get(ACCEPT_RISK_LABEL) for each in changed)
    only_warns = any(each.spec.refuse_risky_changes is False for each in draft.all(Cluster))
    if accepted or only_warns or needed in (code, *labels):
        _settle(draft, changed, risks)
        return RiskReport(texts)
    if plan:
        return RiskReport(
            [*texts, f"this change is risky, so it needs --accept-risk, or the code {needed}"], needed
        )
    way_out = (
        f"This change is risky, so it was not made. To go on anyway, repeat it with --accept-risk. Docker's clients "
        f"accept these risks with DOCKER_CUSTOM_HEADERS={ACCEPT_RISK_HEADER}={needed}"
    )
    if changed:
        way_out += (
            f", or by the service label {ACCEPT_RISK_LABEL}={needed}. If `docker stack deploy` has stopped here, "
            "repeating it is safe"
        )
    raise FailedPrecondition("\n".join([*_that_fit(texts, limits.status_message_chars_max // 2), way_out]))


def find_risks(draft: Draft, removed_later: Collection[str] = ()) -> list[Risk]:
    """List what a draft does to data, compared with its base."""
    risks, changed = list[Risk](), _changed(draft)
    for each in (each for service in changed for each in comparisons(draft, service)):
        unnamed = list(databases.anonymous_data(each))
        risks += unnamed or paths.path_risks(each)
        risks += (*placement.off_home(each), *placement.other_scope(each), *placement.begins_empty(each))
        risks += (*databases.cannot_share(each), *databases.second_server(each))
    for sidecar in (each for service in changed for each in Indexed(draft).sidecars_of(service.name)):
        risks += (risk for each in comparisons(draft, sidecar) for risk in placement.off_home(each))
    risks += databases.renamed_database(draft, removed_later)
    risks += (*databases.drained_data(draft), *nodes.node_removed(draft), *nodes.folder_left(draft))
    return list({each.key: each for each in risks}.values())


def _changed(draft: Draft) -> list[Service]:
    """List the services that the draft gives a spec, or starts."""
    ids = set[str]()
    for change in draft.changes():
        match change.before, change.after:
            case (_, Revision(service_id=id)) | (Service(stopped=True), Service(stopped=False, id=id)):
                ids.add(id)
            case _:
                pass
    services = (each for id in ids if (each := draft.get(Service, id)) and not each.pending_delete)
    return sorted((each for each in services if not each.one_off), key=lambda each: each.name)


def _settle(draft: Draft, changed: Sequence[Service], risks: Sequence[Risk]) -> None:
    """Free the folders that the risks leave. A service that is created again forgets the mounts that it has dropped."""
    for service in (each for each in changed if draft.base.get(Service, each.id) is None):
        note_dropped_mounts(draft, service, ())
    for id in sorted({id for each in risks for id in each.leaves}):
        require_migrated(draft, "leaving a written folder")
        if (binding := draft.get(Binding, id)) is not None:
            records.unbind(draft, binding)


def _that_fit(texts: Sequence[str], chars: int) -> list[str]:
    """An error message is cut at a limit, and the way out is at its end."""
    for count, text in enumerate(texts):
        chars -= len(text)
        if chars < 0 and count:
            return [*texts[:count], f"and {len(texts) - count} more, which --plan lists"]
    return list(texts)
