"""The rules `off-home`, `other-scope` and `begins-empty`: a service would not get the volume that has its data."""

from collections.abc import Iterator
from typing import NamedTuple

from covey.derived.bindings import uses_own_node
from covey.derived.known_copies import KnownCopies
from covey.derived.wanted_volumes import Want, allowed_nodes
from covey.model.binding_owners import is_of_node
from covey.model.node_names import NodeNames
from covey.model.objects import Advice, Node, Volume
from covey.model.risks import Risk, RiskKind
from covey.model.states import AdviceKind, NodeState, VolumeState
from covey.model.updates.stable_revision import current_revision
from covey.model.volumes import is_folder
from covey.wording.advice import advice_text
from covey.wording.ways_back import ways_among
from manager.store.view import BY_VOLUME
from manager.volumes.homes import Indexed

from .comparison import Comparison, Side, is_written, may_be_lost, volume_text


class _KeptOff(NamedTuple):
    """A volume that a slot cannot reach: because of its constraints, or because it stays `beside` another one."""

    want: Want
    volume: Volume
    beside: Volume | None


def off_home(change: Comparison) -> Iterator[Risk]:
    """Yield the written volumes and folders that a change keeps a service from."""
    if not (found := _kept_off(change.new)):
        return
    view, known = change.new.view, _kept_off(change.old) if change.old else {}
    for want, volume, beside in (each for id, each in found.items() if id not in known):
        owner = change.new.spec.task.network_of
        why = f"its constraints{owner and f', or those of {owner},'} exclude that node"
        if beside is not None:
            why = f"it also needs {volume_text(view, beside)}"
        path, is_left = want.mounts[0].target, is_folder(volume.name)
        outcome = "will start on another node without" if is_left else "will wait for"
        text = (
            f"service {change.name} {outcome} its data at {path}, {volume_text(view, volume)}, because {why}; "
            f"{_remedy(change, volume, beside)}"
        )
        leaves = (want.binding.id,) if is_left and want.binding else ()
        yield Risk(RiskKind.OFF_HOME, change.name, path, f"{volume.name} {volume.home}", text, leaves)


def _kept_off(side: Side) -> dict[str, _KeptOff]:
    """Find them by the ids of the volumes. Of the homes of a slot, that of a volume counts before that of a folder."""
    view, found, first = side.view, dict[str, _KeptOff](), dict[int, Volume]()
    wants = [(slot, want) for slot, want in side.wants if want.volumes]
    allowed = _allowed(side) if wants else frozenset[str]()
    for slot, want in sorted(wants, key=lambda each: is_folder(each[1].name)):
        volumes = [
            e for e in want.volumes if is_written(view, e) and view.get(Node, e.home) and not e.is_remote
        ]
        reached = [each for each in volumes if each.home in allowed]
        if not volumes or len(reached) > 1:
            continue
        beside = first.setdefault(slot, reached[0]) if reached else None
        volume = (reached or volumes)[0]
        if (beside is None or beside.home != volume.home) and not may_be_lost(
            view, volume, want.binding, side.spec
        ):
            found[volume.id] = _KeptOff(want, volume, beside)
    return found


def _allowed(side: Side) -> frozenset[str]:
    """A sidecar runs only where its owner may."""
    view, name = side.view, side.spec.task.network_of
    owner = Indexed(view).service_named(name) if name else None
    own = allowed_nodes(view, side.spec)
    return own if owner is None else own & allowed_nodes(view, current_revision(view, owner).spec)


def _remedy(change: Comparison, volume: Volume, beside: Volume | None) -> str:
    view = change.before
    names, home = NodeNames(view.all(Node)), view.get(Node, volume.home)
    stay = "leave the mounts as they were" if beside else f"let it run on {names.shown(volume.home)}"
    if is_folder(volume.name):
        return f"{stay}, or first stop it and copy the folder to the other node"
    if home is not None and home.status.state is not NodeState.READY:
        start = advice_text(Advice(AdviceKind.START_NODE, node_id=volume.home), names)
        return f"{start}, or {advice_text(Advice(AdviceKind.RECOVER, node_id=volume.home), names)}"
    move = Advice(
        AdviceKind.MOVE, volume=volume.name, node_id=beside.home if beside else "", source=volume.home
    )
    return f"{stay}, or make this change and then {advice_text(move, names)}"


def other_scope(change: Comparison) -> Iterator[Risk]:
    """Yield the volumes of a service that is created again with the other mode."""
    side, view = change.new, change.before
    is_global = uses_own_node(side.spec)
    used = [
        (binding, user.target)
        for binding in (side.bindings if change.old is None else ())
        for user in binding.users
        if user.service == change.name and user.target
    ]
    settled = {binding.name for binding, _ in used if is_of_node(binding) == is_global}
    sources = {each.source for each in side.spec.task.container.mounts}
    for binding, path in used:
        volume = view.get(Volume, binding.volume_id)
        if binding.name in sources - settled and volume is not None and is_written(view, volume):
            outcome = (
                "becomes global, so its tasks on other nodes will not have its data"
                if is_global
                else "stops being global, so its tasks will have the files of only one node, which may not be its data"
            )
            text = f"service {change.name} {outcome} at {path}, {volume_text(view, volume)}; keep its mode"
            yield Risk(RiskKind.OTHER_SCOPE, change.name, path, binding.name, text)
            settled.add(binding.name)


def begins_empty(change: Comparison) -> Iterator[Risk]:
    """Yield the names that a change mounts anew and that no volume has data for, although a copy does."""
    view, had = change.new.view, {want.name for _, want in (change.old.wants if change.old else ())}
    known = KnownCopies(view)
    for want in {each.name: each for _, each in change.new.wants if each.name not in had}.values():
        volumes = (
            each for each in view.find(Volume, BY_VOLUME, want.name) if each.state is not VolumeState.OLD
        )
        if is_folder(want.name) or any(each.is_remote or is_written(view, each) for each in volumes):
            continue
        if copies := [each for each in known.of_volume(want.name) if not each.is_removed]:
            path = want.mounts[0].target
            text = (
                f"service {change.name} will have the empty volume {want.name} at {path}, although its earlier data has "
                f"a copy; to keep that data, first {ways_among(known, copies)}"
            )
            yield Risk(RiskKind.BEGINS_EMPTY, change.name, path, want.name, text)
