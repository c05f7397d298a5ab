"""Which protections a deploy keeps, and when it is refused (ADR 77). Pure.

One that a service has stays while the files say the same of it as last time. Otherwise the files decide, but they end it
only in words. In a deny list and in rate limits, they decide only on the entries that they have changed.
"""

from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey.backups.dumped_files import saved_mounts
from covey.errors import FailedPrecondition
from covey.model.names import listed
from covey.model.objects import DeployedProtections, Revision, Service
from covey.model.placement.sidecars import has_owner_by_hand, owner_command
from covey.model.routing.routes import route_key
from covey.model.specs import ServiceSpec
from covey.model.stacks import stack_of
from covey.model.standbys import covered_mounts
from covey.model.updates.history import deployed_revision
from covey.model.updates.stable_revision import current_revision
from covey.protections import (
    ALLOW_LIST,
    BACKUPS,
    DENY_LIST,
    DUMP,
    ENDED,
    LOGIN,
    PROTECTIONS,
    RATE_LIMIT,
    STANDBY,
    ProtectingSetting,
    differing,
    misfit,
    nouns,
    update_command,
    with_protections,
)
from manager.orchestrator.dependency_graph import find_named
from manager.orchestrator.kept_networking import kept_networking, ports_past_login
from manager.store.lookup import history_of
from manager.store.view import BY_SERVICE, View

from .route_notes import moved_requests


class KeptProtections(NamedTuple):
    """A spec with what it keeps, and a sentence if that is anything."""

    spec: ServiceSpec
    warnings: tuple[str, ...] = ()


def statements_of(spec: ServiceSpec) -> DeployedProtections:
    """Return what the spec of a stack file says."""
    return DeployedProtections(**{each.field: each.statement(spec) for each in PROTECTIONS})


def keep_in_deploy(view: View, wanted: ServiceSpec, current: Revision) -> KeptProtections:
    """Merge the spec of a stack file with the service. Raises `FailedPrecondition` if it ends anything unasked."""
    deployed, kept, ended = (
        _last_statements(view, current),
        list[ProtectingSetting](),
        list[ProtectingSetting](),
    )
    present = current.spec
    for each in (each for each in differing(wanted, current.spec) if each.is_set(current.spec)):
        says, said = each.statement(wanted), each.stated(deployed)
        if each.entry_key and each.is_set(wanted):
            if (merged := each.merged(said, wanted, present)) != wanted:
                # Without the files' label, as after a flag.
                present = each.copied(replace(merged, labels={}), present)
                kept.append(each)
        elif says == said or (not says and said == ENDED):
            kept.append(each)
        elif not says and each is not DUMP:
            ended.append(each)
    if ended:
        raise FailedPrecondition(
            f"it would lose {nouns(ended)}, which the files no longer have; put that back, or end it in words: "
            + ", ".join(each.ending(f"`{each.options[0].key}: {{}}`") for each in ended)
        )
    owner = current.spec.task.network_of
    if owner != wanted.task.network_of and has_owner_by_hand(current, history_of(view, current.service_id)):
        key = owner.removeprefix(f"{stack_of(wanted.labels)}_")
        raise FailedPrecondition(
            f"it would leave the network of {owner}, which the files lack, and with it any tunnel there; write "
            f"`network_mode: service:{key}`, or first run `{owner_command(wanted)}`"
        )
    return _keeping(kept, wanted, present)


def check_ports_past_login(
    spec: ServiceSpec, before: ServiceSpec | None, words: str = "`x-allow-from: any`"
) -> None:
    """Refuse a new way past a login, unless the spec has the `words` that admit everybody."""
    opened = ports_past_login(spec) - (ports_past_login(before) if before else set[int]())
    if opened and not ALLOW_LIST.statement(spec):
        raise FailedPrecondition(
            f"everybody would reach container port {listed(list(map(str, sorted(opened))))} without the login "
            f"{spec.endpoint.route_login}, because published ports ask for no password; remove the published port, "
            f"give the service an allow list, or open it in words: {words}"
        )


