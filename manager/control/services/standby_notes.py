"""Warnings about the standby of a service that need the store. Pure."""

from covey.model.names import listed, node_name
from covey.model.objects import Binding, Node, Revision, Service, Volume
from covey.model.specs import ServiceSpec
from covey.model.standbys import covered_mounts, uncovered_mounts
from covey.model.updates.stable_revision import current_revision
from covey.model.volumes import is_folder
from manager.store.view import BY_NAME, BY_SERVICE, View
from manager.volumes.homes import satisfied
from manager.volumes.rewinds import writers_of


def standby_warnings(view: View, spec: ServiceSpec, before: ServiceSpec | None) -> list[str]:
    """Say what a new `--standby` will do or lacks."""
    is_new = spec.standby_ns and not (before and before.standby_ns)
    return [f"standby: {text}" for text in _of_new_standby(view, spec)] if is_new else []


def _of_new_standby(view: View, spec: ServiceSpec) -> list[str]:
    bound = (view.get(Volume, each.volume_id) for each in view.find(Binding, BY_SERVICE, spec.name))
    homes = {each.home for each in bound if each is not None and not is_folder(each.name)}
    nodes = [node for id in sorted(homes) if (node := view.get(Node, id))]
    need = "Btrfs under the volumes, and btrfs-progs"
    if len(nodes) > 1:
        return [f"{spec.name} has its data on several nodes, so it runs without one"]
    if nodes and not nodes[0].description.takes_snapshots:
        return [
            f"{spec.name} runs without one until node {node_name(nodes[0])}, which has its data, has {need}"
        ]
    if sum(each.description.takes_snapshots for each in view.all(Node)) < 2:
        return [f"{spec.name} runs without one until two nodes have {need}"]
    wanted = spec.task.placement.constraints
    if sum(e.description.takes_snapshots and satisfied(wanted, e) == wanted for e in view.all(Node)) < 2:
        return [
            f"{spec.name} runs without one until its constraints ({listed(wanted)}) allow two nodes with Btrfs; it "
            "needs no constraint to stay with its data"
        ]
    restart = (
        f"the tasks that use the volumes of {spec.name} may restart once, in a moment; that pause grows with the "
        "number of files, and can be a minute for 100,000"
    )
    service = next(iter(view.find(Service, BY_NAME, spec.name)), Service(name=spec.name))
    earlier = (e.spec for e in view.find(Revision, BY_SERVICE, service.id) if e.id != service.revision_id)
    is_prepared = any(each.standby_ns and covered_mounts(each) == covered_mounts(spec) for each in earlier)
    texts = [restart] if nodes and not is_prepared else []
    covered = {each.source for each in covered_mounts(spec)}
    partners = {e.id: e for name in sorted(covered) for e in writers_of(view, name) if e.name != spec.name}
    for other in (current_revision(view, each).spec for each in partners.values()):
        own = [f"volume {each.source}" for each in covered_mounts(other) if each.source not in covered]
        if not other.standby_ns and (left := [*own, *uncovered_mounts(other)]):
            texts.append(
                f"{other.name} switches together with {spec.name}, but has no standby of {listed(left)}"
            )
    return texts