def keep_in_docker_update(sent: ServiceSpec, current: Revision) -> KeptProtections:
    """The same for an update through Docker's API, which is how `docker stack deploy` comes. It has only labels."""
    has = current.spec
    present = [each for each in differing(sent, has) if each.is_set(has)]
    if ended := [each for each in present if each is not DUMP and not each.statement(sent)]:
        labels = ", ".join(each.ending(f"{each.options[0].label}={{}}") for each in ended)
        raise FailedPrecondition(
            f"service {sent.name} would lose {nouns(ended)}; keep the label, or end that in words, with the "
            f"service label {labels}"
        )
    kept = list[ProtectingSetting]()
    source = has
    for each in (each for each in present if each.is_labelled(sent)):
        asked, is_labelled = each.as_labelled(sent), each.is_labelled(has)
        said = (
            each.statement(each.as_labelled(has))
            if is_labelled
            else each.stated(current.deployed_protections)
        )
        if not is_labelled and each.statement(asked) == said:
            sent, kept = asked, [*kept, each]
        elif each.entry_key and each.is_set(asked) and (entries := each.merged(said, asked, has)) != asked:
            # The label stays, and tells the next update which entries were the files'.
            sent, kept, source = asked, [*kept, each], each.copied(entries, source)
    merged = _keeping(kept, sent, source)
    check_ports_past_login(merged.spec, has, "the service label covey.allow-from=any")
    return merged


def with_replaced_labels(service: Service, current: Revision, revision: Revision) -> Revision:
    """Remember what a label has said when a flag replaces it, in a stack that only Docker's clients deploy."""
    had, has = current.spec, revision.spec
    said = {
        e.field: e.statement(e.as_labelled(had))
        for e in PROTECTIONS
        if e.is_labelled(had) and not e.is_labelled(has)
    }
    if not said or service.last_deploy is not None or not stack_of(has.labels):
        return revision
    deployed = replace(current.deployed_protections or DeployedProtections(), **said)
    return replace(revision, deployed_protections=deployed)


def kept_by_rollback(restored: ServiceSpec, target: ServiceSpec) -> Iterator[str]:
    """Say what a service has not got back from the `target` of its rollback. Each text follows its name."""
    if kept := differing(restored, target):
        yield f"keeps {nouns(kept)}; to undo that too, run `{update_command(kept, target)}`"
    yield from kept_networking(restored, target)


def _keeping(kept: Sequence[ProtectingSetting], wanted: ServiceSpec, present: ServiceSpec) -> KeptProtections:
    if not kept:
        return KeptProtections(wanted)
    spec = with_protections(wanted, present, kept)
    if why := misfit(spec):
        raise FailedPrecondition(
            f"a deploy keeps {nouns(kept)} as set by hand, which does not fit the files ({why})"
            + _remedy(kept, wanted)
        )
    stated = [each for each in kept if each.statement(wanted)]
    advice = _remedy(stated, wanted) if stated else ""
    return KeptProtections(spec, (f"service {spec.name} keeps {nouns(kept)} as set by hand{advice}",))


def _remedy(kept: Sequence[ProtectingSetting], wanted: ServiceSpec) -> str:
    return f"; to use what the files say, run `{update_command(kept, wanted)}`"


def _last_statements(view: View, current: Revision) -> DeployedProtections:
    """Return what the files last said. Release 0.8.0 has not stored that, but each of its deploys has set just that.

    A value that such a deploy has set counts as one that the files are silent about: it stays until they say anything.
    """
    if current.deployed_protections is not None:
        return current.deployed_protections
    deployed = [each for each in view.find(Revision, BY_SERVICE, current.service_id) if each.deploy]
    if (last := deployed_revision(deployed)) is None:
        return DeployedProtections()
    by_hand = set(PROTECTIONS).intersection(*(differing(each.spec, current.spec) for each in deployed))
    return DeployedProtections(**{each.field: each.statement(last.spec) for each in by_hand})


def _ports(spec: ServiceSpec) -> set[str]:
    ports = (each for each in spec.endpoint.ports if each.published_port)
    return {f"port {each.published_port}/{each.protocol.name.lower()}" for each in ports}


def _routes(spec: ServiceSpec) -> set[str]:
    return {f"route {route_key(each)}" for each in spec.endpoint.routes}


_COVERED: Mapping[ProtectingSetting, Callable[[ServiceSpec], set[str]]] = {
    ALLOW_LIST: _ports,
    DENY_LIST: _routes,
    RATE_LIMIT: _routes,
    BACKUPS: lambda spec: {f"volume {each.source}" for each in saved_mounts(spec)},
    STANDBY: lambda spec: {f"volume {each.source}" for each in covered_mounts(spec)},
}


def unprotected_moves(
    before: Mapping[str, ServiceSpec], after: Mapping[str, ServiceSpec], written: Iterable[str]
) -> Iterator[FailedPrecondition]:
    """Yield a refusal for each protection that a port, a route or a volume loses by going to another service.

    That is what happens when a service is renamed. `before` and `after` have all services of the stack, by name.
    """
    for protection, covered in _COVERED.items():
        still = {what for each in after.values() if protection.is_set(each) for what in covered(each)}
        left = {
            what: name
            for name, had in before.items()
            if protection.is_set(had)
            for what in covered(had) - covered(after.get(name, ServiceSpec())) - still
        }
        for name in (each for each in written if left and not protection.statement(after[each])):
            gained = covered(after[name]) - covered(before.get(name, ServiceSpec()))
            if taken := sorted(gained & left.keys()):
                yield FailedPrecondition(_move_text(name, taken, left[taken[0]], protection))


def unprotected_requests(
    view: View, before: Mapping[str, ServiceSpec], after: Mapping[str, ServiceSpec]
) -> Iterator[FailedPrecondition]:
    """The same for the requests of routes, which also move when a longer path comes or goes. `view` is from after."""
    taken = defaultdict[tuple[str, str, ProtectingSetting], list[str]](list)
    for what, loser, taker in moved_requests(view, list(before.values()), list(after.values())):
        for protection, had in ((ALLOW_LIST, loser.access.allow_from), (LOGIN, loser.access.route_login)):
            if had and not (loser.name in after and protection.statement(after[loser.name]) == ENDED):
                taken[taker.name, loser.name, protection].append(f"route {what}")
    for (name, loser_name, protection), whats in taken.items():
        service = find_named(view, name)
        assert service is not None, "it has a route"
        if not protection.statement(current_revision(view, service).spec):
            other = "" if name in after else "; or first change the routes with `covey service`"
            yield FailedPrecondition(_move_text(name, whats, loser_name, protection) + other)


def ended_maintenance(
    view: View, before: Mapping[str, ServiceSpec], after: Mapping[str, ServiceSpec], closed: Container[str]
) -> Iterator[FailedPrecondition]:
    """The same for the requests of the services that were in maintenance, whose names are `closed`."""
    taken = defaultdict[tuple[str, str], list[str]](list)
    for what, loser, taker in moved_requests(view, list(before.values()), list(after.values())):
        if loser.name in closed and (service := find_named(view, taker.name)) and service.maintenance is None:
            taken[taker.name, loser.name].append(f"route {what}")
    for (name, loser_name), whats in taken.items():
        yield FailedPrecondition(
            f"service {name}: it would take {listed(whats)} from {loser_name}, but not its maintenance, so visitors "
            f"would reach the site; first run `covey service maintenance off {loser_name}`, or deploy {name} with "
            "another route and put it into maintenance too"
        )


def _move_text(taker: str, taken: Sequence[str], loser: str, protection: ProtectingSetting) -> str:
    key = protection.options[0].key
    return (
        f"service {taker}: it would take {listed(taken)} from {loser}, but not its {protection.noun}; give it "
        f"`{key}` too, or end that in words: {protection.ending(f'`{key}: {{}}`')}"
    )
